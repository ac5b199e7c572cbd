import assert from "node:assert/strict";
import {
  ForbiddenError,
  OutcomeUnknownError,
  PositionMovedError,
  UnavailableError,
} from "./errors.ts";
import { runTransaction, type TransactionParts } from "./transaction.ts";

/** A cluster with two partitions of one message each. `errors`: what the commits get, in turn. */
function clusterWith(errors: Error[], more: Partial<TransactionParts> = {}) {
  const sent: { key: string; body: unknown }[] = [];
  let ids = 0;
  const parts: TransactionParts = {
    newId: () => `key ${++ids}`,
    partitions: () =>
      Promise.resolve([0, 1].map((partition) => ({ partition, first: 4, next: 5, topicId: "id" }))),
    // Partition 0 was trimmed behind the group's position. In partition 1 it has none.
    place: (name) =>
      Promise.resolve(name === "in/0" ? { offset: 4, savedOffset: 2, topicId: "id" } : null),
    fetch: (_, offset) => {
      const message = { partition: 0, offset, timestampMs: 0, key: null, headers: [], value: null };
      return Promise.resolve({ messages: [message], nextOffset: offset + 1, topicId: "id" });
    },
    commit: (body, { key }) => {
      sent.push({ key, body });
      return errors.length === 0 ? Promise.resolve() : Promise.reject(errors.shift());
    },
    pause: () => Promise.resolve(),
    ...more,
  };
  const put = () => runTransaction(parts, (transaction) => transaction.put("out", "x"), {});
  return { parts, put, sent, keys: () => sent.map(({ key }) => key) };
}

Deno.test("runTransaction() names the position that is stored, and reads nothing twice", async () => {
  const { parts, sent } = clusterWith([]);
  const counts = await runTransaction(parts, async (transaction) => {
    transaction.put("out/1", Uint8Array.of(255));
    const reads = await Promise.all([transaction.read("in"), transaction.read("in")]);
    return reads.map(({ length }) => length);
  }, { group: "g" });
  assert.deepEqual(counts, [2, 0]);
  const place = { topic: "in", topicId: "id", to: 5 };
  const positions = [{ ...place, partition: 0, from: 2 }, { ...place, partition: 1, from: null }];
  assert.deepEqual(sent[0]!.body, {
    messages: [{ topic: "out", partition: 1, key: null, value: { base64: "/w==" }, headers: [] }],
    group: { name: "g", positions },
  });
});

Deno.test("runTransaction() moves no position of a read that has failed", async () => {
  const { fetch } = clusterWith([]).parts;
  const { parts, sent } = clusterWith([], {
    fetch: (name, ...more) => name === "in/1" ? Promise.reject(new Error()) : fetch(name, ...more),
  });
  await runTransaction(parts, (each) => each.read("in").catch(() => {}), { group: "g" });
  assert.deepEqual(sent, []);
});

Deno.test("runTransaction() repeats a request with its key, and the work with a new one", async () => {
  const errors = [new OutcomeUnknownError(), new UnavailableError(), new PositionMovedError()];
  const { keys, put } = clusterWith(errors);
  await put();
  assert.deepEqual(keys(), ["key 1", "key 1", "key 1", "key 2"]);
});

Deno.test("runTransaction() never says that nothing was done after an answer was lost", async () => {
  await assert.rejects(clusterWith([new ForbiddenError()]).put(), ForbiddenError);
  for (const later of [new ForbiddenError(), new UnavailableError()]) {
    const errors = [new OutcomeUnknownError(), ...Array.from({ length: 99 }, () => later)];
    await assert.rejects(clusterWith(errors).put(), OutcomeUnknownError);
  }
});

Deno.test("runTransaction() gives up if others always come first", async () => {
  const { put, sent } = clusterWith(Array.from({ length: 99 }, () => new PositionMovedError()));
  await assert.rejects(put(), PositionMovedError);
  assert.equal(sent.length, 10);
});

Deno.test("runTransaction() reads no more long messages than one commit can copy", async () => {
  const value = new Uint8Array(13e6);
  const { parts } = clusterWith([], {
    fetch: (name, offset) => {
      const partition = Number(name.at(-1)), timestampMs = 10 - partition;
      const message = { partition, offset, timestampMs, key: null, headers: [], value };
      return Promise.resolve({ messages: [message], nextOffset: offset + 1, topicId: "id" });
    },
  });
  const reads = await runTransaction(
    parts,
    async (each) => [await each.read("in"), await each.read("in")],
    { group: "g" },
  );
  assert.deepEqual(reads.map((read) => read.map(({ partition }) => partition)), [[1], [0]]);
});
