// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are variables of the shell
/**
 * A command of `polaris run` gets its row once, as an argument, or is refused.
 */
import { expect, test } from 'vitest';
import { withProgramDefaults } from '../../../src/cli/job/program-defaults.ts';

const metadataFor = (...command: string[]) =>
  withProgramDefaults({ name: 'exec', metadata: { command } }, true).metadata;

test.each(['cd . &&\nwc -l\n', '# count\ncd .; wc -l \n\n', 'wc -l 2>&1', 'cd .; wc -l <', 'echo "#;" $(date) ${#}'])(
  'the row follows the last command of %j',
  (script) => expect(metadataFor(script)).toMatchObject({ command: [`${script.trimEnd()} {}`], perPoint: true }),
);

test.each([
  ...['# count', '# {}', ';', '&', '|', '&&\n', '\\\n', '"a', '$(a', '; a=1', '; > out', '&> out', '<<E\na\nE\n'].map(
    (end) => `cd .; wc -l ${end}`,
  ),
  'for a in 1; do wc; done > out',
  '{ a; b; }',
  '(a; b) 2>&1',
])('%j has no place for the row', (script) => {
  expect(() => metadataFor(script)).toThrow('no argument can follow its end; write {} where the row belongs');
});

test('the script of sh -c must be able to read the row', () => {
  expect(() => metadataFor('bash', '-c', 'wc -l')).toThrow('write {} where the row belongs');
  expect(metadataFor('sh', '-c', 'wc "$0"')).toMatchObject({ command: ['sh', '-c', 'wc "$0"', '{}'] });
  expect(metadataFor('sh', '-c', 'wc "$1"', 'sh')).toMatchObject({ command: ['sh', '-c', 'wc "$1"', 'sh', '{}'] });
});

test.each([[['echo', 'cost ${}']], [['echo', '${row.price}']], [["echo '${}'"]], [['echo \\${}']]])(
  'a placeholder after a dollar sign counts in %j',
  (command) => expect(metadataFor(...command)).toMatchObject({ command, perPoint: true }),
);

test('a variable of a script is no placeholder', () => {
  expect(metadataFor('echo ${point} ${end}')).toMatchObject({ command: ['echo ${point} ${end} {}'] });
});
