import assert from "node:assert/strict";
import {
  ForbiddenError,
  OffsetMismatchError,
  OutcomeUnknownError,
  UnavailableError,
} from "../common/errors.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import type { Message } from "../common/message_types.ts";
import { runTransaction, type TransactionDeps } from "./transaction.ts";
import { ReceivedMessage } from "../common/received_message.ts";

type Fetch = TransactionDeps["consumer"]["fetch"];

/** A fetch result with one message. */
function fetched(offset: number, more: Partial<Message> = {}): ReturnType<Fetch> {
  const message = { partition: 0, offset, timestampMs: 0, key: null, headers: [], value: null };
  const messages = [new ReceivedMessage({ ...message, ...more })];
  return Promise.resolve({
    messages,
    unreadable: [],
    nextOffset: offset + 1,
    topicId: "id",
    partitionCount: 2,
  });
}

/**
 * A cluster with two partitions of one message each. `errors` are the results of successive
 * commits.
 */
function clusterWith(errors: Error[], fetch: Fetch = (_, offset) => fetched(offset)) {
  const sent: { key: string | null; body: unknown }[] = [];
  const clock = new SimClock();
  const range = { logStartOffset: 4, lastStableOffset: 5, topicId: "id" };
  // Partition 0 was trimmed past the group's committed offset. Partition 1 has no committed offset.
  const offsets = [2, null].map((committedOffset, partition) => ({
    partition,
    committedOffset,
    ...range,
  }));
  let ids = 0;
  const parts: TransactionDeps = {
    newId: () => `key ${++ids}`,
    consumer: {
      fetch,
      offsets: () => Promise.resolve(offsets),
      poll: () => Promise.reject(new Error("unexpected poll")),
    },
    clock,
    commit: (body, { key }) => {
      sent.push({ key, body });
      return errors.length === 0
        ? Promise.resolve({ appended: [] })
        : Promise.reject(errors.shift());
    },
  };
  const put = () =>
    clock.settle(runTransaction(parts, (transaction) => transaction.put("out", "x"), {}));
  return { parts, put, sent, keys: () => sent.map(({ key }) => key) };
}

Deno.test("runTransaction() sends the committed offset that it expects, and reads nothing twice", async () => {
  const { parts, sent } = clusterWith([]);
  const errors: Error[] = [];
  const counts = await runTransaction(parts, async (transaction) => {
    transaction.put("out/1", Uint8Array.of(255));
    const reads = await Promise.all([transaction.read("in"), transaction.read("in")]);
    return reads.map(({ length }) => length);
  }, { group: "g", onError: (error) => errors.push(error) });
  assert.match(errors.join(), /Offsets 2 to 3 of in\/0 were deleted/);
  assert.deepEqual(counts, [2, 0]);
  const place = { topic: "in", topicId: "id", to: 5 };
  const positions = [{ ...place, partition: 0, from: 2 }, { ...place, partition: 1, from: null }];
  assert.deepEqual(sent[0]!.body, {
    messages: [{ topic: "out", partition: 1, key: null, value: { base64: "/w==" }, headers: [] }],
    group: { name: "g", offsets: positions },
  });
});

Deno.test("runTransaction() commits no offset for a failed read", async () => {
  const { parts, sent } = clusterWith(
    [],
    (name, offset) => name === "in/1" ? Promise.reject(new Error()) : fetched(offset),
  );
  await runTransaction(parts, (each) => each.read("in").catch(() => {}), {
    group: "g",
    onError() {},
  });
  assert.deepEqual(sent, []);
});

Deno.test("runTransaction() retries a request with the same key, and reruns the work with a new key", async () => {
  const errors = [new OutcomeUnknownError(), new UnavailableError(), new OffsetMismatchError()];
  const { keys, put } = clusterWith(errors);
  await put();
  assert.deepEqual(keys(), ["key 1", "key 1", "key 1", "key 2"]);
});

Deno.test("runTransaction() never reports a definite failure after a response was lost", async () => {
  await assert.rejects(clusterWith([new ForbiddenError()]).put(), ForbiddenError);
  for (const later of [new ForbiddenError(), new UnavailableError()]) {
    const errors = [new OutcomeUnknownError(), ...Array.from({ length: 99 }, () => later)];
    await assert.rejects(clusterWith(errors).put(), OutcomeUnknownError);
  }
});

Deno.test("runTransaction() fails after repeated conflicts", async () => {
  const { put, sent } = clusterWith(Array.from({ length: 99 }, () => new OffsetMismatchError()));
  await assert.rejects(put(), OffsetMismatchError);
  assert.equal(sent.length, 10);
});

Deno.test("runTransaction() reads only as many large messages as fit in one commit", async () => {
  const value = new Uint8Array(13e6);
  const { parts } = clusterWith([], (name, offset) => {
    const partition = Number(name.at(-1));
    return fetched(offset, { partition, timestampMs: 10 - partition, value });
  });
  const reads = await runTransaction(
    parts,
    async (each) => [await each.read("in"), await each.read("in")],
    { group: "g", onError() {} },
  );
  assert.deepEqual(reads.map((read) => read.map(({ partition }) => partition)), [[1], [0]]);
});
