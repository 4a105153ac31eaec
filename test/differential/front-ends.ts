/**
 * The files and the command line with which each front end expresses a command of a story.
 *
 * The code of all front ends but the backfill asks a service for each call. Polaris watches the files and variables
 * that code reads, so only a service can record, fail and hold calls without changing what Polaris decides.
 */
import { CHUNK_ROWS, type Command, type Flag, type FrontEndName } from './story.ts';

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
  program: (command, url) => ({
    files: {
      ...inputsOf(command),
      'work.sh': `# ${command.comment}\ncurl -fsS -o /dev/null ${url}/$1:$2 && echo $1 $2 code${command.code} $(cat $3)\n`,
    },
    argv: [...runOf(command, '--input', inputOf(command)), '--', 'sh', 'work.sh', '{row.id}', '{row.text}', 'data.txt'],
  }),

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

  http: (command, url) => ({
    files: inputsOf(command),
    argv: runOf(command, 'http', '--input', inputOf(command), `url=${url}/{row.id}:{row.text}`, 'result.row=row'),
  }),

  map(command, url) {
    const { flags, parallel, commitsEachCall } = command;
    const options = {
      ...Object.fromEntries((['again', 'amend', 'reuse'] as const).map((flag) => [flag, flags.includes(flag)])),
      ...(flags.includes('run-name') && { run_name: NAME }),
      processes: 1,
      parallel,
      options: {
        maxAttempts: 1,
        ...(commitsEachCall && { commitEvery: 1 }),
        ...(flags.includes('at-most-once') && { delivery: 'at-most-once' }),
      },
    };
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

  loop: (command, url) => ({
    files: {
      ...inputsOf(command),
      'main.mjs': `import { map } from 'polarisd';
${javascriptOf(command, url)}
const rows = JSON.parse(readFileSync('rows.json', 'utf8'));
const options = { returnErrors: true, ...JSON.parse(readFileSync(0, 'utf8')) };
const answers = await map(rows, async (row) => (await work([row]))[0], options);
console.log(answers.map((answer) => (answer instanceof Error ? 'failed' : answer)).join('\\n'));
process.exitCode = Number(answers.some((answer) => answer instanceof Error));
`,
      'options.json': JSON.stringify({ ...loopOptionsOf(command), concurrency: command.parallel }),
    },
    argv: ['sh', '-c', 'exec node main.mjs < options.json'],
    env: loopEnvOf(command),
  }),
};

export function variablesOf({ variable, schedulerId }: Command): Readonly<Record<string, string>> {
  return { REGION: `region${variable}`, SLURM_JOB_ID: String(schedulerId) };
}

function inputOf({ inputName }: Command): string {
  return `rows${inputName}.csv`;
}

function inputsOf(command: Command): Invocation['files'] {
  const { rows, data } = command;
  return {
    [inputOf(command)]: `id,text\n${rows.map(({ id, text }) => `${id},${text}\n`).join('')}`,
    'rows.json': JSON.stringify(rows),
    'data.txt': `data${data}`,
  };
}

function runOf({ flags, parallel, commitsEachCall }: Command, ...words: readonly string[]): readonly string[] {
  const given = flags.flatMap((flag) => RUN_FLAGS[flag]);
  if (commitsEachCall) given.push('--option', `commitEvery=${words.includes('--chunk') ? CHUNK_ROWS : 1}`);
  return ['polaris', 'run', ...words, '-j', String(parallel), ...ONE_ATTEMPT, ...given];
}

/** The code avoids `fetch`, since each process would have to load and compile it. */
function javascriptOf({ code, comment }: Command, url: string): string {
  return `import { readFileSync } from 'node:fs';
import { get } from 'node:http';
// ${comment}
async function work(rows) {
  const url = '${url}/' + rows.map(({ id, text }) => id + ':' + text).join('/');
  const headers = { region: process.env.REGION, trace: process.env.SLURM_JOB_ID };
  const response = await new Promise((resolve, reject) => get(url, { headers }, resolve).on('error', reject));
  if (response.resume().statusCode !== 200) throw new Error('bad row');
  return rows.map(({ id, text }) => [id, text, 'code${code}', readFileSync('data.txt', 'utf8')].join(' '));
}`;
}

/**
 * The options come through stdin, since a loop is found by its command line, and an edit of the script is a change of
 * code.
 */
function pythonScript(command: Command, url: string, options: object, main: string): Invocation {
  const script = `import http.client, json, os, sys
from concurrent.futures import ThreadPoolExecutor
import polarisd

# ${command.comment}
def work(row):
    service = http.client.HTTPConnection("${new URL(url).host}")
    headers = {"region": os.environ["REGION"], "trace": os.environ["SLURM_JOB_ID"]}
    service.request("GET", "/{id}:{text}".format(**row), headers=headers)
    if service.getresponse().status != 200:
        raise ValueError("bad row")
    with open("data.txt") as data:
        return "{id} {text} code${command.code} ".format(**row) + data.read()

def show(answers):
    lines = ["failed" if isinstance(answer, Exception) else answer for answer in answers]
    print(*lines, sep="\\n")
    sys.exit(int("failed" in lines))

if __name__ == "__main__":
    options = json.load(sys.stdin)
    with open("rows.json") as file:
        rows = json.load(file)
    ${main}
`;
  const files = { ...inputsOf(command), 'main.py': script, 'options.json': JSON.stringify(options) };
  return { files, argv: ['sh', '-c', 'exec python3 main.py < options.json'] };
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
