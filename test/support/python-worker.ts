import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { must } from '../../src/base/assert.ts';

const GUIDE = fileURLToPath(new URL('../../docs/extend/clients.md', import.meta.url));
/** These versions of the guide's `work` and `run` read input rows and emit a result. */
const FOR_ROWS = fileURLToPath(new URL('python-worker-rows.txt', import.meta.url));

export function pythonWorkers(): { readonly points: string; readonly rows: string } {
  const blocks = [...readFileSync(GUIDE, 'utf8').matchAll(/```python\n([\s\S]*?)```/g)].map(([, text]) => text);
  const points = must(blocks[0], 'the guide has a worker');
  const forRows = readFileSync(FOR_ROWS, 'utf8');
  const [start, end] = [points.indexOf('def work('), points.indexOf('offers, lease')];
  return { points, rows: `${points.slice(0, start)}${forRows}\n${points.slice(end)}` };
}
