/**
 * Compares the version of Node.js with a range. The launcher runs this on versions as old as 12.
 */

/** @param range as in `engines`, of the forms `^20.19` and `>=22.12.1`, joined by ` || ` */
export function isNodeIn(range: string, version = process.versions.node): boolean {
  const present = version.split('.').map((part) => Number.parseInt(part, 10));
  return range.split(' || ').some((bound) => {
    const least = bound.replace(/^\D+/, '').split('.').map(Number);
    const differences = least.map((part, at) => (present[at] ?? 0) - part);
    if (bound.startsWith('^') && differences[0] !== 0) return false;
    return (differences.find((difference) => difference !== 0) ?? 0) >= 0;
  });
}
