/** `plain-loop WORKLOAD RESULT INPUT [TABLE]` runs a workload in one thread, with `readline` and `split`. */
import { once } from 'node:events';
import { createReadStream, openSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';

const BUFFER_LENGTH_MAX = 65_536;

const [workload = '', resultPath = '', inputPath = '', tablePath = ''] = process.argv.slice(2);
const result = openSync(resultPath, 'w');
let buffer = '';

function flush(): void {
  writeFileSync(result, buffer);
  buffer = '';
}

function writeRow(...cells: readonly (string | number)[]): void {
  buffer += `${cells.join()}\n`;
  if (buffer.length > BUFFER_LENGTH_MAX) flush();
}

/** Skips the header. No input has quoted cells. */
async function eachRow(path: string, separator: string, use: (cells: readonly string[]) => void): Promise<void> {
  const reader = createInterface({ input: createReadStream(path) });
  let lineCount = 0;
  reader.on('line', (line) => {
    if (lineCount++ > 0) use(line.split(separator));
  });
  await once(reader, 'close');
}

async function weather(): Promise<void> {
  const stations = new Map<string, { min: number; max: number; sum: number; count: number }>();
  await eachRow(inputPath, ';', ([station = '', temperature]) => {
    const tenths = Math.round(Number(temperature) * 10);
    let seen = stations.get(station);
    if (seen === undefined) {
      seen = { min: tenths, max: tenths, sum: 0, count: 0 };
      stations.set(station, seen);
    }
    seen.min = Math.min(seen.min, tenths);
    seen.max = Math.max(seen.max, tenths);
    seen.sum += tenths;
    seen.count += 1;
  });
  writeRow('station', 'min', 'max', 'sum', 'count');
  for (const [station, { min, max, sum, count }] of stations) writeRow(station, min, max, sum, count);
}

async function groups(): Promise<void> {
  const totals = new Map<string, { sum: number; count: number }>();
  await eachRow(inputPath, ',', ([, , id3 = '', , , , v1]) => {
    let total = totals.get(id3);
    if (total === undefined) {
      total = { sum: 0, count: 0 };
      totals.set(id3, total);
    }
    total.sum += Number(v1);
    total.count += 1;
  });
  writeRow('key', 'sum', 'count');
  for (const [key, { sum, count }] of totals) writeRow(key, sum, count);
}

async function join(): Promise<void> {
  const customers = new Map<number, { name: string; country: string }>();
  await eachRow(tablePath, ',', ([customer, name = '', country = '']) => {
    customers.set(Number(customer), { name, country });
  });
  writeRow('id', 'name', 'country', 'cents');
  await eachRow(inputPath, ',', ([id = '', customer, , , , cents = '']) => {
    const { name, country } = customers.get(Number(customer))!;
    writeRow(id, name, country, cents);
  });
}

async function etl(): Promise<void> {
  writeRow('id', 'customer', 'email', 'month', 'quantity', 'total');
  await eachRow(inputPath, ',', ([id = '', customer = '', email = '', day = '', quantity = '', cents]) => {
    writeRow(id, customer, email.toLowerCase(), day.slice(0, 7), quantity, Number(quantity) * Number(cents));
  });
}

const LOOPS: Readonly<Record<string, () => Promise<void>>> = { weather, groups, join, etl };

await LOOPS[workload]!();
flush();
