import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import { Mask, MaskedStream } from '../../../src/base/secrets/mask.ts';
import type { Plan } from '../../../src/jobtype/master.ts';
import { planWithoutSecrets } from '../../../src/worker/jobhost/masters/plan-secrets.ts';
import { LineSplitter, OUTPUT_LINE_MAX, OutputCapture } from '../../../src/worker/jobhost/protocol/log-lines.ts';
import { FOREIGN, FOREIGN_SPELLINGS, TOKEN, WRAPPED_LINES } from './spelled.ts';

const SECRET = `Kq7v/a "b'&ü?>~\\Jw3p`;
const KEY = `-----BEGIN KEY-----\r\n${'MIIEvQIBADANBgkq'.repeat(4)}\r\nhkiG9w0BAQEFAASC\r\n-----END KEY-----`;

function maskOf(...secrets: readonly string[]): Mask {
  const mask = new Mask();
  for (const secret of secrets) mask.add(secret);
  return mask;
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');

describe('a mask', () => {
  test.each([
    ['as it is', SECRET],
    ['in a URL', encodeURIComponent(SECRET)],
    ['in a form', new URLSearchParams({ '': SECRET }).toString().slice(1)],
    ['in JSON inside of JSON', JSON.stringify(JSON.stringify(SECRET)).slice(3, -3)],
    ['by console.log', inspect(SECRET).slice(1, -1)],
    ['in SQL', SECRET.replaceAll("'", "''")],
    ['in CSV', SECRET.replaceAll('"', '""')],
    ['by set -x', SECRET.replaceAll("'", "'\\''")],
    ['by printf %q', SECRET.replace(/[ "'&?>\\]/g, '\\$&')],
    ['as bytes of Python', SECRET.replace('ü', '\\xc3\\xbc')],
    ['in base64', base64(SECRET)],
    ['by echo and base64', base64(`${SECRET}\n`)],
    ['in hexadecimal', Buffer.from(SECRET).toString('hex')],
  ])('hides a secret that is written %s', (_, written) => {
    expect(maskOf(SECRET).hide(`<${written}>`)).toBe('<***>');
  });

  test.each(['app:', 'user:', 'admin:'])('hides it inside of base64, after %s', (before) => {
    for (const encoding of ['base64', 'base64url'] as const) {
      const hidden = maskOf(SECRET).hide(Buffer.from(`${before}${SECRET}!`).toString(encoding));
      expect(hidden).toMatch(/^.{0,8}\*\*\*.{0,5}$/);
    }
  });

  test('hides each line of a secret with several, and of its base64', () => {
    const lines = [...KEY.split('\r\n'), ...(base64(KEY).match(/.{1,76}/g) ?? [])];
    expect(lines.map((line) => maskOf(KEY).hide(`  ${line}`))).toEqual(lines.map(() => '  ***'));
    expect(maskOf('{\n"key": "abcdef"\n}').hide('{ "other": 1 }')).toBe('{ "other": 1 }');
  });

  test.each(FOREIGN_SPELLINGS)('hides a secret with umlauts as %s', (written) => {
    expect(maskOf(FOREIGN).hide(`<${written}>`)).toBe('<***>');
  });

  test('hides the lines of an encoding, at any width and offset', () => {
    const mask = maskOf(TOKEN);
    expect(WRAPPED_LINES.filter((line) => !mask.hide(line).includes('***'))).toEqual([]);
    const other = base64(`other data that has ${TOKEN.slice(0, 20)} within it`);
    expect(mask.hide(other)).toBe(other);
  });

  test('takes a secret without any ASCII', () => {
    const secret = '😀ä€'.repeat(3);
    expect(maskOf(secret).hide(`<${secret}> <${encodeURIComponent(secret)}>`)).toBe('<***> <***>');
  });

  test('leaves nothing of two secrets that overlap', () => {
    expect(maskOf('abcdef', 'defghi').hide('<abcdefghi> <defghi>')).toBe('<***> <***>');
  });

  test('takes a secret that is too long for one pattern', () => {
    const secret = Array.from({ length: 10_000 }, (_, at) => at).join('_');
    expect(maskOf(secret).hide(`<${secret}>`)).toBe('<***>');
  });
});

describe('a masked stream', () => {
  test('has the same text wherever it is split', () => {
    const text = `one ${SECRET}\r${KEY}\ntwo ${base64(SECRET)}`;
    const mask = maskOf(SECRET, KEY);
    for (let at = 0; at <= text.length; at++) {
      const stream = new MaskedStream(mask);
      const passed = stream.write(text.slice(0, at)) + stream.write(text.slice(at)) + stream.end();
      expect(passed).toMatch(/^one \*\*\*\r[*\r\n]+\ntwo \*\*\*$/);
    }
  });

  test('holds back a bounded part of an endless line, and never splits a secret', () => {
    const mask = maskOf(SECRET);
    const stream = new MaskedStream(mask);
    const text = `${SECRET}.`.repeat(1_000);
    const passed = (text.match(/.{1,7}/g) ?? []).map((part) => stream.write(part)).join('');
    const held = stream.end();
    expect(passed + held).toBe('***.'.repeat(1_000));
    expect(held.length).toBeLessThan(mask.reach);
  });

  test('hides the beginning of a secret at its end', () => {
    const stream = new MaskedStream(maskOf(SECRET));
    expect(stream.write(`killed at ${SECRET.slice(0, 10)}`) + stream.end()).toBe('killed at ***');
  });

  test('holds nothing back without a secret', () => {
    expect(new MaskedStream(new Mask()).write('a prompt: ')).toBe('a prompt: ');
  });
});

test('output is masked before its lines are cut', () => {
  const lines: string[] = [];
  const capture = new OutputCapture((line) => lines.push(line), maskOf(SECRET));
  capture.write(`${'x'.repeat(OUTPUT_LINE_MAX - 5)}${SECRET}\n`);
  const splitter = new LineSplitter((line) => lines.push(line), maskOf(SECRET));
  for (const byte of Buffer.from(`x${SECRET}`)) splitter.write(Uint8Array.of(byte));
  splitter.end();
  expect(lines.map((line) => line.slice(-4))).toEqual(['x***', 'x***']);
});

test('a plan is refused for a whole secret that the Master got at any time', async () => {
  const mask = maskOf('1234567', 'first line\nsecond line');
  mask.add(`Bearer ${TOKEN}`, 'crm');
  mask.add(SECRET, 'crm');
  const job = { id: 'a', metadata: {}, datasets: { rows: async () => 0 }, log: () => {}, secret: () => '' };
  const planned = (plan: Plan) => planWithoutSecrets({ plan: () => plan }, job, mask);
  for (const x of [SECRET, TOKEN, base64(`u:${SECRET}`), String(new URLSearchParams({ k: SECRET }))]) {
    await expect(planned({ input: 'a', metadata: { x } })).rejects.toThrow('metadata of the plan has the secret "crm"');
  }
  await expect(planned({ input: TOKEN })).rejects.toThrow('input of the plan has the secret "crm"');
  await expect(planned({ input: 'a', metadata: { id: 1234567, x: 'first line' } })).resolves.toBeDefined();
});
