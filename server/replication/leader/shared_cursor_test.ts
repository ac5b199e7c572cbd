import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { batchOf, RecordBatchBuilder, RecordReader, TooLargeError } from "../../../storage/mod.ts";
import { OutcomeUnknownError, READ_BYTES_MAX, SegmentClosedError } from "../../common/mod.ts";
import type { MessageSource, SourceValues } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";
import { type ConsumedEntries, SharedCursor } from "./shared_cursor.ts";
import { NO_CONTROL } from "../segment/mod.ts";

/** A writer whose moves the test commits or fails explicitly. */
class FakeWriter {
  committed = { offset: 0, control: NO_CONTROL };
  isClosed = false;
  readonly moves: { offset: number; commit: () => void; fail: (error: Error) => void }[] = [];

  ensureWritable(): void {
    if (this.isClosed) throw new SegmentClosedError("closed");
  }

  moveCursor(offset: number): Promise<void> {
    return new Promise((commit, fail) => this.moves.push({ offset, commit, fail }));
  }
}

/** Message n of the partition is the string `n`. */
class FakeSource implements MessageSource {
  reads = 0;
  failure: Error | null = null;

  read(offset: number, limits: { count: number }): Promise<SourceValues> {
    this.reads++;
    if (this.failure) return Promise.reject(this.failure);
    const builder = new RecordBatchBuilder();
    for (let i = 0; i < limits.count; i++) {
      builder.add(new TextEncoder().encode(String(offset + i)));
    }
    return Promise.resolve({ ...builder.copy(), firstOffset: offset });
  }
}

function setUp(committed: number) {
  const writer = new FakeWriter();
  writer.committed.offset = committed;
  const source = new FakeSource();
  const trimmed = { firstOffset: 0, reported: [] as number[][] };
  const cursor = new SharedCursor({
    writer: fake<SegmentWriter>(writer),
    source,
    baseOffset: 0,
    position: 0,
    firstOffset: () => trimmed.firstOffset,
    onTrimmed: (...range) => trimmed.reported.push(range),
  });
  return { writer, source, cursor, trimmed };
}

function textsOf(taken: ConsumedEntries): string[] {
  const reader = new RecordReader(taken.bytes);
  const texts: string[] = [];
  while (reader.next()) texts.push(new TextDecoder().decode(reader.payload()));
  return texts;
}

/** Runs everything that is ready to run. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

Deno.test("SharedCursor.consume() resolves only when the move is committed", async () => {
  const { writer, cursor } = setUp(5);
  let taken: ConsumedEntries | null = null;
  cursor.consume(2).then((result) => taken = result);
  await settle();
  assert.equal(taken, null);
  assert.equal(cursor.committed, 0);
  writer.moves[0]!.commit();
  await settle();
  assert.deepEqual(textsOf(taken!), ["0", "1"]);
  assert.equal(cursor.committed, 2);
});

Deno.test("SharedCursor.consume() delivers each message to one consumer, with one move for all waiters", async () => {
  const { writer, source, cursor } = setUp(100);
  const first = cursor.consume(1);
  const others = [cursor.consume(2), cursor.consume(3), cursor.consume(1)];
  await settle();
  assert.deepEqual(writer.moves.map((move) => move.offset), [1]);
  writer.moves[0]!.commit();
  await settle();
  assert.deepEqual(writer.moves.map((move) => move.offset), [1, 7]);
  assert.equal(source.reads, 2);
  writer.moves[1]!.commit();
  const all = (await Promise.all([first, ...others])).map(textsOf);
  assert.deepEqual(all, [["0"], ["1", "2"], ["3", "4", "5"], ["6"]]);
});

Deno.test("SharedCursor.consume() reports that no more messages are committed", async () => {
  const { writer, cursor } = setUp(3);
  const taken = [cursor.consume(2), cursor.consume(2), cursor.consume(2)];
  for (let i = 0; i < 2; i++) {
    await settle();
    writer.moves[i]?.commit();
  }
  const results = await Promise.all(taken);
  assert.deepEqual(results.map(textsOf), [["0", "1"], ["2"], []]);
  assert.deepEqual(results.map((result) => result.isExhausted), [false, true, true]);
  writer.committed.offset = 4;
  const later = cursor.consume(1);
  await settle();
  writer.moves.at(-1)!.commit();
  assert.deepEqual(textsOf(await later), ["3"]);
});

Deno.test("SharedCursor.consume() redelivers messages whose move failed", async () => {
  const { writer, cursor } = setUp(5);
  const failed = cursor.consume(2);
  await settle();
  const behind = cursor.consume(1); // its read overlaps the move that fails
  await settle();
  const outcomes = Promise.allSettled([failed, behind]);
  writer.moves[0]!.fail(new Error("disk full"));
  assert.deepEqual((await outcomes).map((outcome) => outcome.status), ["rejected", "rejected"]);
  const again = cursor.consume(3);
  await settle();
  writer.moves.at(-1)!.commit();
  assert.deepEqual(textsOf(await again), ["0", "1", "2"]);
});

Deno.test("SharedCursor.consume() skips nothing when a read fails", async () => {
  const { writer, source, cursor } = setUp(5);
  source.failure = new Error("holder is down");
  await assert.rejects(cursor.consume(1), /holder is down/);
  assert.equal(writer.moves.length, 0);
  source.failure = null;
  const again = cursor.consume(1);
  await settle();
  writer.moves[0]!.commit();
  assert.deepEqual(textsOf(await again), ["0"]);
});

Deno.test("SharedCursor.consume() doesn't move past a message that is too large for the consumer", async () => {
  const { writer, source, cursor } = setUp(2);
  const long = new Uint8Array(2 * READ_BYTES_MAX);
  source.read = (firstOffset) => Promise.resolve({ ...batchOf(long), firstOffset });
  const far = [cursor.consume(1, READ_BYTES_MAX), cursor.consume(1, READ_BYTES_MAX)];
  const outcomes = Promise.allSettled(far);
  const near = cursor.consume(1);
  await settle();
  for (const outcome of await outcomes) {
    assert.ok(outcome.status === "rejected" && outcome.reason instanceof TooLargeError);
  }
  assert.deepEqual(writer.moves.map((move) => move.offset), [1]);
  writer.moves[0]!.commit();
  assert.equal((await near).count, 1);
});

Deno.test("SharedCursor.consume() is rejected once the segment is closed", async () => {
  const { writer, cursor } = setUp(5);
  writer.isClosed = true;
  await assert.rejects(cursor.consume(1), SegmentClosedError);
});

Deno.test("SharedCursor.consume() discards a read if the segment is closed meanwhile", async () => {
  const { writer, cursor } = setUp(3);
  const taken = cursor.consume(1).catch((error) => error);
  writer.isClosed = true;
  await settle();
  assert.deepEqual(writer.moves, []);
  assert.ok(await taken instanceof SegmentClosedError);
});

Deno.test("SharedCursor.settled() waits until a committed move is applied", async () => {
  const { writer, cursor } = setUp(10);
  const taking = cursor.consume(4);
  await settle();
  writer.moves[0]!.commit();
  await cursor.settled();
  assert.equal(cursor.committed, 4);
  await taking;
});

Deno.test("SharedCursor.consume() skips trimmed messages, and makes that durable", async () => {
  const { writer, cursor, trimmed } = setUp(9);
  trimmed.firstOffset = 7;
  const first = cursor.consume(1);
  await settle();
  assert.equal(writer.moves[0]!.offset, 8);
  writer.moves[0]!.fail(new Error("no majority"));
  await assert.rejects(first, /no majority/);
  const again = cursor.consume(1);
  await settle();
  writer.moves[1]!.commit();
  assert.deepEqual(textsOf(await again), ["7"]);
  assert.equal(cursor.committed, 8);
  assert.deepEqual(trimmed.reported, [[0, 7], [0, 7]], "the failed update undid the first skip");
});

Deno.test("SharedCursor resumes at the log start offset if messages are trimmed during a read", async () => {
  const { cursor, source, trimmed, writer } = setUp(9);
  source.failure = new Error("no replica is held here");
  const first = cursor.consume(1);
  const second = cursor.consume(2);
  trimmed.firstOffset = 4;
  source.failure = null;
  await settle();
  writer.moves.at(-1)?.commit();
  assert.deepEqual(textsOf(await first), ["4"]);
  await settle();
  writer.moves.at(-1)?.commit();
  assert.deepEqual(textsOf(await second), ["5", "6"]);
  assert.deepEqual(trimmed.reported, [[0, 4]]);
});

Deno.test("SharedCursor carries over the last move in the log, even if its outcome was unknown", async () => {
  const { writer, cursor } = setUp(5);
  const unknown = cursor.consume(3);
  await settle();
  writer.moves[0]!.fail(new OutcomeUnknownError("no majority confirmed it in time"));
  await assert.rejects(unknown);
  assert.deepEqual([cursor.committed, cursor.finalOffset], [0, 3]);
  // Undelivered messages are consumed again, and their move follows the earlier one in the log.
  const taken = cursor.consume(1);
  await settle();
  writer.moves[1]!.commit();
  assert.deepEqual(textsOf(await taken), ["0"]);
  assert.deepEqual([cursor.committed, cursor.finalOffset], [1, 1]);
  // A rejected move is not in the log.
  const refused = cursor.consume(1);
  await settle();
  writer.moves[2]!.fail(new Error("the disk is full"));
  await assert.rejects(refused);
  assert.equal(cursor.finalOffset, 1);
});
