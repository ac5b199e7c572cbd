import assert from "node:assert/strict";
import fc from "fast-check";
import {
  OutOfOrderSequenceError,
  ProducerFencedError,
  UnavailableError,
} from "../../common/mod.ts";
import { ByteReader, ByteWriter, MalformedError } from "../../../world/mod.ts";
import { SEQUENCE_HINTS } from "../../records/mod.ts";
import {
  BATCHES_MAX,
  OPEN_TRANSACTIONS_MAX,
  PRODUCERS_RETAINED,
  ProducerTable,
} from "./producer_table.ts";

const HOUR_MS = 3600 * 1000;

/**
 * A batch of `messages` messages, starting at `sequence`. Its producer has no older batch pending.
 */
const batchOf = (sequence: number, messages = 1, { epoch = 0, id = 7n } = {}) => ({
  producerId: id,
  producerEpoch: epoch,
  baseSequence: sequence,
  recordCount: messages,
  baseOffset: SEQUENCE_HINTS.isOldest as number,
});

/** A table with a helper that appends batches sequentially. */
class Appended {
  table = new ProducerTable();
  end = 100;

  /** Returns the batch's offset. */
  append(batch: ReturnType<typeof batchOf>, nowMs = 0): number {
    const offset = this.table.accept(batch, { offset: this.end, nowMs });
    this.table.commit();
    if (offset === this.end) this.end += batch.recordCount;
    return offset;
  }
}

/** Encodes and decodes the table, as in a failover. */
function reread(table: ProducerTable, nowMs = 0): ProducerTable {
  const writer = new ByteWriter();
  table.write(writer, nowMs);
  const reader = new ByteReader(writer.copy());
  const read = ProducerTable.read(reader, nowMs);
  reader.end();
  return read;
}

Deno.test("ProducerTable recognizes the last five batches of a producer, and rejects older ones", () => {
  const log = new Appended();
  const offsets = [0, 1, 2, 3, 4, 5].map((n) => log.append(batchOf(10 * n, 10)));
  assert.deepEqual(offsets, [100, 110, 120, 130, 140, 150]);
  assert.deepEqual([5, 3, 1, 4, 2].map((n) => log.append(batchOf(10 * n, 10))), [
    150,
    130,
    110,
    140,
    120,
  ]);
  assert.throws(() => log.append(batchOf(0, 10)), OutOfOrderSequenceError);
  assert.equal(BATCHES_MAX, 5);
});

Deno.test("ProducerTable rejects a gap, and a duplicate with a different length", () => {
  const log = new Appended();
  log.append(batchOf(0, 3));
  for (const batch of [batchOf(4), batchOf(2), batchOf(0, 4), batchOf(1, 2)]) {
    assert.throws(() => log.append(batch), OutOfOrderSequenceError);
  }
  assert.equal(log.append(batchOf(3)), 103);
});

Deno.test("ProducerTable lets an unknown producer skip sequence numbers only with its oldest batch", () => {
  const log = new Appended();
  assert.throws(() => log.append({ ...batchOf(42), baseOffset: 0 }), UnavailableError);
  assert.equal(log.table.size, 0);
  assert.equal(log.append(batchOf(42, 1, { epoch: 3 })), 100);
  assert.equal(log.append(batchOf(43, 1, { epoch: 3 })), 101);
});

Deno.test("ProducerTable starts a new epoch at sequence number 0, and fences the old epoch", () => {
  const log = new Appended();
  log.append(batchOf(0, 1));
  log.append(batchOf(1, 1));
  assert.throws(() => log.append(batchOf(2, 1, { epoch: 1 })), OutOfOrderSequenceError);
  assert.equal(log.append(batchOf(0, 1, { epoch: 1 })), 102, "no repetition of epoch 0");
  assert.throws(() => log.append(batchOf(2, 1)), ProducerFencedError);
  assert.throws(() => log.append(batchOf(1, 1)), ProducerFencedError);
});

Deno.test("ProducerTable wraps to 0 after sequence number 2^31 − 1", () => {
  const log = new Appended();
  const max = 2 ** 31 - 1;
  log.append(batchOf(max - 1, 1));
  assert.equal(log.append(batchOf(max, 1)), 101);
  assert.equal(log.append(batchOf(0, 1)), 102);
  const inside = new Appended();
  inside.append(batchOf(max - 1, 4)); // max − 1, max, 0, 1
  assert.throws(() => inside.append(batchOf(1)), OutOfOrderSequenceError);
  assert.equal(inside.append(batchOf(2)), 104);
  assert.equal(reread(inside.table).accept(batchOf(max - 1, 4), { offset: 200, nowMs: 0 }), 100);
});

Deno.test("ProducerTable expires producers after a day, or after an hour if there are many", () => {
  const { table } = new Appended();
  const add = (id: number, nowMs: number) => {
    table.accept(batchOf(5, 1, { id: BigInt(id) }), { offset: id, nowMs });
    table.commit();
  };
  add(1, 0);
  add(2, HOUR_MS);
  table.expire(24 * HOUR_MS - 1);
  assert.equal(table.size, 2);
  table.expire(24 * HOUR_MS);
  assert.equal(table.size, 1);
  for (let id = 10; id < 11 + PRODUCERS_RETAINED; id++) add(id, 24 * HOUR_MS);
  assert.equal(table.size, PRODUCERS_RETAINED + 1, "only producer 2 was silent for an hour");
  for (let id = 0; id < 2 * PRODUCERS_RETAINED; id++) add(50_000 + id, 25 * HOUR_MS - 1);
  assert.equal(table.size, 3 * PRODUCERS_RETAINED + 1, "nobody is forgotten within an hour");
  table.expire(25 * HOUR_MS);
  assert.equal(table.size, 2 * PRODUCERS_RETAINED);
});

Deno.test("ProducerTable retains few producers on a low-traffic partition, however many it has had", () => {
  const log = new Appended();
  for (let hour = 0; hour < 24 * 90; hour++) {
    for (let i = 0; i < 4; i++) {
      log.append(batchOf(0, 1, { id: BigInt(4 * hour + i) }), hour * HOUR_MS);
    }
  }
  assert.equal(log.table.size, 4 * 24);
});

Deno.test("ProducerTable.read() preserves idle times, and rejects malformed bytes", () => {
  const log = new Appended();
  log.append(batchOf(0), 0);
  const later = reread(log.table, 23 * HOUR_MS);
  later.expire(24 * HOUR_MS - 1000);
  assert.equal(later.size, 1);
  later.expire(24 * HOUR_MS);
  assert.equal(later.size, 0);
  const many = new ByteWriter().u32(2 ** 32 - 1).copy();
  assert.throws(() => ProducerTable.read(new ByteReader(many), 0), MalformedError);
});

/**
 * A producer's action: its next batch, a duplicate, a gap, or a new epoch. The log may reject an
 * accepted batch.
 */
const step = fc.record({
  id: fc.constantFrom(1n, 2n ** 63n - 1n),
  back: fc.integer({ min: -1, max: 7 }),
  messages: fc.integer({ min: 1, max: 3 }),
  isNewEpoch: fc.boolean(),
  isRefusedByLog: fc.boolean(),
  isReread: fc.boolean(),
});

Deno.test("ProducerTable makes the same decisions as a scan of the complete log", async () => {
  await fc.assert(fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
    const log: (ReturnType<typeof batchOf> & { offset: number })[] = [];
    let table = new ProducerTable();
    let end = 0;
    for (const { id, back, messages, isNewEpoch, isRefusedByLog, isReread } of steps) {
      const own = log.filter((batch) => batch.producerId === id);
      const last = own.at(-1);
      const epoch = (last?.producerEpoch ?? 0) + (isNewEpoch ? 1 : 0);
      const next = last && !isNewEpoch ? last.baseSequence + last.recordCount : 0;
      const repeated = own.at(-back);
      const batch = back > 0 && repeated
        ? { ...repeated }
        : batchOf(next + (back < 0 ? 1 : 0), messages, { id, epoch });
      const inEpoch = own.filter(({ producerEpoch }) => producerEpoch === last!.producerEpoch);
      const expected = inEpoch.slice(-BATCHES_MAX).find((known) =>
        known.producerEpoch === batch.producerEpoch && known.baseSequence === batch.baseSequence &&
        known.recordCount === batch.recordCount
      )?.offset;
      const isNext = last === undefined ||
        (batch.baseSequence === next && batch.producerEpoch === epoch);
      let offset: number | null = null;
      try {
        offset = table.accept(batch, { offset: end, nowMs: 0 });
      } catch {
        // Rejected.
      }
      assert.equal(offset, expected ?? (isNext ? end : null));
      if (offset === end && isRefusedByLog) table.undo();
      else if (offset === end) {
        log.push({ ...batch, offset });
        end += batch.recordCount;
      }
      table.commit();
      if (isReread) table = reread(table);
    }
  }));
});

Deno.test("ProducerTable limits open transactions, and reports the oldest", () => {
  const table = new ProducerTable();
  const of = (id: number) => ({ producerId: BigInt(id), producerEpoch: 3, transaction: 9n });
  for (let id = 0; id < OPEN_TRANSACTIONS_MAX; id++) {
    table.recordTransaction(of(id), { openFrom: 100 + id, nowMs: id });
  }
  assert.throws(() => table.validateBegin(of(OPEN_TRANSACTIONS_MAX)), UnavailableError);
  table.recordTransaction(of(0), { openFrom: null, nowMs: 20_000 });
  table.validateBegin(of(OPEN_TRANSACTIONS_MAX));
  const writer = new ByteWriter();
  table.write(writer, 20_000);
  const { openFrom, openMs, producerId } = ProducerTable.read(new ByteReader(writer.view), 0)
    .describeOldest(5)!;
  assert.deepEqual([producerId, openFrom, openMs], [1n, 101, 20_004]);
});

Deno.test("ProducerTable.expire() quickly drops many producers whose transactions have fenced all their batches", () => {
  const table = new ProducerTable();
  for (let id = 0n; id < 2000n; id++) {
    table.replay(batchOf(0, 1, { id }), { offset: 0, nowMs: 0 });
    const ended = { producerId: id, producerEpoch: id < 10n ? 0 : 1, transaction: 9n };
    table.recordTransaction(ended, { openFrom: null, nowMs: 0 });
  }
  table.expire(60_000);
  assert.equal(table.size, 2000);
  table.expire(HOUR_MS / 6);
  assert.equal(table.size, 10);
});

Deno.test("ProducerTable.allowGaps() lets each known producer skip sequence numbers, once", () => {
  const log = new Appended();
  log.append(batchOf(440, 10));
  assert.throws(() => log.append(batchOf(501)), OutOfOrderSequenceError);
  log.table.allowGaps();
  log.table = reread(log.table);
  assert.equal(log.append(batchOf(440, 10)), 100);
  assert.throws(() => log.append(batchOf(430, 10)), OutOfOrderSequenceError);
  assert.throws(() => log.append({ ...batchOf(501), baseOffset: 0 }), UnavailableError);
  log.table.accept(batchOf(501), { offset: 110, nowMs: 0 });
  log.table.undo();
  assert.equal(log.append(batchOf(501)), 110);
  assert.throws(() => log.append(batchOf(600)), OutOfOrderSequenceError);
  assert.equal(log.append(batchOf(502)), 111);
});

Deno.test("A full ProducerTable keeps each key for five minutes, and refuses the new ones of the user that has the most", () => {
  let table = new ProducerTable();
  const accept = (id: number, { tag = 0, nowMs = id, baseSequence = 7 } = {}) => {
    const batch = { ...batchOf(baseSequence, 1, { id: BigInt(id) }), leaderEpoch: tag };
    const offset = table.accept(
      { ...batch, baseOffset: SEQUENCE_HINTS.isOldest },
      { offset: nowMs, nowMs },
    );
    table.commit();
    return offset;
  };
  accept(0, { tag: -5 });
  const writer = new ByteWriter();
  table.write(writer, 0);
  table = ProducerTable.read(new ByteReader(writer.view), 0);
  // Untagged producers. The other producer would be counted among them if its tag were lost.
  let id = 1;
  assert.throws(() => {
    for (; id < 170_000; id++) accept(id);
  }, /partition has too many idempotency keys/);
  assert.ok(id > 150_000);
  assert.equal(accept(1, { nowMs: 299_000 }), 1);
  assert.equal(accept(-1 >>> 0, { nowMs: 299_001, tag: -5 }), 299_001, "another user");
  assert.equal(accept(-2 >>> 0, { nowMs: 299_010 }), 299_010, "the next one that is due");
  assert.equal(accept(id, { nowMs: 330_000 }), 330_000);
  assert.equal(accept(30_001, { nowMs: 330_001 }), 30_001);
  assert.equal(accept(0, { nowMs: 330_002 }), 0);
});

Deno.test("ProducerTable.replay() keeps idempotency keys apart from other producers", () => {
  const table = new ProducerTable();
  table.replay(batchOf(0, 1, { id: 1n }), { offset: 0, nowMs: 0 });
  table.replay(batchOf(1, 1, { id: 1n }), { offset: 1, nowMs: 0 });
  table.replay(batchOf(123_456, 1, { id: 2n }), { offset: 2, nowMs: 0 });
  assert.deepEqual([table.shortLived(1n)?.tag, table.shortLived(2n)?.tag], [0, -1]);
});
