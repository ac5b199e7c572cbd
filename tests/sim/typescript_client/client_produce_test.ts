import assert from "node:assert/strict";
import {
  InvalidRequestError,
  OutcomeUnknownError,
  ServerError,
  UnknownTopicError,
} from "../../../client/common/errors.ts";
import { ReceivedMessage, WalrusClient } from "../../../client/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { clientCluster, isProduce, valuesOf, WAYS } from "./client_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";
import { CLIENT_PORT } from "../machine.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { SeededRandom } from "../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const stored = async (client: WalrusClient) =>
  valuesOf(await Array.fromAsync(client.tail("t", { from: "earliest", follow: false })));

Deno.test("produce() batches calls, preserves their order, and returns the offset of each", () =>
  clientCluster({}, async ({ client, requests }) => {
    const places = await Promise.all(
      [["a", "b"], "c", ["d"]].map((each) => client.produce("t", each)),
    );
    assert.deepEqual(places.map(({ offset }) => offset), [0, 2, 3]);
    assert.equal(requests.filter(isProduce).length, 1);
    assert.deepEqual(await stored(client), ["a", "b", "c", "d"]);
    await assert.rejects(client.produce("t", []), InvalidRequestError);
    await assert.rejects(client.produce("t", new Uint8Array(20e6)), /limit/);
    await assert.rejects(client.produce("nobody", "x"), UnknownTopicError);
    await assert.rejects(client.produce("t/1", "x"), UnknownTopicError);
  }));

Deno.test("produce() preserves keys, headers and timestamps, and partitions keys as Kafka does", () =>
  clientCluster({ settings: "partitions=4" }, async ({ client }) => {
    const headers = [{ name: "é", value: bytes("x") }, { name: "é", value: null }];
    const message = { timestampMs: 7, key: bytes("anna"), headers, value: null };
    const place = await client.produce("t", message);
    assert.partialDeepStrictEqual(place, { partition: 3, offset: 0 });
    assert.deepEqual((await client.fetch("t/3", 0)).messages, [
      new ReceivedMessage({ ...place, ...message }),
    ]);
    await assert.rejects(
      client.produce("t", [message, { key: "foobar", value: "" }]),
      /use produceMany/,
    );
    for (let i = 0; i < 4; i++) await client.produce("t", new Uint8Array(20_000));
    assert.deepEqual((await client.offsets("t")).map(({ lastStableOffset }) => lastStableOffset), [
      1,
      1,
      1,
      2,
    ]);
  }));

for (const way of WAYS) {
  Deno.test(`produce() stores a batch only once if its responses are lost (${way})`, () =>
    clientCluster({ way }, async ({ client, faults, requests }) => {
      faults.isLost = (line) => isProduce(line) && requests.filter(isProduce).length <= 3;
      assert.equal((await client.produce("t", ["a", "b"])).offset, 0);
      assert.equal(requests.filter(isProduce).length, 4);
      assert.deepEqual(await stored(client), ["a", "b"]);
    }));
}

for (const way of WAYS) {
  Deno.test(`produce() does not mistake a new batch for a duplicate of an abandoned one (${way})`, () =>
    clientCluster({ way, timeoutMs: 2000 }, async ({ client, faults }) => {
      faults.isLost = isProduce;
      await assert.rejects(client.produce("t", "in doubt"), OutcomeUnknownError);
      faults.isLost = () => false;
      assert.equal((await client.produce("t", "next")).offset, 1);
      assert.deepEqual(await stored(client), ["in doubt", "next"]);
    }));
}

Deno.test("produce() fails only the rejected call of a batch", () =>
  clientCluster({ settings: "cleanup.policy=compact" }, async ({ client }) => {
    const calls = ["a", null, "c"].map((key) => client.produce("t", { key, value: `${key}` }));
    await assert.rejects(calls[1]!, ServerError);
    await Promise.allSettled(calls);
    assert.deepEqual(await stored(client), ["a", "c"]);
  }));

Deno.test("produce() and tail() neither lose nor duplicate messages while each node is killed", () =>
  clientCluster({ nodes: 3, timeoutMs: 60_000 }, async ({ client, clock, machines }) => {
    const sent: string[] = [];
    const calls: Promise<unknown>[] = [];
    const read: string[] = [];
    const reading = (async () => {
      for await (const message of client.tail("t", { from: "earliest" })) {
        if (read.push(...valuesOf([message])) && read.at(-1) === "last") return;
      }
    })();
    for (const machine of machines) {
      for (let i = 0; i < 20; i++, await sleep(clock, 1)) {
        sent.push(`${calls.length}`);
        calls.push(client.produce("t", sent.at(-1)!));
        if (i === 10) machine.kill();
      }
      await Promise.all(calls);
      machine.start();
      await sleep(clock, 3000);
    }
    await client.produce("t", "last");
    await reading;
    assert.deepEqual(read, [...sent, "last"]);
  }));

Deno.test("produce() continues after the topic is recreated", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", ["a", "b"]);
    await client.http("DELETE /v1/topics/t");
    await client.register("t");
    assert.equal((await client.produce("t", "c")).offset, 0);
  }));

for (const way of WAYS) {
  Deno.test(`produce() and fetch() do not open a connection per partition (${way})`, () =>
    clientCluster({ way, settings: "partitions=200" }, async ({ client, connections }) => {
      const names = Array.from({ length: 200 }, (_, partition) => `t/${partition}`);
      await Promise.all(names.map((name) => client.produce(name, "x")));
      assert.ok(connections() <= 9, `${connections()} after producing`);
      await Promise.all(names.map((name) => client.fetch(name, 0)));
      assert.ok(connections() <= 130, `${connections()} after fetching`);
    }));
}

Deno.test("produce() settles each batch of a combined request, and stores it once if the response is lost", () =>
  clientCluster(
    { settings: "partitions=40 cleanup.policy=compact", way: "http" },
    async ({ client, faults }) => {
      let losses = 0;
      faults.isLost = (line) => line.includes("/produce?") && ++losses <= 3;
      const keys = Array.from({ length: 40 }, (_, i) => i === 32 ? null : `${i}`);
      const results = await Promise.allSettled(
        keys.map((key, i) => client.produce(`t/${i}`, { key, value: key })),
      );
      assert.ok(losses > 3);
      assert.deepEqual(
        results.map(({ status }) => status === "rejected"),
        keys.map((key) => key === null),
      );
      const messages = await Array.fromAsync(client.tail("t", { from: "earliest", follow: false }));
      assert.equal(messages.length, 39);
      assert.deepEqual(valuesOf(messages), messages.map(({ partition }) => `${partition}`));
    },
  ));

for (const way of WAYS) {
  Deno.test(`produce() does not delay the partitions of other leaders while one is unreachable (${way})`, () =>
    clientCluster(
      { way, nodes: 3, settings: "partitions=90 replication.factor=1" },
      async ({ client, clock, network }) => {
        await sleep(clock, 1000);
        network.partition(["n3"], ["n1", "n2"]);
        let done = 0;
        const calls = Array.from(
          { length: 90 },
          (_, i) => client.produce(`t/${i}`, "x").then(() => done++),
        );
        await sleep(clock, 200);
        assert.equal(done, 60);
        network.healAll();
        await Promise.all(calls);
      },
    ));
}

Deno.test("POST produce rejects a body that doesn't match its partitions", () =>
  clientCluster({ settings: "partitions=2" }, async (cluster) => {
    const batch = keyedBatch([{ key: "k", value: "v" }]);
    for (
      const [partitions, body, detail] of [
        ["0,1", batch, /expected 2 record batches/],
        ["0,x", batch, /partition numbers/],
        ["0", batch.subarray(0, -1), /truncated/],
      ] as const
    ) {
      const { json } = await sendHttp(cluster, {
        line: `POST /v1/topics/t/produce?partitions=${partitions}`,
        body,
      });
      assert.match(json.detail, detail);
    }
    assert.deepEqual(await stored(cluster.client), []);
  }));

for (const seed of testSeeds(4)) {
  Deno.test(`Pipelined batches are stored once and in order, despite faults (seed ${seed})`, () =>
    clientCluster({ nodes: 3, timeoutMs: 60_000 }, async (cluster) => {
      const { client, clock, faults, machines, pipelinedMax } = cluster;
      const random = new SeededRandom(seed);
      await client.produce("t", "first");
      faults.isLost = (line) => isProduce(line) && random.chance(0.15);
      const victim = machines[random.below(3)]!;
      clock.after(random.between(0, 60), () => victim.kill());
      const values = Array.from({ length: 60 }, (_, i) => `${i}`);
      const padded = values.map((value) => ({ value, headers: { pad: new Uint8Array(150_000) } }));
      const places = await client.produceMany("t", padded);
      assert.deepEqual(places.map(({ offset }) => offset), values.map((_, i) => i + 1));
      assert.deepEqual(await stored(client), ["first", ...values]);
      assert.ok(pipelinedMax() > 1 && pipelinedMax() <= 5, `${pipelinedMax()} batches in flight`);
    }));
}

Deno.test("produceMany() fails only the rejected message of pipelined batches", () =>
  clientCluster({}, async ({ client }) => {
    await client.produce("t", "first");
    const messages = Array.from({ length: 30 }, (_, i) => (
      {
        value: `${i}`,
        headers: { pad: new Uint8Array(150_000) },
        ...i === 7 && { timestampMs: 9e15 },
      }
    ));
    const { results } = await client.produceMany("t", messages).catch((error) => error);
    assert.deepEqual(
      results.flatMap((each: unknown, i: number) => each instanceof Error ? i : []),
      [7],
    );
    assert.deepEqual(await stored(client), [
      "first",
      ...messages.toSpliced(7, 1).map(({ value }) => value),
    ]);
  }));

Deno.test("new WalrusClient() does no I/O, and each call tries to connect", () =>
  clientCluster({}, async ({ clock, machines, network }) => {
    const attempts = { count: 0, mayConnect: false };
    const host = network.host("other");
    const connect: typeof host.connect = (...args) => {
      attempts.count++;
      return attempts.mayConnect ? host.connect(...args) : Promise.reject(new Error("refused."));
    };
    const options = { clock, network: { connect }, timeoutMs: 2000 };
    await using client = new WalrusClient(`${machines[0]!.host}:${CLIENT_PORT}`, options);
    await sleep(clock, 10);
    assert.equal(attempts.count, 0);
    const failure = { name: "RequestTimeoutError", message: /refused/ };
    const calls = [client.createTopic("u"), client.produce("u", "lost"), client.put("u", "lost")];
    await Promise.all(calls.map((call) => assert.rejects(call, failure)));
    attempts.mayConnect = true;
    await client.createTopic("u");
    await client.produce("u", "first");
    await client.put("u", "second");
    assert.deepEqual((await client.offsets("u")).map((each) => each.lastStableOffset), [2]);
  }));
