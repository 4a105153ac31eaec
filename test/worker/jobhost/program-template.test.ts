// @module-tag process
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are variables of the shell
/**
 * Placeholders in commands, and in scripts as real shells read them.
 */
import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { usesPoint } from '../../../src/protocol/api/program-placeholders.ts';
import type { TaskOrder } from '../../../src/protocol/wire/messages.ts';
import { metadataOf, pointCommandOf } from '../../../src/worker/jobhost/process/program-command.ts';
import { dataText } from '../../../src/worker/jobhost/process/program-template.ts';

const rowOf = (cells: Readonly<Record<string, string>>) => ({
  columns: Object.keys(cells),
  text: (column: number) => Object.values(cells)[column] ?? '',
});

function commandOf(metadata: object, cells: Readonly<Record<string, string>> | null) {
  const order = { name: 'exec', job: 'j', epoch: 5, metadata: JSON.stringify({ perPoint: true, ...metadata }) };
  return pointCommandOf(order as TaskOrder, 2, 7, cells && rowOf(cells));
}

function wordsOf(command: readonly string[], cells: Readonly<Record<string, string>> | null): readonly string[] {
  const { program, args } = commandOf({ command }, cells);
  return [program, ...args];
}

function printed(command: readonly string[], value: string): string {
  const [program = '', ...args] = wordsOf(command, { line: value });
  const { stdout, stderr } = spawnSync(program, args, { encoding: 'utf8', stdio: ['ignore'] });
  return stdout + stderr;
}

const HOSTILE = `-a  b'c"d\\e\n$(echo x) \`echo y\` * ; $HOME {} {point} {secret.a} é\\`;

test('a value is one argument, and is not searched for placeholders', () => {
  const command = ['p', '{}', 'a={}', '{row.line}', '{point}:{start}:{end}:{slot}:{job}:{epoch}'];
  expect(wordsOf(command, { line: HOSTILE })).toEqual(['p', HOSTILE, `a=${HOSTILE}`, HOSTILE, '7:7:8:2:j:5']);
  expect(wordsOf(['p', '{}', '{row.}'], { line: '' })).toEqual(['p', '', '{row.}']);
  expect(wordsOf(['p', '{}'], null)).toEqual(['p', '7']);
  const { env } = commandOf({ command: ['p'], env: { V: '{}', GPU: '{slot}' } }, { line: HOSTILE });
  expect(env).toMatchObject({ V: HOSTILE, GPU: '2', POLARIS_POINT: '7', POLARIS_SLOT: '2' });
});

test('other braces stay, and a second pair makes a placeholder text', () => {
  const command = ['p', '{ print $1 }', '{"a":{"b":{row.first name}}}', '{{}}', '{"a":{{}}}', '{{row.x}}', '{a,b}'];
  const words = ['p', '{ print $1 }', '{"a":{"b":1}}', '{}', '{"a":{}}', '{row.x}', '{a,b}'];
  expect(wordsOf(command, { 'first name': '1', other: '' })).toEqual(words);
});

test.each([
  [['p', '{}'], true],
  [['sh', '-c', 'a > {/.}.out'], true],
  [['p', '{row.a b}'], true],
  [['p', '{point}'], true],
  [['p', '{start}', '{slot}', '{{}}', '{ print }', '${point}', '${row.a}'], false],
])('%j is written for a program per point: %s', (command, expected) => {
  expect(usesPoint(command)).toBe(expected);
});

// As GNU parallel 20221122 prints them.
test.each([
  ['a/b.c', 'a/b', 'b.c', 'b', 'a'],
  ['a.b/c', 'a.b/c', 'c', 'c', 'a.b'],
  ['.bashrc', '', '.bashrc', '', '.'],
  ['a.tar.gz', 'a.tar', 'a.tar.gz', 'a.tar', '.'],
  ['a.', 'a', 'a.', 'a', '.'],
  ['a.b/', 'a.b/', '', '', '.'],
  ['/a', '/a', 'a', 'a', '/'],
  ['', '', '', '', '.'],
])('the parts of %j', (line, ...parts) => {
  expect(['.', '/', '/.', '//'].map((name) => dataText(name, 0, rowOf({ line })))).toEqual(parts);
});

test('a value that is missing or cannot be an argument names the cause', () => {
  expect(() => wordsOf(['p', '{row.c}'], { a: '', b: '' })).toThrow('no column "c"; there are {row.a}, {row.b}');
  expect(() => wordsOf(['p', '{}'], { a: '', b: '' })).toThrow('{} needs an input with one column; there are {row.a}');
  expect(() => wordsOf(['p', '{row.a}'], null)).toThrow('{row.a} needs rows');
  expect(() => wordsOf(['p', '{}'], { a: 'x\0' })).toThrow('no argument can have a NUL');
});

describe.each(['sh', 'bash'])('a script for %s', (shell) => {
  const SHOW = 'printf "<%s>"';
  const scripts = [
    `${SHOW} {}`,
    `${SHOW} "{}"`,
    `${SHOW} '{}'`,
    `${SHOW} "$(printf %s {})"`,
    `${SHOW} "$(printf %s '{}')"`,
    `${SHOW} "\`printf %s {}\`"`,
    `${SHOW} "$(case a in a) printf %s {};; esac)"`,
    `${SHOW} "$( (true); printf %s {})"`,
    `${SHOW} \${unset:-{}}`,
    `: "it's" \\" 'a"'; ${SHOW} {}`,
    `# it's {}\n${SHOW} {}`,
    `f() { ${SHOW} {}; }; set -u -- a; f b`,
    `: $((1 << 2)) <<-'A'\n\tit's\n\tA\n${SHOW} "$(cat <<B\n{}\nB\n)"`,
  ];

  test('gets a value as one word of text, whatever quotes are around it', () => {
    for (const value of [HOSTILE, '']) {
      const script = scripts.map((one) => `${one}\necho`).join('\n');
      expect(printed([shell, '-c', script], value)).toBe(`<${value}>\n`.repeat(scripts.length));
    }
  });

  test('is found behind options and other programs, and keeps its arguments', () => {
    const command = ['env', '-i', shell, '-o', 'nounset', '-ec', `${SHOW} {} "$1" {point} '{{}}'`, 'name', '{}'];
    expect(printed(command, HOSTILE)).toBe(`<${HOSTILE}><${HOSTILE}><7><{}>`);
  });

  test('takes a value in a pattern as text', () => {
    const words = ['${f##{}}', '"${f##{}}"', '"${f#"{}"}"', `"\${f#'{}'}"`, '"${f#${u:-{}}}"', '"${u:-"${f#{}}"}"'];
    const script = `f='a[1]*.txt'; ${SHOW} ${words.join(' ')} "\${f%.txt}{}" "\\\${}"`;
    expect(printed([shell, '-c', script], 'a[1]*')).toBe(`${'<.txt>'.repeat(words.length)}<a[1]*a[1]*><$a[1]*>`);
  });

  test('calculates with integers', () => {
    expect(printed([shell, '-c', 'echo $(({} + ({point})))'], '-2')).toBe('5\n');
  });
});

test('the quotes of bash are known, and `shell` is a script too', () => {
  expect(printed(['bash', '-c', String.raw`printf %s $'\'{}\t'; cat <<< {}`], HOSTILE)).toBe(
    `'${HOSTILE}\t${HOSTILE}\n`,
  );
  const { args } = commandOf({ shell: true, command: ['cat', '{}', '>', '{.}.out'] }, { line: "it's.txt" });
  const assignments = String.raw`polaris_1='it'\''s.txt'; polaris_2='it'\''s';`;
  expect(args).toEqual(['-c', `${assignments} cat "\${polaris_1}" > "\${polaris_2}".out`]);
});

test.each(['echo $(({} + 1))', '(( {} > 1 ))', '[[ {} -gt 1 ]]', '[[ 1 -lt "{}" ]]', 'let n={}', 'echo ${a[{}]}'])(
  'bash would run a command in the operand of %s, so that must be an integer',
  (script) => {
    expect(() => wordsOf(['bash', '-c', script], { line: 'a[$(echo x)]' })).toThrow('is not an integer');
  },
);

test.each([
  [['sh', '-c', 'eval "echo {}"'], 'in a script within its script'],
  [['sh', '-c', 'if true; then sudo bash -c "echo {}"; fi'], 'in a script within its script'],
  ...[
    '$SHELL -c "echo {}"',
    'sudo "${SHELL:-sh}" -ec {}',
    '$(which bash) -c {}',
    '$run -c "echo {}"',
    'sh 2>&1 -c "echo {}"',
    'sudo bash -s <<E\necho {}\nE',
    'bash <<< "echo {}"',
  ].map((script): [string[], string] => [['sh', '-c', script], 'in a script within its script']),
  [['sh', '-c', "cat <<'E'\n{}\nE"], 'in a quoted here-document'],
  [['fish', '-c', 'echo {}'], 'in a script for a shell that does not quote as sh does'],
])('%j is refused', (command, place) => {
  expect(() => wordsOf(command, { line: 'a' })).toThrow(`metadata.command has {} ${place}`);
});

test.each(['$CC -c {}', 'grep $word -c "a {}"', `$SHELL -c 'wc "$1"' sh {}`, 'sh x.sh <<E\n{}\nE', 'eval a > {}'])(
  'in %j the value is not code',
  (script) => expect(wordsOf(['sh', '-c', script], { line: 'a' })[2]).toContain('${polaris_1}'),
);

test('a placeholder in the form of a variable of the shell is refused with advice', () => {
  expect(() => wordsOf(['sh', '-c', 'echo "${row.a}"'], { a: '1' })).toThrow(
    'write {row.a} for the value, or \\${row.a}',
  );
});

test('a script that is only a placeholder is the value', () => {
  expect(printed(['sh', '-c', '{}'], 'echo a; echo b')).toBe('a\nb\n');
});

test('without perPoint, {} stays as it is', () => {
  const filled = (more: object) => {
    const metadata = JSON.stringify({ command: ['find', '{}', '{{}}', '{slot}', '{start}'], ...more });
    return metadataOf({ name: 'exec', metadata }).command.fill(() => '1');
  };
  expect(filled({})).toEqual(['find', '{}', '{{}}', '{slot}', '1']);
  expect(filled({ stdout: 'bytes' })).toEqual(['find', '{}', '{}', '1', '1']);
});

test('echo prints the backslashes of a value', () => {
  expect(printed(['sh', '-c', 'echo -n {}; echo "" {} | cat'], String.raw`C:\new\c`)).toBe('C:\\new\\c C:\\new\\c\n');
});

test('a script with syntax of bash means what it means in bash, and its values stay text', () => {
  expect(printed(['sh', '-c', 'false &> /dev/null || printf %s {}{1,2}'], HOSTILE)).toBe(`${HOSTILE}1${HOSTILE}2`);
  for (const script of ['a[{}]=1', 'a=([{}]=1)', 'declare -i n={}'])
    expect(() => printed(['sh', '-c', script], 'b[$(echo x)]')).toThrow('is not an integer');
});
