/** An application sends a job once, finds it by its key, and cancels it. */

import assert from "node:assert/strict";
import { partitionOfKey, TopicRecreatedError, WalrusClient } from "../client/mod.ts";
import { until } from "./cluster/mod.ts";
import { LONG_TIMEOUT } from "./helpers/client/mod.ts";
import { startTestNode } from "./helpers/test_node.ts";

const REMINDER = { key: "order 17", value: { to: "ada" }, delayMs: 86_400_000 };

function test(name: string, work: (client: WalrusClient, other: WalrusClient) => Promise<void>) {
  Deno.test(name, async () => {
    await using node = await startTestNode();
    await using client = await WalrusClient.connect(node.address, LONG_TIMEOUT);
    await using other = await WalrusClient.connect(node.address, LONG_TIMEOUT);
    await client.createTopic("t", { partitions: 3 });
    await work(client, other);
  });
}

const jobsOf = (client: WalrusClient) => Array.fromAsync(client.queue("t", "q").jobs());

test("produce() with an idempotency key stores a delayed job once", async (client, other) => {
  const options = { idempotencyKey: "remind Zoë\n17 %" };
  const first = await client.produce("t", REMINDER, options);
  await assert.rejects(
    other.produce("t", { ...REMINDER, delayMs: 1 }, options),
    { code: "idempotencyKeyReused" },
  );
  await client.alterTopic("t", { partitions: 7 });
  assert.deepEqual(await other.produce("t", REMINDER, options), first);
  const [job, second] = await jobsOf(client);
  assert.deepEqual([job!.state, job!.json(), second], ["delayed", REMINDER.value, undefined]);
  assert.equal(job!.dueMs, job!.timestampMs! + REMINDER.delayMs);
});

test("produce() with an idempotency key keeps an array in one partition", async (client) => {
  const messages = ["a", "b", "c"];
  for (const idempotencyKey of "abcdef") {
    const { offset, partition } = await client.produce("t", messages, { idempotencyKey });
    const fetched = await client.fetch(`t/${partition}`, offset);
    assert.deepEqual(fetched.messages.map((each) => each.text()), ["a", "b", "c"]);
  }
  // After the topic has grown, a repeated call would choose another partition for these.
  const mixed = ["a", { key: "k", value: "b" }];
  await assert.rejects(client.produce("t", mixed, { idempotencyKey: "x" }), /the same key/);
  await client.produce("t/1", mixed, { idempotencyKey: "x" });
});

test(
  "A transaction with an idempotency key commits once, and has positions",
  async (client, other) => {
    const [first, second] = await Array.fromAsync(
      [client, other],
      (each) =>
        each.transaction((transaction) => {
          transaction.put("t", REMINDER);
          return transaction;
        }, { idempotencyKey: "request 1" }),
    );
    assert.deepEqual(first!.positions, second!.positions);
    const [job, duplicate] = await jobsOf(client);
    assert.equal(duplicate, undefined);
    const { offset, partition, topicId } = job!;
    assert.deepEqual(first!.positions, [{ topic: "t", topicId, partition, offset, count: 1 }]);
  },
);

test("cancel() and runNow() report the outcome of each job with a key", async (client) => {
  const queue = client.queue("t", "q", { follow: false });
  await queue.create();
  await client.produceMany("t", [REMINDER, REMINDER, { ...REMINDER, key: "order 18" }]);
  assert.partialDeepStrictEqual(await queue.counts(), { available: 0, delayed: 3 });
  const codes = async (call: Promise<{ code: string }[]>) => (await call).map(({ code }) => code);
  assert.deepEqual(await codes(queue.cancel({ key: "order 17" })), ["done", "done"]);
  assert.deepEqual(await codes(queue.cancel({ key: "order 17" })), ["cancelled", "cancelled"]);
  assert.deepEqual(await codes(queue.cancel({ key: "order 1" })), []);
  assert.deepEqual(await codes(queue.runNow({ key: "order 18" })), ["done"]);
  await queue.each((job) => job.reject("no"));
  const letter = (await queue.deadLetters({ key: "order 18", waitMs: 60_000 }).next()).value!;
  const message = await queue.readDeadLetter(letter);
  assert.deepEqual([message.keyText(), message.json()], ["order 18", REMINDER.value]);
  assert.deepEqual(await Array.fromAsync(queue.deadLetters({ key: "order 17" })), []);
});

test("A key selects no job whose key is another encoding of its text", async (client) => {
  const queue = client.queue("t", "q", { follow: false });
  const keys = ["1234", "825373492", "A", "0x41", "", "0x", Uint8Array.of(255), "0xff"];
  for (const key of keys) await client.produce("t/0", { ...REMINDER, key });
  for (const [offset, key] of keys.entries()) {
    const outcomes = await queue.runNow({ key, partition: 0 });
    assert.deepEqual(outcomes.map((each) => each.offset), [offset]);
  }
  await queue.each((job) => job.reject("no"));
  await until("all are written", async () => (await queue.counts()).deadLetters === keys.length);
  for (const [offset, key] of keys.entries()) {
    const letters = await Array.fromAsync(queue.deadLetters({ key }));
    assert.deepEqual(letters.map((each) => each.offset), [offset]);
  }
});

test("A stored position can't cancel a job of a re-created topic", async (client) => {
  const position = JSON.parse(JSON.stringify(await client.produce("t", REMINDER)));
  await client.deleteTopic("t");
  await client.createTopic("t", { partitions: 3 });
  await client.produce("t", REMINDER);
  for (const jobs of [position, [position]]) {
    await assert.rejects(client.queue("t", "q").cancel(jobs), TopicRecreatedError);
  }
  assert.deepEqual((await jobsOf(client)).map(({ state }) => state), ["delayed"]);
});

test("cancel() by key finds its job while transactions keep opening", async (client, other) => {
  let isDone = false;
  const writers = Array.from({ length: 4 }, async () => {
    while (!isDone) await other.transaction((each) => each.put("t", { key: "k", value: "" }));
  });
  const partition = partitionOfKey(Buffer.from("k"), 3);
  try {
    for (const key of "abcdefghij") {
      await client.produce(`t/${partition}`, { ...REMINDER, key });
      const outcomes = await client.queue("t", "q").cancel({ key, partition });
      assert.deepEqual(outcomes.map(({ code }) => code), ["done"]);
    }
    const counts = () => client.queue("t", "q").counts();
    await until("counts() has the hidden jobs", async () => (await counts()).behindTransaction > 0);
  } finally {
    isDone = true;
    await Promise.all(writers);
  }
});

test("A seek forward is refused if it could replay a forgotten cancel", async (client) => {
  const queue = client.queue("t", "q");
  const positions = await client.produceMany("t/0", Array(600).fill(REMINDER));
  await queue.create();
  await until("the queue has read them", async () => (await queue.counts()).delayed === 600);
  await queue.cancel(positions.slice(10));
  for (const dryRun of [true, false]) {
    const refusal = { code: "conflict", message: /from offset 88 on/ };
    await assert.rejects(queue.seek(5, { partition: 0, dryRun }), refusal);
  }
  await queue.seek(88, { partition: 0 });
  assert.deepEqual(await jobsOf(client), []);
});

test("A repeated transaction's positions name no job of a re-created topic", async (client) => {
  const schedule = () =>
    client.transaction((transaction) => {
      transaction.put("t/0", REMINDER);
      return transaction;
    }, { idempotencyKey: "request 1" });
  await schedule();
  await client.deleteTopic("t");
  await client.createTopic("t");
  await client.produce("t/0", REMINDER);
  const { positions } = await schedule();
  await assert.rejects(client.queue("t", "q").cancel(positions![0]!), TopicRecreatedError);
  assert.equal((await jobsOf(client)).length, 1);
});

test("cancel() takes all jobs of a transaction's position", async (client) => {
  const queue = client.queue("t", "q");
  const { positions } = await client.transaction((transaction) => {
    for (const _ of "abc") transaction.put("t", REMINDER);
    return transaction;
  });
  await assert.rejects(queue.cancel(positions![0]!), /has 3 jobs: pass it in an array/);
  const outcomes = await queue.cancel(positions!);
  assert.deepEqual(outcomes.map(({ code }) => code), ["done", "done", "done"]);
  assert.deepEqual(await jobsOf(client), []);
});

test("A seek forward keeps the cancels of a partition that it doesn't move", async (client) => {
  const queue = client.queue("t", "q");
  const timestampMs = Date.now() - 60_000;
  await client.produce("t/0", { ...REMINDER, timestampMs: timestampMs - 1 });
  const [, second] = await client.produceMany("t/1", [REMINDER, REMINDER]);
  await queue.cancel(second!);
  await queue.seek(new Date(timestampMs));
  assert.deepEqual((await jobsOf(client)).map((job) => [job.partition, job.offset]), [[1, 0]]);
  await queue.seek("earliest");
  assert.equal((await jobsOf(client)).length, 3);
});

test("cancel() finds a key outside the partitions that it hashes to", async (client) => {
  await client.alterTopic("t", { partitions: 8 });
  for (let partition = 0; partition < 8; partition++) {
    await client.produce(`t/${partition}`, { ...REMINDER, key: `order ${partition}` });
    const outcomes = await client.queue("t", "q").cancel({ key: `order ${partition}` });
    assert.deepEqual(outcomes.map((each) => [each.partition, each.code]), [[partition, "done"]]);
  }
});
