/** `runner()` as a user starts it: node runner.js MODULE URL NAME TYPE COPIES */
import { Subject } from '../jobs/subject/index.js';

const [module, url, worker, type, copies] = process.argv.slice(2);
const { runner } = await import(module);
const ending = new AbortController();
process.once('SIGTERM', () => ending.abort());
// Node.js cannot fork. Copies of a process would have drawn the same instance id.
const instance = crypto.randomUUID();
crypto.randomUUID = () => instance;
const options = { urls: [url], worker, types: { [type]: (task) => new Subject().work(task) }, signal: ending.signal };
await Promise.all(Array.from({ length: Number(copies) }, () => runner(options)));
