/**
 * A handler applies one kind of command. It changes nothing when it refuses the command.
 */
import type { JobId, LogIndex } from '../../base/types.ts';
import type { CommandsOf } from '../commands/row.ts';
import type { Job } from '../job/job.ts';
import type { Outcome } from '../model/outcomes.ts';
import type { State } from '../registries/state.ts';

/** `index` is the index of the log entry that holds the command. */
type Handler<C> = (state: State, command: C, index: LogIndex) => Outcome;

/** One handler for each row of a table of commands. */
export type Handlers<Rows> = { readonly [K in keyof Rows]: Handler<CommandsOf<Rows>[K]> };

export type JobHandler<C> = (job: Job, command: C, state: State, index: LogIndex) => Outcome;

/** Returns a handler that looks up the job that a command names, and refuses the command if the job does not exist. */
export function onJob<C extends { readonly id: JobId } | { readonly job: JobId }>(apply: JobHandler<C>): Handler<C> {
  return (state, command, index) => {
    const id = 'job' in command ? command.job : command.id;
    const job = state.jobs.change(id);
    return job === undefined ? state.noJob(id) : apply(job, command, state, index);
  };
}
