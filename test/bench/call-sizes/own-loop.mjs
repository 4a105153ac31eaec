// The counterpart of own_loop.py, with p-map as the bare form. `own-loop.mjs` alone prints the steps that take a
// millisecond.
import { setTimeout as sleep } from 'node:timers/promises';
import spin from './spin.js';

const [way, work, count, steps] = process.argv.slice(2);
const rows = Array.from({ length: Number(count ?? 0) }, (_, id) => ({
  id,
  name: `customer ${id}`,
  steps: Number(steps),
}));
const map = way === 'polaris' ? (await import('polarisd')).map : (await import('p-map')).default;
const print = (figure) => process.stdout.write(String(figure));

if (way === undefined) {
  const began = performance.now();
  for (let call = 0; call < 1_000; call++) spin({ steps: 100_000 });
  print(1e8 / (performance.now() - began));
} else if (work === 'further') {
  await map(rows.slice(0, 10), spin);
  const began = performance.now();
  for (let at = 10; at < rows.length; at += 10) await map(rows.slice(at, at + 10), spin);
  print((performance.now() - began) / (rows.length / 10 - 1));
} else {
  const mapper = work === 'wait' ? (row) => sleep(50, row.id) : spin;
  print((await map(rows, mapper, { concurrency: 200 })).length);
}
