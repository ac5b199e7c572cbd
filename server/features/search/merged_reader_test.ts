import assert from "node:assert/strict";
import { encodeBatch, TightDecompression } from "../../../tests/helpers/records/mod.ts";
import fc from "fast-check";
import { crc32cByTables, RecordBatchBuilder, RecordReader } from "../../../storage/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import { OffsetOutOfRangeError, UnavailableError } from "../../common/mod.ts";
import { DecompressionBudget } from "../../records/mod.ts";
import { partitionName } from "../../metadata/mod.ts";
import { testBudgets } from "../../../tests/helpers/protocols/mod.ts";
import {
  MergedReader,
  type OffsetBounds,
  type ReaderOptions,
  type ReadOffsets,
} from "./merged_reader.ts";
import type { MessageFilter } from "./message_filter.ts";
import { MessageWriter } from "../../protocols/http/common/message_writer.ts";
import { type TestBroker, TestBrokers } from "../../../tests/helpers/test_broker.ts";

const NODES = new TestBrokers();
Deno.test.afterEach(() => NODES.stop());

const ENCODER = new TextEncoder();
const jsonOf = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes));

/** Message timestamps, by partition and batch. */
type Times = readonly (readonly (readonly number[])[])[];

/** Creates the topic on a new node, or again on the node of `shared`. */
async function topicOf(
  times: Times,
  shared?: TestBroker,
): Promise<{ broker: TestBroker; topicId: string }> {
  const broker = shared ?? await NODES.start();
  if (await broker.describeTopic("logs")) await broker.deleteTopic("logs");
  const spec = { partitions: times.length, settings: {} };
  const { topicId } = await broker.createTopic("logs", spec);
  const appends = broker.openAppends();
  for (const [index, batches] of times.entries()) {
    let next = 0;
    for (const batch of batches) {
      const messages = batch.map((timestampMs, offset) => {
        const value = ENCODER.encode(`${index}/${next++}`);
        return { offset, timestampMs, key: null, value, headers: [] };
      });
      const bytes = encodeBatch(messages, { leaderEpoch: 0, crc32c: crc32cByTables });
      await appends.append(partitionName("logs", index), bytes);
    }
  }
  return { broker, topicId };
}

interface ReadOptions {
  places: ReadOffsets;
  bounds?: Map<number, OffsetBounds>;
  isBackward?: boolean;
  filter?: MessageFilter | null;
}

/** Reads to the end. Returns the message values. */
async function readAll(
  { broker, topicId }: Awaited<ReturnType<typeof topicOf>>,
  { bounds = new Map(), filter = null, isBackward = false, places }: ReadOptions,
): Promise<string[]> {
  const clock = new RealClock();
  const { scheduler } = testBudgets(clock);
  // This limit is so small that only one batch is buffered at a time.
  const decompression = new TightDecompression(clock, 1);
  const reader = new MergedReader({
    newWriter: () => new MessageWriter(),
    broker,
    bounds,
    places,
    isBackward,
    filter,
    scheduler,
    topic: { name: "logs", topicId },
    decompression,
  });
  const values: string[] = [];
  while (true) {
    const read = await reader.next();
    if (read === null) break;
    if (read.found !== null) values.push(jsonOf(read.found).value);
  }
  assert.equal(decompression.unreadable, 0);
  return values;
}

const TIMES = fc.array(
  fc.array(fc.array(fc.integer({ min: 0, max: 20 }), { minLength: 1, maxLength: 4 }), {
    maxLength: 4,
  }),
  { minLength: 1, maxLength: 4 },
);

Deno.test("MergedReader returns control to its caller during a long run of aborted messages", async () => {
  const gap = new RecordBatchBuilder();
  gap.addBatch(new Uint8Array(0), { messages: 1, timestampMs: 0, isBlank: true });
  const broker = {
    fetch: (_: string, { offset }: { offset: number }) =>
      Promise.resolve({ bytes: gap.bytes, count: 1, firstOffset: offset }),
    listOffsets: () => assert.fail("it reads forwards"),
  };
  const clock = new RealClock();
  const { scheduler } = testBudgets(clock);
  const reader = new MergedReader({
    newWriter: () => new MessageWriter(),
    broker,
    topic: { name: "t", topicId: "" },
    places: new Map([[0, 0]]),
    isBackward: false,
    filter: null,
    scheduler,
    decompression: new DecompressionBudget(clock),
  });
  assert.equal((await reader.next())!.found, null);
  assert.ok(reader.places.get(0)! > 0);
});

Deno.test("MergedReader preserves partition order and returns the earliest message first", async () => {
  const shared = await NODES.start();
  await fc.assert(fc.asyncProperty(TIMES, async (unsorted) => {
    const times = unsorted.map((batches) => {
      const sorted = batches.flat().sort((a, b) => a - b);
      return batches.map(({ length }) => sorted.splice(0, length));
    });
    const topic = await topicOf(times, shared);
    const values = await readAll(topic, { places: new Map(times.map((_, index) => [index, 0])) });
    // A naive reference merge.
    const left = times.map((batches) => batches.flat().map((time, at) => ({ time, at })));
    const expected: string[] = [];
    while (left.some((partition) => partition.length > 0)) {
      const first = left.reduce<number>((best, [head], index) => {
        if (head === undefined) return best;
        return best < 0 || head.time < left[best]![0]!.time ? index : best;
      }, -1);
      expected.push(`${first}/${left[first]!.shift()!.at}`);
    }
    assert.deepEqual(values, expected);
  }));
});

Deno.test("MergedReader returns the same messages when reading backward", async () => {
  const shared = await NODES.start();
  await fc.assert(fc.asyncProperty(TIMES, async (times) => {
    const topic = await topicOf(times, shared);
    const starts: ReadOffsets = new Map(times.map((_, index) => [index, 0]));
    const ends: ReadOffsets = new Map(
      times.map((batches, index) => [index, batches.flat().length]),
    );
    const forwards = await readAll(topic, { places: starts });
    const backwards = await readAll(topic, { places: ends, isBackward: true });
    assert.deepEqual(backwards.toSorted(), forwards.toSorted());
    for (const index of times.keys()) {
      const own = backwards.filter((value) => value.startsWith(`${index}/`));
      assert.deepEqual(own.toReversed(), own.toSorted((a, b) => offsetOf(a) - offsetOf(b)));
    }
  }));
});

Deno.test("MergedReader holds back no partition behind a late or a future timestamp", async () => {
  const shared = await NODES.start();
  const count = 600;
  const skews = fc.uniqueArray(fc.tuple(fc.nat(count - 1), fc.constantFrom(-1e6, 1e6)), {
    maxLength: 8,
    selector: ([id]) => id,
  });
  const property = fc.asyncProperty(skews, fc.boolean(), fc.boolean(), async (...choices) => {
    const [skews, isBackward, isFiltered] = choices;
    // Message `id` is in partition `id % 3`. No outlier is among the last or first ten of its own.
    const skewOf = new Map(skews.filter(([id]) => id >= 30 && id < count - 30));
    const timeOf = (id: number) => 2e6 + id + (skewOf.get(id) ?? 0);
    const times = [0, 1, 2].map((index) =>
      Array.from(
        { length: count / 30 },
        (_, batch) => Array.from({ length: 10 }, (_, at) => timeOf(30 * batch + 3 * at + index)),
      )
    );
    const filter: MessageFilter = function* ({ offset }) {
      yield;
      return !isFiltered || offset % 5 === 0;
    };
    const places = new Map(times.map((_, index) => [index, isBackward ? count / 3 : 0]));
    const values = await readAll(await topicOf(times, shared), { filter, isBackward, places });
    assert.equal(new Set(values).size, isFiltered ? count / 5 : count);
    const ids = values.map((value) => 3 * offsetOf(value) + parseInt(value))
      .filter((id) => !skewOf.has(id));
    assert.deepEqual(ids, ids.toSorted((a, b) => isBackward ? b - a : a - b));
  });
  await fc.assert(property);
});

Deno.test("MergedReader skips filtered and deleted messages", async () => {
  const topic = await topicOf([[[1, 2, 3, 4], [5, 6]]]);
  const places: ReadOffsets = new Map([[0, 0]]);
  const filter: MessageFilter = function* ({ offset }) {
    yield;
    return offset % 2 === 1;
  };
  assert.deepEqual(await readAll(topic, { places, filter }), ["0/1", "0/3", "0/5"]);
  await topic.broker.deleteRecords("logs", 3);
  assert.deepEqual(await readAll(topic, { places }), ["0/3", "0/4", "0/5"]);
  const ends: ReadOffsets = new Map([[0, 6]]);
  assert.deepEqual(await readAll(topic, { places: ends, isBackward: true }), ["0/5", "0/4", "0/3"]);
});

Deno.test("MergedReader doesn't poll an empty partition for each message of another one", async () => {
  const { broker, topicId } = await topicOf([[], [Array.from({ length: 90 }, () => 1)], []]);
  let asked = 0;
  const fetch = broker.fetch.bind(broker);
  broker.fetch = (...args) => {
    asked++;
    return fetch(...args);
  };
  const places: ReadOffsets = new Map([[0, 0], [1, 0], [2, 0]]);
  assert.equal((await readAll({ broker, topicId }, { places })).length, 90);
  assert.ok(asked < 30, `${asked} times`);
});

function offsetOf(value: string): number {
  return Number(value.split("/")[1]);
}

Deno.test("MergedReader decodes only a few large messages at a time, regardless of their compressed size", async () => {
  const { broker, topicId } = await topicOf([[]]);
  const value = new Uint8Array(300_000);
  const messages = Array.from({ length: 40 }, (_, offset) => (
    { offset, timestampMs: 1, key: null, value, headers: [] }
  ));
  const batch = encodeBatch(messages, { leaderEpoch: 0, crc32c: crc32cByTables });
  // This batch is read as a unit, like a compressed one.
  await broker.openAppends().append("logs", batch);
  const clock = new RealClock();
  const { scheduler } = testBudgets(clock);
  for (const isBackward of [false, true]) {
    let reads = 0;
    const reader = new MergedReader({
      newWriter: () => new MessageWriter(),
      broker,
      isBackward,
      scheduler,
      topic: { name: "logs", topicId },
      places: new Map([[0, isBackward ? messages.length : 0]]),
      *filter() {
        yield;
        return ++reads > 0;
      },
      decompression: new DecompressionBudget(clock),
    });
    assert.equal((await reader.next())?.offset, isBackward ? messages.length - 1 : 0);
    assert.ok(reads <= 10, `${reads}`);
  }
});

Deno.test("MergedReader reports unreadable messages at their offsets", async () => {
  const { broker, topicId } = await topicOf([[[1, 2], [3, 4, 5], [6]]]);
  const fetch = broker.fetch.bind(broker);
  broker.fetch = async (...args) => {
    const found = await fetch(...args);
    const reader = new RecordReader(found.bytes);
    // The second batch is falsely marked as compressed.
    while (reader.next()) if (reader.positions === 3) found.bytes[reader.start + 22] = 1;
    return found;
  };
  const clock = new RealClock();
  const { scheduler } = testBudgets(clock);
  const placesOf = async (isBackward: boolean) => {
    const reader = new MergedReader({
      newWriter: () => new MessageWriter(),
      broker,
      isBackward,
      scheduler,
      topic: { name: "logs", topicId },
      filter: null,
      places: new Map([[0, isBackward ? 6 : 0]]),
      decompression: new DecompressionBudget(clock),
    });
    const places: string[] = [];
    while (true) {
      const read = await reader.next();
      if (read === null) break;
      const { found, offset, unreadable } = read;
      places.push(found ? `${offset}` : `${unreadable?.firstOffset}-${unreadable?.lastOffset}`);
    }
    return places;
  };
  assert.deepEqual(await placesOf(false), ["0", "1", "2-4", "5"]);
  assert.deepEqual(await placesOf(true), ["5", "2-4", "1", "0"]);
});

Deno.test("MergedReader.dropReadAhead() frees its buffers without skipping messages", async () => {
  const { broker, topicId } = await topicOf([[[1, 3, 5], [7]], [[2, 4], [6]]]);
  const clock = new RealClock();
  const { scheduler } = testBudgets(clock);
  const reader = new MergedReader({
    newWriter: () => new MessageWriter(),
    broker,
    isBackward: false,
    scheduler,
    topic: { name: "logs", topicId },
    filter: null,
    places: new Map([[0, 0], [1, 0]]),
    decompression: new DecompressionBudget(clock),
  });
  const times: number[] = [];
  while (true) {
    const read = await reader.next();
    if (read === null) break;
    times.push(Date.parse(jsonOf(read.found!).timestamp));
    reader.dropReadAhead();
  }
  assert.deepEqual(times, [1, 2, 3, 4, 5, 6, 7]);
});

Deno.test("MergedReader returns exactly the messages within its bounds, in both directions", async () => {
  const shared = await NODES.start();
  await fc.assert(
    fc.asyncProperty(
      TIMES,
      fc.nat(8),
      fc.nat(16),
      fc.boolean(),
      async (times, start, end, isBackward) => {
        const partitions = times.map((batches, index) =>
          batches.flat().map((_, at) => `${index}/${at}`)
        );
        const values = await readAll(await topicOf(times, shared), {
          isBackward,
          places: new Map(partitions.map(({ length }, index) => [index, isBackward ? length : 0])),
          bounds: new Map(
            partitions.map(({ length }, index) => [index, { start: Math.min(start, length), end }]),
          ),
        });
        assert.deepEqual(values.sort(), partitions.flatMap((all) => all.slice(start, end)).sort());
      },
    ),
  );
});

/** Returns a forward reader of partition 0 from offset 0. */
function readerOf(
  { broker, topicId }: Awaited<ReturnType<typeof topicOf>>,
  options: Partial<ReaderOptions> = {},
): MergedReader {
  const clock = new RealClock();
  return new MergedReader({
    newWriter: () => new MessageWriter(),
    broker,
    topic: { name: "logs", topicId },
    places: new Map([[0, 0]]),
    isBackward: false,
    filter: null,
    scheduler: testBudgets(clock).scheduler,
    decompression: new DecompressionBudget(clock),
    ...options,
  });
}

Deno.test("MergedReader returns or reports each offset exactly once, whenever it is trimmed", async () => {
  const step = fc.record({ trimBy: fc.nat(6), reads: fc.nat(4), drops: fc.boolean() });
  // With a limit of 1 byte, every message is large, and is read again when it is returned.
  const aheadBytes = fc.constantFrom(1, 1e6);
  const shared = await NODES.start();
  await fc.assert(
    fc.asyncProperty(TIMES, fc.array(step), aheadBytes, async (times, steps, bytes) => {
      const topic = await topicOf(times, shared);
      const places = new Map(times.map((_, index) => [index, 0]));
      const reader = readerOf(topic, { places, aheadBytesMax: () => bytes });
      const ends = times.map((batches) => batches.flat().length);
      const seen = times.map(() => 0);
      const readNext = async () => {
        const read = await reader.next();
        if (read?.found) assert.equal(read.offset, seen[jsonOf(read.found).partition]!++);
        if (read?.trimmed) {
          const { firstOffset, logStartOffset, partition } = read.trimmed;
          assert.equal(firstOffset, seen[partition]);
          seen[partition] = logStartOffset;
        }
        assert.deepEqual([...reader.places.values()], seen, "the cursor is at what was returned");
        return read !== null;
      };
      for (const [at, { drops, reads, trimBy }] of steps.entries()) {
        const index = at % times.length;
        const name = partitionName("logs", index);
        const offset = await topic.broker.logStartOffset(name) + trimBy;
        await topic.broker.deleteRecords(name, Math.min(offset, ends[index]!));
        if (drops) reader.dropReadAhead();
        for (let i = 0; i < reads; i++) await readNext();
      }
      while (await readNext());
      assert.deepEqual(seen, ends);
    }),
  );
});

Deno.test("MergedReader skips nothing if the leader knows of a trim before this node", async () => {
  const topic = await topicOf([[[1, 2, 3]]]);
  topic.broker.fetch = () => Promise.reject(new OffsetOutOfRangeError("below the log start"));
  const reader = readerOf(topic);
  await assert.rejects(reader.next(), UnavailableError);
  assert.equal(reader.places.get(0), 0);
});
