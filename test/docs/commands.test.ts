/**
 * The CLI accepts every command line in the docs and in the headers of job types. None of them is run.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { errorText } from '../../src/base/errors.ts';
import { COMMANDS } from '../../src/cli/commands.ts';
import { createParser } from '../../src/cli/parser.ts';
import { expandDashes } from '../../src/cli/terminal/command.ts';

const ROOT = resolve(import.meta.dirname ?? '.', '../..');

interface Example {
  readonly where: string;
  readonly words: readonly string[];
  /** In a sentence, where arguments may be left out. */
  readonly isMention: boolean;
}

function filesIn(folder: string, ending: string): string[] {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith(ending)).map((name) => join(folder, name));
}

/** The words of each command of a shell script, without quotes and comments. */
function commandsIn(shell: string): string[][] {
  const commands: string[][] = [[]];
  let word: string | null = null;
  const endWord = () => {
    if (word !== null) commands.at(-1)?.push(word);
    word = null;
  };
  for (const [token] of shell.matchAll(/\\\n|'[^']*'|"[^"]*"|(?<=^|\s)#.*|[\n;|&()]|\s|[^\s'"\\;|&()]+|\\./gm)) {
    if (token.startsWith('#')) continue;
    if (/^(\\?\s)$/.test(token) && token !== '\n') endWord();
    else if (/^[\n;|&()]$/.test(token)) {
      endWord();
      commands.push([]);
    } else word = (word ?? '') + (/^['"]/.test(token) ? token.slice(1, -1) : token);
  }
  endWord();
  // What follows is a file for the output.
  return commands.map((words) => (words.includes('>') ? words.slice(0, words.indexOf('>')) : words));
}

function examplesIn(where: string, shell: string, isMention: boolean): Example[] {
  const ours = commandsIn(shell).filter(([program]) => program === 'polaris');
  return ours.map(([, ...words]) => ({ where, words: words.filter((word) => word !== '…'), isMention }));
}

function examplesOnPage(page: string): Example[] {
  const text = readFileSync(join(ROOT, page), 'utf8');
  const blocks = [...text.matchAll(/^ *```(\w*)[^\n]*\n(.*?)^ *```/gms)];
  const sentences = text.replaceAll(/^ *```.*?^ *```/gms, '');
  return [
    ...blocks.flatMap(([, language, shell = '']) => (language === 'sh' ? examplesIn(page, shell, false) : [])),
    ...[...sentences.matchAll(/`(polaris [^`]*)`/g)].flatMap(([, shell = '']) => examplesIn(page, shell, true)),
  ];
}

/** The examples in the header of a job type. */
function examplesInHeader(file: string): Example[] {
  const lines = readFileSync(join(ROOT, file), 'utf8').matchAll(/^ \* {5}(polaris .*)$/gm);
  return [...lines].flatMap(([, shell = '']) => examplesIn(file, shell, false));
}

/** The error of the parser; null if it accepts the example. */
async function errorOf({ words, isMention }: Example): Promise<string | null> {
  // A new parser for each, because a parser keeps the options of the command that it parsed.
  const parser = createParser(COMMANDS, { stdout: { write: () => {}, isTTY: false, columns: 120 } }, async () => {});
  try {
    await parser.parseAsync(expandDashes(words), {}, () => {});
    return null;
  } catch (thrown) {
    const text = errorText(thrown);
    return isMention && /Missing: |needs a value|Missing required/.test(text) ? null : text;
  }
}

test('the CLI accepts every example', async () => {
  const pages = ['README.md', 'CONTRIBUTING.md', ...filesIn('docs', '.md')];
  const examples = [...pages.flatMap(examplesOnPage), ...filesIn('jobs', 'index.ts').flatMap(examplesInHeader)];
  expect(examples.length).toBeGreaterThan(80);
  const errors: string[] = [];
  for (const one of examples) {
    const error = await errorOf(one);
    if (error !== null) errors.push(`${one.where}: polaris ${one.words.join(' ')}: ${error}`);
  }
  expect(errors).toEqual([]);
});
