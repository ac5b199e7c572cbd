/**
 * Recovery of a segment whose leader has failed (docs/internals/failover.md): begin the seal, fence
 * the replicas, choose the length, copy the tail, and seal. Any node can repeat any step, and
 * recoveries may run concurrently. The first `SealSegment` wins, and every length that a recovery
 * can choose includes all acknowledged messages.
 *
 * A replica is *uncertain* if it may have lost acknowledged records, for example in a power loss,
 * and *certain* otherwise. Only certain replicas count toward the recovery's quorum.
 * {@link maybePresumeCertain} makes an exception for replicas that show no sign of a loss.
 *
 * @module
 */

import { assert, type Logger, type SharedTimers, type Timer } from "../../../world/mod.ts";
import {
  errorCodeOf,
  type FailureTimeouts,
  RANK,
  type RankOf,
  RejectedError,
  UnavailableError,
} from "../../common/mod.ts";
import {
  type Metadata,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "../../metadata/mod.ts";
import { majorityOf } from "../../../raft/mod.ts";
import type { Placement } from "../leader/mod.ts";
import { emitterOf, type SegmentEvents, type SegmentTarget } from "../segment/mod.ts";
import type { FenceResponse } from "../follower/mod.ts";

/**
 * How long to wait for the remaining replicas after a quorum of certain replicas has responded, in
 * milliseconds.
 */
const STRAGGLER_MS = 100;

/** The requests that a recovery sends to replicas, including the local one. */
export interface RecoveryLink {
  fence: (node: number, target: SegmentTarget) => Promise<FenceResponse>;
  /** See `Replicas.isOnlyUnproven`. */
  isOnlyUnproven: (node: number, target: SegmentTarget) => Promise<boolean>;
  /** Makes `node` copy its missing records, up to `end`, from node `from`. */
  complete: (
    node: number,
    target: SegmentTarget,
    options: { from: number; end: number },
  ) => Promise<void>;
}

/** Dependencies of a segment recovery. */
export interface RecoveryDeps {
  metadata: Metadata;
  link: RecoveryLink;
  rankOf: RankOf;
  /** Whether no response can be expected from the node. */
  isDown: (node: number) => boolean;
  /** Returns the time since the first call for this segment, in milliseconds. */
  waitedMs: (segment: SegmentInfo) => number;
  placeNext: (partition: PartitionInfo) => Placement;
  /** Returns how much of an open segment the backup has, or `undefined` without a backup. */
  backedUpEnd: (
    open: { partition: PartitionInfo; segment: SegmentInfo },
  ) => Promise<Pick<FenceResponse, "entries" | "length">> | undefined;
  /** Returns the timestamp for a seal. See `wallTimestampMs`. */
  stampMs: () => number;
  /** Timers for timeouts. */
  timers: SharedTimers;
  timeouts: FailureTimeouts;
  logger: Logger;
  /** Called after a seal with possible data loss. `entries` is the segment's message count. */
  onMayHaveLost?: (target: SegmentTarget, sealed: { entries: number }) => void;
  events?: SegmentEvents | undefined;
}

/** The fence response of the replica on `node`. */
interface NodeFenceResponse extends FenceResponse {
  node: number;
  /** Set if the replica's end is unproven, but it counts as certain. */
  isPresumed?: true;
}

/** The segment's end, as chosen from the fence responses. */
export interface SealDecision {
  /** The response with the greatest length. The other replicas copy from that replica. */
  longest: NodeFenceResponse;
  /**
   * Whether acknowledged messages may be missing, because too few of the responding replicas were
   * certain.
   */
  mayHaveLost: boolean;
  /** See `SegmentInfo.isPresumed`. */
  isPresumed?: true;
  /** The responses that the decision is based on. */
  responses: readonly NodeFenceResponse[];
}

/**
 * Seals the partition's open segment. Does nothing if it is already sealed.
 *
 * @throws {UnavailableError} if too few replicas respond. The caller should retry.
 */
export async function recoverSegment(deps: RecoveryDeps, target: SegmentTarget): Promise<void> {
  const { metadata } = deps;
  if (!await beginSeal(deps, target)) return;
  const partition = metadata.state.partitions.get(target.partition);
  const info = partition && openSegmentOf(partition);
  if (info?.number !== target.segment) return;
  if (hasNoReplicaLeft(info, metadata)) return await seal(deps, target, EMPTY_SEAL);
  const responses = await fenceReplicas(deps, target, info);
  // Another recovery may have sealed and dropped the segment as empty. Then no replica responds.
  if (metadata.state.isGone(target)) return;
  const replicaSet = replicaSetOf(info, metadata);
  // ⛔ Only an operator's declaration gives up the records of replicas that don't respond.
  if (responses.length === 0 && haveAllResponded(responses, replicaSet)) {
    // A salvage then fetches the records from the backup, and determines their size and state.
    const end = await deps.backedUpEnd({ partition: partition!, segment: info }) ??
      EMPTY_SEAL.longest;
    const hasState = end.length > end.entries;
    const longest = { ...EMPTY_SEAL.longest, ...end, hasProducers: hasState, hasQueues: hasState };
    return await seal(deps, target, { longest, responses: [longest], mayHaveLost: true });
  }
  const healthy = responses.filter(({ node }) => deps.rankOf(node) !== RANK.impaired);
  await sealLongest(deps, target, {
    ...replicaSet,
    responses: isQuorum(healthy, replicaSet)
      ? healthy
      : await maybePresumeCertain(deps, target, { ...replicaSet, info, responses }),
  });
}

/**
 * If too few replicas are certain for a quorum, returns the responses with the *unproven* replicas
 * marked as certain. A replica is unproven if it shows no damage after a power loss, but can't
 * prove where its log ended. It has all acknowledged records, unless its disk has lost data that it
 * had synced. Counting it lets the cluster recover from a power loss without an operator. A replica
 * with evidence of damage never counts.
 *
 * ⛔ If a disk did lose synced records, a replica that hasn't responded may have their last copy.
 * The recovery therefore waits `unprovenWaitMs` for absent replicas. One that returns later saves
 * its records beyond the seal (`kept_tails.ts`).
 *
 * @throws {UnavailableError} during that wait. The caller retries.
 */
async function maybePresumeCertain(
  { link, timeouts, waitedMs }: RecoveryDeps,
  target: SegmentTarget,
  segment: ReplicaSet & { info: SegmentInfo; responses: readonly NodeFenceResponse[] },
): Promise<readonly NodeFenceResponse[]> {
  const { info, replicas, responses } = segment;
  const hasAbsent = responses.length < replicas.length;
  const areAbsentLost = hasAbsent && haveAllResponded(responses, segment);
  if (replicas.length === 1 || areAbsentLost || isQuorum(responses, segment)) return responses;
  const presumed = await Promise.all(responses.map(async (response): Promise<NodeFenceResponse> => {
    if (response.isCertain || !await link.isOnlyUnproven(response.node, target)) return response;
    return { ...response, isCertain: true, isPresumed: true };
  }));
  if (hasAbsent && isQuorum(presumed, segment) && waitedMs(info) < timeouts.unprovenWaitMs) {
    throw new UnavailableError(
      `the last writes to segment ${target.segment} of ${target.partition} can't be verified: ` +
        `waiting ${timeouts.unprovenWaitMs} ms for its other replicas`,
    );
  }
  return presumed;
}

/** A segment's replica set, and those of its replicas that will never respond. */
interface ReplicaSet {
  replicas: readonly number[];
  permanentlyLost: ReadonlySet<number>;
}

/** Chooses the length, copies the tail, and seals the segment. */
async function sealLongest(
  deps: RecoveryDeps,
  target: SegmentTarget,
  segment: ReplicaSet & { responses: readonly NodeFenceResponse[] },
): Promise<void> {
  const { responses, replicas } = segment;
  const decision = decideSeal(responses, segment);
  if (decision === null) {
    throw new UnavailableError(
      `failed to recover segment ${target.segment} of ${target.partition}: ` +
        describeMissingQuorum(responses, replicas),
    );
  }
  assert(
    responses.every(({ length }) => length <= decision.longest.length),
    "the sealed length includes the records of every response",
  );
  assert(
    decision.mayHaveLost || intersectsEveryMajority(
      responses.filter(({ isCertain }) => isCertain).length,
      replicas,
    ),
    "a seal without a quorum of certain replicas reports possible data loss",
  );
  emitterOf(deps.events, target)?.({
    kind: "decide",
    answers: responses.map(({ node, length, isCertain, isPresumed }) => ({
      node,
      length,
      isCertain: isCertain && !isPresumed,
      ...isPresumed && { isPresumed },
    })),
    length: decision.longest.length,
    mayHaveLost: decision.mayHaveLost,
  });
  try {
    const holders = await copyTail(deps, target, { ...decision, ...copiesFor(decision, segment) });
    assert(
      decision.mayHaveLost || intersectsEveryMajority(holders, replicas),
      "the tail is durable on R − W + 1 replicas before the seal",
    );
  } catch (error) {
    const others = responses.filter((response) => response !== decision.longest);
    const isCorrupt = errorCodeOf((error as Error).cause) === "corrupt";
    // Copying from the longest replica failed, and a plain retry would choose it again. So choose
    // the length from the other responses (`Reconsider` in spec/Walrus.tla). ⛔ They must be a
    // quorum, which proves that the longest replica's extra records were never acknowledged.
    //
    // A replica with `isPresumed` can't prove that it lost nothing in a power loss. It counts
    // toward this quorum only if the longest replica is corrupt. Assuming that at most one disk is
    // damaged, the other disks are then intact.
    const witnesses = isCorrupt ? others : others.filter(({ isPresumed }) => !isPresumed);
    if (isQuorum(witnesses, segment)) {
      return await sealLongest(deps, target, { ...segment, responses: others });
    }
    // No further response can help. Seal the tail with its damage, which only an operator can give
    // up.
    if (!isCorrupt || !decision.mayHaveLost) throw error;
  }
  await seal(deps, target, decision);
}

/** Names each replica that doesn't count toward the recovery's quorum, and why. */
function describeMissingQuorum(
  responses: readonly NodeFenceResponse[],
  replicas: readonly number[],
): string {
  const reasons = replicas.flatMap((id) => {
    const response = responses.find(({ node }) => node === id);
    if (response === undefined) return [`node ${id} did not respond`];
    return response.isCertain ? [] : [`node ${id} may have lost acknowledged writes`];
  });
  return `it needs ${neededResponses(replicas.length)} of its ${replicas.length} replicas, ` +
    `but ${reasons.join(", and ")}`;
}

/**
 * Whether enough of the responses are certain, so that the longest one has all acknowledged
 * records.
 */
function isQuorum(responses: readonly NodeFenceResponse[], segment: ReplicaSet): boolean {
  return decideSeal(responses, segment)?.mayHaveLost === false;
}

/** Whether every replica has responded or is permanently lost. */
function haveAllResponded(
  responses: readonly NodeFenceResponse[],
  { permanentlyLost, replicas }: ReplicaSet,
): boolean {
  return replicas.every((id) =>
    permanentlyLost.has(id) || responses.some(({ node }) => node === id)
  );
}

/** Whether any `count` of the replicas leave too few others for a write quorum. */
function intersectsEveryMajority(count: number, { length }: readonly number[]): boolean {
  return 2 * (length - count) <= length;
}

const EMPTY_SEAL = {
  longest: {
    node: 0,
    length: 0,
    entries: 0,
    bytes: 0,
    extraBytes: 0,
    isCertain: true,
    cursor: null,
    hasProducers: false,
    hasQueues: false,
    listsFrom: null,
    transactions: null,
  },
  mayHaveLost: false,
  responses: [],
};

/**
 * Whether the segment never had a writer, and all nodes of its replica set have been removed from
 * the cluster. This happens if the previous leader chose the replica set from stale metadata. Such
 * a segment is certainly empty and stays so: only a process that metadata names (`leaderNodeEpoch`)
 * may write to it, and none is named once the seal has started.
 */
function hasNoReplicaLeft(info: SegmentInfo, { state }: Metadata): boolean {
  return info.leaderNodeEpoch === "" && info.replicas.every((id) => !state.nodes.has(id));
}

/**
 * Returns the segment's replicas, and those that will never respond. A replica never responds if an
 * operator has declared its node lost, or if its node was removed from the cluster. A node with
 * replicas can't be removed, so the second case arises only if the previous leader chose the
 * replica set from stale metadata.
 */
function replicaSetOf({ replicas }: SegmentInfo, { state }: Metadata): ReplicaSet {
  const lost = replicas.filter((id) => state.declaredLost.has(id) || !state.nodes.has(id));
  return { replicas, permanentlyLost: new Set(lost) };
}

/**
 * Chooses the segment's end, which is that of the longest replica that has responded. Returns
 * `null` if more responses are needed. Pure.
 *
 * ⛔ It needs R − W + 1 responses from *certain* replicas, which can't have lost acknowledged
 * records. R is the replication factor, and W the write quorum (a majority of R). One of those
 * replicas then has every acknowledged message.
 *
 * With fewer certain replicas, it waits for all replicas, except those on nodes that were removed
 * or declared lost. The result then reports possible data loss (`mayHaveLost`).
 */
export function decideSeal(
  responses: readonly NodeFenceResponse[],
  segment: ReplicaSet,
): SealDecision | null {
  const { replicas } = segment;
  if (responses.length === 0) return null;
  let longest = responses[0]!;
  let certain = 0;
  for (const response of responses) {
    if (response.isCertain) certain++;
    if (response.length > longest.length) longest = response;
  }
  const mayHaveLost = certain < neededResponses(replicas.length);
  if (mayHaveLost && !haveAllResponded(responses, segment)) return null;
  const proven = responses.filter(({ isCertain, isPresumed }) => isCertain && !isPresumed).length;
  const isPresumed = !mayHaveLost && proven < neededResponses(replicas.length) &&
    responses.length < replicas.length;
  return { longest, mayHaveLost, responses, ...isPresumed && { isPresumed } };
}

/**
 * Returns how many replicas must have the tail before the seal, and which replicas count toward
 * that number.
 */
function copiesFor(
  decision: SealDecision,
  segment: ReplicaSet,
): { copies: number; counts: (node: number) => boolean } {
  const needed = neededResponses(segment.replicas.length);
  // A seal that reports no data loss promises normal durability for its records. So it requires the
  // full number of copies (`needed`, 2 of 3 replicas), even if a replica's node was declared lost.
  if (!decision.mayHaveLost) return { copies: needed, counts: () => true };
  const remaining = segment.replicas.filter((id) => !segment.permanentlyLost.has(id));
  // Require at most the remaining replicas. If none remain, accept the replica that has the
  // records.
  if (remaining.length === 0) return { copies: 1, counts: () => true };
  return { copies: Math.min(needed, remaining.length), counts: (node) => remaining.includes(node) };
}

/** Returns R − W + 1, the smallest number of replicas that intersects every write quorum. */
export function neededResponses(replicas: number): number {
  return replicas - majorityOf(replicas) + 1;
}

/**
 * Commits `beginSeal`, which stops the old leader. Returns false if the segment is already sealed.
 */
export async function beginSeal(
  { events, metadata }: Pick<RecoveryDeps, "events" | "metadata">,
  target: SegmentTarget,
): Promise<boolean> {
  emitterOf(events, target)?.({ kind: "startRecovery" });
  const partition = metadata.state.partitions.get(target.partition);
  // A retry needs no new Raft entry.
  if (partition && segmentOf(partition, target.segment)?.isSealing) return true;
  try {
    await metadata.propose({ kind: "beginSeal", ...target });
    return true;
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/**
 * Fences all replicas concurrently. Waits only briefly for stragglers once a quorum has responded.
 */
function fenceReplicas(
  deps: RecoveryDeps,
  target: SegmentTarget,
  info: SegmentInfo,
): Promise<NodeFenceResponse[]> {
  const responses: NodeFenceResponse[] = [];
  const { replicas, permanentlyLost } = replicaSetOf(info, deps.metadata);
  let pending = replicas.length;
  return new Promise((resolve) => {
    const finish = () => {
      timeout.cancel();
      straggler?.cancel();
      resolve([...responses]);
    };
    const timeout = deps.timers.after(deps.timeouts.fenceMs, finish);
    let straggler: Timer | undefined;
    for (const node of replicas) {
      deps.link.fence(node, target).then((response) => {
        responses.push({ node, ...response });
        if (--pending === 0) return finish();
        const healthy = responses.filter(({ node }) => deps.rankOf(node) !== RANK.impaired);
        const isLast = () =>
          replicas.every((id) => responses.some(({ node }) => node === id) || deps.isDown(id));
        const counted = healthy.length < responses.length && isLast() ? responses : healthy;
        if (isQuorum(counted, { replicas, permanentlyLost })) {
          straggler ??= deps.timers.after(STRAGGLER_MS, () => finish());
        }
      }, (error) => {
        deps.logger.log("debug", "failed to fence a replica", {
          ...target,
          node,
          reason: error.message,
        });
        if (--pending === 0) finish();
      });
    }
  });
}

/**
 * Copies the missing records from the longest replica to the shorter ones, and resolves once
 * `copies` replicas have them all durably. Returns how many do.
 *
 * ⛔ This must precede the seal. `copies` is normally R − W + 1 (replication factor R, write quorum
 * W), so that a sealed record survives the same failures as a committed one. A majority of the live
 * replicas is not enough, because a replica may fail after it has responded.
 */
async function copyTail(
  deps: RecoveryDeps,
  target: SegmentTarget,
  { responses, longest, copies, counts }: SealDecision & ReturnType<typeof copiesFor>,
): Promise<number> {
  let holders = 0;
  let reason: unknown = "too few replicas are available";
  // Wait only until enough replicas have all records, not for every copy. A replica that was down
  // for long may have much to copy, and finishes that in the background.
  await new Promise<void>((resolve) => {
    const copying = responses.map(async ({ node, length }) => {
      try {
        if (length < longest.length) {
          await deps.link.complete(node, target, { from: longest.node, end: longest.length });
        }
        if (counts(node) && ++holders >= copies) resolve();
      } catch (error) {
        reason = error;
      }
    });
    Promise.all(copying).then(() => resolve());
  });
  if (holders >= copies) return holders;
  throw new UnavailableError(
    `failed to copy the tail of segment ${target.segment} of ${target.partition}: ${reason}`,
    { cause: reason },
  );
}

async function seal(
  deps: RecoveryDeps,
  target: SegmentTarget,
  decision: SealDecision,
): Promise<void> {
  const partition = deps.metadata.state.partitions.get(target.partition);
  // The partition may have been deleted, and possibly recreated under the same name.
  if (!partition || deps.metadata.state.isGone(target)) return;
  const next = deps.placeNext(partition);
  const { longest } = decision;
  // ⛔ Clamp the cursor to the sealed end. The offsets of lost messages are reused, and `GET` would
  // skip the new messages.
  const end = openSegmentOf(partition).baseOffset + longest.entries;
  const cursor = newestCursor(decision.responses) ?? partition.cursor;
  const command = {
    kind: "sealSegment" as const,
    ...target,
    expectedNodeEpoch: null,
    count: longest.entries,
    length: longest.length,
    bytes: longest.bytes,
    extraBytes: longest.extraBytes,
    cursor: Math.min(cursor, end),
    mayHaveLost: decision.mayHaveLost,
    ...decision.isPresumed && { isPresumed: true as const },
    hasProducers: sealedFlag(decision, "hasProducers"),
    hasQueues: sealedFlag(decision, "hasQueues"),
    listsFrom: listsFromAtEnd(decision, partition),
    ...transactionsAtEnd(decision, partition),
    nextLeader: next.leader,
    nextReplicas: next.replicas,
    advertisedLeader: next.advertisedLeader,
    sealedMs: deps.stampMs(),
    timestampMsMax: -1,
  };
  assert(
    command.cursor <= end && command.cursor >= Math.min(longest.cursor ?? 0, end),
    "a seal retains the last cursor update, up to the sealed end",
  );
  emitterOf(deps.events, target)?.({
    kind: "proposeSeal",
    count: command.count,
    length: command.length,
    cursor: command.cursor,
    mayHaveLost: command.mayHaveLost,
  });
  try {
    await deps.metadata.propose(command);
  } catch (error) {
    if (!(error instanceof RejectedError)) throw error; // a rejection means that another recovery won
  }
  if (decision.mayHaveLost) deps.onMayHaveLost?.(target, { entries: longest.entries });
}

/**
 * Returns the newest read position of `GET` requests (the cursor) that the replicas report, or
 * `null` if none has one. It normally comes from the longest replica's last control record. If that
 * record is corrupt, shorter replicas are considered too, down to the first whose last control
 * record is readable. The highest value wins.
 */
function newestCursor(responses: readonly NodeFenceResponse[]): number | null {
  const readable = responses.filter(({ cursor }) => cursor !== null);
  const exact = readable.sort((a, b) => b.length - a.length).findIndex(({ transactions }) =>
    transactions !== null
  );
  // The cursor of a longer replica is from an older record, which may still be newer than the exact
  // one.
  const cursors = readable.slice(0, exact < 0 ? undefined : exact + 1).map(({ cursor }) => cursor!);
  return cursors.length === 0 ? null : Math.max(...cursors);
}

/**
 * Whether the segment being sealed contains producer state or queue state, depending on `what`.
 * Each replica answers from its last control record, and guesses "yes" if it can't read that.
 * Guesses are used only if no replica of the sealed length has an exact answer. After a wrong
 * "yes", the next leader would look for the state in this segment, find none, and miss the state in
 * an earlier segment.
 */
function sealedFlag(
  { responses, longest }: SealDecision,
  what: "hasProducers" | "hasQueues",
): boolean {
  const reliable = responses.filter((response) =>
    response.length === longest.length && (response.transactions !== null || !response[what])
  );
  return (reliable.length > 0 ? reliable : responses).some((response) => response[what]);
}

/**
 * Returns the number of the oldest segment that holds a delay list (a queue's index of delayed
 * messages) that is still in use at the seal. ⛔ The value comes from the last control record, so
 * only a replica of exactly the sealed length has it. If no such replica can read that record, all
 * lists are assumed to be in use.
 */
function listsFromAtEnd(
  { responses, longest }: SealDecision,
  partition: PartitionInfo,
): number | null {
  const exact = responses.find(({ length, transactions }) =>
    length === longest.length && transactions !== null
  );
  return exact ? exact.listsFrom : partition.listsFrom ?? openSegmentOf(partition).number;
}

/**
 * Returns the segment's first unstable offset and `abortedFrom` at the sealed length. They come
 * from a replica of exactly that length, because a shorter one may lack the start of a transaction.
 * If no such replica can read its last control record, the result assumes the worst: any message of
 * the segment may be in an open or aborted transaction. The next leader corrects the first unstable
 * offset when it has loaded the producer table.
 */
function transactionsAtEnd(
  { responses, longest }: SealDecision,
  partition: PartitionInfo,
): { firstUnstableOffset: number | null; abortedFrom: number | null } {
  const exact = responses.find(({ length, transactions }) =>
    length === longest.length && transactions !== null
  );
  const first = partition.firstUnstableOffset ?? openSegmentOf(partition).baseOffset;
  const { abortedFrom, firstUnstableOffset } = exact?.transactions ??
    { firstUnstableOffset: first, abortedFrom: first };
  return { firstUnstableOffset, abortedFrom };
}
