import assert from "node:assert/strict";
import { fake } from "../../../../tests/helpers/fake.ts";
import { crc32cByTables, RecordBatchBuilder } from "../../../../storage/mod.ts";
import { RealClock } from "../../../../world/real/mod.ts";
import { addValues, producedBatch } from "../../../../tests/helpers/records/mod.ts";
import type { FetchedMessages } from "../../../controller/mod.ts";
import { MemoryPool } from "../../../common/mod.ts";
import { MemoryGate } from "../../mod.ts";
import { idleConnection, testBudgets } from "../../../../tests/helpers/protocols/mod.ts";
import type { RequestOf } from "../frames.ts";
import type { Call } from "./api.ts";
import { Fetch } from "./fetch.ts";
import { TestBrokers } from "../../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const BUFFER_BYTES = 1_400_000;
const VALUE_BYTES = 200_000;

/** Returns messages as a read does: as a view of a much larger buffer. */
function inLargeBuffer(kind: "text" | "batch", count = 1): Uint8Array {
  const records = new RecordBatchBuilder();
  const value = "x".repeat(VALUE_BYTES);
  while (records.count < count) {
    if (kind === "text") addValues(records, [new TextEncoder().encode(value)]);
    else records.addBatch(producedBatch({ values: [value] }), { messages: 1, timestampMs: 0 });
  }
  const { bytes } = records;
  const buffer = new Uint8Array(BUFFER_BYTES);
  buffer.set(bytes);
  return buffer.subarray(0, bytes.length);
}

/** Handles a Fetch for `maxBytes` from a partition whose read returns the given result. */
async function response(
  found: FetchedMessages,
  { maxBytes = 50_000, supportsVectoredWrites = false } = {},
) {
  const clock = new RealClock();
  const budgets = testBudgets(clock, { responses: new MemoryPool(1e8, clock) });
  const releases: (() => void)[] = [];
  const fetch = () => Promise.resolve({ ...found, firstOffset: 0, highWatermark: found.count });
  const call = fake<Call>({
    budgets,
    clock,
    deps: { crc32c: crc32cByTables },
    broker: Object.assign(await NODES.start(), { fetch, emptyFetchFrom: () => null }),
    delayMs: () => 0,
    redirects: { rejectsFetch: () => false, maybeWithhold: () => {} },
    fetchSession: () => ({ resolve: () => null }),
    isFinishing: () => false,
    supportsVectoredWrites: () => supportsVectoredWrites,
    memory: new MemoryGate(
      { budgets, clock, connection: idleConnection() },
      { decompresses: false },
    ),
    onSent: (release: () => void) => releases.push(release),
  });
  const place = { partition: 0, fetchOffset: 0, currentLeaderEpoch: -1 };
  const partitions = [{ ...place, partitionMaxBytes: maxBytes }];
  const limits = { maxBytes, maxWaitMs: 0, minBytes: 1, sessionEpoch: -1 };
  const request = { ...limits, topics: [{ topic: "t", partitions }] };
  const { responses } = (await Fetch.handle(
    fake<RequestOf<"Fetch">>(request),
    call,
  ))!;
  const records = responses[0]!.partitions[0]!.records as Uint8Array[];
  return { budgets, records, send: () => releases.forEach((release) => release()) };
}

Deno.test("Fetch doesn't pin a large buffer for a few messages that the client may never read", async () => {
  for (const kind of ["text", "batch"] as const) {
    for (const isPooled of [true, false]) {
      let held = 1;
      const memory = isPooled && { release: () => held-- };
      const { budgets, records: [records], send } = await response(
        { bytes: inLargeBuffer(kind), count: 1, ...memory },
      );
      assert.ok(records!.length > VALUE_BYTES);
      assert.ok(records!.buffer.byteLength <= 2 * records!.length, `${kind}: its buffer is long`);
      if (isPooled) assert.equal(held, 0, `${kind}: the read buffer is held`);
      send();
      assert.equal(held, isPooled ? 0 : 1, "it is given back once");
      assert.equal(budgets.memory.pool("connections").usedBytes, 0);
    }
  }
});

Deno.test("Fetch holds the buffer of large batches until they are sent, including as slices", async () => {
  for (const supportsVectoredWrites of [false, true]) {
    let held = 1;
    const found = { bytes: inLargeBuffer("batch", 4), count: 4, release: () => held-- };
    const { records, send } = await response(found, {
      maxBytes: 1_000_000,
      supportsVectoredWrites,
    });
    assert.deepEqual([records.length, held], [supportsVectoredWrites ? 4 : 1, 1]);
    assert.ok(records.every(({ buffer }) => buffer === found.bytes.buffer));
    send();
    assert.equal(held, 0);
  }
});

Deno.test("Fetch yields between many partitions that it redirects to another replica", async () => {
  const clock = new RealClock();
  const steps: number[] = [];
  const nextAfter = (count: number) => {
    steps.push(count);
    return Promise.resolve();
  };
  const zone = {
    preferredReplica: (partition: string) => partition === "idle" ? null : 2,
    emptyFetchFrom: () => null,
    queryLeaders: () => {},
    countSent: () => {},
  };
  const call = fake<Call>({
    memory: { responses: { settle: () => {} } },
    clock,
    delayMs: () => 0,
    redirects: { rejectsFetch: () => false, maybeWithhold: () => {} },
    fetchSession: () => ({ resolve: () => null }),
    onSent: () => {},
    budgets: { scheduler: { isTimeUp: true, nextAfter } },
    broker: Object.assign(await NODES.start(), {
      zoneFetch: () => zone,
      emptyFetchFrom: () => ({}),
    }),
  });
  const place = { partition: 0, fetchOffset: 0, currentLeaderEpoch: -1 };
  const topics = [
    { topic: "idle", partitions: [place] },
    { topic: "t", partitions: Array(50).fill(place) },
  ];
  const request = { maxBytes: 1, maxWaitMs: 0, minBytes: 1, sessionEpoch: -1, rackId: "a", topics };
  await Fetch.handle(fake<RequestOf<"Fetch">>(request), call);
  assert.equal(steps.length, 1 + 50);
});
