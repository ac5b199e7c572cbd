import assert from "node:assert/strict";
import {
  type Message,
  PartitionLostError,
  type ReceivedMessage,
  type WalrusClient,
} from "../../../client/mod.ts";
import type { GroupDetails } from "../../../server/protocols/http/api.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { clientCluster, valuesOf } from "./client_cluster.ts";

const GROUP = { group: "g", autoCommit: true } as const;
const MANUAL = { ...GROUP, autoCommit: false } as const;

const numbers = (count: number) => Array.from({ length: count }, (_, i) => `${i}`);
const committed = async (client: WalrusClient) =>
  (await client.offsets("t", { group: "g" })).map(({ committedOffset }) => committedOffset);

Deno.test("batches() yields a full batch at once, and the rest after maxWaitMs", () =>
  clientCluster({ settings: "partitions=2" }, async ({ client, clock }) => {
    for (const name of ["t/0", "t/1"]) await client.produce(name, numbers(6));
    const startMs = clock.nowMs();
    const seen = [];
    for await (const batch of client.batches("t", { ...GROUP, maxMessages: 5, maxWaitMs: 7000 })) {
      if (seen.push([batch.length, Math.floor((clock.nowMs() - startMs) / 1000)]) === 3) break;
    }
    assert.deepEqual(seen, [[5, 0], [5, 0], [2, 7]]);
  }));

Deno.test("batches() commits neither the current batch nor one that is filling", () =>
  clientCluster({}, async ({ client, clock }) => {
    await client.produce("t", numbers(10));
    await client.transaction((transaction) => transaction.put("t", "before a marker"));
    const stop = new AbortController();
    const options = { ...GROUP, maxMessages: 4, maxWaitMs: 60_000, signal: stop.signal };
    clock.after(20_000, () => stop.abort());
    for await (const batch of client.batches("t", options)) {
      const [message] = batch.splice(0);
      await sleep(clock, 3000);
      assert.deepEqual(await committed(client), [message!.offset]);
      await assert.rejects(
        client.transaction(() => {}, { message: message! }),
        /whole current batch/,
      );
    }
    assert.deepEqual(await committed(client), [8]);
  }));

Deno.test("A transaction commits a batch of several partitions together with its output", () =>
  clientCluster({ settings: "partitions=2" }, async ({ client }) => {
    await client.createTopic("out");
    for (const name of ["t/0", "t/1"]) await client.produce(name, numbers(6));
    const copy = (messages: ReceivedMessage[]) =>
      client.transaction((transaction) => {
        for (const { partition, offset } of messages) {
          transaction.put("out", `${partition}@${offset}`);
        }
      }, { messages });
    const options = { ...GROUP, maxMessages: 8, maxWaitMs: 1000 };
    for await (const messages of client.batches("t", options)) {
      await assert.rejects(copy(messages.slice(1)), /whole current batch/);
      const reading = client.transaction((transaction) => transaction.read("t"), { messages });
      await assert.rejects(reading, /raise maxMessages/);
      await copy(messages);
      assert.deepEqual((await committed(client)).toSorted(), [2, 6]);
      break; // Without the transaction, this batch would be delivered again.
    }
    for await (const messages of client.batches("t", { ...options, follow: false })) {
      await copy(messages);
    }
    const copied = await Array.fromAsync(client.tail("out", { from: "earliest", follow: false }));
    const expected = [0, 1].flatMap((partition) => numbers(6).map((at) => `${partition}@${at}`));
    assert.deepEqual(copied.map((message) => message.text()).toSorted(), expected);
  }));

for (const name of ["t", "t/0"]) {
  Deno.test(`A commit by a handler ends the automatic commits of ${name}, and is reported`, () =>
    clientCluster({}, async ({ client, clock }) => {
      await client.produce("t", numbers(10));
      const errors: Error[] = [];
      const options = { group: "g", follow: false, onError: (error: Error) => errors.push(error) };
      await client.tail(name, options).each(async ({ offset }) => {
        if (offset === 2) await client.commit(name, 3, { group: "g" });
        if (offset === 8) await sleep(clock, 3000);
      });
      await sleep(clock, 10_000);
      assert.deepEqual(await committed(client), [3]);
      assert.match(errors.join(), /^ClientError: .* Set autoCommit: false.$/);
    }));
}

Deno.test("commit() skips a partition that has moved, which is delivered again on its return", () =>
  clientCluster({ settings: "partitions=2" }, async ({ client, clock }) => {
    for (const name of ["t/0", "t/1"]) await client.produce(name, numbers(3));
    const errors: Error[] = [];
    const first = client.tail("t", { ...MANUAL, onError: (error) => errors.push(error) });
    const buffer: Message[] = [];
    const loop = Array.fromAsync(first, (message) => buffer.push(message));
    await sleep(clock, 3000);
    for await (const _ of client.tail("t", MANUAL)) {
      assert.equal(await first.commit(buffer.splice(0)), false);
      break;
    }
    assert.ok(errors[0] instanceof PartitionLostError);
    assert.deepEqual((await committed(client)).sort(), [0, 3]);
    await sleep(clock, 3000);
    assert.deepEqual(valuesOf(buffer), numbers(3));
    const closed = client.close();
    await loop;
    await sleep(clock, 2000);
    assert.equal(await first.commit(buffer), true);
    await closed;
  }));

Deno.test("commit() works long after the loop, and has a time that survives a restart", () =>
  clientCluster({}, async ({ client, clock, machines }) => {
    await client.produce("t", numbers(3));
    const loop = client.tail("t", { ...MANUAL, follow: false });
    const all = await Array.fromAsync(loop);
    await sleep(clock, 20_000);
    assert.deepEqual(await committed(client), [0]);
    assert.equal(await loop.commit(all), true);
    const committedMs = clock.wallMs();
    for (let start = 0; start < 2; start++) {
      const { committedTime, lag } = await client.http<GroupDetails>("GET /v1/groups/g");
      assert.equal(lag, 0);
      assert.ok(Math.abs(Date.parse(committedTime!) - committedMs) < 5000, `${committedTime}`);
      machines[0]!.kill();
      machines[0]!.start();
      await sleep(clock, 20_000);
    }
  }));

for (const seed of testSeeds(4)) {
  for (const autoCommit of [true, false]) {
    Deno.test(`Failing and replaced sinks lose nothing (autoCommit ${autoCommit}, seed ${seed})`, () =>
      clientCluster({ nodes: 3, settings: "partitions=6" }, async (cluster) => {
        const { client, clock } = cluster;
        const random = new SeededRandom(seed);
        const values = numbers(3000);
        await client.produceMany("t", values.map((value) => ({ key: value, value })));
        const stored: Message[] = [];
        const failure = new Error("the insert failed");
        const runSink = async () => {
          await using sink = await cluster.connectClient("sink");
          clock.after(random.between(500, 8000), () => sink.close());
          const maxMessages = Math.ceil(random.between(1, 80));
          const limits = { maxMessages, maxWaitMs: random.between(0, 2000) };
          const loop = sink.batches("t", { ...GROUP, ...limits, autoCommit, onError() {} });
          const buffer: Message[] = [];
          for await (const batch of loop) {
            buffer.push(...batch);
            await sleep(clock, random.between(0, 1500));
            if (random.chance(0.1)) throw failure;
            if (!autoCommit && random.chance(0.3)) continue;
            const rows = buffer.splice(0);
            stored.push(...rows);
            if (!autoCommit) await loop.commit(rows);
          }
        };
        await Promise.all([1, 2, 3].map(async () => {
          for (let run = 0; run < 5; run++) {
            await runSink().catch((error) => assert.equal(error, failure));
          }
        }));
        assert.ok(stored.length > 0);
        stored.push(...await Array.fromAsync(client.tail("t", { ...GROUP, follow: false })));
        const seen = autoCommit ? valuesOf(stored) : [...new Set(valuesOf(stored))];
        assert.deepEqual(seen.sort(), values.sort());
      }));
  }
}

Deno.test("throw() ends a loop that waits for messages, as a destroyed stream requires", () =>
  clientCluster({}, async ({ client, clock }) => {
    await client.createTopic("idle");
    const loop = client.tail("idle", MANUAL);
    const next = loop.next();
    await sleep(clock, 2000);
    const thrown = loop.throw(new Error("insert failed"));
    await assert.rejects(Promise.race([thrown, sleep(clock, 10_000)]), /insert failed/);
    assert.ok((await next).done);
  }));
