/**
 * Generates a project with one job type from a seed, and writes it to a folder.
 */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { createPrng } from '../../../src/base/prng.ts';
import { generateLayout, type Layout, namedModules, pick } from './layout.ts';
import { generateModule, JSON_FILE } from './module-code.ts';
import { PACKAGES, type Package } from './packages.ts';

export interface Project {
  readonly seed: number;
  readonly layout: Layout;
  /** The text of each file, by its path in the project. */
  readonly files: Readonly<Record<string, string>>;
  readonly workspaces: readonly string[];
  readonly sdk: 'unused' | 'linked' | 'absent';
}

export function generateProject(seed: number): Project {
  const prng = createPrng(seed);
  const layout = generateLayout(`seed-${seed}`, prng.fork());
  const packages = PACKAGES.filter(({ isWorkspace }) => prng.chance(0.5) && (layout.isTypeScript || !isWorkspace));
  const sdk = prng.chance(0.3) ? pick(prng, ['linked', 'absent'] as const) : 'unused';
  // A node provides `polarisd` to JavaScript only if it can see the import at its start.
  const users = sdk === 'absent' && !layout.isTypeScript ? namedModules(layout) : layout.modules;
  const sdkUser = sdk === 'unused' ? null : pick(prng, users);
  const files = Object.fromEntries([
    ['package.json', JSON.stringify({ name: layout.name, type: layout.packageType })],
    [`${layout.libFolder}/${JSON_FILE}`, JSON.stringify({ sizes: [1, 2] })],
    ...tsconfigFiles(layout),
    ...packages.flatMap(packageFiles),
    ...layout.modules.map((one) => [one.path, generateModule(one, layout, { packages, sdkUser }, prng.fork())]),
  ]);
  const workspaces = packages.filter(({ isWorkspace }) => isWorkspace).map(({ name }) => name);
  return { seed, layout, files, workspaces, sdk };
}

function tsconfigFiles({ tsconfig, libFolder }: Layout): [string, string][] {
  if (tsconfig === null) return [];
  const { folder, options, hasAlias, isInherited } = tsconfig;
  const paths = hasAlias ? { '@lib/*': [`./${posix.relative(folder, libFolder)}/*`] } : undefined;
  const config = { compilerOptions: { ...options, paths } };
  const files: [string, object][] = [
    [posix.join(folder, 'tsconfig.json'), isInherited ? { extends: './tsconfig.base.json' } : config],
  ];
  if (isInherited) files.push([posix.join(folder, 'tsconfig.base.json'), config]);
  if (folder !== '.') {
    // A loader that reads the project's file instead of the nearest one gets the opposite options.
    const compilerOptions = {
      experimentalDecorators: !options['experimentalDecorators'],
      useDefineForClassFields: !options['useDefineForClassFields'],
    };
    files.push(['tsconfig.json', { compilerOptions }]);
  }
  return files.map(([path, json]) => [path, JSON.stringify(json)]);
}

function packageFiles({ name, isWorkspace, manifest, files }: Package): [string, string][] {
  const folder = `${isWorkspace ? 'packages' : 'node_modules'}/${name}`;
  return [
    [`${folder}/package.json`, JSON.stringify({ name, version: '1.0.0', ...manifest })],
    ...Object.entries(files).map(([file, lines]): [string, string] => [`${folder}/${file}`, lines.join('\n')]),
  ];
}

/** Returns the project's folder. `sdkTree` is the checkout to link as `polarisd`, if any. */
export function writeProject({ layout, files, workspaces }: Project, parent: string, sdkTree: string | null): string {
  const root = join(parent, layout.name);
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  mkdirSync(join(root, 'node_modules'), { recursive: true });
  for (const name of workspaces) symlinkSync(`../packages/${name}`, join(root, 'node_modules', name));
  if (sdkTree !== null) symlinkSync(sdkTree, join(root, 'node_modules/polarisd'));
  return root;
}
