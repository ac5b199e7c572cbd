import assert from "node:assert/strict";
import fc from "fast-check";
import { BATCH_MESSAGES_MAX, crc32cByTables as crc32c } from "../../storage/mod.ts";
import { concatBytes } from "../../world/mod.ts";
import {
  assignBatch,
  checkProducedBatch,
  decodeBatchHeader,
  type Message,
  readMessages,
  RecordBatchError,
  SERVER_EPOCH,
} from "./mod.ts";
import { encodeBatch, producedBatch } from "../../tests/helpers/records/mod.ts";
import { decodeRequest } from "../protocols/kafka/frames.ts";

const CAPTURED_REQUESTS = new URL(
  "../protocols/kafka/captured_requests.txt",
  import.meta.url,
);

const nullableBytes = fc.option(fc.uint8Array({ maxLength: 200 }));
const anyMessages: fc.Arbitrary<Message[]> = fc.array(
  fc.record(
    {
      offset: fc.nat(1000),
      timestampMs: fc.integer({ min: -1, max: 2 ** 45 }),
      key: nullableBytes,
      value: nullableBytes,
      headers: fc.array(
        fc.record(
          { name: fc.string({ unit: "grapheme" }), value: nullableBytes },
          { noNullPrototype: true },
        ),
        { maxLength: 3 },
      ),
    },
    { noNullPrototype: true },
  ),
  { minLength: 1, maxLength: 10 },
).chain((messages) =>
  // Up to here, the offsets are gaps.
  fc.nat(2 ** 40).map((baseOffset) => {
    let offset = baseOffset;
    return messages.map((message) => {
      offset += 1 + message.offset;
      return { ...message, offset: offset };
    });
  })
);

const threeMessages = () => producedBatch({ values: ["a", "b", "c"], timestampMs: 1000 });

/** Changes a field of a batch, and recomputes the checksum. */
function changed(change: (view: DataView) => void, batch = threeMessages()): Uint8Array {
  const view = new DataView(batch.buffer);
  change(view);
  view.setUint32(17, crc32c(batch, 21, batch.length, 0));
  return batch;
}

Deno.test("readMessages() returns the messages that encodeBatch() encoded", async () => {
  await fc.assert(fc.property(anyMessages, (messages) => {
    const batch = encodeBatch(messages, { leaderEpoch: 3, crc32c });
    const header = decodeBatchHeader(batch);
    assert.equal(header.leaderEpoch, 3);
    assert.equal(header.recordCount, messages.length);
    assert.equal(header.maxTimestampMs, Math.max(...messages.map((each) => each.timestampMs)));
    assert.deepEqual([...readMessages(batch)], messages);
  }));
});

Deno.test("assignBatch() shifts all offsets, and keeps the checksum valid", () => {
  const batches = concatBytes([threeMessages(), threeMessages()]);
  const at = batches.length / 2;
  assignBatch(batches, { baseOffset: 2 ** 40, leaderEpoch: 9, at });
  assert.deepEqual(batches.subarray(0, at), threeMessages());
  const second = batches.slice(at);
  const { baseOffset, leaderEpoch } = checkProducedBatch(second, crc32c);
  assert.deepEqual([baseOffset, leaderEpoch], [2 ** 40, 9]);
  assert.deepEqual([...readMessages(second)].map(({ offset }) => offset - 2 ** 40), [0, 1, 2]);
});

Deno.test("readMessages() uses the log append time if the batch has one", () => {
  const batch = changed((view) => {
    view.setInt16(21, 8);
    view.setBigInt64(35, 2000n);
  });
  const times = [...readMessages(batch)].map(({ timestampMs }) => timestampMs);
  assert.deepEqual(times, [2000, 2000, 2000]);
});

const REFUSED: readonly [string, string, () => Uint8Array][] = [
  ["no bytes", "INVALID_RECORD", () => new Uint8Array(0)],
  ["a missing end", "CORRUPT_MESSAGE", () => threeMessages().subarray(0, -1)],
  ["a negative length", "CORRUPT_MESSAGE", () => changed((view) => view.setInt32(8, -5))],
  ["a wrong checksum", "CORRUPT_MESSAGE", () => {
    const batch = threeMessages();
    batch[batch.length - 2]! ^= 1;
    return batch;
  }],
  ["message format 1", "INVALID_RECORD", () => changed((view) => view.setInt8(16, 1))],
  ["two batches", "INVALID_RECORD", () => concatBytes([threeMessages(), threeMessages()])],
  ["no records", "INVALID_RECORD", () =>
    changed((view) => {
      view.setInt32(57, 0);
      view.setInt32(23, -1);
    })],
  [
    "a last offset delta that contradicts the record count",
    "INVALID_RECORD",
    () => changed((view) => view.setInt32(23, 3)),
  ],
  ["more records than fit", "INVALID_RECORD", () =>
    changed((view) => {
      view.setInt32(57, 1000);
      view.setInt32(23, 999);
    })],
  ["more records than the storage limit", "MESSAGE_TOO_LARGE", () =>
    changed((view) => {
      view.setInt16(21, 1);
      view.setInt32(57, BATCH_MESSAGES_MAX + 1);
      view.setInt32(23, BATCH_MESSAGES_MAX);
    })],
  [
    "a producer without a sequence number",
    "INVALID_RECORD",
    () => changed((view) => view.setBigInt64(43, 5n)),
  ],
  [
    "a negative timestamp",
    "INVALID_TIMESTAMP",
    () => changed((view) => view.setBigInt64(27, -2n)),
  ],
  [
    "a timestamp above 2^53",
    "INVALID_TIMESTAMP",
    () => changed((view) => view.setBigInt64(35, 2n ** 63n - 1n)),
  ],
  ["the broker's epoch", "INVALID_RECORD", () => changed((v) => v.setInt16(51, SERVER_EPOCH))],
  ["a control batch", "INVALID_RECORD", () => changed((view) => view.setInt16(21, 32))],
  [
    "a transaction without a producer",
    "INVALID_RECORD",
    () => changed((view) => view.setInt16(21, 16)),
  ],
  [
    "an unknown codec",
    "UNSUPPORTED_COMPRESSION_TYPE",
    () => changed((view) => view.setInt16(21, 5)),
  ],
];

for (const [what, code, make] of REFUSED) {
  Deno.test(`checkProducedBatch() rejects ${what}`, () => {
    assert.throws(() => checkProducedBatch(make(), crc32c), { name: "RecordBatchError", code });
  });
}

Deno.test("Arbitrary bytes decode to messages or throw a RecordBatchError", async () => {
  const damaged = fc.tuple(anyMessages, fc.array(fc.tuple(fc.nat(), fc.nat(255))))
    .map(([messages, changes]) => {
      const batch = encodeBatch(messages, { leaderEpoch: 0, crc32c });
      for (const [at, value] of changes) batch[at % batch.length] = value;
      return batch;
    });
  await fc.assert(
    fc.property(damaged, (batch) => {
      try {
        for (const _ of readMessages(batch));
      } catch (error) {
        if (!(error instanceof RecordBatchError)) throw error;
      }
    }),
    { numRuns: 1000 },
  );
});

Deno.test("Batches from real clients pass validation, and contain the messages that were sent", async () => {
  const lines = await Deno.readTextFile(CAPTURED_REQUESTS);
  const seen = new Map<string, string[]>();
  for (const line of lines.trim().split("\n")) {
    const [client, api, , digits] = line.split(" ") as [string, string, string, string];
    if (api !== "Produce") continue;
    const request = decodeRequest(Uint8Array.fromHex(digits));
    assert.ok(request.api === "Produce");
    const batch = request.body.topicData[0]!.partitionData[0]!.records!;
    checkProducedBatch(batch, crc32c);
    seen.set(
      client,
      [...readMessages(batch)].map(({ key, value, headers }) =>
        [key, value, ...headers.map((each) => each.value)]
          .map((bytes) => bytes && new TextDecoder().decode(bytes)).join()
      ),
    );
  }
  assert.deepEqual(Object.fromEntries(seen), {
    "kcat-1.7.1": ["k1,hello,abc", "k2,world,abc"],
    "kafkajs-2.2.4": [`k,${"v".repeat(50)},x`, "t,"],
    "java-4.4.0": ["k,value,\x01"],
    "librdkafka-2.16.0": [`k,${"v".repeat(100)},b`],
  });
});
