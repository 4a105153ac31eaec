/**
 * Values reach a service, and come back into the result, as they were written.
 */
import { deflateRawSync } from 'node:zlib';
import { Table, tableFromArrays, Utf8, vectorFromArray } from 'apache-arrow';
import { describe, expect, onTestFinished, test } from 'vitest';
import { answerText } from '../../../jobs/http/answer-text.ts';
import { encodeBody, fillBody } from '../../../jobs/http/bodies.ts';
import { checkBraces } from '../../../jobs/http/braces.ts';
import { contentOf, Fields } from '../../../jobs/http/fields.ts';
import { Http } from '../../../jobs/http/index.ts';
import { fillUrl, parseTemplate, type Values } from '../../../jobs/http/template.ts';
import { Mask } from '../../../src/base/secrets/mask.ts';
import type { Json } from '../../../src/base/types.ts';
import { emittedBy, rowsIn } from '../memory-task.ts';
import { FlakyService } from './flaky-service.ts';

const FORM = 'application/x-www-form-urlencoded';

/** Every placeholder has this value. */
function filled(type: string, body: Json, value: Json): string {
  const values: Values = () => JSON.stringify(value);
  return fillBody(body, type, values);
}

describe('the character set of a body', () => {
  test.each([
    ['text/xml; charset=ISO-8859-1', 'Mü', 'M\xfc'],
    ['text/xml', '<?xml version="1.0" encoding="latin1"?>ü', '<?xml version="1.0" encoding="latin1"?>\xfc'],
    ['text/plain; charset="windows-1252"', '€', '\x80'],
    ['text/plain; charset=Shift_JIS', 'abc', 'abc'],
    [`${FORM}; charset=ISO-8859-1`, 'a=%C3%BC%26&b=%FC', 'a=%FC%26&b=%FC'],
    ['application/json', '"ü"', '"\xc3\xbc"'],
  ])('%s writes %s', (type, text, bytes) => expect(encodeBody(text, type).toString('latin1')).toBe(bytes));

  test.each([
    ['ISO-8859-1', '€'],
    ['us-ascii', 'ü'],
    ['Shift_JIS', '京'],
    ['UTF-16', 'a'],
  ])('%s refuses %s', (charset, text) => {
    expect(() => encodeBody(text, `text/plain; charset=${charset}`)).toThrow(`cannot be sent as ${charset}`);
  });
});

test('a row without a value for its key is not sent', async () => {
  const service = await FlakyService.start();
  onTestFinished(() => service.stop());
  const { batches: input } = new Table({ id: vectorFromArray(['7', ''], new Utf8()) });
  const headers = { 'Idempotency-Key': 'bill/{row.id}' };
  const options = { start: 0, end: 2, metadata: { url: service.url, headers }, input };
  await expect(emittedBy(Http, options)).rejects.toThrow('{row.id} is empty');
  expect(service.calls.map(({ key }) => key)).toEqual(['bill/7']);
});

describe('a body', () => {
  test.each<[string, Json, Json, string]>([
    ['text/xml', '<a>{row.x}</a>', 'Smith & Sons <Ltd>', '<a>Smith &amp; Sons &lt;Ltd&gt;</a>'],
    ['Application/SOAP+XML; charset=utf-8', '<a b="{row.x}"/>', `"'\n`, '<a b="&quot;&#39;&#10;"/>'],
    ['text/html', '<p>{row.x}</p>', null, '<p></p>'],
    ['text/xml', '<![CDATA[{row.x}]]>{row.x}', '&]]>', '<![CDATA[&]]]]><![CDATA[>]]>&amp;]]&gt;'],
    ['text/xml', '<![CDATA[]]{row.x}]]>', '>', '<![CDATA[]]]]><![CDATA[>]]>'],
    ['text/xml', '{row.x}', '<a>&amp;</a>', '<a>&amp;</a>'],
    ['application/json', '{"a":{row.x},"b":"{row.x}"}', null, '{"a":null,"b":""}'],
    ['application/json', '{"a\\"":{row.x}}', '1234567890123456789', '{"a\\"":1234567890123456789}'],
    ['application/json', '{"a":{row.x},"b":"{row.x}"}', ['q'], '{"a":["q"],"b":"[\\"q\\"]"}'],
    ['application/json', '{row.x}', '{"a":"b"}', '{"a":"b"}'],
    ['application/json', { '{row.x}': 1 }, 'a"', '{"a\\"":1}'],
    [FORM, { tag: ['news', '{row.x}'], none: [] }, 'a&b', 'tag=news&tag=a%26b'],
    [FORM, { id: '{rows.x}' }, [1, null, 3], 'id=1&id=&id=3'],
    [FORM, { text: '{row.x}' }, '[1,2]', 'text=%5B1%2C2%5D'],
    [FORM, { blocks: [{ a: '{row.x}' }] }, 1, 'blocks=%5B%7B%22a%22%3A1%7D%5D'],
    ['text/plain', 'to {row.x}', '<&">', 'to <&">'],
  ])('of the type %s from %j with %j is %s', (type, body, value, sent) => expect(filled(type, body, value)).toBe(sent));

  test.each<[string, Json, Json, RegExp]>([
    ['application/json', '[{row.x}]', '1,2', /\{row\.x\} is "1,2", which is not JSON: put the placeholder in quotes/],
    ['application/json', '[{secret.x}]', 'hunter2', /^\{secret\.x\} is a text, /],
    ['text/xml', '<a>{row.x}</a>', '\u0001', /a control character/],
    ['text/xml', { a: 1 }, null, /"body" must be a text/],
    ['multipart/form-data', { a: 1 }, null, /"body" must be a text/],
  ])('of the type %s from %j with %j is refused', (type, body, value, error) => {
    expect(() => filled(type, body, value)).toThrow(error);
  });
});

describe('a text in braces', () => {
  test.each([
    ['{pont}', '{point}'],
    ['{Point}', '{point}'],
    ['{strat}', '{start}'],
    ['{{point}}', '{point}'],
    ['{row}', '{row.NAME}'],
    ['{rwo.first name}', '{row.first name}'],
    ['{ row.id }', '{row.id}'],
    ['{{row.id}}', '{row.id}'],
    ['{row[id]}', '{row.id}'],
    ['{secrets.crm}', '{secret.crm}'],
  ])('that resembles a placeholder is refused, unless it is allowed: %s', (text, meant) => {
    expect(() => checkBraces('body', [`a ${text} b`], [])).toThrow(
      `"body" has ${text}, which is not a placeholder: write ${meant}, or if it is meant so, list it in "allowBraces"`,
    );
    expect(checkBraces('body', [`a ${text} b`], [text])).toEqual([]);
  });

  test.each(['{"a":{"b":{row.x}}}', '{point} {rows} {rows.id} {secret.crm} {row.a.b} {row.name }', 'p{color:red}'])(
    'of another language passes: %s',
    (text) => expect(checkBraces('body', [text], [])).toEqual([]),
  );

  test.each(['{{email}}', '{ start }', '{data.email}'])('that may be meant as a column gets a warning: %s', (text) => {
    expect(checkBraces('body', [text], [])).toEqual([expect.stringMatching(/write \{row\.(email|start)\},/)]);
  });
});

test('an address from the data keeps its query beside that of the template', () => {
  const url = (template: string, address: string) => fillUrl(parseTemplate(template), () => JSON.stringify(address));
  expect(url('{row.u}?k=1', 'http://a/b?x=2').href).toBe('http://a/b?x=2&k=1');
  expect(url('{row.u}&k=1', 'http://a/b#top').href).toBe('http://a/b?k=1');
  expect(() => url('{row.u}/c', 'http://a/b?x=2')).toThrow(/has a query/);
});

test.each([
  [{ 'content-type': 'text/plain; charset=windows-1252' }, Buffer.of(0x80), '€'],
  [{}, Buffer.from('<?xml version="1.0" encoding="ISO-8859-1"?>ü', 'latin1'), 'ü'],
  [{ 'content-type': 'text/html' }, Buffer.from('<meta charset=latin1>ü', 'latin1'), 'ü'],
  [{}, Buffer.from('\uFEFFü', 'utf16le'), 'ü'],
  [{ 'content-encoding': 'deflate' }, deflateRawSync('ü'), 'ü'],
])('the text of an answer with %j is read (%#)', (headers, body, last) => {
  expect(answerText({ headers, body }).at(-1)).toBe(last);
});

test('a result keeps nested numbers, and hides secrets that are numbers or escaped twice', () => {
  const mask = new Mask();
  for (const secret of ['481516', 'a/"b']) mask.add(secret);
  const quoted = (value: Json) => JSON.stringify(value).replaceAll('/', '\\/');
  const text = `{"id":481516,"o":{"a":[1.000000000000000001,1e400]},"inner":${quoted(quoted('a/"b'))}}`;
  const fields = new Fields({ id: 'id', o: 'o', inner: 'inner' }, (shown) => mask.hide(shown));
  expect(fields.of(contentOf(text), String).fields).toEqual(['***', '{"a":[1.000000000000000001,1e400]}', '"***"']);
  expect(mask.hide(text)).toContain('"inner":"\\"***\\""');
});

test('a column of the result that the input lacks sends nothing', async () => {
  const { rows, service } = await run('column', { result: { id: '{row.idd}' } });
  await expect(rows).rejects.toThrow(/no column "idd"/);
  expect(service.calls).toEqual([]);
});

async function run(job: string, metadata: object, answer = '{}') {
  const service = await FlakyService.start(() => ({ kind: 'answer', body: answer }));
  onTestFinished(() => service.stop());
  const { batches: input } = tableFromArrays({ id: BigInt64Array.of(17n, 1234567890123456789n) });
  const lines: string[] = [];
  const task = { job, start: 0, end: 2, input, metadata: { url: service.url, ...metadata } };
  const rows = emittedBy(Http, { ...task, log: (line) => lines.push(line) }).then(rowsIn);
  return { service, lines, rows };
}

test('a misspelt placeholder sends nothing, and another word in braces is sent with a warning', async () => {
  const misspelt = await run('misspelt', { headers: { 'X-Id': '{Row.id}' } });
  await expect(misspelt.rows).rejects.toThrow(/"headers" has \{Row\.id\}/);
  expect(misspelt.service.calls).toEqual([]);
  const word = await run('word', { body: { to: 'Dear {name}' } });
  await word.rows;
  expect(word.service.calls[0]?.body).toBe('{"to":"Dear {name}"}');
  expect(word.lines).toEqual([expect.stringMatching(/^warning: "body" has \{name\}, .*\{row\.name\}.*"allowBraces"/)]);
});

test('a result has values of the row, numbers as the answer wrote them, and a warning for a misspelt path', async () => {
  const result = { id: '{row.id}', name: 'no {point}', price: 'data.1.price', link: '@odata.id', typo: 'data.1.prise' };
  const answer = '{"data":[{"price":1},{"price":10.50,"unit":null}],"@odata.id":"a"}';
  const { rows, lines } = await run('result', { result: { ...result, unit: 'data.1.unit' }, concurrency: 2 }, answer);
  const same = { status: 200, price: '10.50', link: 'a', typo: null, unit: null };
  expect(await rows).toEqual([
    { point: 0n, id: '17', name: 'no 0', ...same },
    { point: 1n, id: '1234567890123456789', name: 'no 1', ...same },
  ]);
  expect(lines).toEqual([
    'warning: no answer of this task has the path of "result.typo": data.1 has the fields price, unit',
  ]);
});

test('a secret cannot become part of a result', async () => {
  const { rows } = await run('secret', { result: { key: '{secret.crm}' } });
  await expect(rows).rejects.toThrow(/cannot stand in "result"/);
});

test('the token of a secret with a scheme is hidden alone, too', () => {
  const mask = new Mask();
  mask.add('Bearer madeUpToken');
  expect(mask.hide('Bearer madeUpToken: madeUpToken lacks a scope')).toBe('***: *** lacks a scope');
});

test('a file name in Content-Disposition is sent as UTF-8', async () => {
  const service = await FlakyService.start();
  onTestFinished(() => service.stop());
  const value = 'attachment; filename="Zoë 報告.txt"';
  const metadata = { url: service.url, body: 'x', headers: { 'Content-Disposition': value } };
  await emittedBy(Http, { start: 0, end: 1, metadata });
  expect(service.calls[0]?.headers['content-disposition']).toBe(Buffer.from(value).toString('latin1'));
});
