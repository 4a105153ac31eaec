/**
 * Applies the commands of streams.
 */
import type { LogIndex, Point } from '../../base/types.ts';
import type { STREAM_COMMANDS } from '../commands/streams.ts';
import type { CommandOf } from '../commands/table.ts';
import { OK, type Outcome, refused } from '../model/outcomes.ts';
import { COLUMN_CHANGES_MAX } from '../model/stream-types.ts';
import type { State } from '../registries/state.ts';
import type { Stream } from '../streams/stream.ts';
import { droppedRefusal, type Moment } from '../streams/stream-registry.ts';
import { streamSealed } from '../transitions/completion.ts';
import type { Handlers } from './handlers.ts';

export const STREAM_HANDLERS: Handlers<typeof STREAM_COMMANDS> = {
  'append-rows'(state, { at, groups }, index) {
    const moment = momentOf(state, index, at);
    return { kind: 'appended-many', groups: groups.map((group) => state.streams.append(group, moment, state.emit)) };
  },

  'set-stream'(state, command, index) {
    const { name, at, create, seal } = command;
    const refusal = create ? state.streams.create(name, momentOf(state, index, at)) : null;
    const outcome = refusal ?? change(state, name, (stream) => setStream(stream, command));
    if (seal && outcome.kind === 'ok') {
      // Sealing finishes the jobs that have already processed all rows.
      for (const id of [...(state.streams.get(name)?.jobs ?? [])]) {
        const job = state.jobs.change(id);
        if (job !== undefined) streamSealed(job, at);
      }
    }
    return outcome;
  },

  'drop-stream': (state, { name }) => change(state, name, (stream) => state.streams.drop(stream), 'stream-dropped'),
  'trim-stream': (state, { name, before }) =>
    change(state, name, (stream) => state.streams.trim(stream, before, state.clock.elapsedMs)),
  'set-reader': (state, { name, reader, position }) =>
    change(state, name, (stream) => setReader(stream, reader, position, state.clock.elapsedMs)),
  'merge-chunks': (state, command) => change(state, command.name, (stream) => state.streams.merge(stream, command)),
};

function momentOf({ clock, protocol }: State, index: LogIndex, at: number): Moment {
  return { index, at, elapsedMs: clock.elapsedMs, protocol };
}

/** Changes an existing stream, and emits an event if that had an effect. */
function change(
  state: State,
  name: string,
  apply: (stream: Stream) => Outcome,
  kind: 'stream-changed' | 'stream-dropped' = 'stream-changed',
): Outcome {
  const stream = state.streams.get(name);
  if (stream === undefined) return refused('NOT_FOUND', `there is no stream "${name}"`);
  const outcome = apply(stream);
  if (outcome.kind === 'ok') state.emit({ kind, stream: name });
  return outcome;
}

function setStream(stream: Stream, { changes, columns, seal }: CommandOf<'set-stream'>): Outcome {
  if (columns !== undefined) {
    const { name, schema, columnChanges, isSealed, end } = stream;
    if (isSealed) return refused('STREAM_SEALED', `stream "${name}" is sealed at row ${end}`);
    if (columns.from !== schema) return refused('SCHEMA_CONFLICT', `the columns of stream "${name}" have just changed`);
    if (columnChanges.length + columns.changes.length > COLUMN_CHANGES_MAX) {
      return refused('WRONG_STATE', `the columns of stream "${name}" can be changed ${COLUMN_CHANGES_MAX} times`);
    }
    stream.changeColumns(columns);
  }
  Object.assign(stream, changes);
  if (seal) stream.isSealed = true;
  return OK;
}

function setReader(stream: Stream, name: string, position: Point | null, seenAt: number): Outcome {
  if (position === null) {
    return stream.removeReader(name) ? OK : refused('NOT_FOUND', `stream "${stream.name}" has no reader "${name}"`);
  }
  if (position > stream.end) return refused('ROWS_DROPPED', `stream "${stream.name}" ends at row ${stream.end}`);
  const dropped = droppedRefusal(stream, position);
  if (dropped !== null) return dropped;
  if (stream.setReader({ name, position, seenAt })) return OK;
  return refused('OVERLOADED', `stream "${stream.name}" has too many readers; remove one of them`);
}
