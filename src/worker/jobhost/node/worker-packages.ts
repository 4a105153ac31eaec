/**
 * Lets sent code import the provided packages (loader/provided-packages.ts), through links. A file system without links,
 * such as exFAT, gets modules that re-export their entry points.
 */
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isUnsupported } from '../../../base/system/unsupported.ts';
import { OF_THE_WORKER } from '../../../jobtype/code/compiler.ts';
import { PROVIDED_DIR } from '../loader/provided-packages.ts';

/** Provides the packages to the modules below a directory. */
export function linkWorkerPackages(directory: string): void {
  const packages = join(directory, 'node_modules');
  mkdirSync(packages, { recursive: true, mode: 0o700 });
  for (const name of OF_THE_WORKER.filter((one) => !existsSync(join(packages, one)))) {
    try {
      symlinkSync(join(PROVIDED_DIR, name), join(packages, name));
    } catch (thrown) {
      if (!isUnsupported(thrown)) throw thrown;
      writeReexports(join(PROVIDED_DIR, name), join(packages, name));
    }
  }
}

function writeReexports(provided: string, folder: string): void {
  mkdirSync(folder);
  writeFileSync(join(folder, 'package.json'), readFileSync(join(provided, 'package.json')));
  for (const entry of ['index', 'sinks', 'testing'].filter((one) => existsSync(join(provided, `${one}.mjs`)))) {
    const target = join(provided, entry);
    writeFileSync(join(folder, `${entry}.mjs`), `export * from ${JSON.stringify(pathToFileURL(`${target}.mjs`))};`);
    writeFileSync(join(folder, `${entry}.cjs`), `module.exports = require(${JSON.stringify(`${target}.cjs`)});`);
  }
}
