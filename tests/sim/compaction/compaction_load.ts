/**
 * The clients of a compacted topic: producers with few keys and many tombstones, fast and slow
 * consumers that read from the log start offset, and sometimes a client that trims.
 * `compaction_history.ts` checks their results.
 *
 * @module
 */

import type { Broker } from "../../../server/broker/mod.ts";
import type { Producer } from "../../../server/features/transactions/mod.ts";
import {
  batchesIn,
  type Codec,
  CODECS,
  decodeBatchHeader,
  readMessages,
} from "../../../server/records/mod.ts";
import { logStartOffsetOf, type PartitionInfo } from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf, type TraceEvent } from "../../../server/replication/segment/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { administer } from "../clients/administer.ts";
import { type GroundTruth, recordOf } from "../checks/ground_truth.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { Machine } from "../machine.ts";
import {
  checkLookups,
  checkPasses,
  type FetchResult,
  type Lookup,
  type Pass,
  type Row,
  type Written,
} from "./compaction_history.ts";
import type { Transcript } from "../transcript.ts";
import type { SeededRandom, SimClock, SimDrive, SimNetwork } from "../world/mod.ts";
import { transactionCallsOf } from "../clients/open_transaction.ts";

/** The compacted topic. */
export const TABLE_TOPIC = "table";

/** Allowance for clock drift between machines while a node may use stale metadata. */
const DRIFT_MS_MAX = 150;
const RETRY_MS = 150;
const PROBLEMS_SHOWN_MAX = 8;
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

/** Dependencies of {@link CompactionLoad}. */
export interface CompactionLoadDeps {
  clock: SimClock;
  network: SimNetwork;
  random: SeededRandom;
  transcript: Transcript;
  machines: readonly Machine[];
  groundTruth: GroundTruth;
  /** The topic's `delete.retention.ms`. */
  tombstoneMs: number;
  onFailure: (message: string) => void;
}

/** A produced batch. The value of its first row is unique. */
interface SentBatch {
  readonly rows: readonly Row[];
  readonly sentMs: number;
  readonly isIdempotent: boolean;
  isAborted?: boolean;
  /** The acknowledged base offset. */
  offset: number | null;
}

/** Runs the clients of the compacted topic in one simulation, and records their results. */
export class CompactionLoad {
  readonly #deps: CompactionLoadDeps;
  readonly #keys: number;
  /** Produced batches, by the number that represents their first value in the ground truth. */
  readonly #sent = new Map<number, SentBatch>();
  readonly #passes: FetchResult[][] = [];
  readonly #lookups: Lookup[] = [];
  /** The last offset that a consumer received with each leader epoch. */
  readonly #epochs = new Map<number, number>();
  readonly #firstDrives: readonly SimDrive[];
  #values = 0;
  #trimmedBefore = 0;
  #index = 0;
  #running = 0;
  #isStopped = false;

  constructor(deps: CompactionLoadDeps) {
    this.#deps = deps;
    this.#keys = deps.random.pick([3, 8, 25]);
    this.#firstDrives = deps.machines.map(({ drive }) => drive);
  }

  /** Number of clients that are still running. */
  get running(): number {
    return this.#running;
  }

  async register(): Promise<void> {
    const { clock, machines, random, tombstoneMs } = this.#deps;
    const settings = {
      "cleanup.policy": "compact",
      "delete.retention.ms": `${tombstoneMs}`,
      "min.cleanable.dirty.ratio": random.pick(["0", "0.3"]),
      "max.compaction.lag.ms": "1000",
      "min.compaction.lag.ms": random.pick(["0", "0", "400"]),
    };
    await administer(
      clock,
      machines[0]!,
      (broker) => broker.register(TABLE_TOPIC, { partitions: 1, settings }),
    );
  }

  start(): void {
    const { random } = this.#deps;
    // The only idempotent producer may be idle for a long time, so that its state is in an old
    // segment.
    this.#run(
      "w1",
      (own) => this.#write(own, { isIdempotent: true, pauseMs: own.pick([150, 2000]) }),
    );
    this.#run("w2", (own) => this.#write(own, { isIdempotent: false, pauseMs: 150 }));
    for (const [name, pauseMs] of [["quick", 0], ["slow", 150]] as const) {
      this.#run(name, async (own) => {
        while (!this.#isStopped) {
          await this.#readAll(own, { pauseMs, isOver: () => this.#isStopped });
          await sleep(this.#deps.clock, own.between(0, 900));
        }
      });
    }
    if (random.chance(0.6)) this.#run("w3", (own) => this.#transact(own));
    this.#run("asker", (own) => this.#askForKeys(own));
    if (random.chance(0.3)) this.#run("trimmer", (own) => this.#trim(own));
  }

  stop(): void {
    this.#isStopped = true;
  }

  /**
   * Call it after the ground truth. Checks that nodes hold a log when metadata assigns it to them.
   */
  onEvent(event: TraceEvent): void {
    if (event.kind !== "learn" || event.index <= this.#index) return;
    const { command, index, isDone } = event;
    const { machines, onFailure } = this.#deps;
    this.#index = index;
    if (!isDone || !("partition" in command) || command.partition !== TABLE_TOPIC) return;
    if (logStartOffsetOf(this.#partition) > this.#trimmedBefore) {
      onFailure(
        `${TABLE_TOPIC} begins at ${logStartOffsetOf(this.#partition)}: nobody wanted that`,
      );
    }
    if (command.kind !== "replaceSegments" && command.kind !== "addReplica") return;
    const isSwap = command.kind === "replaceSegments";
    const number = isSwap ? command.segments[0]!.number : command.segment;
    const segment = this.#partition.segments.find((each) => each.number === number);
    if (segment === undefined || segment.generation === 0) return;
    const name = logNameOf(targetOf(TABLE_TOPIC, segment));
    if (segment.replicas.length < 2) onFailure(`${name} has replaced three replicas by one`);
    for (const id of segment.replicas) {
      const { drive, host, node } = machines[id - 1]!;
      if (node === null || drive !== this.#firstDrives[id - 1]) continue;
      const held = node.inspect().store.get(name)?.durablePosition ?? 0;
      if (held !== segment.length) onFailure(`${host} is given ${name}, and holds ${held} of it`);
    }
  }

  /**
   * Checks after the faults that compaction completes, and that consumers received the correct
   * messages.
   */
  async finish(): Promise<void> {
    const { clock, machines, onFailure, tombstoneMs } = this.#deps;
    const random = this.#deps.random.fork("last");
    // The partition ends with a tombstone, in a segment that is sealed by its age.
    const last = this.#newBatch(random, { isIdempotent: false, last: { key: "k0", value: null } });
    await this.#send(random, last, {});
    await sleep(clock, 2 * tombstoneMs);
    let pass: Pass;
    do {
      await sleep(clock, tombstoneMs / 3);
      pass = await this.#readAll(random, { pauseMs: 0, isOver: () => false });
    } while (!this.#isClean(pass));
    const written = this.#written();
    const promises = { tombstoneMs, staleMsMax: tombstoneMs / 2 + DRIFT_MS_MAX };
    const problems = checkPasses(written, this.#passes, promises)
      .concat(checkLookups(written, this.#lookups));
    if (pass.at(-1)!.end !== written.length) problems.push("a reader doesn't reach the end");
    for (const [epoch, offset] of this.#epochs) {
      const { endOffset } = await machines[0]!.node!.broker.offsetForLeaderEpoch(
        TABLE_TOPIC,
        epoch,
      );
      if (endOffset <= offset) {
        problems.push(`epoch ${epoch} had ${offset}, and ends at ${endOffset}`);
      }
    }
    for (const problem of problems.slice(0, PROBLEMS_SHOWN_MAX)) onFailure(problem);
  }

  /** Whether each key has one value, and no tombstone remains before the last offset. */
  #isClean(pass: Pass): boolean {
    const end = pass.at(-1)?.highWatermark ?? 0;
    const all = pass.flatMap(({ rows }) => [...rows]);
    const newest = new Map(all.map(([offset, { key }]) => [key, offset]));
    return all.length > 0 && this.#partition.compaction.rewrite === null &&
      all.every(([offset, { key, value }]) =>
        offset === end - 1 || (value !== null && newest.get(key) === offset)
      );
  }

  get #partition(): PartitionInfo {
    return this.#deps.groundTruth.state.partitions.get(TABLE_TOPIC)!;
  }

  /** Returns the records that leaders have appended, by offset. */
  #written(): Written[] {
    const { groundTruth, onFailure } = this.#deps;
    const { segments } = groundTruth.currentOf(TABLE_TOPIC)!;
    const entries = segments.flatMap(({ baseOffset, committed, records }, i) => {
      const end = segments[i + 1]?.baseOffset ?? baseOffset + committed.entries;
      return records.filter((record) => record > 0).slice(0, end - baseOffset);
    });
    const written: Written[] = [];
    while (written.length < entries.length) {
      const batch = this.#sent.get(entries[written.length]!);
      if (batch === undefined) {
        written.push(null); // a transaction marker
        continue;
      }
      if (batch.isIdempotent && batch.offset !== written.length) {
        onFailure(`a batch that was acknowledged at ${batch.offset} is at ${written.length}`);
      }
      written.push(
        ...batch.rows.map((row) => batch.isAborted ? null : { ...row, sentMs: batch.sentMs }),
      );
    }
    return written;
  }

  async #run(name: string, work: (random: SeededRandom) => Promise<void>): Promise<void> {
    this.#running++;
    await work(this.#deps.random.fork(name));
    this.#running--;
  }

  async #write(
    random: SeededRandom,
    { isIdempotent, pauseMs }: { isIdempotent: boolean; pauseMs: number },
  ): Promise<void> {
    const producerId = isIdempotent ? BigInt(random.nextU32()) : -1n;
    for (let sequence = 0; !this.#isStopped;) {
      const batch = this.#newBatch(random, { isIdempotent });
      await this.#send(random, batch, { producerId, sequence });
      await sleep(this.#deps.clock, random.between(0, pauseMs));
      // Simulates a lost response.
      if (isIdempotent && random.chance(0.5)) {
        await this.#send(random, batch, { producerId, sequence });
      }
      sequence += batch.rows.length;
    }
  }

  /** Runs transactions that span segments, and aborts half of them. */
  async #transact(random: SeededRandom): Promise<void> {
    const start = { timeoutMs: 600_000, owner: "" };
    let ids = 0;
    // A late duplicate must not fence the producer, so each attempt uses a different id.
    let producer: Producer = await this.#insist(
      random,
      (broker) => transactionCallsOf(broker).init(`w3-${++ids}`, start),
    );
    while (!this.#isStopped) {
      const isCommit = random.chance(0.5);
      const { epoch, producerId, transactionalId } = producer;
      for (let sequence = 0, left = 1 + random.below(3); left > 0; left--) {
        const batch = this.#newBatch(random, { isIdempotent: true });
        const records = keyedBatch(batch.rows, {
          epoch,
          producerId,
          sequence,
          isTransactional: true,
        });
        batch.isAborted = !isCommit;
        batch.offset = await this.#insist(
          random,
          (broker) =>
            broker.openAppends().append(TABLE_TOPIC, records, { transactionalId, mayAdd: true }),
        );
        sequence += batch.rows.length;
        await sleep(this.#deps.clock, random.between(0, 600));
      }
      const ending = producer;
      producer = await this.#insist(
        random,
        (broker) => transactionCallsOf(broker).end(ending, { isCommit }),
      );
    }
  }

  /** Looks up the latest values of keys on a random node, as an HTTP handler does. */
  async #askForKeys(random: SeededRandom): Promise<void> {
    const { clock, groundTruth } = this.#deps;
    while (!this.#isStopped) {
      await sleep(clock, random.between(0, 500));
      const key = `k${random.below(this.#keys)}`;
      const response = await administer(
        clock,
        random.pick(this.#deps.machines),
        async (broker) => {
          const { lastStableOffset: stable } = await broker.listOffsets(TABLE_TOPIC);
          return { stable, ...await broker.tables.newest(TABLE_TOPIC, ENCODER.encode(key)) };
        },
      ).catch(() => null);
      if (response === null) continue;
      const offset = response.row?.message.offset ?? null;
      const range = { first: logStartOffsetOf(this.#partition), stable: response.stable };
      const highWatermark = groundTruth.highWatermarkOf(TABLE_TOPIC);
      this.#lookups.push({ key, offset, highWatermark, ...range });
    }
  }

  /** Retries a call on random nodes until one responds. */
  async #insist<T>(random: SeededRandom, call: (broker: Broker) => Promise<T>): Promise<T> {
    const { clock, machines, transcript } = this.#deps;
    for (;; await sleep(clock, RETRY_MS)) {
      try {
        return await administer(clock, random.pick(machines), call);
      } catch (error) {
        transcript.add("table", (error as Error).message);
      }
    }
  }

  #newBatch(
    random: SeededRandom,
    { isIdempotent, last }: { isIdempotent: boolean; last?: Row },
  ): SentBatch {
    const rows = Array.from({ length: 1 + random.below(5) }, (_, i): Row => {
      let value;
      do value = `${++this.#values}`; while (this.#sent.has(recordOf(value)));
      // Some keys are rare, so that their messages get old.
      const key = `k${random.below(random.chance(0.9) ? this.#keys : 10 * this.#keys)}`;
      return { key, value: i > 0 && random.chance(0.3) ? null : value };
    }).concat(last ?? []);
    const batch = { rows, isIdempotent, sentMs: this.#deps.clock.nowMs(), offset: null };
    this.#sent.set(recordOf(rows[0]!.value!), batch);
    return batch;
  }

  /** Sends a batch, and retries until it is acknowledged. */
  async #send(
    random: SeededRandom,
    batch: SentBatch,
    producer: { producerId?: bigint; sequence?: number },
  ): Promise<void> {
    const records = keyedBatch(batch.rows, { ...producer, codec: random.pick<Codec>(CODECS) });
    const topicData = [{ name: TABLE_TOPIC, partitionData: [{ index: 0, records }] }];
    for (;;) {
      const response = await this.#ask(
        random,
        (client) =>
          client.ask("Produce", 9, { transactionalId: null, acks: -1, timeoutMs: 5000, topicData }),
      );
      const result = response?.responses[0]?.partitionResponses[0];
      if (result?.errorCode === ERROR_CODES.NONE) {
        batch.offset ??= result.baseOffset;
        return this.#deps.transcript.add(
          "table",
          `${batch.rows[0]!.value} at ${result.baseOffset}`,
        );
      }
      await sleep(this.#deps.clock, RETRY_MS);
    }
  }

  /**
   * Reads from the log start offset, with each fetch to a random node, until a response reports the
   * end.
   */
  async #readAll(
    random: SeededRandom,
    { isOver, pauseMs }: { pauseMs: number; isOver: () => boolean },
  ): Promise<Pass> {
    const { clock, groundTruth } = this.#deps;
    const pass: FetchResult[] = [];
    this.#passes.push(pass);
    for (let offset = logStartOffsetOf(this.#partition); !isOver();) {
      const askedMs = clock.nowMs();
      const partition = { partition: 0, fetchOffset: offset, partitionMaxBytes: 700 };
      const response = await this.#ask(random, (client) =>
        client.ask("Fetch", 12, {
          replicaId: -1,
          maxWaitMs: 0,
          minBytes: 1,
          maxBytes: 100_000,
          isolationLevel: 1,
          topics: [{ topic: TABLE_TOPIC, partitions: [partition] }],
        }));
      const result = response?.responses[0]?.partitions[0];
      if (result?.errorCode === ERROR_CODES.OFFSET_OUT_OF_RANGE) break;
      if (result?.errorCode !== ERROR_CODES.NONE) {
        await sleep(clock, RETRY_MS);
        continue;
      }
      const { end, rows } = this.#rowsIn(result.records!, offset, result.abortedTransactions ?? []);
      const highWatermark = groundTruth.highWatermarkOf(TABLE_TOPIC);
      pass.push({ start: offset, end, rows, askedMs, respondedMs: clock.nowMs(), highWatermark });
      if (end === offset || end >= result.lastStableOffset) break;
      offset = end;
      await sleep(clock, random.between(0, pauseMs));
    }
    return pass;
  }

  #rowsIn(
    records: Uint8Array,
    start: number,
    aborted: readonly { producerId: bigint; firstOffset: number }[],
  ): Pick<FetchResult, "end" | "rows"> {
    const { onFailure } = this.#deps;
    const rows = new Map<number, Row>();
    let end = start;
    for (const batch of batchesIn(records)) {
      const { baseOffset, isControl, isTransactional, lastOffsetDelta, leaderEpoch, producerId } =
        decodeBatchHeader(batch);
      const last = baseOffset + lastOffsetDelta;
      const isAborted = isTransactional &&
        aborted.some((each) => each.producerId === producerId && each.firstOffset === baseOffset);
      if (isControl || isAborted) {
        end = last + 1;
        continue;
      }
      const messages = [...readMessages(batch)];
      if (messages[0]?.offset !== baseOffset || messages.at(-1)?.offset !== last) {
        onFailure(`the batch from ${baseOffset} to ${last} doesn't begin and end with a message`);
      }
      for (const { key, offset, value } of messages.filter(({ offset }) => offset >= start)) {
        if (offset < end) onFailure(`a reader gets ${offset} after ${end - 1}`);
        rows.set(offset, { key: DECODER.decode(key!), value: value && DECODER.decode(value) });
        end = offset + 1;
      }
      this.#epochs.set(leaderEpoch, Math.max(last, this.#epochs.get(leaderEpoch) ?? 0));
    }
    return { end, rows };
  }

  async #trim(random: SeededRandom): Promise<void> {
    const { clock, machines } = this.#deps;
    while (!this.#isStopped) {
      await sleep(clock, random.between(0, 1500));
      // The base offset of a segment that compaction may be about to merge with its predecessor.
      const { baseOffset } = random.pick(this.#partition.segments.slice(0, 4));
      this.#trimmedBefore = Math.max(this.#trimmedBefore, baseOffset);
      await administer(
        clock,
        random.pick(machines),
        (broker) => broker.deleteRecords(TABLE_TOPIC, baseOffset),
      ).catch(() => {});
    }
  }

  /**
   * Sends a request to a random node on a new connection. Returns `null` if there is no response.
   */
  async #ask<T>(
    random: SeededRandom,
    ask: (client: SimKafkaClient) => Promise<T>,
  ): Promise<T | null> {
    const { host } = random.pick(this.#deps.machines);
    try {
      const client = await SimKafkaClient.connect(this.#deps, "table", host);
      return await ask(client).finally(() => client.close());
    } catch {
      return null;
    }
  }
}
