/** The text that gives each job of a thread fresh variables. */
import { describe, expect, it } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import { repeatableModule } from '../../../src/worker/jobhost/thread/repeatable-module.ts';

async function evaluated(source: string) {
  const { code, names } = must(repeatableModule(source), 'it can be read');
  const module = await import(`data:text/javascript,${encodeURIComponent(code)}`);
  return { module, names };
}

describe('each evaluation has variables of its own', () => {
  it.each([
    'let count = 0;\nexport class Job { work() { return ++count; } }',
    'let count = 0;\nclass Job { work() { return ++count; } }\nexport { Job };',
    'let count = 0;\nclass Own { work() { return ++count; } }\nexport {\n  Own as Job,\n};',
    'export class Job { static count = 0; work() { return ++Job.count; } }',
    '// The counter\n/* import x from "y" */\nimport {\n  join,\n} from "node:path";\nlet count = join("1", "..").length - 1;\nexport class Job { work() { return ++count; } }',
  ])('%s', async (source) => {
    const { module, names } = await evaluated(source);
    expect(names).toEqual(['Job']);
    const [one, other] = [module.evaluate().Job, module.evaluate().Job];
    expect([new one().work(), new one().work(), new other().work()]).toEqual([1, 2, 1]);
  });
});

it('knows the names of functions, constants and the default', async () => {
  const source =
    'export const one = 1;\nexport async function two() {}\nexport function* three() {}\nexport default class Job {}';
  const { module, names } = await evaluated(source);
  expect(names).toEqual(['one', 'two', 'three', 'default']);
  const { one, default: type } = module.evaluate();
  expect([one, type.name]).toEqual([1, 'Job']);
});

it('leaves each line where it is', async () => {
  const source =
    'import {\n  join,\n} from "node:path";\n\nexport class Job {\n  work() { throw new Error(join("a")); }\n}';
  const { module } = await evaluated(source);
  const { Job } = module.evaluate();
  expect(() => new Job().work()).toThrow(
    expect.objectContaining({ stack: expect.stringMatching(/Job\.work \(.*:6:\d+\)/) }),
  );
});

describe('a text that it could misread is left alone', () => {
  const job = 'export class Job { work() { return text; } }';

  it.each([
    `const text = \`\nimport x from "y"\n\`;\n${job}`,
    `const text = \`\nexport class Job {}\n\`;\n${job}`,
    `const text = 1;\nexport default text + 1;\n${job}`,
    `const text = 1;\nimport { join } from "node:path";\n${job}`,
  ])('%s', (source) => expect(repeatableModule(source)).toBeNull());
});
