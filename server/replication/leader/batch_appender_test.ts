import assert from "node:assert/strict";
import fc from "fast-check";
import {
  crc32cByTables,
  DiskFullError,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import {
  ConcurrentTransactionsError,
  InvalidTransactionStateError,
  OutOfOrderSequenceError,
  ProducerFencedError,
  SegmentClosedError,
} from "../../common/mod.ts";
import { ByteWriter } from "../../../world/mod.ts";
import { decodeBatchHeader, setWriterTag } from "../../records/mod.ts";
import { producedBatch, type TestBatch } from "../../../tests/helpers/records/mod.ts";
import {
  type AbortedRange,
  BoundedLog,
  ProducerTable,
  readAborts,
  readProducers,
} from "../segment/mod.ts";
import { openWriter } from "../../../tests/helpers/replication/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { limitUsage, partValue } from "../../../tests/helpers/metric_value.ts";
import { BatchAppender, TAGS_SAVE_MS_MIN, UNTAGGED_PRODUCERS_MAX } from "./batch_appender.ts";
import { ProducerBudget, TABLE_IDLE_MS_MIN } from "./producer_budget.ts";
import type { SegmentWriter } from "./segment_writer.ts";

const BASE = 1000;
const HOUR_MS = 3600 * 1000;

/** Encodes batches as a node sends them to the leader. */
function packed(...batches: TestBatch[]): RecordBatch {
  const builder = new RecordBatchBuilder();
  for (const batch of batches) {
    const bytes = producedBatch(batch);
    const { recordCount: messages, maxTimestampMs: timestampMs } = decodeBatchHeader(bytes);
    builder.addBatch(bytes, { messages, timestampMs });
  }
  return builder;
}

/** Batch `sequence` of producer 7. */
const of = (sequence: number, ...values: string[]): TestBatch => ({
  producerId: 7n,
  sequence,
  values: values.length > 0 ? values : ["x"],
});

async function setUp(
  { replicas = [1], budgetBytes = Infinity, entriesMax, tableEveryBytes }: {
    budgetBytes?: number;
    replicas?: number[];
    entriesMax?: number;
    tableEveryBytes?: number;
  } = {},
) {
  const opened = await openWriter(replicas, entriesMax);
  const { clock } = opened;
  const inherited = new ProducerTable();
  const budget = new ProducerBudget(clock, budgetBytes);
  let inheritedCount = 0;
  const appenderOf = (writer: SegmentWriter) =>
    new BatchAppender({
      topic: () => undefined,
      lastLossOffset: () => 0,
      writer,
      clock,
      budget,
      onUnreadable: () => {
        void writer.close();
      },
      number: 3,
      crc32c: crc32cByTables,
      baseOffset: BASE,
      inherited: async () => {
        inheritedCount++;
        await new Promise<void>((resolve) => clock.soon(resolve));
        return inherited;
      },
      tableEveryBytes,
      abortBatchSize: 3,
    });
  const batches = appenderOf(opened.writer);
  const append = (...all: TestBatch[]) => clock.settle(batches.append(packed(...all)));
  return {
    ...opened,
    batches,
    append,
    appenderOf,
    budget,
    inherited,
    inheritedCount: () => inheritedCount,
  };
}

Deno.test("BatchAppender.append() returns the original offset for a duplicate", async () => {
  const { append, writer } = await setUp();
  assert.deepEqual(await append(of(0, "a", "b"), {}, of(2)), [BASE, BASE + 2, BASE + 3]);
  assert.deepEqual(await append(of(2), of(0, "a", "b"), of(3)), [BASE + 3, BASE, BASE + 4]);
  assert.equal(writer.log.endOffset, 5);
});

Deno.test("BatchAppender.append() rejects a sequence gap, and appends the surrounding batches", async () => {
  const { append, writer } = await setUp();
  const [first, gap, other, next] = await append(of(0), of(2), {}, of(1));
  assert.deepEqual([first, other, next], [BASE, BASE + 1, BASE + 2]);
  assert(gap instanceof OutOfOrderSequenceError);
  const { bytes } = await writer.log.read(1, { maxBytes: 1e6 });
  assert.equal(decodeBatchHeader(bytes, 16).baseOffset, BASE);
  assert.equal(decodeBatchHeader(bytes, 16).leaderEpoch, 3);
});

Deno.test("BatchAppender.append() acknowledges a duplicate only when the original is committed", async () => {
  const { batches, clock, writer } = await setUp({ replicas: [1, 2, 3] });
  let answered = 0;
  for (let i = 0; i < 2; i++) batches.append(packed(of(0))).then(() => answered++);
  await clock.runFor(100);
  assert.equal(writer.log.endOffset, 1);
  assert.equal(answered, 0);
  writer.acknowledge(2, writer.log.endPosition);
  await clock.runFor(1);
  assert.equal(answered, 2);
});

Deno.test("BatchAppender.append() appends all batches, or leaves all to the next segment", async () => {
  const { append, batches } = await setUp({ entriesMax: 3 });
  const all = [of(0, "a", "b"), of(2, "c", "d"), of(4)];
  assert.deepEqual(await append(...all), [BASE, BASE + 2, BASE + 4]);
  await assert.rejects(batches.append(packed(of(4))), SegmentClosedError);
});

Deno.test("BatchAppender neither writes nor loads a table for batches without sequence numbers", async () => {
  const { append, inheritedCount, writer } = await setUp();
  await append({}, {});
  assert.equal(writer.log.endPosition, writer.log.endOffset);
  assert.equal(inheritedCount(), 0);
  await append(of(0));
  assert.equal(writer.log.endPosition, writer.log.endOffset + 1);
  assert.equal(inheritedCount(), 1);
});

Deno.test("BatchAppender.append() stores a retried batch if the log rolled back the original", async () => {
  const { append, clock, batches, drive, writer } = await setUp();
  await append(of(0));
  drive.capacityBytes = drive.usedBytes;
  let isRejected = false;
  let next = 1;
  // Small batches may still fit into existing files.
  while (!isRejected) {
    await clock.settle(batches.append(packed(of(next, "x".repeat(3000))))).then(
      () => next++,
      (error) => {
        assert(error instanceof DiskFullError);
        isRejected = true;
      },
    );
  }
  drive.capacityBytes = Infinity;
  await append({}); // so that the retry gets a different offset
  const { endOffset } = writer.log;
  for (let i = 0; i < 2; i++) {
    assert.deepEqual(await append(of(next, "x".repeat(3000))), [BASE + endOffset]);
    assert.equal(writer.log.endOffset, endOffset + 1);
  }
});

Deno.test("BatchAppender.carryOver() preserves producer state when its segment is deleted", async () => {
  const { batches, clock, inherited, writer } = await setUp();
  inherited.replay(
    { producerId: 7n, producerEpoch: 0, baseSequence: 4, recordCount: 2 },
    { offset: 50, nowMs: 0 },
  );
  await clock.settle(batches.carryOver());
  const read = readProducers(new BoundedLog(writer.log, writer.log.endPosition), {
    baseOffset: BASE,
    nowMs: 0,
  });
  assert.equal((await clock.settle(read)).size, 1);
  assert.deepEqual(await clock.settle(batches.append(packed(of(4, "a", "b")))), [50]);
});

const step = fc.record({
  kind: fc.constantFrom("next", "again", "plain", "cursor", "resume"),
  producer: fc.integer({ min: 0, max: 2 }),
  messages: fc.integer({ min: 1, max: 3 }),
});

Deno.test("BatchAppender's state matches the log, also after a restart", async () => {
  const run = async (steps: (typeof step extends fc.Arbitrary<infer S> ? S : never)[]) => {
    const { clock, appenderOf, resume, ...opened } = await setUp({ tableEveryBytes: 500 });
    let { batches, writer } = opened;
    const append = (batch: TestBatch) => clock.settle(batches.append(packed(batch)));
    const last: Map<number, { batch: TestBatch; offset: number; next: number }> = new Map();
    for (const { producer, messages, kind } of steps) {
      const values = Array.from({ length: messages }, () => "x");
      const known = last.get(producer);
      if (kind === "cursor") await clock.settle(writer.moveCursor(1));
      if (kind === "plain") await append({ values });
      if (kind === "again" && known) assert.deepEqual(await append(known.batch), [known.offset]);
      if (kind === "next") {
        const sequence = known?.next ?? 0;
        const batch = { producerId: BigInt(producer), sequence, values };
        const offset = BASE + writer.log.endOffset;
        assert.deepEqual(await append(batch), [offset]);
        last.set(producer, { batch, offset, next: sequence + messages });
      }
      if (kind === "resume") {
        writer = await clock.settle(resume());
        batches = appenderOf(writer);
      }
    }
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 40 }), run), { numRuns: 50 });
});

/** A transactional batch of producer 7, unless `batch` overrides the producer. */
const inside = (sequence: number, batch: TestBatch = {}): RecordBatch =>
  packed({ ...of(sequence), isTransactional: true, ...batch });

/** The commit of a transaction of producer 7. */
const endOf = (transaction: bigint) => (
  { partition: "t", topicEpoch: 1, producerId: 7n, producerEpoch: 0, transaction, isCommit: true }
);

const joins = (transaction: bigint) => () => Promise.resolve(transaction);
const noJoin = () => assert.fail("the coordinator is asked");
const unstableAt = (writer: SegmentWriter) =>
  writer.committed.control.transactions.firstUnstableOffset;

Deno.test("BatchAppender queries the coordinator only for a transaction's first batch", async () => {
  const { append, batches, clock, writer } = await setUp();
  const send = (batch: RecordBatch, join = joins(5n)) =>
    clock.settle(batches.appendInTransaction(batch, join));
  assert.deepEqual(await send(inside(0)), [BASE]);
  assert.deepEqual(await send(inside(1), noJoin), [BASE + 1]);
  assert((await append(of(2)))[0] instanceof InvalidTransactionStateError);
  assert.equal(unstableAt(writer), BASE);
  await clock.settle(batches.end(endOf(5n)));
  assert.deepEqual([unstableAt(writer), writer.log.endOffset], [null, 3]);
  assert.deepEqual(await send(inside(1), noJoin), [BASE + 1]);
  assert.deepEqual(await send(inside(2), joins(6n)), [BASE + 3]);
});

Deno.test("BatchAppender appends a transaction's begin record and first batch atomically", async () => {
  const { batches, clock, writer } = await setUp({ replicas: [1, 2, 3] });
  const appended = batches.appendInTransaction(inside(0), joins(5n));
  await clock.runFor(100);
  // The snapshot, the begin record and the batch.
  assert.equal(writer.log.endPosition, 3);
  writer.acknowledge(2, 2);
  assert.deepEqual([writer.committed.position, unstableAt(writer)], [1, null]);
  writer.acknowledge(2, 3);
  assert.deepEqual([await appended, unstableAt(writer)], [[BASE], BASE]);
});

Deno.test("BatchAppender.end() resolves only when a record is committed, even without messages", async () => {
  const { batches, clock, writer } = await setUp({ replicas: [1, 2, 3] });
  let done = 0;
  for (let i = 0; i < 2; i++) batches.end(endOf(5n)).then(() => done++);
  await clock.runFor(100);
  assert.deepEqual([done, writer.log.endPosition, writer.log.endOffset], [0, 2, 0]);
  writer.acknowledge(2, 2);
  await clock.runFor(1);
  assert.equal(done, 2);
});

Deno.test("BatchAppender doesn't open a transaction that ends during its verification", async () => {
  const { batches, clock, writer } = await setUp();
  const late = () => batches.end(endOf(5n)).then(() => 5n);
  await assert.rejects(
    clock.settle(batches.appendInTransaction(inside(0), late)),
    ConcurrentTransactionsError,
  );
  assert.equal(writer.log.endOffset, 0);
});

Deno.test("BatchAppender verifies a transaction again if its end may have expired meanwhile", async () => {
  const { batches, clock, writer } = await setUp();
  let calls = 0;
  const late = async () => {
    if (calls++ > 0) throw new InvalidTransactionStateError("the transaction has ended");
    await batches.end(endOf(5n));
    await sleep(clock, 25 * HOUR_MS);
    batches.check();
    return 5n;
  };
  await assert.rejects(
    clock.settle(batches.appendInTransaction(inside(0), late), { maxMs: 26 * HOUR_MS }),
    InvalidTransactionStateError,
  );
  assert.equal(writer.log.endOffset, 0);
});

Deno.test("BatchAppender.end() leaves a later transaction open, and fences older epochs", async () => {
  const { batches, clock, writer } = await setUp();
  await clock.settle(batches.appendInTransaction(inside(0), joins(6n)));
  await clock.settle(batches.end(endOf(5n)));
  assert.equal(unstableAt(writer), BASE);
  // Under KIP-890, the next transaction doesn't continue the open one.
  const next = batches.appendInTransaction(inside(0, { epoch: 1 }), joins(7n));
  await assert.rejects(clock.settle(next), ConcurrentTransactionsError);
  await clock.settle(batches.end({ ...endOf(6n), producerEpoch: 1 }));
  const [late] = await clock.settle(batches.appendInTransaction(inside(1), noJoin));
  assert(late instanceof ProducerFencedError);
});

Deno.test("BatchAppender.end() succeeds while the disks are too full for batches", async () => {
  const { append, batches, clock, inherited, setFullEverywhere, writer } = await setUp({
    replicas: [1, 2, 3],
  });
  inherited.recordTransaction(endOf(5n), { openFrom: 40, nowMs: 0 });
  setFullEverywhere(true);
  await assert.rejects(append({}), DiskFullError);
  const ended = batches.end(endOf(5n));
  await clock.runFor(100);
  writer.acknowledge(2, writer.log.endPosition);
  await ended;
  assert.deepEqual([unstableAt(writer), writer.log.endOffset], [null, 1]);
});

Deno.test("BatchAppender drops a transaction whose begin record was rolled back", async () => {
  const { batches, clock, drive, writer } = await setUp();
  const begin = (producerId: bigint) =>
    clock.settle(
      batches.appendInTransaction(inside(0, { producerId, values: ["x".repeat(3000)] }), joins(5n)),
    );
  let last = 0n;
  await begin(last);
  drive.capacityBytes = drive.usedBytes;
  // Some batches still fit into existing files.
  await assert.rejects(async () => {
    for (;;) await begin(++last);
  }, DiskFullError);
  drive.capacityBytes = Infinity;
  await clock.settle(batches.end({ ...endOf(5n), producerId: last, isCommit: false }));
  assert.equal(writer.log.endOffset, Number(last), "it has no marker");
  assert.equal(writer.committed.control.transactions.abortedFrom, null);
});

Deno.test("BatchAppender never expires a producer with an open transaction", async () => {
  const { batches, clock, writer } = await setUp({ tableEveryBytes: 1 });
  await clock.settle(batches.appendInTransaction(inside(0), joins(5n)));
  await clock.runFor(25 * 3600 * 1000);
  await clock.settle(batches.end({ ...endOf(6n), producerId: 8n }));
  await clock.settle(batches.end({ ...endOf(5n), isCommit: false }));
  assert.equal(writer.committed.control.transactions.abortedFrom, BASE);
});

Deno.test("BatchAppender persists open and aborted transactions in the log, across restarts", async () => {
  const kind = fc.constantFrom("write", "write", "commit", "abort", "abort", "cursor", "resume");
  const steps = fc.array(fc.tuple(kind, fc.bigInt(0n, 2n)), { maxLength: 60, size: "max" });
  await fc.assert(
    fc.property(steps, fc.constantFrom(300, 1e6), async (steps, tableEveryBytes) => {
      const { clock, appenderOf, resume, ...opened } = await setUp({ tableEveryBytes });
      let { batches, writer } = opened;
      const open = new Map<bigint, { transaction: bigint; first: number }>();
      const sequences = [0, 0, 0];
      const aborted: AbortedRange[] = [];
      for (const [at, [kind, producerId]] of steps.entries()) {
        const offset = BASE + writer.log.endOffset;
        const known = open.get(producerId);
        if (kind === "cursor") await clock.settle(writer.moveCursor(1));
        else if (kind === "resume") {
          writer = await clock.settle(resume());
          batches = appenderOf(writer);
        } else if (kind === "write") {
          const transaction = BigInt(at + 1);
          const batch = inside(sequences[Number(producerId)]!++, { producerId });
          const results = batches.appendInTransaction(batch, known ? noJoin : joins(transaction));
          assert.deepEqual(await clock.settle(results), [offset]);
          open.set(producerId, known ?? { transaction, first: offset });
        } else if (known !== undefined) {
          await clock.settle(
            batches.end({ ...endOf(known.transaction), producerId, isCommit: kind === "commit" }),
          );
          if (kind === "abort") aborted.push({ producerId, first: known.first, last: offset });
          open.delete(producerId);
        }
        assert.equal(unstableAt(writer), [...open.values()][0]?.first ?? null);
      }
      const wanted = { position: writer.log.endPosition, isLength: true, knownBefore: 0 };
      assert.deepEqual((await clock.settle(readAborts(writer.log, wanted))).ranges, aborted);
    }),
    { numRuns: 30 },
  );
});

Deno.test("BatchAppender.end() doesn't end an earlier transaction whose end record was lost", async () => {
  const { batches, clock, writer } = await setUp();
  await clock.settle(batches.appendInTransaction(inside(0), joins(5n)));
  const { position } = writer.committed;
  await clock.settle(batches.end({ ...endOf(6n), producerEpoch: 2, isCommit: false }));
  assert.equal(unstableAt(writer), BASE);
  assert.ok(writer.committed.position > position, "a committed record shows that it still leads");
});

/**
 * Like {@link setUp}, with a budget that is always exceeded. `idle()` returns whether the table was
 * evicted.
 */
async function setUpOverBudget(replicas = [1]) {
  const parts = await setUp({ replicas, budgetBytes: 0 });
  const idle = async (ms = TABLE_IDLE_MS_MIN) => {
    await parts.clock.runFor(ms);
    parts.batches.check();
    return parts.budget.usedBytes === 0;
  };
  const ids = async () =>
    (await parts.clock.settle(parts.batches.describe())).map(({ producerId }) => producerId);
  return { ...parts, idle, ids };
}

Deno.test("BatchAppender detects duplicates and gaps after its table was evicted", async () => {
  const { append, batches, budget, idle } = await setUpOverBudget();
  await append(of(0), of(1));
  assert.equal(await idle(TABLE_IDLE_MS_MIN / 2), false);
  assert.equal(await idle(), true);
  const [repeated, gap, next] = await append(of(1), of(3), of(2));
  assert.deepEqual([repeated, next], [BASE + 1, BASE + 2]);
  assert(gap instanceof OutOfOrderSequenceError);
  assert.deepEqual(
    [
      await limitUsage(budget, "partition_producers"),
      await partValue(budget, "walrus_producer_state_evictions_total"),
    ],
    [budget.usedBytes, 1],
  );
  batches.close();
  await append(of(3));
  assert.equal(budget.usedBytes, 0);
});

Deno.test("BatchAppender seals its segment if an evicted table can't be reloaded", async () => {
  const { append, idle, writer } = await setUpOverBudget();
  await append(of(0));
  assert.ok(await idle());
  writer.log.read = () => Promise.reject(new Error("a corrupt frame"));
  await assert.rejects(append(of(0)), SegmentClosedError);
  assert.equal(writer.isActiveLeader, false);
});

Deno.test("BatchAppender retains its table while an append is in flight", async () => {
  const { batches, clock, idle, writer } = await setUpOverBudget([1, 2, 3]);
  const appended = batches.append(packed(of(0)));
  await clock.runFor(100);
  assert.equal(await idle(), false);
  writer.acknowledge(2, writer.log.endPosition);
  await appended;
  assert.equal(await idle(), true);
});

Deno.test("BatchAppender retains its table while a transaction is open", async () => {
  const { batches, clock, idle } = await setUpOverBudget();
  await clock.settle(batches.appendInTransaction(inside(0), joins(5n)));
  assert.equal(await idle(), false);
  assert.equal(batches.describeOldest()?.openFrom, BASE);
  await clock.settle(batches.end(endOf(5n)));
  assert.equal(await idle(), true);
});

Deno.test("BatchAppender expires producers on time, and never early, if its table is evicted hourly", async () => {
  const { append, idle, ids } = await setUpOverBudget();
  for (let hour = 0; hour < 30; hour++) {
    await append({ ...of(0), producerId: BigInt(hour) });
    assert.ok(await idle(HOUR_MS));
  }
  // The producers of hours 6 to 29 had been idle for less than a day at the last append.
  const known = await ids();
  assert.deepEqual(known.slice(-24), Array.from({ length: 24 }, (_, i) => BigInt(6 + i)));
  assert.ok(known.length <= 26, `${known}`);
});

Deno.test("BatchAppender doesn't backdate a replayed batch to the time of the snapshot", async () => {
  const { append, batches, clock, idle } = await setUpOverBudget();
  await append({ ...of(0), producerId: 1n });
  await clock.runFor(23 * HOUR_MS);
  await append(of(0));
  assert.ok(await idle(2 * HOUR_MS));
  await clock.settle(batches.carryOver());
  assert.deepEqual(await append(of(0)), [BASE + 1]);
});

Deno.test("BatchAppender.describe() replays the batches after an evicted table's snapshot only once", async () => {
  const { append, idle, ids, writer: { log } } = await setUpOverBudget();
  await append(of(0, "x".repeat(50_000)));
  let readBytes = 0;
  const read = log.read.bind(log);
  log.read = async (...args) => {
    const found = await read(...args);
    readBytes += found.bytes.length;
    return found;
  };
  for (let i = 0; i < 4; i++) {
    assert.ok(await idle());
    assert.deepEqual(await ids(), [7n]);
  }
  assert.ok(readBytes > 50_000 && readBytes < 100_000, `${readBytes} bytes`);
});

Deno.test("BatchAppender saves the user tags of a large table before it evicts the table", async () => {
  const { append, batches, clock, idle, inherited, writer } = await setUpOverBudget();
  for (let i = 0; i < UNTAGGED_PRODUCERS_MAX; i++) {
    const batch = {
      producerId: BigInt(100 + i),
      producerEpoch: 0,
      baseSequence: 0,
      recordCount: 1,
    };
    inherited.replay(batch, { offset: 0, nowMs: clock.nowMs() });
  }
  await append({});
  const tag = 0x12345678;
  const records = packed(of(0));
  setWriterTag(records.bytes.subarray(16), tag);
  await clock.settle(batches.append(records));
  const { endPosition } = writer.log;
  await idle();
  assert.equal(writer.log.endPosition, endPosition, "a new producer doesn't cost a table at once");
  await idle(TAGS_SAVE_MS_MIN);
  await clock.runFor(100);
  assert.ok(await idle());
  const durable = new BoundedLog(writer.log, writer.log.endPosition);
  const table = await clock.settle(readProducers(durable, { baseOffset: BASE, nowMs: 0 }));
  const encoded = new ByteWriter();
  table.write(encoded, 0);
  assert.deepEqual(encoded.view.slice(-4), new ByteWriter().u32(tag).view);
});

Deno.test("BatchAppender saves the user tags of new producers, so that a failover loses only a few", async () => {
  const { batches, clock, writer } = await setUp();
  const tag = 0x12345678;
  const producers = 3 * UNTAGGED_PRODUCERS_MAX;
  for (let first = 0; first < producers; first += 100) {
    const ids = Array.from({ length: 100 }, (_, i) => BigInt(first + i));
    const records = packed(...ids.map((producerId) => ({ ...of(0), producerId })));
    const reader = new RecordReader(records.bytes);
    while (reader.next()) setWriterTag(records.bytes.subarray(reader.start), tag);
    await clock.settle(batches.append(records));
  }
  const durable = new BoundedLog(writer.log, writer.log.endPosition);
  const encoded = new ByteWriter();
  (await clock.settle(readProducers(durable, { baseOffset: BASE, nowMs: 0 }))).write(encoded, 0);
  const tagged = encoded.view.join().split(new ByteWriter().u32(tag).view.join()).length - 1;
  assert.ok(producers - tagged <= UNTAGGED_PRODUCERS_MAX, `${tagged} have their tag`);
});

Deno.test("BatchAppender writes a snapshot after an early expiry, so that the next leader loads a small table", async () => {
  const { batches, clock, writer } = await setUp({ budgetBytes: 2400 });
  for (let id = 0n; id < 300n; id++) {
    await clock.settle(batches.append(packed({ ...of(0), producerId: id })));
    await clock.runFor(8000);
  }
  const durable = new BoundedLog(writer.log, writer.log.endPosition);
  const { size } = await clock.settle(readProducers(durable, { baseOffset: BASE, nowMs: 0 }));
  assert.ok(size >= 38 && size < 80, `${size} producers`);
});

Deno.test("BatchAppender.check() expires the producers of an idle partition", async () => {
  const { append, batches, budget, clock } = await setUp();
  await append(of(0), of(1));
  await clock.runFor(23 * HOUR_MS);
  batches.check();
  assert.ok(budget.usedBytes > new ProducerTable().memoryBytes);
  await clock.runFor(2 * HOUR_MS);
  batches.check();
  assert.equal(budget.usedBytes, new ProducerTable().memoryBytes);
});
