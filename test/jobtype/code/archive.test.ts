import { describe, expect, test } from 'vitest';
import { CODE_BYTES_MAX, CODE_FILES_MAX, writeArchive } from '../../../src/jobtype/code/archive.ts';
import { readArchive } from '../../../src/jobtype/code/archive-reader.ts';
import type { CodeFile, CodeManifest } from '../../../src/jobtype/code/manifest.ts';
import { describeExports } from '../../../src/jobtype/exported-type.ts';

const FILES: CodeManifest = { kind: 'files', entry: '', label: 'tools' };
const file = (path: string, text = 'x', executable = false): CodeFile => ({
  path,
  content: Buffer.from(text),
  executable,
});
const empty = (path: string): object => ({ bytes: 0, executable: false, path });
const link = (path: string, target: string): object => ({ link: target, path });
const bytesOf = (files: readonly object[], manifest: object = { entry: '', kind: 'files', label: 'tools' }): Buffer =>
  Buffer.from(`${JSON.stringify({ files, format: 1, manifest })}\n`);

describe('an archive', () => {
  test('is a line of canonical JSON and the contents, in the order of the UTF-8 bytes of the paths', () => {
    const files = [file('😀', 'c'), file('\uff5e', 'b', true), { path: 'a/l', link: '../😀' }];
    expect(Buffer.from(writeArchive({ manifest: FILES, files }).bytes).toString()).toBe(
      '{"files":[{"link":"../😀","path":"a/l"},{"bytes":1,"executable":true,"path":"\uff5e"},' +
        '{"bytes":1,"executable":false,"path":"😀"}],"format":1,"manifest":{"entry":"","kind":"files","label":"tools"}}\nbc',
    );
  });

  test('is read as it was written, with the description of a job type', () => {
    class Resize {
      static metadata = { type: 'object', properties: { width: { type: 'integer' } } };
      work(): void {}
    }
    const description = describeExports({ Resize });
    const manifest: CodeManifest = { kind: 'type', entry: 'index.mjs', label: 'resize', description };
    const written = writeArchive({ manifest, files: [file('index.mjs'), file('b/c', ''), { path: 'l', link: 'b' }] });
    expect(readArchive(written.bytes)).toEqual(written);
  });

  test('has another version after any change of manifest, path, content, mode or link', () => {
    const lists = [[file('a')], [file('b')], [file('a', 'y')], [file('a', 'x', true)], [{ path: 'a', link: 'x' }]];
    const versions = [FILES, { ...FILES, label: 'other' }].flatMap((manifest) =>
      lists.map((files) => writeArchive({ manifest, files }).version),
    );
    expect(new Set(versions).size).toBe(10);
  });

  test.each(['/etc/x', '../x', 'a/../../x', 'a//b', './a', '', 'a/', 'a\\..\\x', 'a\u0000', '\ud800', 'n'.repeat(256)])(
    'with the path %j is refused',
    (path) => {
      expect(() => readArchive(bytesOf([empty(path)]))).toThrow(/the path/);
    },
  );

  test.each([
    ['an absolute link', [link('l', '/etc')], /may leave/],
    ['a link that climbs out', [link('a/l', '../..')], /may leave/],
    ['a link that climbs out through another', [link('a/up', '..'), link('l', 'a/up/..')], /may leave/],
    ['a file below a link', [link('l', '.'), empty('l/x')], /not a folder/],
    ['a link below a link in another letter case', [link('L', '.'), link('l/x', '..')], /not a folder/],
    ['a file below a file', [empty('a'), empty('a/b/c')], /not a folder/],
    ['a path twice', [empty('a'), empty('a')], /twice/],
    ['unsorted files', [empty('b'), empty('a')], /sorted/],
    ['an unknown field', [{ ...empty('a'), time: 1 }], /canonical/],
    ['missing content', [{ bytes: 5, executable: false, path: 'a' }], /header lists/],
    ['a negative size', [{ bytes: -1, executable: false, path: 'a' }], /malformed/],
    ['too many files', Array.from({ length: CODE_FILES_MAX + 1 }, (_, at) => empty(`${at}`)), /10000 files/],
  ])('with %s is refused', (_, files, message) => {
    expect(() => readArchive(bytesOf(files))).toThrow(message);
  });

  test.each([
    [{ entry: 'b.mjs', kind: 'function', label: 'b' }, /entry/],
    [{ entry: 'a.py', kind: 'python', label: 'a' }, /entry/],
    [{ entry: 'a.py', kind: 'type', label: 'a' }, /description/],
    [{ description: { kind: 'client' }, entry: 'a.py', kind: 'type', label: 'a' }, /manifest.description/],
    [{ entry: '', kind: 'files', label: '\u001b[2J' }, /label/],
  ])('with the manifest %j is refused', (manifest, message) => {
    expect(() => readArchive(bytesOf([empty('a.py')], manifest))).toThrow(message);
  });

  test('with other bytes, deep JSON or too much content is refused', () => {
    expect(() => readArchive(Buffer.from('PK\u0003\u0004'))).toThrow(/line of JSON/);
    expect(() => readArchive(Buffer.from(`${'['.repeat(9_999)}${']'.repeat(9_999)}\n`))).toThrow(/deeply/);
    expect(() => readArchive(Buffer.concat([bytesOf([]), Buffer.from('x')]))).toThrow(/header lists/);
    const large = { path: 'a', content: new Uint8Array(CODE_BYTES_MAX + 1), executable: false };
    expect(() => writeArchive({ manifest: FILES, files: [large] })).toThrow(/64 MiB/);
  });
});
