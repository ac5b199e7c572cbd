import assert from "node:assert/strict";
import fc from "fast-check";
import { ResponseWriter } from "../../../client/wire/mod.ts";
import {
  DiskFullError,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../../../storage/mod.ts";
import { parsePartitionName, partitionName } from "../../metadata/mod.ts";
import type { ValueAppend } from "../../partitions/mod.ts";
import { type Appender, ValueAppends } from "./value_appends.ts";

const bytesOf = (text: string) => new TextEncoder().encode(text);

function batchOf(values: readonly string[]): RecordBatch {
  const records = new RecordBatchBuilder();
  for (const value of values) records.add(bytesOf(value));
  return records;
}

function valuesOf({ bytes }: RecordBatch): string[] {
  const reader = new RecordReader(bytes);
  const values: string[] = [];
  while (reader.next()) values.push(new TextDecoder().decode(reader.payload()));
  return values;
}

/** Takes short appends only for the topics `a` and `b`. The disk for `full` is full. */
class FakeAppender implements Appender {
  readonly taken: Map<string, string[]> = new Map();
  readonly #full: string;

  constructor(full = "") {
    this.#full = full;
  }

  append(topic: string, batch: RecordBatch): Promise<number> {
    if (topic === this.#full) return Promise.reject(new DiskFullError("no room"));
    const known = this.taken.get(topic) ?? [];
    this.taken.set(topic, [...known, ...valuesOf(batch)]);
    return Promise.resolve(100 + known.length);
  }

  appendNow(topic: string, append: ValueAppend): boolean {
    if (topic > "b") return false;
    const records = new RecordBatchBuilder();
    append.addTo(records);
    assert.ok(records.lengthBytes <= append.lengthBytes);
    assert.equal(append.count, records.count);
    this.append(partitionName(topic, append.index), records).then(
      (offset) => append.resolve(offset),
      (error) => append.reject(error),
    );
    return true;
  }
}

/** Requests as they are in the read buffer: `APPEND` with several values, `PUT` with one. */
interface Sent {
  topic: string;
  values: string[];
  isPut: boolean;
}

function add(appends: ValueAppends, { topic, values, isPut }: Sent): void {
  const content = isPut ? bytesOf(values[0]!) : batchOf(values).bytes;
  const bytes = new Uint8Array(content.length + 20);
  bytes.set(content, 7);
  const end = 7 + content.length;
  const key = parsePartitionName(topic);
  appends.add(key.topic, key.index, { bytes, start: 7, end, entries: isPut ? 0 : values.length });
}

async function responsesTo(appends: ValueAppends, appender: Appender): Promise<string> {
  const writer = new ResponseWriter();
  await appends.finish(appender, { writer });
  return new TextDecoder().decode(writer.bytes);
}

Deno.test("ValueAppends appends each topic's entries in order, and answers each request", async () => {
  const sent = fc.record({
    topic: fc.constantFrom("a", "a/1", "b", "b/1", "c", "d", "d/2"),
    values: fc.array(fc.string({ maxLength: 20 }), { minLength: 1, maxLength: 3 }),
    isPut: fc.boolean(),
  });
  const batches = fc.array(fc.array(sent, { minLength: 1, maxLength: 12 }), { maxLength: 4 });
  await fc.assert(
    fc.asyncProperty(batches, fc.constantFrom("", "a", "d"), async (batches, full) => {
      const appends = new ValueAppends();
      for (const requests of batches) {
        const appender = new FakeAppender(full);
        const expected = new ResponseWriter();
        const topics = new Map<string, string[]>();
        for (const request of requests) {
          add(appends, request);
          const known = topics.get(request.topic) ?? [];
          topics.set(request.topic, known);
          const first = known.length;
          known.push(...request.isPut ? request.values.slice(0, 1) : request.values);
          if (request.topic === full) expected.error("disk full: no room");
          else if (request.isPut) expected.ok();
          else expected.okText(String(100 + first));
        }
        const responses = await responsesTo(appends, appender);
        assert.equal(responses, new TextDecoder().decode(expected.bytes));
        for (const [topic, values] of topics) {
          assert.deepEqual(appender.taken.get(topic), topic === full ? undefined : values);
        }
        assert.equal(appends.isEmpty, true);
      }
    }),
  );
});

Deno.test("ValueAppends makes one append of what a partition gets, so that it stays in order", async () => {
  const appends = new ValueAppends();
  const values = ["a", "b".repeat(20_000), "c"];
  for (const value of values) add(appends, { topic: "a", values: [value], isPut: true });
  const taken: string[][] = [];
  const appendNow = (_partition: string, append: ValueAppend) => {
    const records = new RecordBatchBuilder();
    append.addTo(records);
    taken.push(valuesOf(records));
    append.resolve(0);
    return true;
  };
  await responsesTo(appends, { append: () => Promise.resolve(0), appendNow });
  assert.deepEqual(taken, [values]);
});
