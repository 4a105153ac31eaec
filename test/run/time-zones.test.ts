// @module-tag process
/** Code that sets `process.env.TZ` gets that zone, or its job stops. The tests themselves run in UTC. */

import { expect, test } from 'vitest';
import { project } from '../client/code-project.ts';
import { lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const TOKYO = "process.env.TZ = 'Asia/Tokyo';";
/** The 31st in UTC, and the 1st in Tokyo. */
const DAY = "new Date('2026-03-31T20:00Z').getDate()";

function run(path: string, source: string, ...words: string[]) {
  const range = ['--start', '0', '--end', '4', '--slots', '2', '-o', 'csv'];
  return polarisIn(project({ [path]: source }), ['run', ...words, ...range]);
}

const TYPE = `${TOKYO} const loaded = ${DAY};
  export class Client {
    async work(task) { for await (const _ of task.points()) await task.emit({ day: loaded * ${DAY} }); }
  }
  export class Days {
    days = '';
    collect(rows) { for (const { day } of rows) this.days += day; }
    finish() { return { days: this.days, master: loaded * ${DAY} }; }
  }`;

test.each([
  ['a type that runs in place', ['./jobs/days']],
  ['an installed type', ['days', '--jobs', 'jobs']],
])('the zone that %s sets while it loads holds for its Client and its Master', async (_, words) => {
  const { exit, stdout, stderr } = await run('jobs/days/index.js', TYPE, ...words, '--delivery', 'at-most-once');
  expect([exit, stdout], stderr).toEqual([0, 'days,master\n1111,1\n']);
  expect(stderr).not.toContain('warning');
});

test('the zone that a function sets while it loads holds for all rows', async () => {
  const { stdout } = await run('f.mjs', `${TOKYO} export default () => ${DAY};`, './f.mjs');
  expect(stdout).toBe('point,result\n0,1\n1,1\n2,1\n3,1\n');
});

test.each([
  ['sets a zone', `${TOKYO} return ${DAY};`],
  ['sets a zone for one date', `${TOKYO} const day = ${DAY}; process.env.TZ = 'UTC'; return day;`],
])('a function that %s while it works stops its job before a row is done', async (_, body) => {
  const { exit, stdout, stderr } = await run('f.mjs', `export default () => { ${body} };`, './f.mjs');
  expect([exit, stdout]).toEqual([7, '']);
  expect(stderr).toMatch(/sets TZ to Asia\/Tokyo while it works.* while the module loads.*Incomplete: 0 of 4/s);
});

test('a function may set another name of its present zone', async () => {
  const source = `export default () => { process.env.TZ = 'Etc/UTC'; return ${DAY}; };`;
  expect(await run('f.mjs', source, './f.mjs')).toMatchObject({ exit: 0, stdout: expect.stringContaining('3,31\n') });
});

test('a Master that sets a zone in a call fails', async () => {
  const source = TYPE.replace(TOKYO, '').replace('finish() {', `finish() { ${TOKYO}`);
  const { stdout, stderr } = await run('jobs/days/index.js', source, './jobs/days');
  expect([stdout, lastLine(stderr)]).toEqual(['', expect.stringMatching(/its Master failed: .*sets TZ to Asia/)]);
});

test('a module that sets another zone at each import stops its job', async () => {
  const source = "process.env.TZ = process.env.TZ === 'UTC' ? 'Asia/Tokyo' : 'UTC'; export default () => 1;";
  const { exit, stderr } = await run('f.mjs', source, './f.mjs');
  expect([exit, stderr]).toEqual([7, expect.stringContaining('all threads of a job have one zone')]);
});
