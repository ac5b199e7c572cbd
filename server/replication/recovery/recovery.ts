/**
 * The recovery of one segment whose leader is gone (spec/DESIGN.md §6, "Failover"): begin the seal, fence the
 * replicas, decide on the length, copy the tail, seal. Any node can repeat each step, and two can do so at the same
 * time. The first `SealSegment` wins, and every length that they can reach includes all acknowledged entries.
 *
 * @module
 */

import type { Logger, SharedTimers, Timer } from "../../../world/mod.ts";
import { errorCodeOf, RejectedError, UnavailableError } from "../../common/mod.ts";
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

/** How long a replica may take to fence, milliseconds. */
export const FENCE_TIMEOUT_MS = 2000;
/** How long to wait for the other answers once there are enough certain ones, milliseconds. */
const STRAGGLER_MS = 100;

/** What a recovery asks of all replicas, this node's own included. */
export interface RecoveryLink {
  fence: (node: number, target: SegmentTarget) => Promise<FenceResponse>;
  /** `node` copies what it lacks, up to `end`, from the node `from`. */
  complete: (
    node: number,
    target: SegmentTarget,
    options: { from: number; end: number },
  ) => Promise<void>;
}

/** What a recovery is made from. */
export interface RecoveryParts {
  metadata: Metadata;
  link: RecoveryLink;
  placeNext: (partition: PartitionInfo) => Placement;
  /** The date of a seal, milliseconds since 1970. See `wallStamp`. */
  stampMs: () => number;
  /** For time limits. */
  timers: SharedTimers;
  logger: Logger;
  /** Called after a seal for which too few replicas were certain. `entries`: how many the segment has. */
  onMayHaveLost?: (target: SegmentTarget, sealed: { entries: number }) => void;
  events?: SegmentEvents | undefined;
}

/** The answer of the replica on `node`. */
interface Answer extends FenceResponse {
  node: number;
}

/** What the answers say about the segment's end. */
export interface SealDecision {
  /** The answer with the largest length. The others copy from this replica. */
  longest: Answer;
  /** All replicas answered, but too few were certain: acknowledged entries may be missing. */
  mayHaveLost: boolean;
}

/**
 * Seals the partition's open segment. Does nothing if it is sealed already.
 *
 * @throws {UnavailableError} while too few replicas answer: try again.
 */
export async function recoverSegment(parts: RecoveryParts, target: SegmentTarget): Promise<void> {
  const { metadata } = parts;
  emitterOf(parts.events, target)?.({ kind: "startRecovery" });
  if (!await begin(metadata, target)) return;
  const partition = metadata.state.partitions.get(target.partition);
  const info = partition && openSegmentOf(partition);
  if (info?.number !== target.segment) return;
  if (hasNoReplicaLeft(info, metadata)) return await seal(parts, target, NOTHING);
  const answers = await fenceReplicas(parts, target, info);
  // Another recovery has sealed it without entries. Then no replica answers.
  if (metadata.state.isGone(target)) return;
  const permanentlyLost = permanentlyLostReplicas(info, metadata);
  await sealLongest(parts, target, { answers, replicas: info.replicas, permanentlyLost });
}

/** The answers of a segment's replicas. */
interface FencedSegment {
  answers: readonly Answer[];
  replicas: readonly number[];
  permanentlyLost: ReadonlySet<number>;
}

/** Decides on the length, copies the tail, and seals. */
async function sealLongest(
  parts: RecoveryParts,
  target: SegmentTarget,
  segment: FencedSegment,
): Promise<void> {
  const { answers, replicas } = segment;
  const decision = decideSeal(answers, segment);
  if (decision === null) {
    throw new UnavailableError(
      `${target.partition}/${target.segment}: ${answers.length} of ${replicas.length} replicas answered`,
    );
  }
  emitterOf(parts.events, target)?.({
    kind: "decide",
    answers: answers.map(({ node, length, isCertain }) => ({ node, length, isCertain })),
    length: decision.longest.length,
    mayHaveLost: decision.mayHaveLost,
  });
  try {
    const copies = copiesFor(decision, segment);
    await copyTail(parts, target, { answers, longest: decision.longest, ...copies });
  } catch (error) {
    const others = answers.filter((answer) => answer !== decision.longest);
    const isCorrupt = errorCodeOf((error as Error).cause) === "corrupt";
    // ⛔ Only if the others are certain: then nobody has acknowledged what they lack.
    if (!isCorrupt || decideSeal(others, segment)?.mayHaveLost !== false) throw error;
    return await sealLongest(parts, target, { ...segment, answers: others });
  }
  await seal(parts, target, { ...decision, answers });
  if (decision.mayHaveLost) parts.onMayHaveLost?.(target, { entries: decision.longest.entries });
}

const NOTHING = {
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
  answers: [],
};

/**
 * Whether all nodes of the replica set were removed before the segment was opened, because its last leader hadn't
 * heard of that. ⛔ Then metadata names no node epoch that may write the segment, and won't name one after its seal has
 * begun.
 */
function hasNoReplicaLeft(info: SegmentInfo, { state }: Metadata): boolean {
  return info.leaderNodeEpoch === "" && info.replicas.every((id) => !state.nodes.has(id));
}

/**
 * Replicas that will never answer: their node was given up, or was removed before the segment was opened. (The last
 * leader hadn't heard of the removal. A node that holds a segment isn't removed.)
 */
function permanentlyLostReplicas(
  { replicas }: SegmentInfo,
  { state }: Metadata,
): ReadonlySet<number> {
  return new Set(replicas.filter((id) => state.declaredLost.has(id) || !state.nodes.has(id)));
}

/**
 * ⛔ R − W + 1 certain answers (W: a majority of R) always include one replica with every acknowledged entry. The
 * records of uncertain replicas are used, but their answers don't count.
 *
 * If certain answers can never be enough, every replica must answer, except those on nodes that an operator has given
 * up (spec/DECISIONS.md, 26). Pure.
 */
export function decideSeal(
  answers: readonly Answer[],
  segment: { replicas: readonly number[]; permanentlyLost: ReadonlySet<number> },
): SealDecision | null {
  const { replicas, permanentlyLost } = segment;
  if (answers.length === 0) return null;
  let longest = answers[0]!;
  let certain = 0;
  for (const answer of answers) {
    if (answer.isCertain) certain++;
    if (answer.length > longest.length) longest = answer;
  }
  const mayHaveLost = certain < neededResponses(replicas.length);
  const hasResponded = (id: number) => answers.some((answer) => answer.node === id);
  if (mayHaveLost && !replicas.every((id) => permanentlyLost.has(id) || hasResponded(id))) {
    return null;
  }
  return { longest, mayHaveLost };
}

/** How many replicas must have the tail before the seal, and which replicas count. */
function copiesFor(
  decision: SealDecision,
  segment: { replicas: readonly number[]; permanentlyLost: ReadonlySet<number> },
): { copies: number; counts: (node: number) => boolean } {
  const needed = neededResponses(segment.replicas.length);
  // Certain entries must be on as many disks as always, even if a node was given up. Otherwise their loss would be
  // silent.
  if (!decision.mayHaveLost) return { copies: needed, counts: () => true };
  const kept = segment.replicas.filter((id) => !segment.permanentlyLost.has(id));
  // No more replicas can have it than are left. If none is left, the one with the records must do.
  if (kept.length === 0) return { copies: 1, counts: () => true };
  return { copies: Math.min(needed, kept.length), counts: (node) => kept.includes(node) };
}

/** R − W + 1: this many replicas include one of every majority. */
function neededResponses(replicas: number): number {
  return replicas - majorityOf(replicas) + 1;
}

/** Commits `beginSeal`: the old leader must stop. Returns false if the segment is sealed already. */
async function begin(metadata: Metadata, target: SegmentTarget): Promise<boolean> {
  const partition = metadata.state.partitions.get(target.partition);
  // A retry needs no further entry in Raft's log.
  if (partition && segmentOf(partition, target.segment)?.isSealing) return true;
  try {
    await metadata.propose({ kind: "beginSeal", ...target });
    return true;
  } catch (error) {
    if (error instanceof RejectedError) return false;
    throw error;
  }
}

/** Asks all replicas at once. Waits for slow ones only as long as they are needed. */
function fenceReplicas(
  parts: RecoveryParts,
  target: SegmentTarget,
  info: SegmentInfo,
): Promise<Answer[]> {
  const answers: Answer[] = [];
  const { replicas } = info;
  const permanentlyLost = permanentlyLostReplicas(info, parts.metadata);
  let left = replicas.length;
  return new Promise((resolve) => {
    const finish = () => {
      limit.cancel();
      straggler?.cancel();
      resolve([...answers]);
    };
    const limit = parts.timers.after(FENCE_TIMEOUT_MS, finish);
    let straggler: Timer | undefined;
    for (const node of replicas) {
      parts.link.fence(node, target).then((answer) => {
        answers.push({ node, ...answer });
        if (--left === 0) return finish();
        const decision = decideSeal(answers, { replicas, permanentlyLost });
        if (decision && !decision.mayHaveLost) {
          straggler ??= parts.timers.after(STRAGGLER_MS, () => finish());
        }
      }, (error) => {
        parts.logger.log("debug", "a replica did not fence", {
          ...target,
          node,
          reason: error.message,
        });
        if (--left === 0) finish();
      });
    }
  });
}

/**
 * ⛔ All entries up to the sealed length are durable on R − W + 1 replicas before the seal. So a sealed entry survives
 * what a committed one survives. (A majority of the live replicas is not enough, since one that answered may have died
 * since: spec/DECISIONS.md, 8.)
 */
async function copyTail(
  parts: RecoveryParts,
  target: SegmentTarget,
  found: {
    answers: readonly Answer[];
    longest: Answer;
    copies: number;
    counts: (node: number) => boolean;
  },
): Promise<void> {
  const { answers, longest, copies, counts } = found;
  const isEverywhere = answers.every(({ length }) => length === longest.length);
  if (isEverywhere && answers.filter(({ node }) => counts(node)).length >= copies) return;
  let holders = 0;
  let reason: unknown = "too few replicas can take it";
  // A replica that was down for long may have much to copy. If enough others are ready, it continues while the
  // partition does.
  await new Promise<void>((resolve) => {
    const copying = answers.map(async ({ node, length }) => {
      try {
        if (length < longest.length) {
          await parts.link.complete(node, target, { from: longest.node, end: longest.length });
        }
        if (counts(node) && ++holders >= copies) resolve();
      } catch (error) {
        reason = error;
      }
    });
    Promise.all(copying).then(() => resolve());
  });
  if (holders >= copies) return;
  throw new UnavailableError(
    `${target.partition}/${target.segment}: its tail could not be copied: ${reason}`,
    { cause: reason },
  );
}

async function seal(
  parts: RecoveryParts,
  target: SegmentTarget,
  decision: SealDecision & { answers: readonly Answer[] },
): Promise<void> {
  const partition = parts.metadata.state.partitions.get(target.partition);
  // The partition was deleted meanwhile. Another one may have its name by now.
  if (!partition || parts.metadata.state.isGone(target)) return;
  const next = parts.placeNext(partition);
  const { longest } = decision;
  // ⛔ The cursor may stand behind messages that are lost now. Others get their offsets, and no `GET` would return those.
  const end = openSegmentOf(partition).baseOffset + longest.entries;
  const cursor = newestCursor(decision.answers) ?? partition.cursor;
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
    hasProducers: knows(decision, "hasProducers"),
    hasQueues: knows(decision, "hasQueues"),
    listsFrom: listsFromAtEnd(decision, partition),
    ...transactionsAtEnd(decision, partition),
    nextLeader: next.leader,
    nextReplicas: next.replicas,
    sealedMs: parts.stampMs(),
    timestampMsMax: -1,
  };
  emitterOf(parts.events, target)?.({
    kind: "proposeSeal",
    count: command.count,
    length: command.length,
    cursor: command.cursor,
    mayHaveLost: command.mayHaveLost,
  });
  try {
    await parts.metadata.propose(command);
  } catch (error) {
    if (!(error instanceof RejectedError)) throw error; // refused: another recovery was first
  }
}

/**
 * The cursor of the longest replica that can read it. Longer replicas have all that shorter ones have, but their
 * last control record may be corrupt.
 */
function newestCursor(answers: readonly Answer[]): number | null {
  const readable = answers.filter(({ cursor }) => cursor !== null);
  return readable.sort((a, b) => b.length - a.length)[0]?.cursor ?? null;
}

/**
 * Whether the sealed segment has a table of producers, or the queues. ⛔ If that were said of one without, the next leader would look for
 * them there, and forget those of the segments before. A replica that can't read its last control record only guesses.
 */
function knows(
  { answers, longest }: Pick<SealDecision, "longest"> & { answers: readonly Answer[] },
  what: "hasProducers" | "hasQueues",
): boolean {
  const sure = answers.filter((answer) =>
    answer.length === longest.length && (answer.cursor !== null || !answer[what])
  );
  return (sure.length > 0 ? sure : answers).some((answer) => answer[what]);
}

/** ⛔ Only a replica of the sealed length knows which lists are in use. If none can read that, all may be. */
function listsFromAtEnd(
  { answers, longest }: Pick<SealDecision, "longest"> & { answers: readonly Answer[] },
  partition: PartitionInfo,
): number | null {
  const known = answers.find(({ cursor, length }) => length === longest.length && cursor !== null);
  return known ? known.listsFrom : partition.listsFrom ?? openSegmentOf(partition).number;
}

/**
 * What is undecided and aborted at the sealed length. ⛔ Only a replica of exactly that length knows: a shorter one may lack
 * the beginning of a transaction, and say that nothing is open. If none can read it, anything may be undecided until the
 * next leader has read the table.
 */
function transactionsAtEnd(
  { answers, longest }: Pick<SealDecision, "longest"> & { answers: readonly Answer[] },
  partition: PartitionInfo,
): { firstUnstableOffset: number | null; abortedFrom: number | null } {
  const known = answers.find(({ length, transactions }) =>
    length === longest.length && transactions !== null
  );
  const first = partition.firstUnstableOffset ?? openSegmentOf(partition).baseOffset;
  const { abortedFrom, firstUnstableOffset } = known?.transactions ??
    { firstUnstableOffset: first, abortedFrom: first };
  return { firstUnstableOffset, abortedFrom };
}
