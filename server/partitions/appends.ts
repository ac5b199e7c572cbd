/**
 * Appends messages to partitions. The values of text clients first try the shorter way of `value_groups.ts`.
 *
 * What arrives for a partition in one turn of the event loop becomes one append, whoever has sent it. With one request in
 * flight on each of many connections, every append would have one message. Each would have a promise, a record and a
 * place in the queue of its own on all layers below. Joined, they cost as much as one client's batch. Nothing waits for
 * that: what has arrived for other connections is handled before the microtask that appends.
 *
 * ⛔ An append is never divided: one segment takes all of it, or nothing. So `APPEND` is all or nothing whatever becomes of
 * a segment's leader, and no answer has to say which part of an append was kept.
 *
 * ⛔ What a connection sends to one partition enters the log in that order, also if this node forwards it, and if a
 * segment ends meanwhile. So its record batches for a partition are in one group at a time: while that is on its way,
 * later ones collect and form the next one. If a batch is given up, so is what waits behind it: otherwise the client's
 * next attempt would come after that.
 *
 * One exception lets a long group share the next commit: if the group before it is in the log of this node's open segment,
 * it is appended right behind that, *early*. A log keeps nothing behind what it loses, so the order holds. Its answer counts
 * only in its turn. If the segment has refused it, it is sent then, like any other.
 *
 * A group has no promise if this node's open segment takes it at once. Otherwise it goes the way of {@link appendTo}.
 *
 * The batches of a transactional producer form groups of their own, so that nobody else waits for its coordinator.
 *
 * @module
 */

import { type AppendWaiter, type RecordBatch, RecordBatchBuilder } from "../../storage/mod.ts";
import {
  type Clock,
  listOf,
  NO_ITEMS,
  ShortLivedMap,
  type Timer,
  withItem,
} from "../../world/mod.ts";
import {
  InvalidTransactionStateError,
  type MemoryBudget,
  OutcomeUnknownError,
  RefusedError,
  type TransactionalWrite,
  UnavailableError,
  wireMessage,
} from "../common/mod.ts";
import {
  decodeBatchHeader,
  isSequencedBatch,
  isTransactionalBatch,
  maxTimestampOf,
  recordCountOf,
  SEQUENCES,
} from "../messages/mod.ts";
import { firstOffsetOf, isCompacted, openSegmentOf, segmentBytesOf } from "../metadata/mod.ts";
import type { BatchAnswer, BatchesWaiter, OpenSegment } from "../replication/mod.ts";
import { ask } from "../rpc/mod.ts";
import { BatchChecks } from "./batch_checks.ts";
import { APPEND, type AppendRequest } from "./routing/messages.ts";
import { Outcomes } from "./outcomes.ts";
import { isNotLeading, type Routes } from "./routing/routes.ts";
import { joinFor } from "./transaction_router.ts";

/** Longer appends go alone: copying them would cost more than it saves. */
export const COPIED_BYTES_MAX: number = 16 * 1024;

/** What would make a group longer belongs to the next one. */
export const GROUP_BYTES_MAX: number = 512 * 1024;
/** A segment takes its last group whole. So that it isn't much longer than the topic wants, it has at least so many. */
const GROUPS_PER_SEGMENT_MIN = 16;
/** Largest buffer that is kept while nobody appends, in bytes. */
const CAPACITY_BYTES_MAX = 2 * 1024 * 1024;

/**
 * How long batches are given up after one was, milliseconds. The client sent them before it heard of that. Clients wait
 * longer before they try again: at least 80 ms, those of Kafka by default.
 */
const GIVEN_UP_MS = 50;
/** Early groups of one connection and partition. ⛔ Each answers the next from within its own answer, on the stack. */
const EARLY_GROUPS_MAX = 64;
/** For so many partitions a connection keeps its records while it sends nothing there. */
const IDLE_PARTITIONS_MAX = 16;

const COMMITTED = Symbol("committed");
const VALUES = { form: "values", write: null } as const;

/** Waits for a batch without a promise. */
export interface BatchWaiter extends AppendWaiter {
  /** `appendMs`: the time that the leader gave the batch, if the topic wants that. */
  resolve(firstOffset: number, appendMs?: number): void;
}

/** One per connection. */
export class ConnectionAppends {
  readonly #routes: Routes;
  readonly #checks: BatchChecks;
  readonly #partitions: ShortLivedMap<string, PartitionAppends> = new ShortLivedMap();
  readonly #shared: ConnectionParts;

  constructor(parts: { routes: Routes; appends: Appends; clock: Clock }) {
    this.#routes = parts.routes;
    this.#shared = { appends: parts.appends, clock: parts.clock, partitions: this.#partitions };
    this.#checks = new BatchChecks({ clock: parts.clock, unpacking: parts.routes.unpacking });
  }

  /** Like {@link begin}. Resolves when the batch is committed. */
  append(partition: string, batch: Uint8Array, write?: TransactionalWrite): Promise<number> {
    return new Promise((resolve, reject) =>
      this.begin(partition, batch, { resolve, reject }, write)
    );
  }

  /** The first offset that is left in the partition, as far as this node knows. */
  startOffset(partition: string): number {
    const known = this.#routes.partitionNow(partition);
    return known === undefined ? 0 : firstOffsetOf(known);
  }

  /**
   * Appends one batch, whose checksum and header the caller has checked. The bytes are copied before this returns. A
   * transactional one needs `write`.
   */
  begin(
    partition: string,
    batch: Uint8Array,
    waiter: BatchWaiter,
    write?: TransactionalWrite,
  ): void {
    let producer: GroupProducer | null = null;
    try {
      if (isTransactionalBatch(batch, 0)) producer = producerOf(batch, write);
      this.#partitions.get(partition)?.mustNotOvertake(batch);
      const topic = this.#routes.partitionNow(partition)?.topic; // an unknown one is refused later
      if (topic) this.#checks.check(batch, topic, () => this.postpone(partition)());
    } catch (error) {
      return waiter.reject(error);
    }
    this.#of(partition).add(batch, waiter, producer);
  }

  /**
   * ⛔ Call it when a batch is refused that the client will send again: what it sends behind it is refused, too, until it has
   * heard of that. Otherwise the batch would come after those. In a compacted topic, an older value would replace the newer
   * one for good. Call what this returns when the client gets the answer.
   */
  postpone(partition: string): () => void {
    return this.#of(partition).postpone();
  }

  #of(partition: string): PartitionAppends {
    const known = this.#partitions.get(partition);
    if (known !== undefined) return known;
    const appends = new PartitionAppends(partition, this.#shared);
    this.#partitions.set(partition, appends);
    return appends;
  }
}

/** What the partitions of a connection share. */
interface ConnectionParts {
  readonly appends: Appends;
  readonly clock: Clock;
  /** Each one removes itself when nothing is on its way any more. */
  readonly partitions: ShortLivedMap<string, PartitionAppends>;
}

/** Whose transactional batches a group has. */
interface GroupProducer {
  readonly write: TransactionalWrite;
  /** Equal for batches that may be in one group. */
  readonly key: string;
}

function producerOf(batch: Uint8Array, write: TransactionalWrite | undefined): GroupProducer {
  if (write === undefined) {
    throw new InvalidTransactionStateError(
      "the batch is part of a transaction, and its request names no transactional id",
    );
  }
  const { producerEpoch, producerId } = decodeBatchHeader(batch);
  return { write, key: `${producerId} ${producerEpoch} ${write.mayAdd} ${write.transactionalId}` };
}

/** What one connection sends to one partition. */
class PartitionAppends {
  readonly #partition: string;
  readonly #appends: Appends;
  readonly #clock: Clock;
  readonly #partitions: ConnectionParts["partitions"];
  /** The group that has the batches that are on their way; `null`: there are none. */
  #sent: BatchGroup | null = null;
  /** What waits behind them. */
  readonly #behind: BatchGroup[] = listOf();
  /** Number of batches that the client will send again, and may not have heard of yet. */
  #postponed = 0;
  /** The idempotent batch behind one that was just refused. It is refused, too. `null`: there is none. */
  #nextRefused: { key: string; timer: Timer } | null = null;

  constructor(partition: string, { appends, clock, partitions }: ConnectionParts) {
    this.#partition = partition;
    this.#appends = appends;
    this.#clock = clock;
    this.#partitions = partitions;
  }

  /**
   * ⛔ A batch that is refused here must not be overtaken either. Refusals may end between a producer's first batch and its
   * second. A partition that doesn't know the producer would take the second, and then never the first.
   *
   * @throws {UnavailableError}
   */
  mustNotOvertake(batch: Uint8Array): void {
    const next = this.#nextRefused;
    if (this.#postponed === 0 && next === null) return;
    const { baseSequence, producerEpoch, producerId, recordCount } = decodeBatchHeader(batch);
    const keyOf = (sequence: number) => `${producerId} ${producerEpoch} ${sequence % SEQUENCES}`;
    if (this.#postponed === 0 && next?.key !== keyOf(baseSequence)) return this.#forgetNext();
    if (producerId >= 0n) {
      next?.timer.cancel();
      const timer = this.#clock.after(GIVEN_UP_MS, () => {
        this.#forgetNext();
        this.#maybeIdle();
      });
      this.#nextRefused = { key: keyOf(baseSequence + recordCount), timer };
    }
    throw new UnavailableError("a batch before it was refused for now: send it again");
  }

  #forgetNext(): void {
    this.#nextRefused?.timer.cancel();
    this.#nextRefused = null;
  }

  postpone(): () => void {
    this.#postponed++;
    return () =>
      void this.#clock.after(GIVEN_UP_MS, () => {
        this.#postponed--;
        this.#maybeIdle();
      });
  }

  #maybeIdle(): void {
    const isIdle = this.#sent === null && this.#postponed === 0 && this.#nextRefused === null;
    if (isIdle && this.#partitions.size > IDLE_PARTITIONS_MAX) {
      this.#partitions.delete(this.#partition);
    }
  }

  add(batch: Uint8Array, waiter: BatchWaiter, producer: GroupProducer | null): void {
    if (this.#sent === null && producer === null) {
      this.#follow(this.#appends.add(this.#partition, batch, waiter));
    } else if (this.#sent === null) {
      const group = this.#appends.newBatches(this.#partition, producer);
      group.add(batch, waiter);
      this.#follow(this.#appends.send(group));
    } else if (this.#behind.length === 0 && this.#sent.takes(batch.length, producer)) {
      this.#sent.add(batch, waiter);
    } else {
      const group = this.#lastBehind(batch.length, producer);
      group.add(batch, waiter);
      if (this.#behind.length > EARLY_GROUPS_MAX) return;
      this.#appends.maybeAppendEarly(group, this.#behind.at(-2) ?? this.#sent);
    }
  }

  #lastBehind(lengthBytes: number, producer: GroupProducer | null): BatchGroup {
    const last = this.#behind.at(-1);
    if (last?.takes(lengthBytes, producer)) return last;
    const group = this.#appends.newBatches(this.#partition, producer);
    this.#behind.push(group);
    return group;
  }

  #follow(group: BatchGroup): void {
    this.#sent = group;
    group.addSender(this);
  }

  /** For the group that was sent: all its batches have their answer. */
  onEnd(givenUp?: unknown): void {
    if (givenUp !== undefined) this.#giveUpBehind(givenUp);
    this.#sent = null;
    const next = this.#behind.shift();
    if (next === undefined) return this.#maybeIdle();
    if (!next.isEarly) return this.#follow(this.#appends.send(next));
    this.#follow(next);
    this.#appends.beginTurn(next);
  }

  #giveUpBehind(error: unknown): void {
    this.postpone()();
    const behind = new UnavailableError(`a batch before it was given up: ${wireMessage(error)}`);
    for (const group of this.#behind.splice(0)) {
      // ⛔ What may be in the log shares the fate of the batch before it.
      group.refuse(group.isEarly ? error : behind);
      this.#appends.drop(group);
    }
  }
}

/** One per node. */
export class Appends {
  readonly #routes: Routes;
  readonly #earlyBytes: number;
  readonly #buffers: GroupBuffers;
  /** What the next microtask appends. There may be thousands of partitions, so they share it. */
  #turn: BatchGroup[] = listOf();
  /** From this node's segments. That of an early group waits for its turn. */
  readonly #outcomes: Outcomes<BatchGroup> = new Outcomes((group) => {
    if (group.isEarly) group.isHeldBack = true;
    else this.#passOn(group);
  });
  /** By partition: the groups that still take batches. */
  readonly #plain: ShortLivedMap<string, BatchGroup> = new ShortLivedMap();
  /** The same for idempotent producers. They may have to wait until it is known what they have sent before. */
  readonly #sequenced: ShortLivedMap<string, BatchGroup> = new ShortLivedMap();

  /** @param earlyBytes Only longer groups are appended early. Shorter ones gain more if they join those of others. */
  constructor(routes: Routes, earlyBytes: number = COPIED_BYTES_MAX) {
    this.#buffers = new GroupBuffers(routes.memory);
    this.#routes = routes;
    this.#earlyBytes = earlyBytes;
  }

  #open(group: BatchGroup): BatchGroup {
    if (this.#turn.push(group) === 1) queueMicrotask(this.#appendTurn);
    return group;
  }

  readonly #appendTurn = (): void => {
    const groups = this.#turn;
    this.#turn = listOf();
    this.#plain.clear();
    this.#sequenced.clear();
    for (const group of groups) {
      group.isOpen = false;
      // Whatever is wrong with one partition, the others wait for the same microtask.
      try {
        this.#append(group);
      } catch (error) {
        group.refuse(error);
      }
    }
  };

  #append(group: BatchGroup): void {
    const { partition, producer, records } = group;
    const led = this.#routes.segments.led(partition);
    if (led !== undefined && this.#isUsual(group, led) && this.#maybeAppendHere(group, led)) return;
    const request = { form: "batches", write: producer?.write ?? null } as const;
    const endBefore = led?.writer.log.endOffset;
    const answered = appendTo(this.#routes, partition, records, request);
    group.noteLogged(led, endBefore);
    answered.then((answers) => this.#answer(group, answers), (error) => this.#refuse(group, error));
  }

  /** Only {@link appendTo} has a time limit for all attempts, and notes that an unavailable segment is back. */
  #isUsual({ partition, producer, wasTried }: BatchGroup, led: OpenSegment): boolean {
    if (producer !== null || wasTried || this.#routes.hasUnavailable) return false;
    const known = this.#routes.partitionNow(partition);
    return known !== undefined && openSegmentOf(known).number === led.number;
  }

  #answer(group: BatchGroup, answers: readonly BatchAnswer[]): void {
    this.drop(group);
    group.answer(answers);
  }

  #refuse(group: BatchGroup, error: unknown): void {
    this.drop(group);
    group.refuse(error);
  }

  /** See `BatchAppender.maybeAppendFor`. */
  #maybeAppendHere(group: BatchGroup, led: OpenSegment, takenBack?: number): boolean {
    const endBefore = led.writer.log.endOffset;
    if (!led.batches.maybeAppendFor(group, group.records, takenBack)) return false;
    group.wasTried = true;
    group.noteLogged(led, endBefore);
    return true;
  }

  /** Appends a long group now, if it comes right behind `before` in the log. */
  maybeAppendEarly(group: BatchGroup, { logged, takenBack }: BatchGroup): void {
    if (logged === null || group.producer !== null || group.lengthBytes <= this.#earlyBytes) return;
    if (!this.#maybeAppendHere(group, logged, takenBack)) return;
    group.isOpen = false;
    group.isEarly = true;
  }

  /** The groups before an early one have their answers. No promise: groups of one commit share a write to the client. */
  beginTurn(group: BatchGroup): void {
    group.isEarly = false;
    if (group.isHeldBack) this.#passOn(group);
  }

  #passOn(group: BatchGroup): void {
    const { outcome } = group;
    if (outcome === COMMITTED) this.#answer(group, group.answers);
    else if (isNotLeading(outcome)) this.#open(group);
    else this.#refuse(group, outcome);
  }

  /** Returns an empty group. Fill it, and {@link send} or {@link drop} it. */
  newBatches(partition: string, producer: GroupProducer | null = null): BatchGroup {
    const topic = this.#routes.partitionNow(partition)?.topic;
    const records = this.#buffers.take();
    const group = new BatchGroup(this.#outcomes, partition, { producer, records });
    const segmentBytes = topic === undefined ? Infinity : segmentBytesOf(topic, Infinity);
    group.bytesMax = Math.min(group.bytesMax, segmentBytes / GROUPS_PER_SEGMENT_MIN);
    return group;
  }

  drop({ records }: BatchGroup): void {
    this.#buffers.give(records);
  }

  /** Adds one of Kafka's batches to a group that will be sent in this turn, and returns that. */
  add(partition: string, batch: Uint8Array, waiter: BatchWaiter): BatchGroup {
    const known = this.#openFor(isSequencedBatch(batch, 0)).get(partition);
    const hasRoom = known?.hasRoomFor(batch.length) ?? false;
    const group = hasRoom ? known! : this.newBatches(partition);
    group.add(batch, waiter);
    return hasRoom ? group : this.#openBatches(group);
  }

  /** Sends a filled group in this turn, alone or as a part of another one. Returns the group that is sent. */
  send(group: BatchGroup): BatchGroup {
    if (group.producer !== null) return this.#open(group);
    const isLong = group.lengthBytes > COPIED_BYTES_MAX;
    const known = isLong ? undefined : this.#openFor(group.isSequenced).get(group.partition);
    if (!known?.hasRoomFor(group.lengthBytes)) return this.#openBatches(group);
    known.addAll(group);
    this.drop(group);
    return known;
  }

  #openFor(isSequenced: boolean): ShortLivedMap<string, BatchGroup> {
    return isSequenced ? this.#sequenced : this.#plain;
  }

  #openBatches(group: BatchGroup): BatchGroup {
    this.#openFor(group.isSequenced).set(group.partition, group);
    return this.#open(group);
  }
}

/**
 * Appends messages, as one append. Returns where the values begin in the partition, or an answer for each of Kafka's
 * batches, once they are committed. If this node leads the open segment, and that takes them now, the store has them
 * before this returns.
 *
 * @throws the errors of `Routes.callLeader`. ⛔ A connection whose batches were given up has sent others behind them, which
 * must not come before the next attempt.
 */
export function appendTo(
  routes: Routes,
  partition: string,
  batch: RecordBatch,
  { form, write }: Pick<AppendRequest, "form" | "write"> = VALUES,
): Promise<readonly BatchAnswer[]> {
  return routes.callLeader(partition, ({ leader, number: segment }, timeoutMs) => {
    if (form === "values" && isCompacted(routes.partitionNow(partition)!.topic)) {
      const advice = "send messages with a key, by APPEND with meta, HTTP or a Kafka client";
      return Promise.reject(new RefusedError(`${partition} is compacted: ${advice}`));
    }
    const request = { partition, segment, form, write, batch };
    if (leader === routes.nodeId) return appendHere(routes, request);
    return ask(routes.peers, leader, APPEND, request, timeoutMs);
  });
}

/**
 * Appends to an open segment that this node leads, for its own clients or for another node. `null`: it doesn't.
 *
 * @throws {NotLeaderError | SegmentClosedError} Nothing was appended.
 */
export function appendHere(
  routes: Routes,
  { batch, form, partition, segment, write }: AppendRequest,
): Promise<readonly BatchAnswer[] | null> {
  const led = routes.segments.led(partition);
  // Without a lease it would refuse, but an error costs more than this answer, and thousands of requests may wait.
  if (led?.number !== segment || !led.writer.hasLease) return Promise.resolve(null);
  if (write !== null) {
    return led.batches.appendInTransaction(batch, joinFor(routes, partition, write));
  }
  if (form === "batches") return led.batches.append(batch);
  return led.writer.append(batch).then((firstOffset) => [led.baseOffset + firstOffset]);
}

/** Kafka's record batches, in their order, and who waits for them. They are copied at once. */
class BatchGroup implements BatchesWaiter {
  readonly partition: string;
  /** Others may still add something. */
  isOpen = true;
  bytesMax = GROUP_BYTES_MAX;
  #waiters: readonly BatchWaiter[] = NO_ITEMS;
  readonly records: RecordBatchBuilder;
  /** One of the producers is idempotent. */
  isSequenced = false;
  /** The open segment of this node whose log has taken it, and how often that had taken records back. */
  logged: OpenSegment | null = null;
  takenBack = 0;
  /** It has waited for such a segment without a promise, and what that has said; `null`: nothing yet. */
  wasTried = false;
  outcome: unknown = null;
  answers: readonly BatchAnswer[] = NO_ITEMS;
  /** It was appended, and its turn hasn't come. Its outcome may wait for that. */
  isEarly = false;
  isHeldBack = false;
  #senders: readonly PartitionAppends[] = NO_ITEMS;
  readonly #outcomes: Outcomes<BatchGroup>;

  /** `null`: they aren't part of a transaction. */
  readonly producer: GroupProducer | null;

  constructor(
    outcomes: Outcomes<BatchGroup>,
    partition: string,
    { producer, records }: Pick<BatchGroup, "producer" | "records">,
  ) {
    this.#outcomes = outcomes;
    this.partition = partition;
    this.records = records;
    this.producer = producer;
  }

  hasRoomFor(lengthBytes: number): boolean {
    return this.isOpen && this.lengthBytes + lengthBytes <= this.bytesMax;
  }

  takes(lengthBytes: number, producer: GroupProducer | null): boolean {
    return this.hasRoomFor(lengthBytes) && producer?.key === this.producer?.key;
  }

  get lengthBytes(): number {
    return this.records.lengthBytes;
  }

  /** Copies a batch to the end. */
  add(batch: Uint8Array, waiter: BatchWaiter): void {
    const messages = recordCountOf(batch);
    this.records.addBatch(batch, { messages, timestampMs: maxTimestampOf(batch) });
    this.#waiters = withItem(this.#waiters, waiter);
    this.isSequenced ||= isSequencedBatch(batch, 0);
  }

  /** It is told once when all batches have their answer. */
  addSender(sender: PartitionAppends): void {
    this.#senders = withItem(this.#senders, sender);
  }

  /** After an attempt: whether the log of this node's segment has taken its messages. */
  noteLogged(led: OpenSegment | undefined, endBefore = Infinity): void {
    this.logged = led !== undefined && led.writer.log.endOffset > endBefore ? led : null;
    this.takenBack = this.logged?.writer.noteTakenBack() ?? 0;
  }

  resolve(): void {
    this.#outcomes.note(this, COMMITTED);
  }

  reject(error: unknown): void {
    this.#outcomes.note(this, error);
  }

  /** Tells each one its answer. */
  answer(answers: readonly BatchAnswer[]): void {
    for (let index = 0; index < this.#waiters.length; index++) {
      const waiter = this.#waiters[index]!;
      const answer = answers[index] ?? new OutcomeUnknownError("its leader's answer is missing");
      if (typeof answer === "number") waiter.resolve(answer);
      else if ("appendMs" in answer) waiter.resolve(answer.offset, answer.appendMs);
      else waiter.reject(answer);
    }
    for (const sender of this.#senders) sender.onEnd();
  }

  refuse(error: unknown): void {
    for (const waiter of this.#waiters) waiter.reject(error);
    for (const sender of this.#senders) sender.onEnd(error);
  }

  /** Copies the batches of another group to the end. */
  addAll(other: BatchGroup): void {
    const { records } = other;
    this.records.addPacked(records.bytes, 0, records.lengthBytes, records.count);
    for (const waiter of other.#waiters) this.#waiters = withItem(this.#waiters, waiter);
  }
}

/** Reusable buffers for groups. New ones of their size cost more than copying the messages into them. */
class GroupBuffers {
  readonly #idle: RecordBatchBuilder[] = [];
  readonly #idleBytesMax: number;
  #idleBytes = 0;

  constructor(memory: MemoryBudget) {
    this.#idleBytesMax = memory.bytesOf("appendBuffers");
    memory.observe("appendBuffers", () => this.#idleBytes);
  }

  /** Returns an empty one. */
  take(): RecordBatchBuilder {
    const idle = this.#idle.pop();
    if (idle === undefined) return new RecordBatchBuilder();
    this.#idleBytes -= idle.capacityBytes;
    return idle;
  }

  /** Returns one whose bytes are no longer used. */
  give(buffer: RecordBatchBuilder): void {
    const { capacityBytes } = buffer;
    const isKept = capacityBytes <= CAPACITY_BYTES_MAX &&
      this.#idleBytes + capacityBytes <= this.#idleBytesMax;
    if (!isKept) return;
    this.#idleBytes += capacityBytes;
    buffer.clear();
    this.#idle.push(buffer);
  }
}
