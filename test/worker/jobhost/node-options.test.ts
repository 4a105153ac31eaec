// @module-tag process
/** The node's NODE_OPTIONS mean for job code what they mean for a script. */
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { heapFlagMb, pinnedOptions } from '../../../src/worker/jobhost/protocol/node-options.ts';
import { project } from '../../client/code-project.ts';
import { polarisIn } from '../../run/in-process.ts';

const PRELOADS = {
  'trace.mjs': "globalThis.traces = [...globalThis.traces, 'file'];",
  'first one.cjs': "globalThis.traces = ['required'];",
  'node_modules/tracer/package.json': '{ "exports": { "import": "./modern.mjs", "require": "./old.cjs" } }',
  'node_modules/tracer/modern.mjs': "globalThis.traces = [...globalThis.traces, 'package'];",
  'node_modules/tracer/old.cjs': '',
};

test('each preload is named by its absolute path, and other options keep their text', () => {
  const dir = project(PRELOADS, 'a "b"');
  const [path, url] = [dir.replaceAll('"', '\\"'), pathToFileURL(dir).href];
  expect(pinnedOptions('-r "./first one.cjs"  --title="a b" --import=./trace.mjs --require tracer', dir)).toBe(
    `-r "${path}/first one.cjs" --title="a b" --import "${url}/trace.mjs" --require "${path}/node_modules/tracer/old.cjs"`,
  );
  const unchanged = '--import data:text/javascript,  --require /a.cjs -r missing --max-old-space-size=100';
  expect(pinnedOptions(unchanged, dir)).toBe(unchanged);
});

test('the last heap flag counts, and a percentage becomes a size', () => {
  expect(['', '--max-old-space-size=100 --max_old_space_size=200'].map(heapFlagMb)).toEqual([null, 200]);
  const share = '--max-old-space-size-percentage=50 --max-old-space-size=1';
  expect(heapFlagMb(share)).toBeGreaterThan(1);
  expect(pinnedOptions(share, '/')).toBe(`--max-old-space-size=${heapFlagMb(share)}`);
});

const RANGE = ['--start', '0', '--end', '1', '--option', 'maxAttempts=1', '-o', 'csv'];

test('a sent type has the relative preloads of its node', async () => {
  const dir = project({
    ...PRELOADS,
    'type/index.js': `const traces = globalThis.traces.join(' ');
      export class Client { async work(task) { for await (const _ of task.points()) await task.emit({ traces }); } }`,
  });
  const env = { NODE_OPTIONS: '-r "./first one.cjs" --import ./trace.mjs --import tracer' };
  const { stdout, stderr } = await polarisIn(dir, ['run', './type', '--code', 'type', ...RANGE], { env });
  expect(stdout, stderr).toBe('traces\nrequired file package\n');
});

test('a heap flag is the default of memoryMb, so the advised value helps', async () => {
  const dir = project({
    'f.mjs': `export default () =>
      Array.from({ length: 100 }, () => new Array(2 ** 17).fill(0.5)).length + process.env.NODE_OPTIONS;`,
  });
  const env = { NODE_OPTIONS: '--max-old-space-size=48' };
  const run = (...words: string[]) => polarisIn(dir, ['run', './f.mjs', ...RANGE, ...words], { env });
  const { stderr } = await run();
  expect(stderr).toContain('used more than 48 MB of heap');
  const [, advised = stderr] = /with --option (memoryMb=\d+)$/m.exec(stderr) ?? [];
  expect(await run('--option', advised)).toMatchObject({ exit: 0, stdout: `point,result\n0,100${env.NODE_OPTIONS}\n` });
});
