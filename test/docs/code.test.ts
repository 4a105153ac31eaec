// @module-tag process
/**
 * Complete TypeScript programs of the docs, those with a file name, compile against the package, and so do the examples
 * in the comments of the client.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const ROOT = resolve(import.meta.dirname ?? '.', '../..');
const GUIDES = join(ROOT, 'docs');

/** What the examples of the client take for granted. */
const GIVEN = `import { createReadStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { PolarisClient } from 'polarisd';
declare const client: PolarisClient;
declare const id: string;
declare const hash: string;
`;

/** Each in a function of its own, since they use the same names. */
function clientExamples(): string {
  const folder = join(ROOT, 'src/client');
  const files = readdirSync(folder).filter((name) => name.endsWith('.ts'));
  const examples = files.flatMap((name) => {
    const comments = readFileSync(join(folder, name), 'utf8').matchAll(
      /^ {3}\* ```ts\n((?: {3}\*.*\n)*?) {3}\* ```$/gm,
    );
    return Array.from(comments, ([, text = '']) => text.replaceAll(/^ {3}\* ?/gm, ''));
  });
  expect(examples.length).toBeGreaterThan(50);
  return `${GIVEN}${examples.map((text, at) => `export async function example${at}() {\n${text}}\n`).join('')}`;
}

test('every program compiles', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-docs-'));
  try {
    const files: string[] = [];
    for (const guide of readdirSync(GUIDES, { recursive: true, encoding: 'utf8' })) {
      if (!guide.endsWith('.md')) continue;
      const programs = readFileSync(join(GUIDES, guide), 'utf8').matchAll(/^```ts file=(\S+)\n([\s\S]*?)^```/gm);
      for (const [, name = '', text = ''] of programs) {
        const file = join(dir, guide, name);
        mkdirSync(dirname(file), { recursive: true });
        writeFileSync(file, text);
        files.push(file);
      }
    }
    expect(files.length).toBeGreaterThanOrEqual(3);
    writeFileSync(join(dir, 'client.ts'), clientExamples());
    writeFileSync(join(dir, 'package.json'), '{ "type": "module" }');
    const compilerOptions = {
      module: 'nodenext',
      target: 'es2023',
      lib: ['es2023'],
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      allowImportingTsExtensions: true,
      types: ['node'],
      typeRoots: [join(ROOT, 'node_modules/@types')],
      paths: {
        polarisd: [join(ROOT, 'src/index.ts')],
        'polarisd/testing': [join(ROOT, 'src/client/testing/index.ts')],
      },
    };
    writeFileSync(join(dir, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
    const { stdout } = await promisify(execFile)(process.execPath, [compiler, '-p', dir]).catch((thrown) => thrown);
    expect(stdout).toBe('');
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
