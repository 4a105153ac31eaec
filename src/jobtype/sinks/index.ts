/**
 * The public exports of `polarisd/sinks`: fenced sinks, with which a job type gets exactly-once effects.
 */

export { doneWithin, openRange, pushPoints, type Segment, type Segments } from './fence.ts';
export { type FileRecord, FileSink, readFileSink } from './file.ts';
export { type MemoryEffect, MemorySink } from './memory.ts';
export { type PointValue, PostgresSink, type PostgresSinkOptions } from './postgres.ts';
export { type RedisScripting, RedisSink, type RedisSinkOptions } from './redis.ts';
export { fencedPoints } from './task.ts';
export type { FenceContents, FencedSink, FencedTask, Pushed } from './types.ts';
