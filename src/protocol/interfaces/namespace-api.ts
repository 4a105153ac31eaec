/**
 * NamespaceApi: a node as a client of one namespace sees it. All reads and changes of clients pass here, so no route
 * has a check of its own.
 *
 * What belongs to another namespace is absent: a read does not find it, and a change is refused as if it did not exist.
 */

import { assert } from '../../base/assert.ts';
import { withoutNulls } from '../../base/collections/without-nulls.ts';
import { PolarisError } from '../../base/errors.ts';
import { runnerId } from '../../base/ids/runner-id.ts';
import { ID_LENGTH_MAX } from '../../base/limits.ts';
import type { Address, InstanceId, JobId, NodeId } from '../../base/types.ts';
import type { Scope } from '../../state/commands/row.ts';
import { type Change, COMMANDS } from '../../state/commands/table.ts';
import type { Outcome } from '../../state/model/outcomes.ts';
import type { Requester } from '../../state/model/requester.ts';
import type { StateView } from '../../state/model/views.ts';
import { DEFAULT_NAMESPACE, namespaceOfWorker, qualified, servesNamespace } from '../../state/namespaces/namespace.ts';
import { NamespaceView } from '../../state/namespaces/namespace-view.ts';
import { evictedText } from '../../state/registries/ended-jobs.ts';
import type { ClusterStatus } from '../api/cluster.ts';
import type { Consistency, Done, NodeApi, WorkerStatus } from './node-api.ts';

export class NamespaceApi implements NodeApi {
  readonly #all: NodeApi;
  readonly #namespace: string;

  constructor(all: NodeApi, namespace: string) {
    this.#all = all;
    this.#namespace = namespace;
  }

  // ---- of the namespace -------------------------------------------------------------------------------------------

  read<T>(consistency: Consistency, look: (table: StateView) => T, done: Done<T>): void {
    this.#all.read(consistency, (table) => look(new NamespaceView(table, this.#namespace)), done);
  }

  readonly submit: NodeApi['submit'] = (spec, ...rest) => {
    assert(spec.namespace === this.#namespace, 'a job is submitted to the namespace of its client');
    this.#all.submit(spec, ...rest);
  };

  change(change: Change, done: Done<Outcome>, by?: Requester): void {
    const scope: Scope = COMMANDS[change.kind].scope;
    if (scope === 'cluster') return this.#all.change(change, done, by);
    if ('job' in scope) return this.#ofJob(textOf(change, scope.job), done, () => this.#all.change(change, done, by));
    const name = textOf(change, scope.name);
    const named: Done<Outcome> = (result) => {
      if (!result.ok || !('dataset' in result.value)) return done(result);
      done({ ok: true, value: { ...result.value, dataset: { ...result.value.dataset, name } } });
    };
    this.#all.change({ ...change, [scope.name]: qualified(this.#namespace, name) }, named, by);
  }

  readonly inspectSink: NodeApi['inspectSink'] = (id, done, by) =>
    this.#ofJob(id, done, () => this.#all.inspectSink(id, done, by));

  readonly putSchedule: NodeApi['putSchedule'] = (schedule, ...rest) =>
    this.#all.putSchedule({ ...schedule, key: qualified(this.#namespace, schedule.key) }, ...rest);

  readonly appendRows: NodeApi['appendRows'] = (group, done) =>
    this.#all.appendRows({ ...group, stream: qualified(this.#namespace, group.stream) }, done);

  readonly runner: NodeApi['runner'] = (request, done) => {
    const worker = this.#runnerId(request.worker);
    if (worker.length <= ID_LENGTH_MAX) return this.#all.runner({ ...request, worker }, done);
    const detail = `the runner's name is too long for its namespace: ${worker} may have ${ID_LENGTH_MAX} characters`;
    done({ ok: false, error: new PolarisError('BAD_REQUEST', detail) });
    return () => {};
  };

  readonly demand: NodeApi['demand'] = (request, done) =>
    this.#all.demand({ ...request, worker: this.#runnerId(request.worker) }, done);

  #runnerId(plain: NodeId): NodeId {
    return runnerId(qualified(this.#namespace, plain.slice(runnerId('').length)));
  }

  readonly limitUse: NodeApi['limitUse'] = (name) => this.#all.limitUse(qualified(this.#namespace, name));

  readonly scheduleError: NodeApi['scheduleError'] = (key) => this.#all.scheduleError(qualified(this.#namespace, key));

  status(): ClusterStatus {
    const status = this.#all.status();
    const { id, leader, term, commitIndex, appliedIndex, protocol, members, peersMismatch, refusals } = status;
    const namespace = this.#namespace;
    return {
      // Computed on demand, as in the node's own status.
      get workers() {
        return status.workers.filter((worker) => servesNamespace(worker.id, namespace));
      },
      ...{ id, leader, term, commitIndex, appliedIndex, protocol, members },
      ...withoutNulls({
        peersMismatch,
        lostEntries: status.lostEntries,
        foreignNodes: status.foreignNodes,
        clonedNodes: status.clonedNodes,
        strandedWorkers: status.strandedWorkers,
        refusals,
      }),
    };
  }

  workers(): readonly WorkerStatus[] | null {
    return this.#all.workers()?.filter(({ id }) => servesNamespace(id, this.#namespace)) ?? null;
  }

  drainWorker(id: NodeId, draining: boolean, done: Done<void>, by?: Requester): void {
    if (!servesNamespace(id, this.#namespace)) {
      return done({ ok: false, error: new PolarisError('NOT_FOUND', `there is no worker "${id}"`) });
    }
    if (this.#namespace !== DEFAULT_NAMESPACE && namespaceOfWorker(id) === null) {
      const detail = `node ${id} runs tasks of all namespaces: drain it from the namespace ${DEFAULT_NAMESPACE}`;
      return done({ ok: false, error: new PolarisError('FORBIDDEN', detail) });
    }
    this.#all.drainWorker(id, draining, done, by);
  }

  /** Changes a job that this namespace has. A job never changes its namespace, and a leader knows all jobs. */
  #ofJob<T>(id: JobId, done: Done<T>, change: () => void): void {
    if (!this.leads()) return change();
    const find = (table: StateView): string | null => {
      if (table.job(id) !== undefined) return null;
      const end = table.endOfEvicted(id);
      return end === null ? `there is no job ${id}` : evictedText(id, end);
    };
    this.read('local', find, (result) => {
      if (!result.ok) done(result);
      else if (result.value === null) change();
      else done({ ok: false, error: new PolarisError('JOB_NOT_FOUND', result.value) });
    });
  }

  // ---- of the cluster ---------------------------------------------------------------------------------------------

  get id(): NodeId {
    return this.#all.id;
  }

  get address(): Address {
    return this.#all.address;
  }

  get instanceId(): InstanceId {
    return this.#all.instanceId;
  }

  get types(): NodeApi['types'] {
    return this.#all.types;
  }

  get brokenTypes(): NodeApi['brokenTypes'] {
    return this.#all.brokenTypes;
  }

  get takesCode(): boolean {
    return this.#all.takesCode === true;
  }

  readonly leads: NodeApi['leads'] = () => this.#all.leads();
  readonly time: NodeApi['time'] = () => this.#all.time();
  readonly leaderAddress: NodeApi['leaderAddress'] = () => this.#all.leaderAddress();
  readonly awaitLeader: NodeApi['awaitLeader'] = (waitMs, done) => this.#all.awaitLeader(waitMs, done);
  readonly changeMembers: NodeApi['changeMembers'] = (request, done, by) => this.#all.changeMembers(request, done, by);
  readonly backup: NodeApi['backup'] = (done, by) => this.#all.backup(done, by);
  readonly refusalBefore: NodeApi['refusalBefore'] = (version) => this.#all.refusalBefore(version);
  readonly pace: NodeApi['pace'] = (job) => this.#all.pace(job);
  readonly bottleneck: NodeApi['bottleneck'] = (job) => this.#all.bottleneck(job);
  readonly isHeld: NodeApi['isHeld'] = (job) => this.#all.isHeld(job);
  readonly uncollected: NodeApi['uncollected'] = (job) => this.#all.uncollected(job);
  readonly waitingOutputs: NodeApi['waitingOutputs'] = (job) => this.#all.waitingOutputs(job);
  readonly hasFixedWindows: NodeApi['hasFixedWindows'] = (name) => this.#all.hasFixedWindows(name);
  readonly blockedReason: NodeApi['blockedReason'] = (id, rights) => this.#all.blockedReason(id, rights);
  readonly noticeFailure: NodeApi['noticeFailure'] = (id, rights) => this.#all.noticeFailure(id, rights);

  readonly readiness: NodeApi['readiness'] = () => this.#all.readiness();
  readonly raiseStampFloor: NodeApi['raiseStampFloor'] = (done) => this.#all.raiseStampFloor(done);
}

function textOf(change: Change, field: string): string {
  const text: unknown = Reflect.get(change, field);
  assert(typeof text === 'string', 'the scope of a command names one of its texts');
  return text;
}
