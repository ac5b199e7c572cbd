/**
 * The invariants of a restored cluster (docs/internals/backup.md), as pure functions.
 *
 * @module
 */

import { BILLING, BRIEF, JOBS, ORDERS, OUTPUTS, TABLE } from "./clients.ts";
import type { BucketHistory, Sent, TimedRequest } from "./history.ts";

/** A message that was read. */
export interface ObservedMessage {
  readonly text: string;
  /** The produced message with the same number. */
  readonly sent: Sent | undefined;
}

/** The state of a partition as clients observe it. */
export interface ObservedPartition {
  readonly topicEpoch: number;
  readonly leaderEpoch: number;
  readonly first: number;
  readonly stable: number;
  readonly next: number;
  /** The readable committed messages, in offset order. */
  readonly messages: ReadonlyMap<number, ObservedMessage>;
}

/** The state of a cluster as clients observe it. */
export interface ObservedCluster {
  readonly catalog: string;
  readonly partitions: ReadonlyMap<string, ObservedPartition>;
  /** Committed offsets by group. */
  readonly positions: ReadonlyMap<string, number>;
  /** The shared cursor of the topic `orders`. */
  readonly cursor: number;
  /**
   * The orders that the queue delivers, and the number of delayed ones. `null` if the queue was not
   * read.
   */
  readonly queue: { readonly free: readonly number[]; readonly delayed: number } | null;
}

/** The backup cycle that wrote a restore point, in simulated time. */
export interface BackupCycle {
  /** Data that was acknowledged before this time must be restored. */
  readonly startMs: number;
  /** Data that was sent after this time must not be restored. */
  readonly endMs: number;
  /** Data that was deleted by this time may be omitted. */
  readonly writtenMs: number;
  /**
   * False if a partition was unresponsive or objects were deleted externally. Any data may be
   * missing then.
   */
  readonly isWhole: boolean;
}

/** Returns the violated guarantees. */
export function checkRestored(
  history: BucketHistory,
  seen: ObservedCluster,
  round: BackupCycle,
): string[] {
  const partitions = [...seen.partitions];
  const always = [
    ...checkCatalog(history, seen, round),
    ...partitions.flatMap((
      [name, each],
    ) => [...checkAuthentic(history, name, each, round), ...checkEpoch(history, name, each)]),
    ...checkEnds(seen),
  ];
  if (!round.isWhole || always.length > 0 || !seen.partitions.has(ORDERS)) return always;
  return [
    ...partitions.flatMap(([name, each]) => [...checkComplete(history, name, each, round)]),
    ...checkPositions(history, seen, round),
    ...checkOutputs(seen),
    ...checkQueue(history, seen, round),
  ];
}

/** Returns every version of the metadata that existed during the backup cycle. */
function catalogsDuring({ catalogs }: BucketHistory, { endMs, startMs }: BackupCycle) {
  return catalogs.filter(({ sinceMs }, at) =>
    sinceMs <= endMs && (catalogs[at + 1]?.sinceMs ?? Infinity) >= startMs
  );
}

function* checkCatalog(
  history: BucketHistory,
  { catalog }: ObservedCluster,
  round: BackupCycle,
): Iterable<string> {
  const texts = new Set(catalogsDuring(history, round).map(({ text }) => text));
  if (!texts.has(catalog)) yield `metadata is ${catalog}, and was ${[...texts].join(" or ")}`;
}

/**
 * Checks that each message was committed at its offset, and was not sent after the backup cycle.
 */
export function* checkAuthentic(
  history: BucketHistory,
  name: string,
  { topicEpoch, messages }: ObservedPartition,
  { endMs }: BackupCycle,
): Iterable<string> {
  const log = history.logOf(name, topicEpoch);
  for (const [offset, { text }] of messages) {
    const sent = log.get(offset);
    const what = `${name} has "${text}" at ${offset}`;
    if (sent?.text !== text) yield `${what}, where "${sent?.text}" was committed`;
    else if (sent.sentMs > endMs) yield `${what}, which was sent after the restore point`;
    else if ((sent.transaction?.sentMs ?? 0) > endMs) yield `${what}, which wasn't committed`;
  }
}

/**
 * Checks that leader epochs don't decrease, because clients treat a lower epoch as a stale leader.
 */
function* checkEpoch(
  history: BucketHistory,
  name: string,
  { topicEpoch, leaderEpoch }: ObservedPartition,
): Iterable<string> {
  const last = history.truth.livesOf(name).find(({ firstSegment }) => firstSegment === topicEpoch)
    ?.segments.at(
      -1,
    );
  if (leaderEpoch <= (last?.number ?? 0)) {
    yield `${name} goes on with the epoch ${leaderEpoch}, and clients know ${last!.number}`;
  }
}

/**
 * Checks that no transaction is open, and that no committed offset or cursor exceeds the high
 * watermark.
 */
function* checkEnds({ cursor, partitions, positions }: ObservedCluster): Iterable<string> {
  for (const [name, { next, stable }] of partitions) {
    if (stable < next) yield `a transaction is open in ${name} from ${stable} on`;
  }
  for (const [group, offset] of [...positions, ["GET", cursor] as const]) {
    const source = JOBS.find(({ name }) => name === group)?.source ?? ORDERS;
    const end = partitions.get(source)?.next ?? 0;
    if (offset > end) yield `${group} is at ${offset}, and ${source} ends at ${end}`;
  }
}

/**
 * Checks that a partition lacks only messages that were deleted, compacted, or produced after the
 * cycle started.
 */
export function* checkComplete(
  history: BucketHistory,
  name: string,
  { topicEpoch, first, messages, next }: ObservedPartition,
  round: BackupCycle,
): Iterable<string> {
  const firstsIn = (catalogs: typeof history.catalogs) =>
    catalogs.map(({ firstOffsets }) => firstOffsets.get(`${name}~${topicEpoch}`));
  const least = firstsIn(catalogsDuring(history, round))[0] ?? 0;
  const most = firstsIn(catalogsDuring(history, { ...round, endMs: round.writtenMs })).at(-1) ??
    Infinity;
  if (first < least || first > most) yield `${name} begins at ${first}, not at ${least} to ${most}`;
  const log = [...history.logOf(name, topicEpoch)].filter(([offset]) => offset >= first);
  const last = Math.max(-1, ...messages.keys());
  for (const [offset, { doneMs, key, text, transaction }] of log) {
    if (messages.has(offset) || (name === TABLE && offset < next)) continue;
    if ((transaction?.doneMs ?? doneMs) < round.startMs) {
      yield `${name} lacks "${text}" at ${offset}, which was acknowledged before the round`;
    } else if (transaction === undefined && key === undefined && offset < last) {
      yield `${name} has a gap at ${offset}`;
    }
  }
  if (name !== TABLE) return;
  const found = tableOf([...messages.values()].map(({ sent }) => sent!));
  const wanted = tableOf(log.filter(([offset]) => offset < next).map(([, sent]) => sent));
  if (found !== wanted) yield `the table up to ${next} is [${found}], not [${wanted}]`;
}

/** Returns the number of the latest message for each key. */
function tableOf(messages: readonly Sent[]): string {
  const newest = new Map(messages.map((message) => [message.key, message]));
  return [...newest].flatMap(([key, { isTombstone, number }]) =>
    isTombstone ? [] : [`${key}=${number}`]
  ).sort().join();
}

/**
 * Checks that each committed offset is the last one acknowledged before the cycle, or one that was
 * in flight.
 */
function* checkPositions(
  { moves }: BucketHistory,
  { cursor, positions }: ObservedCluster,
  { endMs, startMs }: BackupCycle,
): Iterable<string> {
  const isDone = ({ doneMs }: TimedRequest) => doneMs < startMs;
  const askedBy = (group: string) =>
    moves.get(group)?.filter(({ sentMs }) => sentMs <= endMs) ?? [];
  for (const [group, offset] of positions) {
    const asked = askedBy(group);
    const possible = asked.filter((move) => !isDone(move)).map((move) => move.offset)
      .concat(asked.findLast(isDone)?.offset ?? 0);
    if (!possible.includes(offset)) yield `${group} is at ${offset}, not at one of ${possible}`;
  }
  const least = askedBy("GET").filter(isDone).length;
  const most = askedBy("GET").length;
  if (cursor < least || cursor > most) yield `GET is at ${cursor}, not at ${least} to ${most}`;
}

/**
 * Checks that each consumed message has its output: exactly once for copy jobs, at least once for
 * other groups.
 */
export function* checkOutputs({ partitions, positions }: ObservedCluster): Iterable<string> {
  const passedBy = (group: string, source: string) =>
    [...partitions.get(source)?.messages.keys() ?? []].filter((at) => at < positions.get(group)!);
  for (const { name, outputs, source } of JOBS) {
    for (const output of outputs) {
      const found = inputsOf(name, partitions.get(output));
      const wanted = passedBy(name, source);
      if (`${found}` === `${wanted}`) continue;
      yield `job ${name} has passed [${wanted}], and ${output} has its copies of [${found}]`;
    }
  }
  const invoices = inputsOf(BILLING, partitions.get(OUTPUTS));
  const unbilled = passedBy(BILLING, ORDERS).filter((offset) => !invoices.includes(offset));
  if (unbilled.length > 0) yield `${BILLING} has passed the orders ${unbilled} without an invoice`;
}

/**
 * Compares two views of an idle cluster or its restore. Only retention and compaction may cause
 * differences.
 */
export function* checkSame(before: ObservedCluster, after: ObservedCluster): Iterable<string> {
  const textsOf = ({ catalog, cursor, partitions, positions }: ObservedCluster) => [
    `${catalog} ${cursor} ${[...positions]}`,
    ...[...partitions].filter(([name]) => name !== BRIEF).map(([name, { messages }]) => {
      if (name === TABLE) return tableOf([...messages.values()].map(({ sent }) => sent!));
      return `${name}: ${[...messages].map(([offset, { text }]) => `${offset} ${text}`)}`;
    }).sort(),
  ];
  const found = textsOf(after);
  for (const [at, text] of textsOf(before).entries()) {
    if (found[at] !== text) yield `it has ${found[at]}, not ${text}`;
  }
}

function inputsOf(writer: string, partition: ObservedPartition | undefined): number[] {
  return [...partition?.messages.values() ?? []]
    .flatMap(({ sent }) => sent?.writer === writer ? [sent.input!] : []);
}

/** Checks that each order is available, delayed, or acknowledged and has a result. */
function* checkQueue(
  { finishedMs }: BucketHistory,
  { partitions, queue }: ObservedCluster,
  { startMs }: BackupCycle,
): Iterable<string> {
  if (queue === null) return;
  const results = inputsOf("worker", partitions.get(OUTPUTS));
  let delayed = 0;
  for (const [offset, { sent }] of partitions.get(ORDERS)!.messages) {
    const isFree = queue.free.includes(offset);
    if (sent!.dueMs !== undefined) {
      delayed++;
      if (isFree) yield `the queue gives out order ${offset} before its time`;
    } else if (isFree && (finishedMs.get(offset) ?? Infinity) < startMs) {
      yield `the queue gives out order ${offset}, which was finished before the round`;
    } else if (!isFree && !results.includes(offset)) {
      yield `the queue doesn't give out order ${offset}, which has no result`;
    }
  }
  if (queue.delayed !== delayed) yield `${queue.delayed} orders are delayed, not ${delayed}`;
}
