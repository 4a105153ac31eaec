/**
 * Finds what a local job takes from this machine, which each machine of `--on` must have too (machines/needs.ts).
 */
import { readFileSync, statSync } from 'node:fs';
import { basename, isAbsolute, relative, resolve } from 'node:path';
import { orNull } from '../../base/or-null.ts';
import { secretNames } from '../../base/secrets/placeholders.ts';
import { MIB } from '../../base/units.ts';
import { FailureInputs } from '../../http/jobs/failure-inputs.ts';
import { ReadQueue } from '../../http/request/read-queue.ts';
import { hasInput } from '../../http/results/result-shape.ts';
import { readCode } from '../../jobtype/code/code-blob.ts';
import type { StartedNode } from '../../node/start-node.ts';
import { isFunction } from '../../state/model/job-code.ts';
import type { JobView } from '../../state/model/views.ts';
import { bashFunction } from '../../worker/jobhost/process/bash-syntax.ts';
import { argumentFiles, programFiles, programFunctions, programNames } from '../versions/program-version.ts';
import type { JobFiles } from './file-comparison.ts';
import { pathsInRows, pathsInText } from './named-paths.ts';
import { isProgram, type Needs } from './needs.ts';

/** A larger program is compiled. */
const SCRIPT_BYTES_MAX = MIB;
const READ_IN_CODE = /\b(?:process\.env\.|(?:process\.env|environ(?:\.get)?|getenv)[[(]\s*["'`])(\w+)/g;
const DESTRUCTURED = /\{[^{}]*\}(?=\s*=\s*process\.env\b)/g;
const STARTS_PROGRAMS = /\b(?:subprocess|child_process|os\.(?:system|popen))\b/;
const COMMENT = /^[ \t]*(?:#|\/\/).*/gm;
const READ_IN_SHELL = /\$\{?([A-Za-z_]\w*)/g;
/** These variables describe a machine, a login or a terminal. */
const OF_MACHINE =
  /^(?:_.*|(?:POLARIS|SLURMD?|SSH|XDG|LC|CUDA|OMP|CONDA|NODE|npm)_.*|\w*(?:PATH|_PROXY|_proxy|_COLOR)|(?:COLOR)?TERM(?:_\w+)?|HOME|USER|LOGNAME|HOSTNAME|SHELL|(?:OLD)?PWD|TMPDIR|LANG|DISPLAY|VIRTUAL_ENV|CI)$/;

/** @param usedEnv further variables that the code reads */
export async function needsOf(
  started: StartedNode,
  job: JobView,
  usedEnv: readonly string[],
): Promise<Omit<Needs, 'sharesFolder'> & { readonly files: JobFiles }> {
  const { name, code } = job.spec;
  const metadata = JSON.parse(job.spec.metadata);
  const isExec = name === 'exec';
  const folder = isExec && code === undefined ? resolve(metadata.cwd ?? '.') : null;
  const programs = isExec && metadata.env?.PATH === undefined ? programsOf(metadata, folder) : [];
  // A program on the PATH is installed software, which may have another place or build there.
  const scripts = folder === null ? [] : programFiles(metadata).filter((file) => !programs.includes(basename(file)));
  const sources = [...scripts.flatMap(scriptAt), ...(await sentSources(started, job))];
  const inline = isExec ? [metadata.command, programFunctions(metadata).map(bashFunction)].flat().join('\n') : '';
  const read = [...sources, { path: 'command.sh', text: inline }].flatMap(variablesIn);
  const isInherited = (one: string) => one in process.env && !OF_MACHINE.test(one) && metadata.env?.[one] === undefined;
  const base = isFunction(code) && code?.hasFolder !== true ? '.' : folder;
  const named = [...scripts, ...(folder === null ? [] : argumentFiles(metadata))];
  const startsPrograms = isExec || sources.some(({ text }) => STARTS_PROGRAMS.test(text));
  const inCommand = pathsInText(
    inline.replace(/\$\{?(\w+)\}?/g, (all, one) => process.env[one] ?? all),
    base,
    false,
  );
  const texts = [
    ...sources.map(({ text }) => text.replace(COMMENT, '')),
    isExec || name === 'http' ? '' : job.spec.metadata,
  ];
  const inCode = pathsInText(texts.join('\n'), base, startsPrograms && !isExec);
  const paths = [...named, ...inCommand.files, ...inCommand.folders, ...inCode.files];
  // A program in a folder `bin` is installed software too.
  const data = paths.filter((path) => scripts.includes(path) || !isProgram(resolve(path)) || !/\bbin\//.test(path));
  return {
    ...{ folder, programs },
    variables: [...new Set([...read, ...usedEnv])].filter(isInherited),
    secrets: secretNames(JSON.stringify(name === 'http' ? metadata : isExec && (metadata.env ?? {}))),
    files: {
      named: [...new Set(data.map((path) => relative('.', path)))],
      mentioned: [...new Set(inCode.folders)],
      ...{ usesFolder: base !== null, startsPrograms, sinceMs: job.createdAt },
      ofRows: async (takesInner) => (name === 'http' ? [] : filesOfRows(started, job, base, takesInner)),
    },
  };
}

/** A word of a script that is no program here may belong to the shell, or to a branch that is never taken. */
function programsOf(metadata: { command: string[]; shell?: boolean }, folder: string | null): string[] {
  const first = metadata.shell === true ? undefined : metadata.command[0];
  return programNames(metadata).flatMap((word) => {
    const isRelative = word.includes('/') && !isAbsolute(word);
    if (word.includes('{') || (isRelative && folder === null)) return [];
    const program = isRelative ? resolve(folder ?? '', word) : word;
    return word === first || isProgram(program) ? program : [];
  });
}

interface Source {
  readonly path: string;
  readonly text: string;
}

function scriptAt(path: string): Source[] {
  const text = orNull(() => (statSync(path).size > SCRIPT_BYTES_MAX ? null : readFileSync(path, 'utf8')));
  return text === null ? [] : [{ path, text }];
}

async function sentSources({ data }: StartedNode, { spec: { code } }: JobView): Promise<Source[]> {
  if (code === undefined) return [];
  const bytes = await data.tasks.readBytes(code.handle, { start: 0, end: code.handle.bytes });
  const { files } = await readCode(bytes, code.version);
  return files.flatMap((file) =>
    'content' in file && (file.executable || /\.(?:py|[cm]?[jt]s|sh)$/.test(file.path))
      ? { path: file.path, text: new TextDecoder().decode(file.content) }
      : [],
  );
}

function variablesIn({ path, text }: Source): string[] {
  const isShell = path.endsWith('.sh') || /^#!.*sh\b/.test(text);
  const destructured = (text.match(DESTRUCTURED) ?? []).join().matchAll(/[{,]\s*(\w+)/g);
  return [...text.matchAll(READ_IN_CODE), ...destructured, ...(isShell ? text.matchAll(READ_IN_SHELL) : [])].map(
    ([, one = '']) => one,
  );
}

/** @param base of relative paths; null if they lead into sent code */
async function filesOfRows({ node, data }: StartedNode, job: JobView, base: string | null, takesInner: boolean) {
  if (!hasInput(job.spec)) return [];
  const inputs = new FailureInputs({ api: node.api, data, readQueue: new ReadQueue() }, job.spec.id);
  const start = Math.min(job.returned[0]?.start ?? job.frontier, ...job.tasks.map(({ start }) => start));
  try {
    return await pathsInRows(inputs.rows({ start, end: job.end }), base, takesInner);
  } finally {
    await inputs.close();
  }
}
