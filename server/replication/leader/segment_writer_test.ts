import assert from "node:assert/strict";
import {
  batchOf,
  DiskFullError,
  RECORD_HEADER_BYTES,
  StoreFailedError,
  TooLargeError,
} from "../../../storage/mod.ts";
import {
  APPEND_BYTES_MAX,
  DEFAULT_TIMEOUTS,
  NotLeaderError,
  OutcomeUnknownError,
  SegmentClosedError,
} from "../../common/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { Leases } from "./leases.ts";
import { DISK_FULL_GRACE_MS } from "./segment_writer.ts";
import { appendTo, openWriter } from "../../../tests/helpers/replication/mod.ts";

const { diskStallMs, quorumStallMs } = DEFAULT_TIMEOUTS;

const entry = batchOf(new Uint8Array(10));

/** Accepts an append that no follower acknowledges, and lets the writer detect the stall. */
async function stalledWriter() {
  const opened = await openWriter([1, 2, 3]);
  const { clock, writer } = opened;
  const kept = appendTo(writer, entry);
  writer.acknowledge(2, 1);
  await clock.settle(kept);
  const waiting = appendTo(writer, entry);
  await clock.runFor(1);
  writer.expire(0);
  writer.expire(quorumStallMs);
  return { ...opened, waiting };
}

Deno.test("SegmentWriter.expire() ends a segment at the commit position if a disk stalls", async () => {
  const { clock, writer, abandoned, waiting } = await stalledWriter();
  assert.equal(writer.isSealedEarly, true);
  await clock.settle(writer.close()); // the seal may be proposed
  // The seal is in flight. Records that are acknowledged now aren't part of the segment.
  writer.acknowledge(2, 2);
  assert.equal(writer.committed.offset, 1);
  writer.abandon("it is sealed", { offset: 1, position: 1 });
  // The router retries it on the next segment.
  await assert.rejects(waiting, SegmentClosedError);
  assert.equal(abandoned.length, 1);
});

Deno.test('SegmentWriter.abandon() answers "outcome unknown" if a recovery has sealed more than was committed', async () => {
  const { writer, waiting } = await stalledWriter();
  writer.abandon("it was fenced by a recovery", { offset: 2, position: 2 });
  await assert.rejects(waiting, OutcomeUnknownError);
});

Deno.test("SegmentWriter.expire() abandons a segment if neither appends nor its seal are committed", async () => {
  const { clock, writer, abandoned } = await openWriter([1, 2, 3]);
  const first = appendTo(writer, entry);
  await clock.runFor(1);
  writer.expire(0);
  writer.acknowledge(2, 1);
  await clock.settle(first);
  writer.expire(quorumStallMs); // nothing is pending
  const second = assert.rejects(appendTo(writer, entry), OutcomeUnknownError);
  await clock.runFor(1);
  writer.expire(2 * quorumStallMs);
  writer.expire(4 * quorumStallMs - 1);
  assert.equal(abandoned.length, 0);
  writer.expire(4 * quorumStallMs);
  assert.equal(abandoned.length, 1);
  await second;
});

Deno.test("SegmentWriter rejects an append without a lease, and writes nothing", async () => {
  let quorumContactMs = 0;
  const leases = new Leases({
    clock: new SimClock(),
    logger: silentLogger,
    timeouts: DEFAULT_TIMEOUTS,
    quorumContactMs: () => quorumContactMs,
    isRemoved: () => false,
  });
  const { clock, writer } = await openWriter([1], 100, { leases });
  const appendAfter = (withoutQuorumMs: number) => {
    quorumContactMs = withoutQuorumMs;
    leases.check();
    return clock.settle(appendTo(writer, entry));
  };
  await appendAfter(DEFAULT_TIMEOUTS.leaseMs);
  await assert.rejects(appendAfter(DEFAULT_TIMEOUTS.leaseMs + 1), /NotLeaderError.*no lease/);
  assert.equal(writer.log.endOffset, 1);
  await appendAfter(0);
  assert.equal(writer.log.endOffset, 2);
});

Deno.test("SegmentWriter propagates every error from its log", async () => {
  const { clock, drive, writer } = await openWriter([1]);
  drive.fail({ op: "sync", code: "Io", times: 1 });
  const mustFail = (how: new (message: string) => Error = StoreFailedError) =>
    assert.rejects(appendTo(writer, entry), how);
  await clock.settle(mustFail(OutcomeUnknownError)); // its sync failed, so a restart may recover it
  await clock.settle(Promise.all([mustFail(), mustFail()]));
});

Deno.test("SegmentWriter rejects an append that is too large to replicate", async () => {
  const { writer } = await openWriter([1, 2, 3]);
  const { log } = writer;
  const asked: number[] = [];
  const append = log.appendFor.bind(log);
  log.appendFor = (waiter, batch) => {
    asked.push(batch.bytes.length);
    append(waiter, batch); // the simulated log store has a lower limit
  };
  for (const more of [0, 1]) {
    const batch = batchOf(new Uint8Array(APPEND_BYTES_MAX - RECORD_HEADER_BYTES + more));
    await assert.rejects(appendTo(writer, batch), TooLargeError);
  }
  assert.deepEqual(asked, [APPEND_BYTES_MAX]);
});

/** Appends until one append is rejected, and returns its error. */
async function failureOf(append: () => Promise<unknown>): Promise<unknown> {
  for (let i = 0; i < 10_000; i++) {
    const error = await append().then(() => null, (error) => error);
    if (error !== null) return error;
  }
  throw new Error("nothing was rejected");
}

Deno.test('SegmentWriter answers "outcome unknown" if its disk is full and others may have the entry', async () => {
  const { clock, drive, writer, abandoned } = await openWriter([1, 2, 3]);
  drive.capacityBytes = drive.usedBytes;
  const error = await clock.settle(failureOf(async () => {
    const appended = appendTo(writer, entry);
    writer.acknowledge(2, writer.log.endPosition);
    await appended;
  }));
  assert.ok(error instanceof OutcomeUnknownError, String(error));
  assert.match(error.message, /disk/);
  assert.equal(abandoned.length, 1);
});

Deno.test('SegmentWriter.moveCursor() answers "outcome unknown" if its disk failed and others may have the record', async () => {
  const { clock, drive, writer } = await openWriter([1, 2]);
  drive.fail({ op: "sync", code: "Io", times: 1 });
  const error = await clock.settle(failureOf(() => writer.moveCursor(1)));
  assert.ok(error instanceof OutcomeUnknownError, String(error));
});

Deno.test('SegmentWriter answers "disk full" and reports it if it has the only replica', async () => {
  const { clock, drive, rejectedLocally, writer, abandoned } = await openWriter([1]);
  drive.capacityBytes = drive.usedBytes;
  const error = await clock.settle(failureOf(() => appendTo(writer, entry)));
  assert.ok(error instanceof DiskFullError, String(error));
  assert.deepEqual(abandoned, []);
  assert.deepEqual(rejectedLocally, [entry.bytes.length]);
});

Deno.test("SegmentWriter abandons a segment when its disk has been full for a while", async () => {
  const { clock, writer, abandoned, setFullEverywhere } = await openWriter([1, 2, 3]);
  const append = writer.log.appendFor.bind(writer.log);
  let isFull = true;
  writer.log.appendFor = (waiter, batch) => {
    if (!isFull || batch.entryCount === 0) append(waiter, batch);
    else queueMicrotask(() => waiter.reject(new DiskFullError("full")));
  };
  const rejectedLocally = () =>
    clock.settle(assert.rejects(appendTo(writer, entry), DiskFullError));
  const taken = (appended: Promise<unknown>) => {
    writer.acknowledge(2, writer.log.endPosition);
    return clock.settle(appended);
  };
  await rejectedLocally();
  await clock.runFor(DISK_FULL_GRACE_MS);
  isFull = false;
  await taken(appendTo(writer, entry));
  isFull = true;
  await rejectedLocally();
  assert.equal(abandoned.length, 0, "it has had diskSpace since it was full");
  // A full disk accepts control records, so they don't indicate free space.
  await clock.runFor(DISK_FULL_GRACE_MS);
  await taken(writer.moveCursor(1));
  setFullEverywhere(true);
  await rejectedLocally();
  assert.equal(abandoned.length, 0, "no other node has diskSpace");
  setFullEverywhere(false);
  await rejectedLocally();
  assert.equal(abandoned.length, 1);
});

Deno.test("SegmentWriter leaves a full disk before the client retries", async () => {
  const { clock, writer, abandoned } = await openWriter([1, 2, 3], 100, { isDiskFull: true });
  writer.log.appendFor = (waiter) => queueMicrotask(() => waiter.reject(new DiskFullError("full")));
  await clock.settle(assert.rejects(appendTo(writer, entry), DiskFullError));
  assert.equal(abandoned.length, 0);
  await clock.runFor(DISK_FULL_GRACE_MS);
  assert.equal(abandoned.length, 1);
});

Deno.test("SegmentWriter.expire() abandons a segment if the local disk stalls, even if followers commit", async () => {
  const { clock, writer, abandoned } = await openWriter([1, 2, 3]);
  const append = writer.log.appendFor.bind(writer.log);
  writer.log.appendFor = (_, batch) => append({ resolve: () => {}, reject: () => {} }, batch);
  const appended = assert.rejects(appendTo(writer, entry), OutcomeUnknownError);
  for (const replica of [2, 3]) writer.acknowledge(replica, writer.log.endPosition);
  writer.expire(0);
  assert.equal(writer.isQuiescent, false);
  writer.expire(diskStallMs - 1);
  assert.equal(abandoned.length, 0);
  writer.expire(diskStallMs);
  assert.equal(abandoned.length, 1);
  await clock.settle(appended);
});

Deno.test("SegmentWriter fails appends on a stalled disk, but keeps an unreplicated segment open", async () => {
  const { clock, store, writer, abandoned } = await openWriter([1]);
  const append = writer.log.appendFor.bind(writer.log);
  let answer = () => {};
  writer.log.appendFor = (waiter, batch) => {
    const resolve = (position: number) => answer = () => waiter.resolve(position);
    append({ resolve, reject: (error) => waiter.reject(error) }, batch);
  };
  let isConfirmed = false;
  const appended = assert.rejects(appendTo(writer, entry), OutcomeUnknownError)
    .then(() => isConfirmed = true);
  await clock.runFor(10);
  writer.expire(0);
  writer.expire(diskStallMs - 1);
  await clock.runFor(10);
  assert.equal(isConfirmed, false);
  writer.expire(diskStallMs);
  await clock.runFor(10);
  assert.equal(isConfirmed, true);
  await appended;
  answer();
  await clock.runFor(10);
  assert.equal(writer.committed.offset, 1);

  Object.defineProperty(store, "backlogged", { value: true });
  store.drained = () => new Promise(() => {});
  await clock.settle(assert.rejects(appendTo(writer, entry), NotLeaderError));
  assert.deepEqual(abandoned, []);
});

Deno.test("SegmentWriter abandons the segment and appends nothing if the log store stays backlogged", async () => {
  const { clock, store, writer, abandoned } = await openWriter([1, 2, 3]);
  Object.defineProperty(store, "backlogged", { value: true });
  store.drained = () => new Promise(() => {});
  await clock.settle(assert.rejects(appendTo(writer, entry), SegmentClosedError));
  assert.equal(abandoned.length, 1);
  assert.equal(writer.log.endPosition, 0);
});

Deno.test("SegmentWriter.isDiskUnresponsive is also true if a failover preceded the abandonment", async () => {
  const { clock, writer } = await openWriter([1, 2, 3]);
  const append = writer.log.appendFor.bind(writer.log);
  let answer = () => {};
  writer.log.appendFor = (waiter, batch) => {
    const resolve = (position: number) => answer = () => waiter.resolve(position);
    append({ resolve, reject: (error) => waiter.reject(error) }, batch);
  };
  const appended = assert.rejects(appendTo(writer, entry), OutcomeUnknownError);
  await clock.runFor(10);
  writer.abandon("it was fenced by a recovery");
  await appended;
  assert.equal(writer.isDiskUnresponsive, false);
  await clock.runFor(diskStallMs);
  assert.equal(writer.isDiskUnresponsive, true);
  answer();
  assert.equal(writer.isDiskUnresponsive, false);
});

Deno.test("SegmentWriter stops waiting for the log store after a failover", async () => {
  const { clock, store, writer } = await openWriter([1, 2, 3]);
  const { promise: drained, resolve: freeSpace } = Promise.withResolvers<void>();
  Object.defineProperty(store, "backlogged", { value: true });
  store.drained = () => drained;
  const appended = assert.rejects(appendTo(writer, entry), SegmentClosedError);
  writer.abandon("it was fenced by a recovery");
  await appended; // without advancing the clock
  await clock.runFor(diskStallMs);
  assert.equal(writer.isDiskUnresponsive, true);
  freeSpace();
  await clock.runFor(1);
  assert.equal(writer.isDiskUnresponsive, false);
});

Deno.test("SegmentWriter rejects an append if another waiting append has filled the segment", async () => {
  const { clock, store, writer } = await openWriter([1], 1);
  let isBacklogged = true;
  let freeSpace!: () => void;
  const drained = new Promise<void>((resolve) => freeSpace = resolve);
  Object.defineProperty(store, "backlogged", { get: () => isBacklogged });
  store.drained = () => drained;
  const first = appendTo(writer, entry);
  const second = assert.rejects(appendTo(writer, entry), SegmentClosedError);
  isBacklogged = false;
  freeSpace();
  await clock.settle(Promise.all([first, second]));
  assert.equal(writer.log.endPosition, 1);
});

Deno.test("SegmentWriter accepts cursor moves but no messages if too few nodes have free space", async () => {
  const { clock, writer, setFullEverywhere } = await openWriter([1, 2, 3]);
  setFullEverywhere(true);
  await assert.rejects(appendTo(writer, entry), DiskFullError);
  assert.equal(writer.log.endPosition, 0, "nothing was appended");
  const moved = writer.moveCursor(1);
  writer.acknowledge(2, writer.log.endPosition);
  await clock.settle(moved);
  setFullEverywhere(false);
  const taken = appendTo(writer, entry);
  writer.acknowledge(2, writer.log.endPosition);
  await clock.settle(taken);
});

Deno.test("SegmentWriter applies the text protocol's segment limit only after a PUT", async () => {
  const { clock, writer } = await openWriter([1], 100, { textEntries: 2 });
  for (let count = 0; count < 3; count++) await clock.settle(appendTo(writer, entry));
  assert.equal(writer.isFull, false);
  writer.applyPutLimit();
  assert.equal(writer.isFull, true);
});
