/**
 * Media types of datasets, by the names of their formats on the command line.
 */
export const MEDIA_TYPES = {
  arrow: 'application/vnd.apache.arrow.stream',
  'arrow-file': 'application/vnd.apache.arrow.file',
  csv: 'text/csv',
  jsonl: 'application/x-ndjson',
  parquet: 'application/vnd.apache.parquet',
  text: 'text/plain',
} as const;

/** Media types of inputs, including the formats that are read but not written. */
export const SOURCE_TYPES = {
  ...MEDIA_TYPES,
  xlsx: 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet',
} as const;

/** Many tables in one request body. */
export const TABLES_TYPE = 'application/vnd.polaris.tables';

/** A query whose answer becomes a dataset. */
export const SQL_TYPE = 'application/sql';

export type FormatName = keyof typeof MEDIA_TYPES;

export const FORMAT_NAMES = Object.keys(MEDIA_TYPES) as readonly FormatName[];

export type SourceFormat = keyof typeof SOURCE_TYPES;

export const SOURCE_FORMATS = Object.keys(SOURCE_TYPES) as readonly SourceFormat[];

/** CSV with tabs. */
export const TSV_TYPE = 'text/tab-separated-values';

/** The value of the Arrow parameter `shown-as` with which a result becomes the input of code that gets plain values. */
export const SHOWN_AS_VALUES = 'values';
