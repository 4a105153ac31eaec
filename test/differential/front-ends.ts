/**
 * The files and the command line with which each front end expresses a command of a story.
 *
 * The code of all front ends but the backfill asks a service for each call. Polaris watches the files and variables
 * that code reads, so only a service can record, fail and hold calls without changing what Polaris decides.
 */
import { CHUNK_ROWS, type Command, dataPathOf, type Flag, type FrontEndName, keyOf, outPathOf } from './story.ts';

export interface Invocation {
  readonly files: Readonly<Record<string, string>>;
  readonly argv: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** `url` is that of the service, or of the database of a backfill. */
type FrontEnd = (command: Command, url: string) => Invocation;

const NAME = 'story';
const RUN_FLAGS: Readonly<Record<Flag, readonly string[]>> = {
  again: ['--again'],
  amend: ['--amend'],
  reuse: ['--reuse'],
  'run-name': ['--run-name', NAME],
  'at-most-once': ['--delivery', 'at-most-once'],
};
/** A backfill has no input to reuse, and one delivery. It takes new rows with `--catch-up`. */
const BACKFILL_FLAGS = { ...RUN_FLAGS, reuse: ['--catch-up'], 'at-most-once': [] };
/** Further attempts would only add the waits between them. */
const ONE_ATTEMPT = ['--option', 'maxAttempts=1'];
/** By default the size of a task follows the speed of its calls, and so would the rows that share a chunk. */
const EQUAL_TASKS = ['--option', `taskSize=${10 * CHUNK_ROWS}`];

export const FRONT_ENDS: Readonly<Record<FrontEndName, FrontEnd>> = {
  program(command, url) {
    const program = command.style.namesModel
      ? ['sh', '-c', 'MODEL=$MODEL exec sh "$@"', 'sh', 'work.sh']
      : ['sh', 'work.sh'];
    const words = [...program, '{row.id}', '{row.text}', dataPathOf(command)];
    const script = `# ${command.comment}
reply=$(curl -fsS ${url}/$1:$2) || exit
quote=\${reply#*:\\"}
echo $1 $2 code${command.code} $(cat $3) $MODEL \${quote%%\\"*}
`;
    return {
      files: { ...inputsOf(command), 'work.sh': script },
      argv: [...runOf(command, '--input', inputOf(command)), '--', ...words],
    };
  },

  function: (command, url) => ({
    files: {
      ...inputsOf(command),
      'work.mjs': `${javascriptOf(command, url)}
export default async (row) => ({ answer: (await work([row]))[0] });
`,
    },
    argv: runOf(command, './work.mjs', '--input', inputOf(command)),
  }),

  chunks: (command, url) => ({
    files: {
      ...inputsOf(command),
      'work.mjs': `${javascriptOf(command, url)}
export default async (rows, context) => (await work(rows)).map((answer, i) => ({ answer, point: context.point + i }));
`,
    },
    argv: runOf(command, './work.mjs', '--input', inputOf(command), '--chunk', String(CHUNK_ROWS), ...EQUAL_TASKS),
  }),

  http(command, url) {
    const fields = [`url=${url}/{row.id}:{row.text}`, 'result.row=row', 'result.quote=quote'];
    if (command.style.key !== undefined) fields.push(`headers.Authorization=Bearer ${keyOf(command)}`);
    return { files: inputsOf(command), argv: runOf(command, 'http', '--input', inputOf(command), ...fields) };
  },

  map(command, url) {
    const name = command.flags.includes('run-name') && { run_name: NAME };
    const options = { ...mapOptionsOf(command), ...name, processes: 1 };
    return pythonScript(command, url, options, 'show(polarisd.map(work, rows, return_exceptions=True, **options))');
  },

  backfill: ({ flags, parallel, code, comment }, url) => ({
    files: {},
    argv: [
      ...['polaris', 'run', 'sql', `url=${url}`, 'table=story', 'batchRows=1', '-j', String(parallel), ...ONE_ATTEMPT],
      ...flags.flatMap((flag) => BACKFILL_FLAGS[flag]),
      `statement=UPDATE story SET calls = calls + 1 / divisor, answer = text || ' code${code}' /* ${comment} */
        WHERE id >= :start AND id < :end AND pg_sleep(delay) IS NOT NULL`,
    ],
  }),

  resumable(command, url) {
    const main = `with polarisd.resumable(ThreadPoolExecutor(options.pop("size")), return_exceptions=True, **options) as pool:
        show(pool.map(work, rows))`;
    const options = { ...loopOptionsOf(command), size: command.parallel };
    return { ...pythonScript(command, url, options, main), env: loopEnvOf(command) };
  },

  loop(command, url) {
    const script = linesOf(
      `import { map } from 'polarisd';`,
      javascriptOf(command, url),
      `const rows = JSON.parse(readFileSync('rows.json', 'utf8'));`,
      `const [options, failsAtEnd] = JSON.parse(readFileSync(0, 'utf8'));`,
      `const answers = await map(rows, async (row) => (await work([row]))[0], { returnErrors: true, ...options });`,
      `const lines = answers.map((answer) => (answer instanceof Error ? 'failed' : answer));`,
      `console.log(lines.join('\\n'));`,
      writesReport(command) && `writeFileSync(${javascriptSettingsOf(command)}.out, JSON.stringify(lines));`,
      `process.exitCode = Number(failsAtEnd || lines.includes('failed'));`,
    );
    const options = { ...loopOptionsOf(command), concurrency: command.parallel };
    return {
      files: {
        ...inputsOf(command),
        'main.mjs': script,
        'options.json': JSON.stringify([options, command.failsAtEnd]),
      },
      argv: scriptOf(command, url, 'node main.mjs'),
      env: loopEnvOf(command),
    };
  },

  // A worker has neither the files nor the variables of the script, so the data is a module, and the model a parameter.
  client: (command, url) => (command.style.inPython ? pythonClient : javascriptClient)(command, url),
};

function javascriptClient(command: Command, url: string): Invocation {
  const { code, comment, flags } = command;
  const work = `import { get } from 'node:http';
import { json } from 'node:stream/consumers';
import { data } from './data.mjs';
// ${comment}
export default async ({ id, text }, { params }) => {
  const response = await new Promise((resolve, reject) => get('${url}/' + id + ':' + text, resolve).on('error', reject));
  const { quote } = await json(response);
  if (response.statusCode !== 200) throw new Error('bad row');
  return [id, text, 'code${code}', data, params.model, quote].join(' ');
};
`;
  const script = `import { readFileSync } from 'node:fs';
import { PolarisClient } from 'polarisd';
const client = new PolarisClient({ urls: [process.env.POLARIS_URL] });
const rows = JSON.parse(readFileSync('rows.json', 'utf8'));
const options = { ...JSON.parse(readFileSync(0, 'utf8')), params: { model: process.env.MODEL } };
try {
  for await (const answer of client.map('./work.mjs', rows, options)) console.log(answer);
} catch (error) {
  if (error.code === 'FAILED_RANGES') console.log('failed');
  console.error(error.message);
  process.exitCode = 1;
}
`;
  const options = { ...mapOptionsOf(command), ...(flags.includes('run-name') && { runName: NAME }) };
  return {
    files: {
      'rows.json': JSON.stringify(command.rows),
      'data.mjs': `export const data = 'data${command.data}';\n`,
      'work.mjs': work,
      'main.mjs': script,
      'options.json': JSON.stringify(options),
    },
    argv: scriptOf(command, url, 'node main.mjs'),
  };
}

function pythonClient(command: Command, url: string): Invocation {
  const { code, comment, flags } = command;
  const work = `import http.client, json
from data import DATA
# ${comment}
def work(row, model):
    service = http.client.HTTPConnection("${new URL(url).host}")
    service.request("GET", "/{id}:{text}".format(**row))
    response = service.getresponse()
    if response.status != 200:
        raise ValueError("bad row")
    return "{id} {text} code${code} ".format(**row) + " ".join([DATA, model, json.load(response)["quote"]])
`;
  const script = `import json, os, sys
from polarisd import PolarisClient, RowFailed
client = PolarisClient(os.environ["POLARIS_URL"])
with open("rows.json") as file:
    rows = json.load(file)
try:
    for answer in client.map("./work.py:work", rows, params={"model": os.environ["MODEL"]}, **json.load(sys.stdin)):
        print(answer)
except RowFailed:
    print("failed")
    raise
`;
  const options = { ...mapOptionsOf(command), ...(flags.includes('run-name') && { run_name: NAME }), processes: 1 };
  return {
    files: {
      'rows.json': JSON.stringify(command.rows),
      'data.py': `DATA = "data${command.data}"\n`,
      'work.py': work,
      'main.py': script,
      'options.json': JSON.stringify(options),
    },
    argv: scriptOf(command, url, 'python3 main.py'),
  };
}

export function variablesOf(command: Command): Readonly<Record<string, string>> {
  const { variable, schedulerId, style } = command;
  return {
    MODEL: `model${variable}`,
    SLURM_JOB_ID: String(schedulerId),
    ...(style.settings === 'variables' && { OUT: outPathOf(command) }),
    ...(style.key === 'variable' && { API_TOKEN: keyOf(command) }),
  };
}

function inputOf({ inputName }: Command): string {
  return `rows${inputName}.csv`;
}

function inputsOf(command: Command): Invocation['files'] {
  const { rows, data } = command;
  return {
    [inputOf(command)]: `id,text\n${rows.map(({ id, text }) => `${id},${text}\n`).join('')}`,
    'rows.json': JSON.stringify(rows),
    [dataPathOf(command)]: `data${data}`,
  };
}

function runOf({ flags, parallel, commitsEachCall }: Command, ...words: readonly string[]): readonly string[] {
  const given = flags.flatMap((flag) => RUN_FLAGS[flag]);
  if (commitsEachCall) given.push('--option', `commitEvery=${words.includes('--chunk') ? CHUNK_ROWS : 1}`);
  return ['polaris', 'run', ...words, '-j', String(parallel), ...ONE_ATTEMPT, ...given];
}

function mapOptionsOf({ flags, parallel, commitsEachCall }: Command): object {
  return {
    ...Object.fromEntries((['again', 'amend', 'reuse'] as const).map((flag) => [flag, flags.includes(flag)])),
    parallel,
    options: {
      maxAttempts: 1,
      ...(commitsEachCall && { commitEvery: 1 }),
      ...(flags.includes('at-most-once') && { delivery: 'at-most-once' }),
    },
  };
}

function javascriptSettingsOf({ style }: Command): string {
  return style.settings === 'arguments' ? 'args' : 'CONFIG';
}

/** The code avoids `fetch`, since each process would have to load and compile it. */
function javascriptOf(command: Command, url: string): string {
  const { code, comment, style } = command;
  const { host } = new URL(url);
  const settings = javascriptSettingsOf(command);
  return linesOf(
    `import { createWriteStream, openSync, readFileSync, writeFileSync, writeSync } from 'node:fs';`,
    `import { get } from 'node:http';`,
    `import { json } from 'node:stream/consumers';`,
    style.settings === 'arguments' && `import { parseArgs } from 'node:util';`,
    style.settings === 'arguments' &&
      `const { values: args } = parseArgs({ options: { host: { type: 'string' }, out: { type: 'string' } } });`,
    style.settings === 'variables' && `const CONFIG = { host: '${host}', out: process.env.OUT };`,
    style.sink === 'stream' && `const sink = createWriteStream(${settings}.out, { flags: 'a' });`,
    style.sink === 'descriptor' && `const sink = openSync(${settings}.out, 'a');`,
    style.key === 'constant' && `const HEADERS = { Authorization: 'Bearer ${keyOf(command)}' };`,
    `// ${comment}`,
    `async function work(rows) {`,
    `  const names = rows.map(({ id, text }) => id + ':' + text);`,
    `  const url = 'http://' + ${style.settings ? `${settings}.host` : `'${host}'`} + '/' + names.join('/');`,
    `  const headers = { trace: process.env.SLURM_JOB_ID };`,
    style.key === 'constant' && `  Object.assign(headers, HEADERS);`,
    style.key === 'variable' && `  headers.Authorization = 'Bearer ' + process.env.API_TOKEN;`,
    `  const response = await new Promise((resolve, reject) => get(url, { headers }, resolve).on('error', reject));`,
    `  const { quote } = await json(response);`,
    `  if (response.statusCode !== 200) throw new Error('bad row');`,
    style.sink === 'stream' && `  await new Promise((resolve) => sink.write(names[0] + '\\n', resolve));`,
    style.sink === 'descriptor' && `  writeSync(sink, names[0] + '\\n');`,
    `  const data = readFileSync('${dataPathOf(command)}', 'utf8');`,
    `  return rows.map(({ id, text }) => [id, text, 'code${code}', data, process.env.MODEL, quote].join(' '));`,
    `}`,
  );
}

/**
 * The options come through stdin, since a loop is found by its command line, and an edit of the script is a change of
 * code.
 */
function pythonScript(command: Command, url: string, options: object, main: string): Invocation {
  const { code, comment, style } = command;
  const { host } = new URL(url);
  const field = (name: string) => (style.settings === 'arguments' ? `args.${name}` : `CONFIG["${name}"]`);
  const script = linesOf(
    'import argparse, http.client, json, os, sys',
    'from concurrent.futures import ThreadPoolExecutor',
    'import polarisd',
    style.settings === 'arguments' &&
      `parser = argparse.ArgumentParser()
parser.add_argument("--host")
parser.add_argument("--out")
args = parser.parse_args()`,
    style.settings === 'variables' && `CONFIG = {"host": "${host}", "out": os.environ["OUT"]}`,
    style.sink === 'stream' && `sink = open(${field('out')}, "a")`,
    style.sink === 'descriptor' && `sink = open(${field('out')}, "ab", buffering=0)`,
    style.key === 'constant' && `HEADERS = {"Authorization": "Bearer ${keyOf(command)}"}`,
    `# ${comment}`,
    'def work(row):',
    '    name = "{id}:{text}".format(**row)',
    `    service = http.client.HTTPConnection(${style.settings ? field('host') : `"${host}"`})`,
    '    headers = {"trace": os.environ["SLURM_JOB_ID"]}',
    style.key === 'constant' && '    headers.update(HEADERS)',
    style.key === 'variable' && '    headers["Authorization"] = "Bearer " + os.environ["API_TOKEN"]',
    '    service.request("GET", "/" + name, headers=headers)',
    '    response = service.getresponse()',
    '    if response.status != 200:',
    '        raise ValueError("bad row")',
    style.sink === 'stream' && '    print(name + "\\n", end="", file=sink, flush=True)',
    style.sink === 'descriptor' && '    sink.write(name.encode() + b"\\n")',
    `    with open("${dataPathOf(command)}") as data:`,
    `        parts = [data.read(), os.environ["MODEL"], json.load(response)["quote"]]`,
    `    return "{id} {text} code${code} ".format(**row) + " ".join(parts)`,
    'def show(answers):',
    '    lines = ["failed" if isinstance(answer, Exception) else answer for answer in answers]',
    '    print(*lines, sep="\\n")',
    writesReport(command) && `    with open(${field('out')}, "w") as report:\n        json.dump(lines, report)`,
    '    sys.exit(int(fails_at_end or "failed" in lines))',
    'if __name__ == "__main__":',
    '    options, fails_at_end = json.load(sys.stdin)',
    '    with open("rows.json") as file:',
    '        rows = json.load(file)',
    `    ${main}`,
  );
  return {
    files: { ...inputsOf(command), 'main.py': script, 'options.json': JSON.stringify([options, command.failsAtEnd]) },
    argv: scriptOf(command, url, 'python3 main.py'),
  };
}

function scriptOf(command: Command, url: string, script: string): readonly string[] {
  const settings = ` --host ${new URL(url).host} --out ${outPathOf(command)}`;
  return ['sh', '-c', `exec ${script}${command.style.settings === 'arguments' ? settings : ''} < options.json`];
}

function writesReport({ style }: Command): boolean {
  return style.settings !== undefined && style.sink === undefined;
}

function linesOf(...lines: readonly (string | false)[]): string {
  return lines.map((line) => (line === false ? '' : `${line}\n`)).join('');
}

/** A loop keeps its answers for other rows only under a name. */
function loopOptionsOf({ flags }: Command): object {
  return {
    ...((flags.includes('run-name') || flags.includes('reuse')) && { name: NAME }),
    ...(flags.includes('at-most-once') && { delivery: 'at-most-once' }),
  };
}

function loopEnvOf({ flags }: Command): Readonly<Record<string, string>> {
  const answer = flags.find((flag) => flag === 'again' || flag === 'amend');
  return answer === undefined ? {} : { POLARIS_RERUN: answer };
}
