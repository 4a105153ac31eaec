/** What cannot change the answer of a mapper. */
import { EventEmitter } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { JOB_IDS, SCRATCH_FOLDERS } from '../../../src/base/system/assigned-variables.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { isCredential, isOtherMode, keyModeOf } from '../../../src/base/text/credentials.ts';
import { builtinVariables } from '../../../src/client/loop/builtins.ts';
import { identityOf } from '../../../src/client/loop/identity.ts';
import { Masker } from '../../../src/client/loop/masker.ts';
import { Mutations } from '../../../src/client/loop/mutations.ts';
import { Reach } from '../../../src/client/loop/reach.ts';
import { setupOf } from '../../../src/client/loop/setup.ts';
import { SECRET_DIGITS } from '../../../src/run/loop/settings.ts';
import { isLog } from '../../../src/run/versions/folder-search.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { ENVIRONMENT, KEY_MODES, LOGS, MASKED_TEXTS, MODE_CHANGES, VARIABLES } from './masked-texts.ts';

type Mapper = () => unknown;
type Make = (config: { readonly lang: string; readonly size: number }) => Mapper;

/** @param script the program around the mapper */
function normalizedOf(mapper: Mapper, script = '') {
  const findSetup = () => setupOf(script, script.lastIndexOf('map(rows'), []);
  return identityOf(mapper, new Reach(mapper), null, [], [], findSetup).normalized;
}

function sizeCounts(make: Make, script = ''): boolean {
  const [one, other] = [1, 2].map((size) => normalizedOf(make({ lang: 'de', size }), script).code);
  return one !== other;
}

/** Returns what has changed after two rows. @param collect is what the script does with each answer */
function changedBy(mapper: Mapper, collect = (): unknown => null): string[] {
  const mutations = new Mutations(mapper, new Reach(mapper));
  for (const row of [0, 1]) {
    mutations.around(row, row, mapper);
    mutations.ended(row, row, false);
    collect();
  }
  return mutations.names(true);
}

class Reader {
  readonly #config: Parameters<Make>[0];
  readonly found: string[] = [];
  readonly fetch = () => this.lang();
  constructor(config: Parameters<Make>[0]) {
    this.#config = config;
  }
  get size(): number {
    return this.#config.size;
  }
  lang(): string {
    return this.#config.lang;
  }
  keep(): void {
    this.found.push(this.lang());
  }
}

function using<T>(value: T, make: (value: T) => Mapper): Mapper {
  return make(value);
}

test('only credentials and assigned values are masked', () => {
  for (const [name, text, masked = text] of MASKED_TEXTS) expect(new Masker(ENVIRONMENT).mask(text, name)).toBe(masked);
});

test('credentials, the modes of keys and logs are recognized as in Python', () => {
  for (const [name, value, expected] of VARIABLES) expect(isCredential(name, value, 'setting'), value).toBe(expected);
  for (const [text, mode] of KEY_MODES) expect(keyModeOf(text), text).toBe(mode);
  for (const [from, to, isOther] of MODE_CHANGES) expect(isOtherMode(from, to), `${from} to ${to}`).toBe(isOther);
  for (const [path, variable, expected] of LOGS) expect(isLog(path, variable), path).toBe(expected);
  const logs = ['log.txt', 'train_log.csv', 'log-2027-01-31.txt', 'logfile', 'run.log.2.gz', 'run.err'];
  expect([...logs, 'log_returns.csv', 'well-log-depths.jsonl', 'blog.txt'].filter((name) => isLog(name))).toEqual(logs);
  expect(isLog('7.csv', 'log_returns')).toBe(false);
});

test('the masks of release 0.5.0 are sent only if a value was assigned', () => {
  const describeIn = (id: string, array: string) => {
    vi.stubEnv('SLURM_JOB_ID', id);
    vi.stubEnv('SLURM_ARRAY_JOB_ID', array);
    return normalizedOf(using(`${array}_3`, (tag) => () => tag));
  };
  onTestFinished(() => void vi.unstubAllEnvs());
  const [one, other] = [describeIn('471104', '471100'), describeIn('471250', '471250')];
  expect(one.code).toBe(other.code);
  expect(one.former!.code).not.toBe(other.former!.code);
  expect(describeIn('', '').former).toBeUndefined();
});

test('each field has a digest under its name, unless that may be a secret or the field is a client', () => {
  const digestsOf = (out: string, client: Socket | null) => {
    const config = { lang: 'de', paths: { out }, client, tokens: { ['a1'.repeat(12)]: out } };
    return new Reach(() => config.lang).fieldDigests();
  };
  const [one, other] = [digestsOf('monday', null), digestsOf('tuesday', new Socket())];
  expect(Object.keys(other)).toEqual(['config.lang', 'config.tokens', 'config.paths.out']);
  expect(Object.keys(other).filter((name) => one[name] !== other[name])).toEqual(['config.tokens', 'config.paths.out']);
});

test('the manual and Python list the same assigned variables', () => {
  const namesIn = (file: string, lines: RegExp) =>
    readFileSync(join(PACKAGE_DIR, file), 'utf8')
      .match(lines)
      ?.join()
      .match(/(?<=["`])[A-Z_]+/g)
      ?.sort();
  const assigned = [...JOB_IDS, ...SCRATCH_FOLDERS].sort();
  expect(namesIn('docs/reference/reruns.md', /^\| (?:ids|scratch folders) \|.*/gm)).toEqual(assigned);
  expect(namesIn('src/client/python/polarisd/code/_masker.py', /^(?:JOB_IDS|SCRATCH_FOLDERS).*/gm)).toEqual(assigned);
});

test('a field that a mapper never names does not count', () => {
  const makers: Make[] = [
    (config) => () => config.lang.toUpperCase(),
    (config) => using({ config }, (outer) => () => outer?.config.lang),
    (config) => using(new Reader(config), (reader) => () => reader.lang()),
    (config) => using(new Reader(config), (reader) => reader.lang.bind(reader)),
  ];
  for (const make of makers) expect(sizeCounts(make), String(make)).toBe(false);
});

test('a field counts unless it is proven to be unread', () => {
  const makers: Make[] = [
    (config) => () => config.size,
    (config) => using(['API_KEY', `large-model-2024-0${config.size}`], (pair) => () => pair),
    (config) => () => config.lang + JSON.stringify(config),
    (config) => () => [config.lang, { ...config }],
    (config) => () => config.lang + config['SIZE'.toLowerCase() as 'size'],
    (config) => () => [config.lang, config.valueOf()],
    (config) => using([config], (all) => () => config.lang + all[0]!.size),
    (config) => using([() => config.size], (steps) => () => config.lang + steps[0]!()),
    (config) => using(new Reader(config), (reader) => () => reader.lang() + reader.size),
    (config) => using(new Proxy(config, {}), (proxy) => () => config.lang + proxy.size),
    (config) => using(Promise.resolve(config.size), (opaque) => () => [config.lang, opaque]),
    (config) => using(Object.assign(new EventEmitter(), { host: 'crm', config }), (api) => () => [config.lang, api]),
  ];
  for (const make of makers) expect(sizeCounts(make), String(make)).toBe(true);
});

const MAP = 'await map(rows, (row) => config.lang);';

test.each([
  `Big.DP = config.size; ${MAP}`,
  `const digits = config?.size; Big.DP = digits; ${MAP}`,
  `const { size: digits } = config; Big.DP = digits; ${MAP}`,
  `const config = { size: digits }; Big.DP = digits; ${MAP}`,
  `Big.DP = isExact ? config.size : 2; ${MAP}`,
  `Big.DP = config['size']; ${MAP}`,
  `locale(\`a\${1}}\${config.size}\`); ${MAP}`,
  `Decimal.set(config); ${MAP}`,
  `Decimal.set(loaded); const config = loaded; ${MAP}`,
  `import { loaded as config } from './setup.js'; ${MAP}`,
  `setup(); ${MAP} function setup() { Big.DP = config.size; }`,
  `const rows = prepare(config.size); ${MAP}`,
  `for (const pass of passes) { ${MAP} Big.DP = config.size; }`,
  `async function main() { ${MAP} Big.DP = config.size; } await main(); await main();`,
  `const pending = map(rows, mapper); Big.DP = config.size;`,
  `eval(text); ${MAP}`,
  `if (text) /[(]/.test(text); ${MAP}`,
])('a field counts if the script may have given it to a library: %s', (script) => {
  expect(sizeCounts((config) => () => config.lang, script)).toBe(true);
});

test.each([
  `const config = { lang: 'de', size: Number(process.argv[2]) }; Big.DP = config.digits; ${MAP}`,
  `import { parseArgs } from 'node:util'; const { values: config } = parseArgs({ size: {} }); ${MAP}`,
  `import { config } from './config.js'; console.log(config, /[(]/, 1 / 2); /* config */ ${MAP}`,
  `for (const rows of lists) await map(rows, mapper, { concurrency: config.size });`,
  `import fs from 'node:fs'; const rows = fs.readFileSync(config.size).split('\\n'); ${MAP}`,
  `async function main() { try { ${MAP} save(config); } finally {} } main().catch(fail);`,
  `for await (const answer of map(rows, mapper)) { append(config.size, answer); }`,
])('a field of the rows, the options or the output does not count: %s', (script) => {
  expect(sizeCounts((config) => () => config.lang, script)).toBe(false);
});

test('a token in the headers is reported beside the digest', () => {
  const [one, other] = ['a1', 'b2'].map((pair) =>
    normalizedOf(using({ Authorization: `Bearer ${pair.repeat(8)}` }, (headers) => () => headers)),
  );
  expect(other).toEqual({ ...one, credentials: ['b2'.repeat(8)] });
});

test('the account is found in variables, settings and tokens, and a timestamp is no account', () => {
  const folder = testDirectory();
  const script = join(folder, 'main.mjs');
  const settings = join(folder, 'crm.ini');
  writeFileSync(script, `login(process.env.CRM_USER, '${settings}', readFileSync('${folder}/user'))`);
  onTestFinished(() => void vi.unstubAllEnvs());
  let logins = 0;
  const accountOf = ({ variable = 'ann', environment = 'ann', file = 'ann', line = 'ann', sub = 'ann' }): string => {
    const startedAt = `2024-05-01T10:00:0${++logins}.123Z ${Date.now() + logins}`;
    const token = `eyJ0.${Buffer.from(JSON.stringify({ sub, logins })).toString('base64url')}.signature`;
    vi.stubEnv('CRM_USER', environment);
    writeFileSync(settings, `user = ${file}\npassword = hunter2${logins}\n`);
    writeFileSync(join(folder, 'user'), line);
    const steps = { upload: () => token, report: () => [variable, startedAt] };
    return identityOf(steps.upload, new Reach(steps.upload), script).normalized.account;
  };
  const ann = accountOf({});
  expect(accountOf({})).toBe(ann);
  for (const place of ['variable', 'environment', 'file', 'line', 'sub'])
    expect(accountOf({ [place]: 'bob' }), place).not.toBe(ann);
});

test('the working directory is masked at the start of a path, except in a scratch folder', () => {
  const here = process.cwd();
  const masked = ['/out', '2/out', '/tmp/part'].map((end) => new Masker({ TMPDIR: `${here}/tmp` }).mask(here + end));
  expect(masked).toEqual(['<folder>/out', `${here}2/out`, '<scratch>/part']);
});

test('a script may collect answers in a field that its mapper never names', () => {
  const reader = new Reader({ lang: 'de', size: 1 });
  const keep = () => reader.keep();
  for (const mapper of [reader.fetch, () => reader.lang()]) expect(changedBy(mapper, keep)).toEqual([]);
  expect(changedBy(keep)).toEqual(['reader']);
  expect(changedBy(() => reader.found.length, keep)).toEqual(['reader']);
});

test('connections are no change at any depth, but collected objects are', () => {
  const app: { readonly api: { client?: object; error?: Error }; readonly all: object[] } = { api: {}, all: [] };
  const pool = Object.assign(new EventEmitter(), { idle: [] as object[] });
  const [connect, fail] = [
    () => {
      app.api.client ??= new EventEmitter();
    },
    () => {
      app.api.error = new Error();
    },
  ];
  expect(changedBy(connect)).toEqual([]);
  expect(changedBy(() => pool.idle.push({ stream: new Socket() }))).toEqual([]);
  expect(changedBy(fail)).toEqual(['app']);
  expect(changedBy(() => app.all.push(new Socket()))).toEqual(['app']);
});

test('the variables between a prefix and a suffix are one setting', () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const mapper = (role: string) => process.env[`EVAL_${role}_MODEL`];
  const settingOf = () => identityOf(mapper, new Reach(mapper), null).settings['variable EVAL_*_MODEL'];
  expect(settingOf()).toBe('');
  vi.stubEnv('EVAL_JUDGE_MODEL', 'large');
  expect(settingOf()).toContain('large');
});

test('an environment variable with a computed name is a setting', () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv('ACME_MODEL', 'big');
  vi.stubEnv('OTHER_MODEL', 'small');
  const vendor = 'acme';
  const mapper = () => process.env[`${vendor.toUpperCase()}_MODEL`];
  const { settings } = identityOf(mapper, new Reach(mapper), null);
  expect(settings).toEqual({ 'variable ACME_MODEL': 'big', 'set of variables': expect.any(String) });
});

test('the stored part of a digest tells apart numbers that begin with the same digits', () => {
  const storedOf = (limit: number) => {
    const mapper = () => limit;
    return identityOf(mapper, new Reach(mapper), null).variables['limit']!.slice(0, SECRET_DIGITS);
  };
  expect(storedOf(1_000)).toBe(storedOf(1_000));
  expect(storedOf(1_000)).not.toBe(storedOf(10_000));
});

test('only the modules of Node.js that a file imports, and their functions, count as built in', () => {
  const [fs, read, own] = [process.getBuiltinModule('fs'), readFileSync, { read: readFileSync, rate: 2 }];
  const reach = new Reach(() => [fs, read, own]);
  expect(builtinVariables(reach, "import fs, { readFileSync as read } from 'node:fs';")).toEqual(['fs', 'read']);
  expect(builtinVariables(reach, "const fs = require('fs'); const read = fs[process.argv[2]];")).toEqual(['fs']);
  expect(builtinVariables(reach, "const path = require('path');")).toEqual([]);
});
