import assert from "node:assert/strict";
import fc from "fast-check";
import { crc32cByTables as crc32c, RecordBatchBuilder, RecordReader } from "../../storage/mod.ts";
import { BATCH_HEADERS_MAX, HEADERS_MAX } from "../../wire/batch_header.ts";
import { RecordWriter } from "../../wire/record_writer.ts";
import {
  batchesIn,
  checkProducedBatch,
  decodeBatchHeader,
  encodeValues,
  kafkaRecordsOf,
  type Message,
  MessageReader,
  messagesOf,
  readMessages,
} from "./mod.ts";
import { addValues, encodeBatch } from "../../tests/helpers/records/mod.ts";

const FIRST_OFFSET = 5000;
const options = { leaderEpoch: 7, crc32c };

interface Stored {
  kind: "entry" | "text" | "batch" | "control" | "blank" | "corrupt";
  messages: Omit<Message, "offset">[];
}

const message = fc.record(
  {
    timestampMs: fc.integer({ min: 0, max: 2 ** 45 }),
    key: fc.option(fc.uint8Array({ maxLength: 10 })),
    value: fc.uint8Array({ maxLength: 50 }),
    headers: fc.constantFrom([], [{ name: "a", value: new Uint8Array(2) }]),
  },
  { noNullPrototype: true },
);
const anyStored: fc.Arbitrary<Stored[]> = fc.array(fc.record({
  kind: fc.constantFrom("entry", "text", "batch", "batch", "control", "blank", "corrupt"),
  messages: fc.array(message, { minLength: 1, maxLength: 4 }),
}));

/** Encodes log records, and returns them with the expected messages. */
function store(
  stored: readonly Stored[],
): { bytes: Uint8Array; expected: Message[]; corrupt: number[]; end: number } {
  const records = new RecordBatchBuilder();
  const expected: Message[] = [];
  const corrupt: number[] = [];
  let offset = FIRST_OFFSET;
  for (const { kind, messages } of stored) {
    const [{ timestampMs, value }] = messages as [Message];
    const plain = { key: null, value, headers: [] };
    if (kind === "entry" || kind === "control") records.add(value!, 0, value!.length, kind);
    if (kind === "text") {
      addValues(records, messages.map(({ value }) => value!), timestampMs);
      expected.push(
        ...messages.map(({ value }) => ({ offset: offset++, timestampMs, ...plain, value })),
      );
    }
    if (kind === "entry") expected.push({ offset, timestampMs: -1, ...plain });
    if (kind === "batch" || kind === "corrupt") {
      // A producer's batch has base offset 0.
      const batch = encodeBatch(
        messages.map((each, index) => ({ ...each, offset: index })),
        options,
      );
      if (kind === "corrupt") {
        batch[21 + 1] = 1; // Mark the batch as compressed.
        corrupt.push(...messages.map((_, index) => offset + index));
      }
      if (kind === "batch") {
        expected.push(...messages.map((each, index) => ({ ...each, offset: offset + index })));
      }
      records.addBatch(batch, { messages: messages.length, timestampMs });
      offset += messages.length;
    } else if (kind === "entry") offset++;
    if (kind === "blank") {
      const batch = encodeBatch([{ offset: 0, timestampMs, ...plain }], options);
      batch[22] = 32; // A control batch, as at the end of a transaction.
      const isGap = messages.length > 1;
      const place = { messages: messages.length, timestampMs, isBlank: true };
      records.addBatch(isGap ? new Uint8Array(0) : batch, place);
      offset += messages.length;
    }
  }
  return { bytes: records.copy().bytes, expected, corrupt, end: offset };
}

Deno.test("messagesOf() reads all kinds of messages from any offset, and counts corrupt ones", async () => {
  await fc.assert(fc.property(anyStored, fc.nat(20), (stored, skip) => {
    const { bytes, corrupt, expected } = store(stored);
    const offset = FIRST_OFFSET + skip;
    const wanted = expected.filter((each) => each.offset >= offset);
    let unreadable = 0;
    const found = [
      ...messagesOf(
        { bytes, firstOffset: FIRST_OFFSET },
        { offset, onUnreadable: (messages) => unreadable += messages },
      ),
    ];
    assert.deepEqual(found, wanted);
    assert.equal(unreadable, corrupt.filter((each) => each >= offset).length);
  }));
});

Deno.test("encodeValues() encodes all readable values in consecutive ranges, within its limits", async () => {
  const limits = fc.record({
    count: fc.integer({ min: 1, max: 9 }),
    maxBytes: fc.nat(200),
    skip: fc.nat(20),
  });
  await fc.assert(fc.property(anyStored, limits, (stored, { count, maxBytes, skip }) => {
    const { bytes, end, expected } = store(stored);
    const found: [offset: number, value: Uint8Array][] = [];
    let offset = FIRST_OFFSET + skip;
    const wanted = expected.filter((each) => each.offset >= offset);
    for (;;) {
      const records = { bytes: bytes.slice(), firstOffset: FIRST_OFFSET };
      const packed = encodeValues(records, { offset, count, maxBytes });
      assert.ok(packed.count <= count);
      assert.ok(packed.count <= 1 || packed.bytes.length <= maxBytes);
      if (packed.count === 0) {
        assert.equal(packed.firstOffset, Math.max(end, FIRST_OFFSET + skip));
        break;
      }
      offset = packed.firstOffset;
      const values = new RecordReader(packed.bytes);
      while (values.next()) found.push([offset++, values.payload()]);
      assert.equal(offset, packed.firstOffset + packed.count);
    }
    assert.deepEqual(found, wanted.map(({ offset, value }) => [offset, value]));
  }));
});

Deno.test("encodeValues() doesn't allocate for messages from text clients", () => {
  const messages = Array.from({ length: 3 }, () => ({
    timestampMs: 1,
    key: null,
    value: new Uint8Array(9),
    headers: [],
  }));
  const { bytes } = store([
    { kind: "text", messages },
    { kind: "control", messages },
    { kind: "entry", messages },
  ]);
  const limits = { offset: 0, count: 10, maxBytes: 1000 };
  assert.equal(encodeValues({ bytes, firstOffset: 0 }, limits).bytes.buffer, bytes.buffer);
});

Deno.test("kafkaRecordsOf() returns the same messages to Kafka consumers", async () => {
  await fc.assert(fc.property(anyStored, (stored) => {
    const { bytes, expected } = store(
      stored.filter(({ kind }) => kind !== "corrupt" && kind !== "entry"),
    );
    const { records } = kafkaRecordsOf({ bytes, firstOffset: FIRST_OFFSET }, options.leaderEpoch);
    const found: Message[] = [];
    for (const batch of records.flatMap((piece) => [...batchesIn(piece)])) {
      if (decodeBatchHeader(batch).isControl) continue;
      const { leaderEpoch } = checkProducedBatch(batch, crc32c);
      assert.equal(leaderEpoch, options.leaderEpoch);
      found.push(...readMessages(batch));
    }
    assert.deepEqual(found, expected);
  }));
});

Deno.test("kafkaRecordsOf() concatenates batches in place", () => {
  const values = [{ timestampMs: 1, key: null, value: new Uint8Array(9), headers: [] }];
  const { bytes } = store([
    { kind: "batch", messages: values },
    { kind: "control", messages: values },
    { kind: "batch", messages: values },
  ]);
  assert.equal(
    kafkaRecordsOf({ bytes, firstOffset: 0 }, options.leaderEpoch).records[0]!.buffer,
    bytes.buffer,
  );
});

Deno.test("MessageReader counts the headers before a mark toward the batch's limit", () => {
  const headers = Array(HEADERS_MAX).fill({ name: "", value: null });
  const readable = BATCH_HEADERS_MAX / HEADERS_MAX;
  // Unlike the server's writer, this one doesn't enforce the limit.
  const writer = new RecordWriter();
  for (let offset = 0; offset <= readable; offset++) {
    writer.add({ offset, timestampMs: 0, key: null, value: null, headers });
  }
  const records = new RecordBatchBuilder();
  records.addBatch(writer.finish(options), { messages: readable + 1, timestampMs: 0 });
  const stored = { bytes: records.bytes, firstOffset: 0 };
  const earlier = new MessageReader(stored, { offset: readable - 1 });
  assert.ok(earlier.next());
  const reader = new MessageReader(stored, { offset: readable - 1, mark: earlier.mark });
  assert.deepEqual([reader.next(), reader.next()], [true, false]);
});
