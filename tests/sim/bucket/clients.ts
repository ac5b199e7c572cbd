/**
 * The clients of a cluster with a bucket. They call the brokers of random nodes, and record the
 * results in a history.
 *
 * | topic | content | consumers |
 * | ----- | ------- | --------- |
 * | `orders` | idempotent batches, some delayed; local retention | a group, a queue, `GET`, job `a`, a plain consumer |
 * | `copies` | transactional copies of `orders` by job `a`; retention of one day | job `b` |
 * | `copies/1` | the output of both jobs, of the group, and of the queue's workers | |
 * | `table` | few keys, with tombstones; compaction and local retention | |
 * | `brief` | retention of a few messages; deleted and recreated repeatedly | |
 *
 * @module
 */

import type { ClusterBroker } from "../../../server/broker/mod.ts";
import { errorCodeOf, type NodeConfig } from "../../../server/common/mod.ts";
import {
  INTERNAL_OFFSETS_TOPIC,
  offsetsTopicSettingsOf,
} from "../../../server/features/groups/offsets/mod.ts";
import { NON_MEMBER } from "../../../server/features/groups/mod.ts";
import { type Message, MessageReader } from "../../../server/records/mod.ts";
import { partitionName } from "../../../server/metadata/mod.ts";
import type { Producer } from "../../../server/features/transactions/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { SeededRandom } from "../world/mod.ts";
import { type BucketHistory, type Content, type Sent, textOf } from "./history.ts";
import type { Site } from "./site.ts";
import { committedOffset } from "../clients/committed_offset.ts";
import { transactionCallsOf } from "../clients/open_transaction.ts";

/** The names of the partitions in the table above, and of the queue. */
export const ORDERS = "orders";
export const OUTPUTS = "copies/1";
export const TABLE = "table";
export const BRIEF = "brief";
export const QUEUE = { queue: "work", topic: ORDERS, partition: 0 } as const;
/** Exactly-once copy jobs. Each name is both a transactional id and a group id. */
export const JOBS = [
  { name: "a", source: ORDERS, outputs: ["copies", OUTPUTS] },
  { name: "b", source: "copies", outputs: [OUTPUTS] },
] as const;
/** The group that commits without transactions. */
export const BILLING = "billing";
export const DAY_MS = 86_400_000;
/** Delivery delay of delayed orders, in milliseconds. */
export const DELAY_MS: number = 30 * DAY_MS;
/** Producer id of the producer of orders. */
export const PRODUCER_ID = 7n;

const BRIEF_TOPIC = { partitions: 1, settings: { "retention.messages": "4" } };
const FOLDED_BRIEF_TOPIC = {
  partitions: 1,
  settings: { "retention.messages": "40", "local.retention.bytes": "0" },
};
/** Longer than any clock skew, so that no lease expires. */
const LEASE_MS = 36_000_000;

/** Options for creating the topics. */
export interface Topics {
  readonly hasLocalRetention: boolean;
  /**
   * Also offloads `brief`, which then retains enough to be folded, and toggles the local retention
   * of `copies`.
   */
  readonly changesFolded?: boolean;
  /**
   * The leader of each partition; `all` applies to the remaining ones. Default: the cluster
   * chooses.
   */
  readonly leaders?: Readonly<Record<string, number>>;
}

/** Runs the clients of one cluster. Every client step terminates, but may fail. */
export class Clients {
  /** The batches of orders, in order. */
  readonly orders: { messages: Sent[]; batch: Uint8Array }[] = [];
  /** All producer ids and epochs that coordinators have assigned to the jobs. */
  readonly producers: Producer[] = [];
  readonly #site: Site;
  readonly #history: BucketHistory;
  readonly #producerOf: Map<string, Producer> = new Map();
  #running = 0;
  #changesFolded = false;
  /** If true, clients abort no transactions and acknowledge all queue messages. */
  isCalm = false;
  #isOver = false;

  constructor(site: Site, history: BucketHistory) {
    this.#site = site;
    this.#history = history;
  }

  /** Number of clients that are still running. */
  get running(): number {
    return this.#running;
  }

  get #briefTopic(): typeof BRIEF_TOPIC {
    return this.#changesFolded ? FOLDED_BRIEF_TOPIC : BRIEF_TOPIC;
  }

  /** Creates the topics and the queue. */
  async register(
    { changesFolded = false, hasLocalRetention, leaders = {} }: Topics,
  ): Promise<void> {
    this.#changesFolded = changesFolded;
    const { broker, shape } = this.#site;
    const register = (name: string, partitions: number, settings: Record<string, string>) => {
      const nodesOf = (_: unknown, index: number) => {
        const leader = leaders[partitionName(name, index)] ?? leaders["all"]!;
        return [leader, ...[1, 2, 3].filter((node) => node !== leader)];
      };
      const assigned = "all" in leaders ? Array.from({ length: partitions }, nodesOf) : undefined;
      return broker.createTopic(name, { partitions, settings, assigned });
    };
    const local = hasLocalRetention ? { "local.retention.bytes": "0" } : {};
    const compact = { "cleanup.policy": "compact", "delete.retention.ms": "2000" };
    const attempts = { "share.delivery.count.limit": "1000" };
    const cursors = offsetsTopicSettingsOf(
      { maxSegmentBytes: shape.maxSegmentBytes } as NodeConfig,
    );
    await Promise.all([
      register(ORDERS, 1, local),
      register("copies", 2, { "retention.ms": `${DAY_MS}`, ...local }),
      register(TABLE, 1, { ...compact, "min.cleanable.dirty.ratio": "0", ...local }),
      register(BRIEF, 1, this.#briefTopic.settings),
      "all" in leaders && register(INTERNAL_OFFSETS_TOPIC, 1, cursors),
      broker.queues.configure(QUEUE.queue, attempts),
    ]);
    await broker.queues.create(QUEUE, { isShareGroup: false });
  }

  /**
   * Starts all clients. The delay between two steps is at most a multiple of the shape's
   * `thinkMsMax`.
   */
  start(): void {
    this.repeat("orders", 1, (random) => this.order(random));
    this.repeat(BILLING, 2, (random) => this.bill(random));
    this.repeat("worker", 2, (random) => this.work(random));
    for (const job of JOBS) this.repeat(job.name, 2, (random) => this.copy(job, random));
    this.repeat("keys", 1.5, (random) => this.writeKeys(random));
    this.repeat(BRIEF, 2, (random) => this.writeBrief(random));
    this.repeat("GET", 5, (random) => this.consume(random));
    this.repeat("reader", 4, (random) => this.#readOldOrders(random));
    this.repeat("admin", 6, (random) => this.#administer(random));
  }

  /** Stops each client after its current step. */
  stop(): void {
    this.#isOver = true;
  }

  /** Starts an additional client, which stops with the others. */
  async repeat(
    name: string,
    pauses: number,
    step: (random: SeededRandom) => Promise<unknown>,
  ): Promise<void> {
    const site = this.#site;
    const random = site.random.fork(name);
    for (;;) {
      await sleep(site.clock, random.between(0, pauses * site.shape.thinkMsMax));
      if (this.#isOver) return;
      this.#running++;
      await step(random).catch((error) => {
        if (error instanceof TypeError) site.fail(`${name}: ${error.stack}`);
        else site.transcript.add(name, error.message);
      });
      this.#running--;
    }
  }

  /** Sends a batch, and retries until it is acknowledged. */
  async order(random: SeededRandom): Promise<void> {
    const timestampMs = this.#site.clock.wallMs();
    const contents = Array.from({ length: 1 + random.below(3) }, () => (
      { writer: "order", dueMs: random.chance(0.2) ? timestampMs + DELAY_MS : undefined }
    ));
    const baseSequence = this.orders.reduce((sum, { messages }) => sum + messages.length, 0);
    const producer = { producerId: PRODUCER_ID, producerEpoch: 0, baseSequence };
    const { batch, messages } = this.#history.pack(contents, { timestampMs, producer });
    this.orders.push({ batch, messages });
    await this.#site.insist(random, (broker) => broker.openAppends().append(ORDERS, batch));
    this.#done(ORDERS, messages);
  }

  /**
   * Consumes orders, produces an invoice for each, and commits the offset. Returns whether there
   * were any orders.
   */
  async bill(random: SeededRandom): Promise<boolean> {
    const { messages, next } = await this.#readOn({ name: BILLING, source: ORDERS }, random);
    if (messages.length === 0) return false;
    const invoices = messages.map(({ offset }) => ({ writer: BILLING, input: offset }));
    await this.append(OUTPUTS, invoices, random);
    const move = this.#history.move(BILLING, next);
    const offsets = [{ partition: ORDERS, offset: next, leaderEpoch: -1, metadata: "" }];
    const [error] = await this.#site.call(
      random,
      ({ groups }) => groups.commit(BILLING, NON_MEMBER, offsets),
    );
    if (error !== null) throw error;
    move.doneMs = this.#site.clock.nowMs();
    return true;
  }

  /**
   * Acquires orders from the queue, produces a result for each, and accepts them. May leave them
   * unacknowledged.
   */
  async work(random: SeededRandom): Promise<void> {
    const site = this.#site;
    const holder = `worker ${site.clock.nowMs()}`;
    const offsets = await site.call(random, (broker) => take(broker, { holder, count: 4 }));
    if (offsets.length === 0 || (!this.isCalm && random.chance(0.15))) return;
    await this.append(OUTPUTS, offsets.map((input) => ({ writer: "worker", input })), random);
    const said = offsets.map((first) => (
      { first, end: first + 1, holder, action: "accept" as const }
    ));
    const done = await site.call(
      random,
      ({ queues }) => queues.acknowledge(QUEUE, said, { isAllOrNothing: false }),
    );
    for (const offset of offsets.filter((_, at) => done[at])) {
      this.#history.finishedMs.set(offset, site.clock.nowMs());
    }
  }

  /**
   * Runs one transaction of a job. After an error the job fences itself. Returns whether there was
   * input to copy.
   */
  async copy(
    job: typeof JOBS[number],
    random: SeededRandom,
    beforeEnd?: () => Promise<unknown>,
  ): Promise<boolean> {
    const site = this.#site;
    const { name, source } = job;
    const call = <T>(ask: (calls: ClusterBroker["transactionAdmin"]) => Promise<T>) =>
      site.call(random, (broker) => ask(transactionCallsOf(broker)));
    const producer = this.#producerOf.get(name) ??
      await call((calls) => calls.init(name, { timeoutMs: 10_000 }));
    this.#become(producer);
    const { from, messages, next } = await this.#readOn(job, random);
    if (messages.length === 0) return false;
    this.#producerOf.delete(name);
    const transaction = { sentMs: Infinity, doneMs: Infinity };
    const copies = messages.map(({ offset }) => ({ writer: name, input: offset, transaction }));
    const offsets = [{ partition: source, from, offset: next, leaderEpoch: -1, metadata: "" }];
    await call((calls) =>
      calls.addOffsets(producer, { groupId: name, member: NON_MEMBER, offsets })
    );
    await Promise.all(job.outputs.map((output) => this.append(output, copies, random, producer)));
    if (!this.isCalm) await sleep(site.clock, random.between(0, site.shape.thinkMsMax));
    await beforeEnd?.();
    const isCommit = this.isCalm || random.chance(0.8);
    const move = isCommit ? this.#history.move(name, next) : null;
    if (move !== null) transaction.sentMs = move.sentMs;
    this.#become(await call((calls) => calls.end(producer, { isCommit })));
    if (move !== null) {
      move.doneMs = site.clock.nowMs();
      transaction.doneMs = move.doneMs;
    }
    site.transcript.add(name, `${isCommit ? "commits" : "aborts"} up to ${next}`);
    return true;
  }

  #become(producer: Producer): void {
    this.#producerOf.set(producer.transactionalId, producer);
    if (!this.producers.includes(producer)) this.producers.push(producer);
  }

  writeKeys(random: SeededRandom): Promise<void> {
    const rows = Array.from({ length: 1 + random.below(4) }, () => (
      { writer: "keys", key: `k${random.below(6)}`, isTombstone: random.chance(0.3) }
    ));
    return this.append(TABLE, rows, random);
  }

  writeBrief(random: SeededRandom): Promise<void> {
    const count = (1 + random.below(5)) * (this.#changesFolded ? 3 : 1);
    return this.append(BRIEF, Array(count).fill({ writer: BRIEF }), random);
  }

  /** Advances the shared cursor. The history records the distance in place of an offset. */
  async consume(random: SeededRandom): Promise<void> {
    const move = this.#history.move("GET", 1);
    const { count } = await this.#site.call(random, (broker) => broker.consume(ORDERS, 1));
    if (count > 0) move.doneMs = this.#site.clock.nowMs();
  }

  /** Sends one batch without retries. */
  async append(
    partition: string,
    contents: readonly Content[],
    random: SeededRandom,
    by?: Producer,
  ): Promise<void> {
    const producer = by &&
      {
        producerId: by.producerId,
        producerEpoch: by.epoch,
        baseSequence: 0,
        isTransactional: true,
      };
    const timestampMs = this.#site.clock.wallMs();
    const { batch, messages } = this.#history.pack(contents, { timestampMs, producer });
    const write = by && { transactionalId: by.transactionalId, mayAdd: true };
    await this.#site.call(random, (broker) => broker.openAppends().append(partition, batch, write));
    this.#done(partition, messages);
  }

  #done(partition: string, messages: readonly Sent[]): void {
    for (const message of messages) message.doneMs = this.#site.clock.nowMs();
    this.#site.transcript.add("client", `${partition} has ${messages.map(({ number }) => number)}`);
  }

  /** Reads some committed messages, starting at a group's committed offset. */
  #readOn({ name, source }: { name: string; source: string }, random: SeededRandom) {
    return this.#site.call(random, async (broker) => {
      const from = await committedOffset(broker, name, source);
      for (let offset = from ?? 0;;) {
        const { messages, next } = await read(broker, source, offset);
        if (messages.length > 0 || next === offset) return { from, messages, next };
        offset = next;
      }
    });
  }

  /**
   * Reads old orders. Offloaded ones come from the bucket, so the read may fail with a transient
   * error.
   */
  async #readOldOrders(random: SeededRandom): Promise<void> {
    const site = this.#site;
    const history = this.#history;
    const offset = random.below(1 + history.truth.highWatermarkOf(ORDERS));
    const { messages } = await site.call(
      random,
      (broker) =>
        read(broker, ORDERS, offset).catch((error) => {
          if (errorCodeOf(error) === "corrupt") {
            site.fail(`order ${offset} is lost: ${error.message}`);
          }
          throw error;
        }),
    );
    const log = history.logOf(ORDERS, 1);
    messages.forEach((message, at) => {
      if (textOf(message) === log.get(offset + at)?.text) return;
      site.fail(`a reader gets "${textOf(message)}" as order ${offset + at}`);
    });
  }

  #administer(random: SeededRandom): Promise<unknown> {
    const number = this.#history.sent.length;
    const choice = random.below(5);
    return this.#site.call(random, async (broker) => {
      if (choice === 0) return await broker.deleteTopic(BRIEF);
      await broker.register(BRIEF, this.#briefTopic);
      if (choice === 1) {
        await broker.changeSettings(ORDERS, { "max.message.bytes": `${9000 + number}` });
      }
      if (choice === 2) {
        const { highWatermark: next } = await broker.listOffsets(BRIEF);
        await broker.deleteRecords(BRIEF, this.#changesFolded ? Math.max(0, next - 30) : next);
      }
      if (choice === 4 && this.#changesFolded) {
        await broker.changeSettings("copies", { "local.retention.bytes": number % 3 ? "0" : "-2" });
      }
      if (choice !== 3) return;
      const right = {
        operation: "read",
        resource: "topic",
        name: `t${number}`,
        isPrefix: false,
      } as const;
      await broker.users.alterAcls("ann", { add: [right] });
    });
  }
}

/** Performs one `read_committed` read. `next` is the offset of the next read. */
export async function read(
  broker: ClusterBroker,
  partition: string,
  offset: number,
): Promise<{ messages: Message[]; next: number }> {
  const found = await broker.fetch(partition, { offset, count: 1000, maxBytes: 100_000 });
  const records = { firstOffset: found.firstOffset ?? offset, bytes: found.bytes.slice() };
  found.release?.();
  const reader = new MessageReader(records, { offset });
  const messages: Message[] = [];
  while (reader.next()) messages.push(reader.message());
  return { messages, next: Math.max(offset, reader.endOffset) };
}

/** Acquires orders from the queue, and returns their offsets. */
export async function take(
  { queues }: ClusterBroker,
  { count, holder }: { holder: string; count: number },
): Promise<number[]> {
  const taken = await queues.take({
    queue: QUEUE.queue,
    topics: [{ topic: ORDERS, partitions: null }],
    holder,
    worker: "",
    count,
    isPortable: true,
    bytesMax: () => 100_000,
    leaseMs: LEASE_MS,
    waitMs: 0,
    signals: [],
  });
  return taken.flatMap(({ spans }) => spans)
    .flatMap(({ end, first }) => Array.from({ length: end - first }, (_, at) => first + at));
}
