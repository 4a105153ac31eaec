// @module-tag process
/** A corrected input cannot keep the rows that a Master has collected. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { testDirectory } from '../support/test-directory.ts';
import { polarisIn } from './in-process.ts';

const MAIL = `import { appendFileSync } from 'node:fs';
export class Mail {
  static each = { concurrency: 1 };
  work(task) {
    return task.each(({ row }) => {
      if (row.line === 'bad') throw task.nonRetryable('no such address');
      appendFileSync(task.metadata.outbox, row.line + ' ');
      return { sent: 1 };
    });
  }
}
export class Count {
  sent = 0;
  collect(rows) { this.sent += rows.length; }
  finish() { return { sent: this.sent }; }
}`;

function project(source: string) {
  const cwd = testDirectory();
  const outbox = join(cwd, 'outbox');
  mkdirSync(join(cwd, 'mail'));
  writeFileSync(join(cwd, 'mail/index.js'), source);
  const run = (lines: string, ...flags: string[]) => {
    writeFileSync(join(cwd, 'in.txt'), lines);
    return polarisIn(cwd, ['run', './mail', '--input', 'in.txt', '--slots', '1', `outbox=${outbox}`, ...flags]);
  };
  return { run, outbox };
}

test('a repair of a job with concurrent calls and a Master repeats its calls only with --again', async () => {
  const { run, outbox } = project(MAIL);
  expect(await run('ada\nbad\n')).toMatchObject({ exit: 3 });
  expect((await run('ada\nbob\n')).stderr).toContain('Use --again to run all rows');
  expect(readFileSync(outbox, 'utf8')).toBe('ada ');
  expect(await run('ada\nbob\n', '--again')).toMatchObject({ exit: 0, stdout: 'sent\n2\n' });
});

test('a repair of a job without that declaration runs all rows, and does not claim that none ran twice', async () => {
  const { run, outbox } = project(MAIL.replace(/static each.*/, ''));
  await run('ada\nbad\n');
  expect((await run('ada\nbob\n')).stderr).toContain('none ran again within this job');
  expect(readFileSync(outbox, 'utf8').trim().split(' ').sort()).toEqual(['ada', 'ada', 'bob']);
});
