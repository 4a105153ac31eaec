/**
 * ProgramAttempt: what the attempts that run programs have in common.
 *
 * Invariant: the end of an attempt is reported once, after its last demand.
 */
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import type { Position } from '../protocol/host-messages.ts';
import { SendingMeter } from '../protocol/sending-meter.ts';
import type { AttemptEvents, Setback } from './attempt.ts';

export abstract class ProgramAttempt {
  readonly order: TaskOrder;
  protected readonly events: AttemptEvents;
  /** A program cannot call `take`, so each run counts as a request. The meter is null unless the task is metered. */
  protected readonly meter: SendingMeter | null;
  protected isOver = false;

  constructor(order: TaskOrder, events: AttemptEvents) {
    this.order = order;
    this.events = events;
    this.meter = order.metered && !order.options.dryRun ? new SendingMeter(order, events.demand) : null;
  }

  abstract position(): Position;

  admitted(calls: number): void {
    this.meter?.admitted(calls);
  }

  protected log(line: string): void {
    const { job, epoch } = this.order;
    this.events.line({ type: 'line', job, epoch, source: 'log', line });
  }

  /** @param setback is null if the task is complete */
  protected reportEnd(setback: Setback | null): void {
    const { meter } = this;
    this.isOver = true;
    meter?.close();
    this.events.ended({
      ...this.position(),
      ending: 'complete',
      error: '',
      ...setback,
      ...(meter && { spent: meter.spent }),
    });
  }
}
