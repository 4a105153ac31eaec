/**
 * The doubts of simulated jobs. Only searches have any: each of their tasks reports one.
 *
 * Invariant: no other job gets a doubt.
 */
import { must } from '../../src/base/assert.ts';
import type { Doubt } from '../../src/state/model/doubts.ts';
import type { Auditor } from './auditor.ts';
import type { Trace } from './trace.ts';
import { expectThat } from './violation.ts';

/** This kind does not pause its job, so a search still ends by itself. */
export const TASK_DOUBT: Doubt = { kind: 'field', text: 'a field is lost' };

export function isSearch(metadata: string): boolean {
  return metadata.includes('"hit":');
}

export function checkDoubts(auditor: Auditor, trace: Trace): void {
  auditor.onApplied(({ command, outcome }) => {
    if (outcome.kind === 'refused') return;
    if (command?.kind !== 'doubt-job' && command?.kind !== 'end-early') return;
    const { spec } = must(auditor.table.job(command.job), 'the job of an applied command');
    expectThat(isSearch(spec.metadata), () => `job ${spec.id} got a doubt or ended without a reason`);
    if (command.kind === 'doubt-job') trace.count(`doubt: ${command.doubt.kind}`);
  });
}
