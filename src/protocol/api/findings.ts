/**
 * Findings: the problems of a cluster, each described in a sentence and with a suggested next step.
 */

import { PROTOCOL } from '../../base/protocol.ts';
import { type DiskSpace, freeText, isLow, roomBytes } from '../../base/system/disk-space.ts';
import { abridgedList } from '../../base/text/cut-text.ts';
import { operandWords, shellLine } from '../../base/text/shell.ts';
import type { NodeId } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { avoidingJobsText } from './avoided-workers.ts';
import type {
  ClonedNode,
  ClusterStatus,
  DiskJson,
  ForeignNode,
  LostData,
  MemberStatus,
  PeersMismatch,
  WorkerJson,
} from './cluster.ts';
import { shortVersion } from './code.ts';
import type { ScheduleJson } from './jobs.ts';
import { strandedRemedy, strandedText, stuckRemedy, stuckText } from './troubled-workers.ts';

export type FindingCode =
  | 'not-formed'
  | 'refused-by-peer'
  | 'peers-mismatch'
  | 'other-cluster'
  | 'no-leader'
  | 'leader-silent'
  | 'work-lost'
  | 'data-lost'
  | 'node-cloned'
  | 'member-lost'
  | 'member-trails'
  | 'learner-stuck'
  | 'disk-low'
  | 'even-voters'
  | 'old-protocol'
  | 'no-workers'
  | 'worker-drained'
  | 'worker-set-aside'
  | 'worker-stuck'
  | 'worker-stranded'
  | 'job-type-broken'
  | 'job-type-differs'
  | 'job-paused'
  | 'job-unapproved'
  | 'job-has-failures'
  | 'job-stuck'
  | 'job-lacks-data'
  | 'notice-undelivered'
  | 'schedule-refused';

export interface Finding {
  readonly code: FindingCode;
  /** A sentence, which may quote untrusted text. */
  readonly problem: string;
  /** The next step: one command, or an instruction in words. */
  readonly next: string;
  /** In a finding about a job, the command that lets it continue once the cause is removed, if there is one. */
  readonly remedy?: string;
  /** In a finding about a job, the job's title, a description of its work, or its job type. This is untrusted text. */
  readonly title?: string;
  /** In a finding about a job, `problem` without the words that name the job. */
  readonly detail?: string;
  /** Id of the affected job, or null if there is none. */
  readonly job: string | null;
  /** Id of the affected member or worker, or null if there is none. */
  readonly node: NodeId | null;
}

function finding(code: FindingCode, problem: string, next: string, node: NodeId | null = null): Finding {
  return { code, problem, next, job: null, node };
}

function commandFor(verb: string, operand: string): string {
  return shellLine(['polaris', ...verb.split(' '), ...operandWords(operand)]);
}

/** A member that trails by more entries is reported as slow. A busy log grows by this many in one second. */
const TRAILING_ENTRIES_MAX = 10_000;

/** @param running members that are known to run, although the status lists them as unreachable */
export function clusterFindings(status: ClusterStatus, running: readonly NodeId[] = []): readonly Finding[] {
  const { id, leader, commitIndex, protocol, members, peersMismatch, refusals = [], foreignNodes = [] } = status;
  if (refusals.length > 0) return refusals.map(refusalFinding);
  // Membership changes make `--peers` outdated, which is harmless. Only a peer that has never joined is a mistake.
  const findings: Finding[] = peersMismatch?.strangers.length ? [peersFinding(peersMismatch, members)] : [];
  const voters = members.filter(({ role }) => role !== 'learner');
  findings.push(...foreignNodes.map((node) => foreignFinding(node, id)));
  const { lostEntries = [], clonedNodes = [] } = status;
  findings.push(...lostEntries.map(lostWork), ...clonedNodes.map(cloneFinding));
  const isForeign = ({ address }: MemberStatus): boolean => foreignNodes.some((node) => node.address === address);
  const absent = voters.filter(({ unreachableSince }) => unreachableSince !== undefined);
  const cutOff = members.filter((member) => running.includes(member.id));
  const isExplained = (member: MemberStatus): boolean => isForeign(member) || cutOff.includes(member);
  const lost = absent.filter((member) => !isExplained(member) && !lostEntries.some(({ node }) => node === member.id));
  if (id === null) {
    const next = `start all of them, each with the same --peers: ${placesOf(members)}`;
    return [
      finding('not-formed', 'The cluster is not formed yet: all its first voters must run at the same time.', next),
    ];
  }
  if (leader === null) {
    const why =
      absent.length === 0 ? 'An election is under way.' : `${absent.length} of ${voters.length} voters do not answer.`;
    const recovery =
      'If most voters are lost for good, stop this one and restore: polaris cluster backup FILE --from DIR';
    const start = lost.length === 0 ? '' : `start them: ${placesOf(lost)}. `;
    const remedy = cutOff.length === 0 ? `${start}${recovery}` : `${start}${pathRemedy(cutOff)}`;
    const next = absent.length === 0 ? 'run this command again in some seconds' : remedy;
    findings.push(finding('no-leader', `There is no leader, so no job makes progress. ${why}`, next));
  } else {
    const learners = members.filter((member) => member.role === 'learner' && !isExplained(member));
    findings.push(...cutOff.map(cutOffMember));
    findings.push(...lost.map(lostMember), ...learners.flatMap(learnerFindings), ...strandedFindings(status));
  }
  for (const { id: member, matchIndex } of members) {
    const missing = commitIndex - (matchIndex ?? commitIndex);
    if (missing <= TRAILING_ENTRIES_MAX) continue;
    const problem = `${member} lacks the last ${missing} entries of the log.`;
    const next = 'it catches up on its own; if the number grows, look at its disk and network';
    findings.push(finding('member-trails', problem, next, member));
  }
  if (voters.length % 2 === 0) {
    const problem = `${voters.length} voters survive no more losses than ${voters.length - 1}.`;
    findings.push(finding('even-voters', problem, 'polaris node --id NEW --join HOST:PORT'));
  }
  if (protocol !== null && protocol < PROTOCOL) {
    const problem = `Protocol version ${protocol} is in effect, and this program knows ${PROTOCOL}: a member runs an older build.`;
    const older = members.filter(({ version = PROTOCOL }) => version < PROTOCOL);
    const next = `upgrade the other nodes, one after the other${older.length === 0 ? '' : `: ${placesOf(older)}`}`;
    findings.push(finding('old-protocol', problem, next));
  }
  return findings;
}

function strandedFindings({ strandedWorkers = [], members }: ClusterStatus): readonly Finding[] {
  return strandedWorkers.map((worker) => {
    const problem = `The worker ${strandedText(worker)}, so it gets no tasks.`;
    return finding('worker-stranded', problem, strandedRemedy(worker, members), worker.id);
  });
}

function lostWork({ node, commitIndex }: NonNullable<ClusterStatus['lostEntries']>[number]): Finding {
  const why = `${node} had committed the log up to entry ${commitIndex}, and the leader lacks some of it`;
  const problem = `Acknowledged work is lost, and its points may have run twice: ${why}. The disk of another voter was rolled back.`;
  const restore = `To return to the state of ${node}, stop all nodes, and restore: polaris cluster backup FILE --from DIR`;
  const next = `keep the data directory of ${node}. ${restore}. To accept the loss: ${commandFor('cluster remove', node)}`;
  return finding('work-lost', problem, next, node);
}

export function lostDataFinding({ kind, name, blobs }: LostData): Finding {
  const problem = `The ${kind} ${name} has lost data: no member has a copy of ${blobs} of its blobs.`;
  const removal = commandFor(kind === 'job' ? 'job delete' : `${kind} rm`, name);
  const next = `restore a backup that has this data. To accept the loss${kind === 'job' ? ', once the job has ended' : ''}: ${removal}`;
  return finding('data-lost', problem, next);
}

function cloneFinding({ id, role, addresses }: ClonedNode): Finding {
  const problem = `The ${role} ${id} runs twice, on copies of one data directory: at ${addresses.join(' and ')}.`;
  if (role === 'worker') {
    const next = 'stop one of them, and start it with its own id and an empty data directory';
    return finding('node-cloned', `${problem} Only one of them gets tasks.`, next, id);
  }
  const next = `stop both, run ${commandFor('cluster remove', id)}, and start one with an empty data directory`;
  return finding('node-cloned', `${problem} Each may lack what the other has acknowledged.`, next, id);
}

function foreignFinding({ id, address, role, cluster }: ForeignNode, own: ClusterStatus['id']): Finding {
  const problem = `The ${role} ${id} (${address}) runs, but belongs to cluster ${cluster}, and this is cluster ${own}.`;
  if (role === 'worker') {
    const next = 'stop it, and start it with an empty data directory and with --join to a node of this cluster';
    return finding('other-cluster', `${problem} It gets no tasks.`, next, id);
  }
  const risk = 'If one cluster was restored from the other, both may run the same jobs.';
  const next = 'stop all nodes of the old cluster permanently, and add them to the new one with empty data directories';
  return finding('other-cluster', `${problem} ${risk}`, next, id);
}

function refusalFinding({ address, code, detail }: NonNullable<ClusterStatus['refusals']>[number]): Finding {
  const join = `If ${address} already has a cluster, start this node with --join ${address} instead`;
  const next =
    code === 'STRANGER' ? `give all first voters the same --peers. ${join}` : 'correct that, and start the node again';
  return finding('refused-by-peer', `This node has no cluster, and ${address} refuses it: ${detail}`, next);
}

/** The node logs this finding too. */
export function peersFinding(
  { node, strangers, removed, omitted }: PeersMismatch,
  members: readonly Pick<MemberStatus, 'id' | 'address'>[],
): Finding {
  const differences = [
    strangers.length > 0 && `names ${strangers.join(', ')}, which never joined`,
    removed.length > 0 && `names ${removed.join(', ')}, which left`,
    omitted.length > 0 && `lacks ${omitted.join(', ')}`,
  ].filter(Boolean);
  const stored = `${node} has stored a cluster of ${members.map(({ id }) => id).join(', ')}, and ignores its --peers`;
  const problem = `${stored}, which ${differences.join(' and ')}.`;
  const address = members.find(({ id }) => id === node)?.address ?? 'HOST:PORT';
  const peers = members.map((member) => `${member.id}=${member.address}`).join(',');
  const next =
    strangers.length === 0
      ? `nothing is at risk; at the next start of ${node}, use --peers ${peers}`
      : `start ${strangers.join(', ')} with empty data directories, and with --join ${address} instead of --peers; or take them out of --peers`;
  return finding('peers-mismatch', problem, next, node);
}

function placesOf(members: readonly MemberStatus[]): string {
  return members.map(({ id, address }) => `${id} (${address})`).join(', ');
}

function lostMember({ id, address, unreachableSince }: MemberStatus): Finding {
  const problem = `${id} (${address}) has not answered since ${unreachableSince}.`;
  const next = `start it again. If its disk is lost, remove it first: ${commandFor('cluster remove', id)}`;
  return finding('member-lost', problem, next, id);
}

function cutOffMember(member: MemberStatus): Finding {
  const { id, address, unreachableSince } = member;
  const problem = `${id} (${address}) runs, but a voter has had no connection with it since ${unreachableSince}.`;
  return finding('member-lost', problem, pathRemedy([member]), id);
}

function pathRemedy(members: readonly MemberStatus[]): string {
  return `open the paths between ${placesOf(members)} and the other voters (firewall, route, --advertise)`;
}

/** Describes a leader that keeps its followers, and lets requests time out. */
export function silentLeaderFinding({ leader, members }: ClusterStatus): Finding {
  const place = placesOf(members.filter(({ id }) => id === leader));
  const other = members.find(({ role, unreachableSince }) => role === 'follower' && unreachableSince === undefined);
  const move = other === undefined ? '' : `, or move the leadership: ${commandFor('cluster transfer', other.id)}`;
  const next = `look at its load, and at the MTU of its path if only small answers arrive${move}`;
  return finding('leader-silent', `The leader ${place} is in office, but requests to it time out.`, next, leader);
}

function learnerFindings({ id, address, unreachableSince, promotionBlocker }: MemberStatus): readonly Finding[] {
  const removal = commandFor('cluster remove', id);
  if (unreachableSince !== undefined) {
    const problem = `The learner ${id} (${address}) has not answered since ${unreachableSince}.`;
    return [finding('member-lost', problem, `start it again, or remove it: ${removal}`, id)];
  }
  if (promotionBlocker === undefined) return [];
  const problem = `The learner ${id} (${address}) is not a voter yet: ${promotionBlocker}.`;
  const next = `start the members that are down. If ${id} still makes no progress, look at its log, disk, network and --advertise, or remove it: ${removal}`;
  return [finding('learner-stuck', problem, next, id)];
}

export function diskFindings(disks: readonly DiskJson[]): readonly Finding[] {
  const findings = disks.filter(isLow).map((disk) => lowDisk(`The disk of ${disk.node}`, disk, disk.node));
  // All nodes share the `--blobs` directory, so report it only once.
  const { blobs, node } = disks.find((disk) => disk.blobs !== undefined && isLow(disk.blobs)) ?? {};
  if (blobs !== undefined && node !== undefined) findings.push(lowDisk(`The disk of --blobs on ${node}`, blobs, node));
  for (const { node } of disks.filter(({ refusesJobs }) => refusesJobs)) {
    const problem = `The disk of ${node} has no room for a larger log. Submits are refused while ${node} leads.`;
    const next = 'enlarge the disk, or cancel waiting jobs and keep fewer: polaris cluster set finishedJobs=N';
    findings.push(finding('disk-low', problem, next, node));
  }
  return findings;
}

function lowDisk(subject: string, space: DiskSpace, node: NodeId): Finding {
  const [room, total] = [roomBytes(space), space.totalBytes].map((bytes) => Math.floor(bytes / MIB));
  const state =
    space.freeInodes === undefined
      ? `has room for ${room} MiB of data, of ${total} MiB`
      : `is short of inodes: ${freeText(space)}`;
  const effect = room === 0 ? 'Appends, uploads and outputs are refused there.' : 'Then data is refused there.';
  const next = 'enlarge the disk, drop datasets or streams, or keep fewer jobs: polaris cluster set finishedJobs=N';
  return finding('disk-low', `${subject} ${state}. ${effect}`, next, node);
}

export function workerFindings(
  workers: readonly WorkerJson[],
  { strandedWorkers = [] }: Pick<ClusterStatus, 'strandedWorkers'> = {},
): readonly Finding[] {
  const findings: Finding[] = [];
  if (strandedWorkers.length === 0 && workers.every(({ slots }) => slots === 0)) {
    const next = 'polaris node --id NEW --role worker --join HOST:PORT';
    findings.push(finding('no-workers', 'No worker runs, so jobs wait.', next));
  }
  for (const { id, draining, brokenTypes, asideFor, stuckTransfer, partitions = 0 } of workers) {
    if (stuckTransfer !== undefined)
      findings.push(finding('worker-stuck', stuckText(id, stuckTransfer), stuckRemedy(id), id));
    if (draining === true) {
      const next = commandFor('worker drain --undo', id);
      const state = partitions > 0 ? 'is giving away its partitions' : 'is drained';
      findings.push(finding('worker-drained', `${id} ${state} and gets no tasks.`, next, id));
    }
    const avoided = draining === true ? null : avoidingJobsText(id, asideFor);
    if (avoided !== null) {
      const next = `repair its machine and start it again, or: ${commandFor('worker drain', id)}`;
      findings.push(finding('worker-set-aside', avoided, next, id));
    }
    for (const { name, reason } of brokenTypes ?? []) {
      const problem = `${id} cannot load the job type ${name}: ${reason}`;
      const next = `repair the job type, and start ${id} again; one that only timed out is tried again by itself`;
      findings.push(finding('job-type-broken', problem, next, id));
    }
  }
  return [...findings, ...versionFindings(workers)];
}

/** Maximum number of workers that a finding names per version. `worker list` shows all of them. */
const WORKERS_SHOWN = 5;

/**
 * Reports job types whose code differs between workers. Drained workers, as in a rolling deployment, are ignored
 * because they get no tasks.
 */
function versionFindings(workers: readonly WorkerJson[]): readonly Finding[] {
  const types = new Map<string, Map<string, NodeId[]>>();
  for (const { id, versions = {}, slots, draining } of workers) {
    if (slots === 0 || draining === true) continue;
    for (const [name, version] of Object.entries(versions)) {
      const holders = types.get(name) ?? new Map<string, NodeId[]>();
      types.set(name, holders.set(version, [...(holders.get(version) ?? []), id]));
    }
  }
  return [...types].flatMap(([name, holders]) => {
    if (holders.size < 2) return [];
    const places = Array.from(
      holders,
      ([version, ids]) => `${shortVersion(version)} on ${abridgedList(ids, WORKERS_SHOWN)}`,
    );
    const problem = `Workers have different code for the job type ${name}, and its jobs may run on each: ${places.join('; ')}.`;
    const next =
      'give all the same folder and start them again, or drain those with the wrong one: polaris worker drain ID';
    return [finding('job-type-differs', problem, next)];
  });
}

export function scheduleFindings(schedules: readonly Pick<ScheduleJson, 'key' | 'lastError'>[]): readonly Finding[] {
  return schedules.flatMap(({ key, lastError }) => {
    if (lastError === undefined) return [];
    const problem = `The schedule ${key} submitted no job at ${lastError.at}: ${lastError.text}`;
    return [
      finding('schedule-refused', problem, `remove the cause, or the schedule: ${commandFor('schedule rm', key)}`),
    ];
  });
}
