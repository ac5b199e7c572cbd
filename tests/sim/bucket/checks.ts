/**
 * What must hold for a restored cluster (spec/DESIGN.md, "The bucket"). Pure.
 *
 * @module
 */

import { BILLING, BRIEF, JOBS, ORDERS, OUTPUTS, TABLE } from "./clients.ts";
import type { Asked, BucketHistory, Sent } from "./history.ts";

/** A message that was read. */
export interface SeenMessage {
  readonly text: string;
  /** The one that was sent with its number. */
  readonly sent: Sent | undefined;
}

/** What clients find in a partition. */
export interface SeenPartition {
  readonly topicEpoch: number;
  readonly leaderEpoch: number;
  readonly first: number;
  readonly stable: number;
  readonly next: number;
  /** The committed messages that can be read, by offset, in order. */
  readonly messages: ReadonlyMap<number, SeenMessage>;
}

/** What clients find in a cluster. */
export interface Seen {
  readonly catalog: string;
  readonly partitions: ReadonlyMap<string, SeenPartition>;
  /** By group. */
  readonly positions: ReadonlyMap<string, number>;
  /** That of `GET` in the orders. */
  readonly cursor: number;
  /** The orders that the queue gives out, and how many are delayed. `null`: it wasn't asked. */
  readonly queue: { readonly free: readonly number[]; readonly delayed: number } | null;
}

/** The round of a moment, in the simulation's time. */
export interface Round {
  /** What was acknowledged before is back. */
  readonly startMs: number;
  /** What was sent after it is not. */
  readonly endMs: number;
  /** What was deleted until then may be left out. */
  readonly writtenMs: number;
  /** False: a partition was silent, or objects have vanished. Then anything may be missing. */
  readonly isWhole: boolean;
}

/** Returns the broken promises. */
export function checkRestored(history: BucketHistory, seen: Seen, round: Round): string[] {
  const partitions = [...seen.partitions];
  const always = [
    ...checkCatalog(history, seen, round),
    ...partitions.flatMap((
      [name, each],
    ) => [...checkTruth(history, name, each, round), ...checkEpoch(history, name, each)]),
    ...checkEnds(seen),
  ];
  if (!round.isWhole || always.length > 0 || !seen.partitions.has(ORDERS)) return always;
  return [
    ...partitions.flatMap(([name, each]) => [...checkNothingLacks(history, name, each, round)]),
    ...checkPositions(history, seen, round),
    ...checkOutputs(seen),
    ...checkQueue(history, seen, round),
  ];
}

/** Metadata as it was at any time of the round. */
function catalogsDuring({ catalogs }: BucketHistory, { endMs, startMs }: Round) {
  return catalogs.filter(({ sinceMs }, at) =>
    sinceMs <= endMs && (catalogs[at + 1]?.sinceMs ?? Infinity) >= startMs
  );
}

function* checkCatalog(history: BucketHistory, { catalog }: Seen, round: Round): Iterable<string> {
  const texts = new Set(catalogsDuring(history, round).map(({ text }) => text));
  if (!texts.has(catalog)) yield `metadata is ${catalog}, and was ${[...texts].join(" or ")}`;
}

/** Each message is one that was committed at its offset, and none is from after the round. */
export function* checkTruth(
  history: BucketHistory,
  name: string,
  { topicEpoch, messages }: SeenPartition,
  { endMs }: Round,
): Iterable<string> {
  const log = history.logOf(name, topicEpoch);
  for (const [offset, { text }] of messages) {
    const sent = log.get(offset), what = `${name} has "${text}" at ${offset}`;
    if (sent?.text !== text) yield `${what}, where "${sent?.text}" was committed`;
    else if (sent.sentMs > endMs) yield `${what}, which was sent after the moment`;
    else if ((sent.transaction?.sentMs ?? 0) > endMs) yield `${what}, which wasn't committed`;
  }
}

/** Clients take a smaller leader epoch than they know for that of an old leader. */
function* checkEpoch(
  history: BucketHistory,
  name: string,
  { topicEpoch, leaderEpoch }: SeenPartition,
): Iterable<string> {
  const last = history.truth.livesOf(name).find(({ born }) => born === topicEpoch)?.segments.at(
    -1,
  );
  if (leaderEpoch <= (last?.number ?? 0)) {
    yield `${name} goes on with the epoch ${leaderEpoch}, and clients know ${last!.number}`;
  }
}

/** Nothing is open, and no cursor is behind the end. */
function* checkEnds({ cursor, partitions, positions }: Seen): Iterable<string> {
  for (const [name, { next, stable }] of partitions) {
    if (stable < next) yield `a transaction is open in ${name} from ${stable} on`;
  }
  for (const [group, offset] of [...positions, ["GET", cursor] as const]) {
    const source = JOBS.find(({ name }) => name === group)?.source ?? ORDERS;
    const end = partitions.get(source)?.next ?? 0;
    if (offset > end) yield `${group} is at ${offset}, and ${source} ends at ${end}`;
  }
}

/** A partition lacks only what was trimmed or replaced, and what came after the round began. */
export function* checkNothingLacks(
  history: BucketHistory,
  name: string,
  { topicEpoch, first, messages, next }: SeenPartition,
  round: Round,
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

/** The number of each key's newest message. */
function tableOf(messages: readonly Sent[]): string {
  const newest = new Map(messages.map((message) => [message.key, message]));
  return [...newest].flatMap(([key, { isTombstone, number }]) =>
    isTombstone ? [] : [`${key}=${number}`]
  ).sort().join();
}

/** Each position is the last one that was acknowledged before the round, or one that was under way. */
function* checkPositions(
  { moves }: BucketHistory,
  { cursor, positions }: Seen,
  { endMs, startMs }: Round,
): Iterable<string> {
  const isDone = ({ doneMs }: Asked) => doneMs < startMs;
  const askedBy = (group: string) =>
    moves.get(group)?.filter(({ sentMs }) => sentMs <= endMs) ?? [];
  for (const [group, offset] of positions) {
    const asked = askedBy(group);
    const possible = asked.filter((move) => !isDone(move)).map((move) => move.offset)
      .concat(asked.findLast(isDone)?.offset ?? 0);
    if (!possible.includes(offset)) yield `${group} is at ${offset}, not at one of ${possible}`;
  }
  const least = askedBy("GET").filter(isDone).length, most = askedBy("GET").length;
  if (cursor < least || cursor > most) yield `GET is at ${cursor}, not at ${least} to ${most}`;
}

/** What a group has passed has its output: once for jobs, at least once for the others. */
export function* checkOutputs({ partitions, positions }: Seen): Iterable<string> {
  const passedBy = (group: string, source: string) =>
    [...partitions.get(source)?.messages.keys() ?? []].filter((at) => at < positions.get(group)!);
  for (const { name, outputs, source } of JOBS) {
    for (const output of outputs) {
      const found = inputsOf(name, partitions.get(output)), wanted = passedBy(name, source);
      if (`${found}` === `${wanted}`) continue;
      yield `job ${name} has passed [${wanted}], and ${output} has its copies of [${found}]`;
    }
  }
  const invoices = inputsOf(BILLING, partitions.get(OUTPUTS));
  const unbilled = passedBy(BILLING, ORDERS).filter((offset) => !invoices.includes(offset));
  if (unbilled.length > 0) yield `${BILLING} has passed the orders ${unbilled} without an invoice`;
}

/** Two looks at a cluster without clients, or at its restore. Only retention and compaction may have gone on. */
export function* checkSame(before: Seen, after: Seen): Iterable<string> {
  const textsOf = ({ catalog, cursor, partitions, positions }: Seen) => [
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

function inputsOf(writer: string, partition: SeenPartition | undefined): number[] {
  return [...partition?.messages.values() ?? []]
    .flatMap(({ sent }) => sent?.writer === writer ? [sent.input!] : []);
}

/** Each order is free, delayed, or finished with its result. */
function* checkQueue(
  { finishedMs }: BucketHistory,
  { partitions, queue }: Seen,
  { startMs }: Round,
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
