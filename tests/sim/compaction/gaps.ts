/**
 * Tests offsets without a message: gap records and transaction markers. The test appends them
 * directly, so that they occur in any order. Every kind of client must skip them. Most partitions
 * start at a large offset, and some gaps span billions of offsets.
 *
 * `gaps.ts FROM COUNT` runs a range of seeds.
 *
 * @module
 */

import assert from "node:assert/strict";
import { addGap } from "../../../server/features/compaction/cleaner.ts";
import { FIRST_OFFSETS, importTopic, LARGE_GAPS } from "../seeded/large_offsets.ts";
import type { SegmentInfo } from "../../../server/metadata/mod.ts";
import { batchesIn, decodeBatchHeader, readMessages } from "../../../server/records/mod.ts";
import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { print } from "../../../world/real/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { type DirectedCluster, directedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { SeededRandom } from "../world/mod.ts";
import { readPage } from "../clients/http_client.ts";
import type { Fetched } from "../clients/fetched.ts";

const STEPS = 30;
/** Position of the control flag in a record batch's attributes. */
const CONTROL_AT = 22;
const CONTROL_BIT = 32;
const WAIT_MS = 10_000;
const DECODER = new TextDecoder();

/** Offset and value of each message. */
type Messages = [offset: number, value: string][];

/** Appends messages and gaps, and restarts nodes. Then reads all data with each kind of client. */
export async function runWithGaps(seed: number): Promise<void> {
  const random = new SeededRandom(`gaps ${seed}`);
  const cluster = directedCluster(`gaps ${seed}`);
  cluster.shape.maxSegmentEntries = random.between(4, 60);
  await cluster.start();
  const run = new GapRun(cluster, random);
  await run.write();
  await run.readByHttp();
  await run.readAsKafkaClient();
  await run.consume();
  cluster.finish();
}

class GapRun {
  readonly #cluster: DirectedCluster;
  readonly #random: SeededRandom;
  readonly #messages: Messages = [];
  /** Offsets of the transaction markers. */
  readonly #markers = new Set<number>();

  readonly #firstOffset: number;

  constructor(cluster: DirectedCluster, random: SeededRandom) {
    this.#firstOffset = random.pick(FIRST_OFFSETS);
    this.#cluster = cluster;
    this.#random = random;
  }

  async write(): Promise<void> {
    const random = this.#random;
    const { clock } = this.#cluster;
    // Only compaction and imports create large gaps.
    const firstOffset = this.#firstOffset;
    const offsets = random.chance(0.5) ? [firstOffset, firstOffset + random.pick(LARGE_GAPS)] : [];
    await importTopic(this.#cluster, { firstOffset, offsets });
    for (const offset of offsets) this.#messages.push([offset, "imported"]);
    for (let step = 0; step < STEPS; step++) {
      if (random.chance(0.4)) await this.#appendBlank();
      else if (random.chance(0.1)) await this.#restart();
      else await this.#append(1 + random.below(4));
    }
    // A client that waits before a gap receives the message after it.
    const waiting = this.#awaitMessage(this.#messages.at(-1)![0] + 1);
    while (!await this.#appendBlank());
    await clock.runFor(100);
    await this.#append(1);
    assert.deepEqual(
      await clock.settle(waiting, { maxMs: WAIT_MS / 2 }),
      this.#messages.slice(-1),
      "a client that waits passes a gap",
    );
  }

  async #awaitMessage(offset: number): Promise<Fetched["messages"]> {
    using client = await SimKafkaClient.connect(this.#cluster, "kafka", this.#anyHost());
    for (;;) {
      const { errorCode, messages, nextOffset } = await client.fetch("t", offset, {
        waitMs: WAIT_MS,
      });
      if (messages.length > 0 || errorCode !== 0) return messages;
      offset = nextOffset;
    }
  }

  async readByHttp(): Promise<void> {
    const found: Messages = [];
    const host = this.#anyHost();
    const end = this.#messages.at(-1)![0] + 1;
    for (let offset = this.#firstOffset; offset < end; offset = found.at(-1)![0] + 1) {
      const request = { partition: "t", offset, count: 1 + this.#random.below(20) };
      const page = await this.#cluster.clock.settle(readPage(this.#cluster, request, host));
      assert.ok(page?.length, `an HTTP client stands still at ${offset}`);
      found.push(...page);
    }
    assert.deepEqual(found, this.#messages, "what HTTP clients get");
  }

  async readAsKafkaClient(): Promise<void> {
    const { clock, network } = this.#cluster;
    const found: Messages = [];
    const end = this.#messages.at(-1)![0] + 1;
    for (let offset = this.#firstOffset; offset < end;) {
      const host = `n${this.#segment().leader}`;
      const client = await clock.settle(SimKafkaClient.connect({ clock, network }, "kafka", host));
      const partition = { partition: 0, fetchOffset: offset, partitionMaxBytes: 500 };
      const { responses } = await clock.settle(client.ask("Fetch", 12, {
        replicaId: -1,
        maxWaitMs: 0,
        minBytes: 1,
        maxBytes: 100_000,
        topics: [{ topic: "t", partitions: [partition] }],
      }));
      client.close();
      const before = offset;
      for (const batch of batchesIn(responses[0]!.partitions[0]!.records!)) {
        const { baseOffset, isControl, lastOffsetDelta } = decodeBatchHeader(batch);
        offset = baseOffset + lastOffsetDelta + 1;
        assert.equal(isControl, this.#markers.has(baseOffset), `a control batch at ${baseOffset}`);
        if (isControl) continue;
        for (const message of readMessages(batch)) {
          if (message.offset >= before) {
            found.push([message.offset, DECODER.decode(message.value!)]);
          }
        }
      }
      assert.ok(offset > before, `a Kafka client stands still at ${before}`);
    }
    assert.deepEqual(found, this.#messages, "what Kafka's consumers get");
  }

  async consume(): Promise<void> {
    const ask = await this.#cluster.connect(this.#anyHost());
    for (const [, value] of this.#messages) assert.equal(await ask("GET t"), `OK ${value}`);
  }

  async #append(count: number): Promise<void> {
    const values = Array.from({ length: count }, (_, at) => `${this.#messages.length + at}`);
    const { clock } = this.#cluster;
    using client = await clock.settle(
      SimKafkaClient.connect(this.#cluster, "kafka", this.#anyHost()),
    );
    const batch = producedBatch({ values, timestampMs: Math.floor(clock.wallMs()) });
    const { baseOffset: offset, errorMessage } = await clock.settle(client.produce("t", batch));
    assert.equal(errorMessage, null);
    for (const [at, value] of values.entries()) this.#messages.push([offset + at, value]);
  }

  /** Appends a gap record. Returns false if the partition currently has no leader. */
  async #appendBlank(): Promise<boolean> {
    const { clock, machines } = this.#cluster;
    const { baseOffset, leader, number } = this.#segment();
    const led = machines[leader - 1]!.node?.inspect().segments.leaderSegment("t");
    if (led?.number !== number || !led.writer.isActiveLeader || led.writer.mustWait() !== null) {
      return false;
    }
    const isMarker = this.#random.chance(0.3);
    const batch = isMarker ? producedBatch() : new Uint8Array(0);
    if (isMarker) batch[CONTROL_AT] = CONTROL_BIT;
    const records = new RecordBatchBuilder();
    const timestampMs = led.writer.timestampMsMax;
    if (isMarker) records.addBatch(batch, { messages: 1, timestampMs, isBlank: true });
    else addGap(records, { gap: 1 + this.#random.below(9), timestampMs });
    const appended = Promise.withResolvers<number>();
    led.writer.appendAtomically(appended, records);
    const offset = baseOffset + await clock.settle(appended.promise);
    if (isMarker) this.#markers.add(offset);
    return true;
  }

  async #restart(): Promise<void> {
    const { clock, machines } = this.#cluster;
    const machine = this.#random.pick(machines);
    machine.kill();
    machine.start();
    await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
    await clock.runFor(3000);
  }

  #segment(): SegmentInfo {
    const { node } = this.#cluster.machines.find(({ state }) => state === "up")!;
    return node!.inspect().metadata.partitions.get("t")!.segments.at(-1)!;
  }

  #anyHost(): string {
    return this.#random.pick(this.#cluster.machines).host;
  }
}

if (import.meta.main) {
  const [from = 1, count = 100] = Deno.args.map(Number);
  let failed = 0;
  for (let seed = from; seed < from + count && failed === 0; seed++) {
    await runWithGaps(seed).catch((error) => {
      failed++;
      print(`Seed ${seed} fails: ${error.stack}`);
    });
  }
  Deno.exit(failed);
}
