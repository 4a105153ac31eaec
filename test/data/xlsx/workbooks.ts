/** Builds xlsx workbooks from the XML of their sheets. */
import { crc32, deflateRawSync } from 'node:zlib';

export interface ZipChanges {
  readonly isStored?: boolean;
  /** What the directory claims of the last part. */
  readonly size?: number;
  readonly checksum?: number;
}

export function zipOf(parts: Readonly<Record<string, string | Buffer>>, changes: ZipChanges = {}): Buffer {
  const [entries, directory]: [Buffer[], Buffer[]] = [[], []];
  let offset = 0;
  const words = (...values: number[]): Buffer => Buffer.from(Uint32Array.from(values).buffer);
  const halves = (...values: number[]): Buffer => Buffer.from(Uint16Array.from(values).buffer);
  for (const [at, [path, content]] of Object.entries(parts).entries()) {
    const [name, plain] = [Buffer.from(path), Buffer.from(content)];
    const data = changes.isStored === true ? plain : deflateRawSync(plain);
    const { size = plain.length, checksum = crc32(plain) } = at === Object.keys(parts).length - 1 ? changes : {};
    const method = changes.isStored === true ? 0 : 8;
    const head = [halves(20, 0, method, 0, 0), words(checksum, data.length, size), halves(name.length, 0)];
    directory.push(Buffer.concat([words(0x02014b50), halves(20), ...head, halves(0, 0, 0), words(0, offset), name]));
    entries.push(Buffer.concat([words(0x04034b50), ...head, name, data]));
    offset += entries.at(-1)!.length;
  }
  const index = Buffer.concat(directory);
  const end = [words(0x06054b50), halves(0, 0, entries.length, entries.length), words(index.length, offset), halves(0)];
  return Buffer.concat([...entries, index, ...end]);
}

export interface WorkbookParts {
  /** The content of `sheetData`, by name. A name that begins with a point is hidden. */
  readonly sheets: Readonly<Record<string, string>>;
  /** The content of each `si`. */
  readonly strings?: readonly string[];
  /** The number format of each style, starting at style 1: a format code, or the id of a built-in format. */
  readonly formats?: readonly (string | number)[];
  readonly is1904?: boolean;
}

const RELATIONS = 'http://schemas.openxmlformats.org/officeDocument/2006/relationships';

export function partsOf({ sheets, strings = [], formats = [], is1904 = false }: WorkbookParts): Record<string, string> {
  const related = (...links: [id: string, type: string, target: string][]): string =>
    `<Relationships>${links.map(([id, type, target]) => `<Relationship Id="${id}" Type="${RELATIONS}/${type}" Target="${target}"/>`).join('')}</Relationships>`;
  const names = Object.keys(sheets);
  const listed = names.map(
    (name, at) => `<sheet name="${name}" r:id="s${at}"${name.startsWith('.') ? ' state="hidden"' : ''}/>`,
  );
  const codes = formats.map((code, at) =>
    typeof code === 'number' ? '' : `<numFmt numFmtId="${164 + at}" formatCode="${code.replaceAll('"', '&quot;')}"/>`,
  );
  const styles = formats.map((code, at) => `<xf numFmtId="${typeof code === 'number' ? code : 164 + at}"/>`);
  return {
    '_rels/.rels': related(['w', 'officeDocument', 'xl/workbook.xml']),
    'xl/workbook.xml': `<workbook><workbookPr date1904="${is1904}"/><sheets>${listed.join('')}</sheets></workbook>`,
    'xl/_rels/workbook.xml.rels': related(
      ['y', 'styles', 'styles.xml'],
      ['t', 'sharedStrings', '/xl/sharedStrings.xml'],
      ...names.map((_, at): [string, string, string] => [`s${at}`, 'worksheet', `worksheets/sheet${at}.xml`]),
    ),
    'xl/styles.xml': `<styleSheet><numFmts>${codes.join('')}</numFmts><cellStyleXfs><xf numFmtId="14"/></cellStyleXfs><cellXfs><xf numFmtId="0"/>${styles.join('')}</cellXfs></styleSheet>`,
    'xl/sharedStrings.xml': `<sst>${strings.map((text) => `<si>${text}</si>`).join('')}</sst>`,
    ...Object.fromEntries(
      Object.values(sheets).map((rows, at) => [
        `xl/worksheets/sheet${at}.xml`,
        `<?xml version="1.0"?>\r\n<worksheet><sheetData>${rows}</sheetData></worksheet>`,
      ]),
    ),
  };
}

export function workbookOf(parts: WorkbookParts, changes?: ZipChanges): Buffer {
  return zipOf(partsOf(parts), changes);
}

/** A text that begins with `<` is the XML of the cell. */
export type Cell = string | number | null;

export function rowsOf(...rows: readonly (readonly Cell[])[]): string {
  const xmlOf = (cell: Cell): string => {
    if (cell === null) return '<c/>';
    if (typeof cell === 'number') return `<c><v>${cell}</v></c>`;
    return cell.startsWith('<') ? cell : `<c t="inlineStr"><is><t>${cell}</t></is></c>`;
  };
  return rows.map((cells) => `<row>${cells.map(xmlOf).join('')}</row>`).join('');
}

export function styled(value: number | string, style = 1): string {
  return `<c s="${style}"><v>${value}</v></c>`;
}
