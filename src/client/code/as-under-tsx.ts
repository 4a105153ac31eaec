/**
 * Rewrites what tsx accepts in a TypeScript file, and a bundle would not. Lines keep their numbers, and any other file
 * keeps its text, and so its version.
 */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parse } from 'es-module-lexer/js';
import { orNull } from '../../base/failures/or-null.ts';

export function asUnderTsx(path: string, source: string): string {
  const isCandidate = /\.[cm]?ts$/.test(path) && (source.includes('.js`') || source.includes('require.main'));
  const [imports = [], exports = []] = (isCandidate && orNull(() => parse(source))) || [];
  let text = source;
  for (const { s: start, e: end } of imports) {
    const template = source.slice(start, end).trimEnd();
    const at = start + template.length - 'js`'.length;
    if (meansSources(path, template)) text = `${text.slice(0, at)}t${text.slice(at + 1)}`;
  }
  // A file with exports is an ES module in the bundle, but may ask `require.main === module`.
  const asksForMain =
    exports.length > 0 &&
    /\brequire\.main\b/.test(source) &&
    !/\b(?:const|let|var|import|function) module\b/.test(source);
  return asksForMain ? `var module = {}; ${text.replace(/^#!/, '//')}` : text;
}

/** Whether a template such as `./plugins/${name}.js` names a folder that has TypeScript instead of JavaScript. */
function meansSources(importer: string, template: string): boolean {
  const [, folder] = /^`(\.[^$`]*\/)[^`]*\$\{[^`]*\.js`$/.exec(template) ?? [];
  if (folder === undefined) return false;
  const names = orNull(() => readdirSync(join(dirname(importer), folder), { recursive: true, encoding: 'utf8' })) ?? [];
  return names.some((name) => name.endsWith('.ts')) && !names.some((name) => name.endsWith('.js'));
}
