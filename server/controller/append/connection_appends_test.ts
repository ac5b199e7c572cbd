import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { fake } from "../../../tests/helpers/fake.ts";
import { crc32cByTables, RecordReader } from "../../../storage/mod.ts";
import { concatBytes } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import {
  BufferPool,
  ConcurrentTransactionsError,
  errorCodeOf,
  MemoryBudget,
  OutOfOrderSequenceError,
} from "../../common/mod.ts";
import {
  decodeBatchHeader,
  DecompressionBudget,
  maxTimestampOf,
  RecordBatchError,
  setMaxTimestamp,
} from "../../records/mod.ts";
import { encodeBatch, keyedBatch, producedBatch } from "../../../tests/helpers/records/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import type { BatchResult } from "../../replication/mod.ts";
import { Accumulator } from "./accumulator.ts";
import { ConnectionAppends } from "./connection_appends.ts";
import type { Routes } from "../routing/routes.ts";
import { APPEND_RPC } from "./forward.ts";
import { testFlowControl } from "../../../tests/helpers/flow_control.ts";

const batchOf = (text: string, messages = 1) =>
  producedBatch({ values: Array.from({ length: messages }, () => text) });

/**
 * A remote leader. It responds with the callback's result. `null` redirects the request to the next
 * segment.
 */
function setUp(
  answer: (partition: string, messages: number[]) => BatchResult[] | Error | null,
  settings: Readonly<Record<string, string>> = {},
) {
  const clock = new SimClock();
  const flights: string[] = [];
  let segment = 1;
  const topic = { settings };
  const call = async (_node: number, _method: number, body: Uint8Array) => {
    await new Promise<void>((resolve) => clock.after(1, resolve));
    const request = APPEND_RPC.append.request.decode(body);
    const reader = new RecordReader(request.batch.bytes);
    const counts: number[] = [];
    while (reader.next()) counts.push(reader.positions);
    flights.push(`${request.partition}/${request.segment}: ${counts.join(" ")}`);
    const answers = answer(request.partition, counts);
    if (answers instanceof Error) throw answers;
    return APPEND_RPC.append.response.encode(answers) as Uint8Array;
  };
  const callLeader = async (
    _partition: string,
    attempt: (segment: SegmentInfo, timeoutMs: number) => Promise<unknown>,
  ) => {
    for (;; segment++) {
      const done = await attempt({ leader: 2, number: segment } as SegmentInfo, 100);
      if (done !== null) return done;
    }
  };
  const routes = {
    memory: new MemoryBudget(clock),
    nodeId: 1,
    clock,
    crc32c: crc32cByTables,
    decompression: new DecompressionBudget(clock),
    buffers: { pool: new BufferPool(clock, () => 0) },
    callLeader,
    partitionNow: () => ({
      segments: [{ baseOffset: 0, leader: 2, count: null }],
      deleteRecordsOffset: 0,
      topic,
    }),
    segments: { leaderSegment: () => undefined },
    peers: { call },
  };
  const parts = { routes: fake<Routes>(routes), clock };
  const accumulator = new Accumulator({
    crc32c: crc32cByTables,
    ...parts,
    flowControl: testFlowControl(),
  });
  const connect = (options = {}) => new ConnectionAppends({ ...parts, accumulator }, options);
  const settled = (appended: Promise<number>[]) =>
    clock.settle(Promise.all(appended.map((one) => one.catch((error: unknown) => error))), {
      maxMs: 1000,
    });
  return {
    accumulator,
    appends: connect(),
    clock,
    connect,
    decompression: routes.decompression,
    flights,
    settled,
  };
}

/** Resolves when a batch is in flight, so that later batches aren't merged with it. */
async function leave(): Promise<void> {
  for (let i = 0; i < 5; i++) await undefined;
}

Deno.test("ConnectionAppends.append() sends batches that arrive during a request in the next request", async () => {
  let end = 0;
  const { appends, flights, settled } = setUp((_, messages) =>
    messages.map((count) => {
      end += count;
      return end - count;
    })
  );
  const first = appends.append("t", batchOf("a", 2));
  await leave();
  const offsets = await settled([
    first,
    appends.append("t", batchOf("b")),
    appends.append("u", batchOf("c")),
    appends.append("t", batchOf("d", 3)),
  ]);
  assert.deepEqual(flights, ["t/1: 2", "u/1: 1", "t/1: 1 3"]);
  assert.deepEqual(offsets, [0, 3, 2, 4]);
});

Deno.test("ConnectionAppends.append() retries a batch that a segment rejected before any later batch", async () => {
  const replies = [null, [7], null, [8, 9, 10]];
  const { appends, flights, settled } = setUp(() => replies.shift()!);
  const first = appends.append("t", batchOf("a"));
  await leave();
  const behind = ["b", "c", "d"].map((text, i) => appends.append("t", batchOf(text, i + 2)));
  const offsets = await settled([first, ...behind]);
  assert.deepEqual(flights, ["t/1: 1", "t/2: 1", "t/2: 2 3 4", "t/3: 2 3 4"]);
  assert.deepEqual(offsets, [7, 8, 9, 10]);
});

Deno.test("ConnectionAppends.append() fails the batches queued behind a failed batch", async () => {
  let calls = 0;
  const { appends, clock, flights, settled } = setUp(() =>
    ++calls === 1 ? new Error("the connection ended") : [calls]
  );
  const sent = [appends.append("t", batchOf("a"))];
  await leave();
  sent.push(appends.append("t", batchOf("b")));
  // The client sent this batch before it learned that the first one had failed.
  const late = new Promise<void>((resolve) => clock.after(40, resolve)).then(() =>
    appends.append("t", batchOf("c"))
  );
  const given = await settled([...sent, late]);
  assert.deepEqual(given.map(errorCodeOf), ["internal", "unavailable", "unavailable"]);
  assert.deepEqual(flights, ["t/1: 1"]);
  await clock.runFor(50);
  assert.deepEqual(await settled([appends.append("t", batchOf("d"))]), [2]);
});

Deno.test("ConnectionAppends.append() returns a separate result for each batch of a request", async () => {
  const replies = [[0, 1, new OutOfOrderSequenceError("a gap"), 2]];
  const { appends, settled } = setUp(() => replies.shift()!);
  const [first, second, refused, last] = await settled(
    ["a", "b", "c", "d"].map((text) => appends.append("t", batchOf(text))),
  );
  assert.deepEqual([first, second, last], [0, 1, 2]);
  assert.equal(errorCodeOf(refused), "outOfOrderSequence");
  assert.ok(refused instanceof Error);
  assert.equal(refused.message, "a gap");
});

Deno.test("ConnectionAppends.append() merges batches from several connections in the same turn", async () => {
  let end = 0;
  const { connect, flights, settled } = setUp((_, messages) =>
    messages.map((count) => {
      end += count;
      return end - count;
    })
  );
  const [one, two] = [connect(), connect()];
  const offsets = await settled([
    one.append("t", batchOf("a", 2)),
    two.append("t", batchOf("b")),
    one.append("t", batchOf("c", 3)),
  ]);
  assert.deepEqual(flights, ["t/1: 2 1 3"]);
  assert.deepEqual(offsets, [0, 2, 3]);
});

Deno.test("ConnectionAppends.append() limits merging if segments are small", async () => {
  const { appends, flights, settled } = setUp((_, messages) => messages.map(() => 0), {
    "segment.bytes": "1048576",
  });
  await settled([1, 2, 3].map(() => appends.append("t", batchOf("a".repeat(30_000)))));
  assert.deepEqual(flights, ["t/1: 1 1", "t/1: 1"]);
});

Deno.test("ConnectionAppends.append() merges small appends that were queued concurrently", async () => {
  let end = 0;
  const { connect, flights, settled } = setUp((_, messages) =>
    messages.map((count) => {
      end += count;
      return end - count;
    })
  );
  const connections = [connect(), connect()];
  const appendAll = (text: string) => connections.map((one) => one.append("t", batchOf(text)));
  const first = appendAll("a");
  await leave();
  const offsets = await settled([...first, ...appendAll("b"), ...appendAll("c")]);
  assert.deepEqual(flights, ["t/1: 1 1", "t/1: 1 1 1 1"]);
  assert.deepEqual(offsets, [0, 1, 2, 4, 3, 5]);
});

Deno.test("ConnectionAppends.append() fails later batches only on the failed batch's connection", async () => {
  let calls = 0;
  const { connect, settled } = setUp((partition) =>
    ++calls === 1 ? new Error("the connection ended") : partition === "t" ? [calls] : [0]
  );
  const [one, two] = [connect(), connect()];
  const first = one.append("t", batchOf("a"));
  await leave();
  const given = await settled([
    first,
    one.append("t", batchOf("b")),
    two.append("t", batchOf("c")),
    one.append("u", batchOf("d")),
  ]);
  assert.deepEqual(given.slice(0, 2).map(errorCodeOf), ["internal", "unavailable"]);
  assert.deepEqual(given.slice(2), [2, 0]);
});

Deno.test("ConnectionAppends.append() doesn't block others behind earlier batches of idempotent producers", async () => {
  const { connect, flights, settled } = setUp((_, messages) => messages.map(() => 0));
  const sequenced = producedBatch({ producerId: 7n });
  await settled([connect().append("t", sequenced), connect().append("t", batchOf("b", 2))]);
  assert.deepEqual(flights, ["t/1: 1", "t/1: 2"]);
});

const WRITE = { transactionalId: "one", mayAdd: true };
const transactional = (messages: number, epoch = 0) =>
  producedBatch({
    values: Array(messages).fill("x"),
    producerId: 7n,
    epoch,
    isTransactional: true,
  });

Deno.test("ConnectionAppends.append() sends a transaction's batches separately from all others", async () => {
  const { appends, connect, flights, settled } = setUp((_, messages) => messages.map(() => 0));
  const answers = await settled([
    appends.append("t", transactional(1), WRITE),
    connect().append("t", producedBatch({ values: ["a", "b"], producerId: 8n })),
    appends.append("t", transactional(3), WRITE),
    appends.append("t", transactional(4, 1), WRITE),
    appends.append("t", transactional(5)),
  ]);
  assert.deepEqual(flights, ["t/1: 1 3", "t/1: 2", "t/1: 4"]);
  assert.equal(errorCodeOf(answers[4]), "invalidTransactionState");
});

Deno.test("ConnectionAppends.append() fails the batches queued behind a failed transaction verification", async () => {
  const replies = [new ConcurrentTransactionsError("no coordinator"), [0]];
  const { appends, settled } = setUp(() => replies.shift()!);
  const first = appends.append("t", transactional(1), WRITE);
  await leave();
  const given = await settled([first, appends.append("t", transactional(2), WRITE)]);
  assert.deepEqual(given.map(errorCodeOf), ["concurrentTransactions", "unavailable"]);
});

Deno.test("ConnectionAppends.append() rejects a batch that exceeds the topic's size limit", async () => {
  const { appends, flights, settled } = setUp(() => [5], { "max.message.bytes": "100" });
  const [small, large] = await settled([
    appends.append("t", batchOf("a")),
    appends.append("t", batchOf("a".repeat(100))),
  ]);
  assert.equal(small, 5);
  assert.match(String(large), /max\.message\.bytes of 100/);
  assert.equal(flights.length, 1);
});

Deno.test("ConnectionAppends.append() rejects messages without a key on a compacted topic", async () => {
  const { appends, flights, settled } = setUp(() => [5], { "cleanup.policy": "compact" });
  const [refused] = await settled([appends.append("t", batchOf("a", 3))]);
  assert.ok(refused instanceof RecordBatchError);
  assert.deepEqual(refused.recordIndexes, [0, 1, 2]);
  assert.equal(errorCodeOf(refused), "conflict", "for clients without Kafka's codes");
  assert.equal(flights.length, 0);
});

Deno.test("ConnectionAppends.postpone() rejects batches that the client sent before it received a rejection", async () => {
  const { appends, clock, settled } = setUp((_, messages) => messages.map(() => 0));
  const before = appends.append("t", batchOf("a"));
  const onResponded = appends.postpone("t");
  const send = async (partition = "t") => {
    const [answer] = await settled([appends.append(partition, batchOf("b"))]);
    return answer === 0 ? "ok" : errorCodeOf(answer);
  };
  await clock.runFor(5000); // the response waits for other partitions
  assert.deepEqual([await before, await send(), await send("u")], [0, "unavailable", "ok"]);
  onResponded();
  assert.equal(await send(), "unavailable");
  await clock.runFor(80);
  assert.equal(await send(), "ok");
});

/** A small batch that decompresses to one large message with a key. */
function packedBatch(): Uint8Array {
  const plain = encodeBatch([{
    offset: 0,
    timestampMs: 0,
    headers: [],
    key: new Uint8Array(1),
    value: new Uint8Array(15 * 1024 * 1024),
  }], { leaderEpoch: -1, crc32c: crc32cByTables });
  const batch = concatBytes([plain.subarray(0, 61), gzipSync(plain.subarray(61))]);
  const view = new DataView(batch.buffer);
  view.setInt32(8, batch.length - 12);
  view.setInt16(21, 1);
  return batch;
}

for (const needs of ["keys", "timestamps"]) {
  Deno.test(`ConnectionAppends.append() waits to decompress a batch for its ${needs}, and keeps the order`, async () => {
    let end = 0;
    const { appends, decompression, settled } = setUp(
      (_, messages) => messages.map(() => end++),
      needs === "keys" ? { "cleanup.policy": "compact" } : {},
    );
    const large = () => {
      const batch = packedBatch();
      if (needs === "timestamps") setMaxTimestamp(batch, -1, crc32cByTables);
      return batch;
    };
    const invalid = large();
    invalid[100]! ^= 1;
    const batches = [large(), large(), keyedBatch([{ key: "k", value: "v" }]), large(), invalid];
    decompression.spend(100_000_000, 0);
    const results = batches.map((batch) => appends.append("t", batch));
    if (needs === "timestamps") assert.equal(maxTimestampOf(batches[0]!), -1, "it is not read yet");
    const offsets = await settled(results);
    assert.ok(offsets.pop() instanceof RecordBatchError);
    assert.deepEqual(offsets, [0, 1, 2, 3]);
  });
}

Deno.test("ConnectionAppends assumes a predecessor after it has removed a queue with an error", async () => {
  const { accumulator, appends, clock, settled } = setUp((_, messages) => messages.map(() => 0));
  for (let index = 0; index < 1000; index++) appends.postpone(`t/${index}`)();
  await clock.runFor(100);
  // The first queues are removed. Their next batch may follow an omitted one, so it is never taken
  // as the oldest.
  const batch = producedBatch({ producerId: 7n, sequence: 1 });
  accumulator.rejected.add("t/0", batch);
  await settled([appends.append("t/0", batch)]);
  assert.equal(decodeBatchHeader(batch).baseOffset, 0);
});

Deno.test("ConnectionAppends.append() rejects timestamps outside the topic's configured range", async () => {
  const hourMs = 3_600_000;
  const codesWith = async (settings: Record<string, string>, timesMs: number[]) => {
    const { appends, clock, settled } = setUp((_, messages) => messages.map(() => 0), settings);
    const nowMs = clock.wallMs();
    const answers = await settled(
      timesMs.map((ms) => appends.append("t", producedBatch({ timestampMs: nowMs + ms }))),
    );
    return answers.map((answer) => answer === 0 ? "ok" : (answer as RecordBatchError).code);
  };
  const times = [-1000 * hourMs, 0, hourMs - 5000, hourMs + 5000];
  assert.deepEqual(await codesWith({}, times), ["ok", "ok", "ok", "INVALID_TIMESTAMP"]);
  const after = { "message.timestamp.after.max.ms": "9223372036854775807" };
  assert.deepEqual(await codesWith(after, times), ["ok", "ok", "ok", "ok"]);
  const before = { "message.timestamp.before.max.ms": `${hourMs}` };
  assert.deepEqual(await codesWith(before, times), [
    "INVALID_TIMESTAMP",
    "ok",
    "ok",
    "INVALID_TIMESTAMP",
  ]);
});

Deno.test("ConnectionAppends.append() rejects an old timestamp anywhere in a batch", async () => {
  const settings = { "message.timestamp.before.max.ms": "60000" };
  for (const codec of ["none", "gzip"] as const) {
    const { appends, clock, settled } = setUp((_, messages) => messages.map(() => 0), settings);
    const append = (agesMs: number[]) => {
      const rows = agesMs.map((ms) => ({ key: "k", value: "v", timestampMs: clock.wallMs() - ms }));
      return appends.append("t", keyedBatch(rows, { codec }));
    };
    const [recent, old] = await settled([append([0, 30_000, 0]), append([0, 90_000, 0])]);
    assert.deepEqual([recent, (old as RecordBatchError).code], [0, "INVALID_TIMESTAMP"]);
  }
});

Deno.test("ConnectionAppends tags each batch with its owner, overwriting the client's value", async () => {
  const { connect, settled } = setUp((_, messages) => messages.map(() => 0));
  const tags = new Set([decodeBatchHeader(producedBatch()).leaderEpoch]);
  for (const owner of ["ann", "ann", "bob"]) {
    const batch = producedBatch();
    await settled([connect({ owner }).append("t", batch)]);
    tags.add(decodeBatchHeader(batch).leaderEpoch);
  }
  assert.equal(tags.size, 3);
});
