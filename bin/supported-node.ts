/**
 * Ends the program with one line if `engines` does not allow this Node.js. The launcher imports this first.
 */
import { isNodeIn } from '../src/base/system/node-version.ts';

/** The build sets this to the range of package.json. */
declare const SUPPORTED_NODE: string;

if (!isNodeIn(SUPPORTED_NODE)) {
  const versions = SUPPORTED_NODE.replace(/\^(\d+)(\S*)/g, '$1$2 or a later $1')
    .replace(/>=(\S+)/g, '$1 or later')
    .replace(/ \|\| /g, ', or ');
  process.stderr.write(`polaris does not run on Node.js ${process.versions.node}: use Node.js ${versions}\n`);
  process.exit(1);
}
