/**
 * EditWarnings: warns if a job starts after a file that its installed type imports has changed. The node's log gets one
 * warning for each type, and the job's log its own.
 */
import type { JobId } from '../../../base/types.ts';
import { hasChanged } from '../loader/installed-files.ts';
import type { HostedType } from './hosted-type.ts';
import type { JobLinesOptions } from './job-lines.ts';

export class EditWarnings {
  readonly #options: JobLinesOptions;
  readonly #logged = new Set<string>();

  constructor(options: JobLinesOptions) {
    this.#options = options;
  }

  check(job: JobId, { info, imported = [], files = [] }: HostedType): void {
    const edited = imported.find(hasChanged);
    // A changed script in the type's own folder stops its jobs, with its own message.
    if (edited === undefined || files.some(hasChanged)) return;
    const { log, output, nodeId } = this.#options;
    const effect = edited.isCompiled ? 'its old code runs' : 'jobs run it under the old version';
    const warning = `${edited.path} has changed since the node started: ${effect} until you restart the node`;
    const place = { epoch: 0, attempt: 0, start: null, end: null, worker: nodeId };
    output?.print(job, { ...place, kind: 'log', text: `warning: ${warning}`, dropped: 0 });
    if (!this.#logged.has(info.name)) log.warn({ jobType: info.name, warning }, 'job type has changed');
    this.#logged.add(info.name);
  }
}
