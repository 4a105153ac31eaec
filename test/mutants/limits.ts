/**
 * Mutants of the cluster at its limits: a state that is too large, voters that lose their disks, Masters without a
 * state, changes of running jobs, and large fleets.
 */
import { type Mutant, mutantsOf, type Rule, test } from './mutant.ts';

const KEPT = 'test/leader/masters/kept-outputs.test.ts';
const BUDGET = 'test/leader/state-budget.test.ts';
const PACE = 'test/leader/fleet-pace.test.ts';
const EXTENDED = 'test/sim/extended-sessions.test.ts';
const TWO_WORKERS = 'Two workers run the same points at once.';
const WRONG_RESULT = 'A job is done with a wrong result.';

// biome-ignore format: one rule per line
const RULES: readonly Rule[] = [
  ['a failed job is evicted in its turn', 'Its repair must repeat every effect.', 'src/state/registries/job-retention.ts', ' && canBeRetried(job)', ' && false', test('test/state/retention.test.ts', 'is evicted if newer ones take half of the limit, on all replicas')],
  ['queued calls outlast an outage', 'Thousands of calls fail one group after the other.', 'src/client/transport/call-queue.ts', 'this.#rejectAll(thrown);', 'void thrown;', test('test/client/call-queue.test.ts', 'if no node answers, the queued submits fail together, and only the sent ones may have created a job')],
  ['a single answer widens the window of calls', 'A burst of submits times out while its connections wait for a busy node.', 'src/client/transport/call-window.ts', ' || this.#round.size > 0) return;\n    const isQuick', ') return;\n    const isQuick', test('test/client/call-window.test.ts', 'answers on open connections do not widen the window while a call waits')],
  ['a full state takes new jobs', 'The state outgrows its snapshot.', 'src/state/registries/job-registry.ts', 'this.isFull ? FULL : ', '', test(BUDGET, 'a state that is full of open jobs refuses a new one, until one of them ends')],
  ['jobs are evicted before errors are shortened', 'Results are lost without need.', 'src/leader/state-budget.ts', 'this.#shortening(jobs, excess) ?? this.#eviction(jobs, excess)', 'this.#eviction(jobs, excess) ?? this.#shortening(jobs, excess)', test(BUDGET, 'errors are shortened before anything is evicted, those of the oldest finished job first')],
  ['a replacement has the member id of its predecessor', 'Its empty log elects a leader that lacks committed entries.', 'src/node/core/membership/member-id.ts', "instanceId: InstanceId): NodeId {", 'instanceId: InstanceId): NodeId {\n  if (instanceId) return id;', test('test/sim/replacement.test.ts', 'a voter that has missed the replacement does not count its vote for the former member')],
  ['a follower ignores an entry that contradicts a committed one', 'Lost work goes unnoticed.', 'src/raft/core/follower.ts', 'if (overlap !== undefined) checkCommitted(log, overlap.index, overlap.term);', '', test('test/node/core/replica/lost-entries.test.ts', 'a follower stops at an entry of the leader that replaces a committed one, and keeps its log')],
  ['a clone of a worker is admitted', 'The two evict each other in turn.', 'src/protocol/wire/peers.ts', "hello.role === 'worker' ? this.#nodes", "hello.nodeId === '' ? this.#nodes", test('test/protocol/wire/peers.test.ts', 'do not evict each other: the second is refused')],
  ['the connection of a dead worker is not probed', 'Its successor is refused for many seconds.', 'src/protocol/wire/peers.ts', 'rival.probe();', '', test('test/protocol/wire/peers.test.ts', 'are one that has restarted, if the first does not answer')],
  ['a Master goes on after its instance is lost', WRONG_RESULT, 'src/leader/masters/collection-planner.ts', '    this.#kept = null;\n', '', test(KEPT, 'each row is collected once and in order, although outputs are merged, and hosts and leaders are lost')],
  ['the rows of a Master are not compared with the kept ones', WRONG_RESULT, 'src/state/apply/masters.ts', 'keptRows === rows', 'rows >= 0', test(KEPT, 'a job is not done with a result that lacks some of its kept rows')],
  ['onComplete gets an instance that was not rebuilt', WRONG_RESULT, 'src/leader/masters/completion-call.ts', 'if (!job.spec.collects) return notify({});', 'return notify({});', test(KEPT, 'onComplete waits for rows that are unreachable, and is told if they are lost')],
  ['a hidden loss of state counts as accepted', WRONG_RESULT, 'src/state/apply/masters.ts', "  if (job.state === 'paused') return OK;\n", '', test(KEPT, 'a loss is not accepted if a pause by request has hidden it')],
  ['all waiting submits start at once', 'A burst of submits causes an election.', 'src/http/request/submit-gate.ts', 'splice(0, SUBMITS_PER_TURN)', 'splice(0)', test('test/http/submit-gate.test.ts', 'a burst of submits starts in order, and a few in each turn of the event loop')],
  ['collecting again resets the count of crashes', 'A Master that runs out of memory begins again forever.', 'src/leader/masters/collection-planner.ts', 'if (kept.rows > this.#keptRowsRecord) this.#resetErrors();', 'this.#resetErrors();', test(KEPT, 'a Master whose host dies in each finish pauses its job, although it collects the outputs again in between')],
  ['no task is granted after a Master has caught up', 'The job never ends.', 'src/leader/leader.ts', 'stepEnded: (job) => this.#dispatcher.replan(job)', 'stepEnded: () => {}', test(KEPT, 'a job whose Master was behind gets tasks again once it has caught up')],
  ['a state that a backup names is deleted at once', 'The backup fails.', 'src/data/blobs/blob-reconciler.ts', '!this.#backedUp.has(event.formerState)', 'true', test('test/data/blobs/cluster/missing-copies.test.ts', 'a replaced state of a Master is deleted without a grace, unless a backup has named it')],
  ['a change sets its metadata before its controls are checked', 'A refused command has had an effect.', 'src/state/apply/spec.ts', '(controls && refusalOfControls(state, job, controls)) ??', '', test('test/state/spec-changes.test.ts', 'changes nothing if any part is refused')],
  ['a change releases a task whose calls may finish', 'Calls in progress are cut off.', 'src/worker/core/lease-holder.ts', 'finishing.add(epoch);', '', test('test/worker/core/lease-holder.test.ts', 'a task of a changed job finishes its calls, until a pause releases it')],
  ['a retry resumes a restored at-most-once job', 'Points run twice.', 'src/http/jobs/job-actions.ts', 'const job = table.job(id);', "const job = table.job('');", test('test/http/control.test.ts', 'a retry does not resume an at-most-once job that was restored')],
  ['a longer TTL is granted before it is committed', TWO_WORKERS, 'src/leader/fleet-pace.ts', 'this.#grantedMs = Math.min(wantedMs, enforcedTtlMs);', 'this.#grantedMs = wantedMs;', test(PACE, 'a longer TTL is granted only once it is committed')],
  ['the TTL shrinks while longer grants last', TWO_WORKERS, 'src/leader/fleet-pace.ts', 'this.#propose(this.#peakMs);', 'this.#propose(wantedMs);', test(PACE, 'a shorter TTL covers the longest grant of the last period, and not only the present one')],
  ['older runners get the pace of the extension', 'Their tasks stop between two renewals.', 'src/leader/fleet-pace.ts', 'paceWithin(sessionTtlMs)', 'paceWithin(ttlMs)', test(PACE, 'runners that ignore the extension get a pace that fits their own TTL')],
  ['the pace ignores that the leader is behind', 'The leader never catches up.', 'src/leader/fleet-pace.ts', ' * this.#slowdown;', ';', test(PACE, 'the pace slows down while the leader is behind, and recovers')],
  ['open sessions keep their shorter TTL', TWO_WORKERS, 'src/leader/leader.ts', 'session.ttlMs = this.#enforcedTtlOf(session.worker);', 'session.ttlMs += 0;', test(PACE, 'a session that was open before an extension lasts as long as the later ones')],
  ['a new leader ignores the extended TTL', TWO_WORKERS, 'src/leader/leader.ts', 'worker.suspectQuarters, this.#enforcedTtlOf(worker.id));', 'worker.suspectQuarters);', test(EXTENDED, 'an extended TTL binds the next leader')],
  ['a restored job that had failed has no unrecorded points', 'The proof hides points that ran twice.', 'src/state/restored-state.ts', '(isFinished(state) && spec.continuedBy !== undefined)', 'isFinished(state)', test('test/http/control.test.ts', 'the failed points of a restored at-most-once job run again only with consent, and count as repeated')],
  ['a resume after a restore ends the wait for another job', 'The job runs before its input is ready.', 'src/state/apply/jobs.ts', 'resumeJob(job, at, isRestored)', 'resumeJob(job, at)', test('test/state/restored-state.test.ts', 'still waits for it when it is resumed')],
];

export const LIMITS: readonly Mutant[] = mutantsOf(400, RULES);
