/** A message means the same with Kafka's protocol and over HTTP. */

import assert from "node:assert/strict";
import { OutcomeUnknownError, type WalrusClient } from "../../../client/mod.ts";
import { partitionOfKey } from "../../../wire/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { clientCluster, isProduce, KAFKA_PRODUCE, valuesOf, WAYS } from "./client_cluster.ts";

const stored = (client: WalrusClient, topic = "t") =>
  Array.fromAsync(client.tail(topic, { from: "earliest", follow: false }));

Deno.test("Each error has the same class, code and text on both ways", async () => {
  const manyHeaders = Array.from({ length: 10_001 }, () => ({ name: "", value: null }));
  const rejected: [topic: string, message: object][] = [
    ["t", { value: "no key" }],
    ["t/7", { key: "k", value: "no such partition" }],
    ["t", { key: "k", value: new Uint8Array(2000) }],
    ["t", { key: "k", value: "", timestampMs: 9e15 }],
    ["t", { key: "k", value: "", headers: { "walrus-deliver-after": "soon" } }],
    ["t", { key: "k", value: "", headers: manyHeaders }],
  ];
  const errors: string[][][] = [];
  for (const way of WAYS) {
    const settings = "cleanup.policy=compact max.message.bytes=1000";
    await clientCluster({ settings, way }, async ({ client }) => {
      const errorOf = (topic: string, message: object) =>
        client.produce(topic, { value: "", ...message }).then(
          () => assert.fail("it was stored"),
          ({ code, message, name }) => [name, code, message.replace(/\d{9,}/g, "N")],
        );
      const found = [];
      for (const [topic, message] of rejected) found.push(await errorOf(topic, message));
      assert.deepEqual(await stored(client), []);
      await client.produce("t", { key: "k", value: "refreshes the metadata" });
      await client.http("DELETE /v1/topics/t");
      errors.push([...found, await errorOf("t", { key: "k" })]);
    });
  }
  assert.deepEqual(errors[0], errors[1]);
  assert.deepEqual(errors[0]!.map(([, code]) => code), [
    "invalidRecord",
    "unknownTopic",
    "tooLarge",
    "invalidRecord",
    "invalidRecord",
    "tooLarge",
    "unknownTopic",
  ]);
});

Deno.test("A node that stalls during the first login doesn't change the way", () =>
  clientCluster({ timeoutMs: 2000 }, async ({ client, clock, faults, machines, requests }) => {
    faults.onConnect = () => requests.length > 0 && machines[0]!.pause();
    await assert.rejects(client.produce("t", "lost"), /did not respond/);
    faults.onConnect = () => {};
    machines[0]!.resume();
    await sleep(clock, 10_000);
    await client.produce("t", "x");
    assert.deepEqual(requests.filter(isProduce), [KAFKA_PRODUCE]);
  }));

for (const way of WAYS) {
  Deno.test(`Neither sizes nor pauses change the way (${way})`, () =>
    clientCluster({ way }, async ({ client, clock, requests }) => {
      for (const pauseMs of [0, 0, 200, 6000, 0, 40_000]) {
        await sleep(clock, pauseMs);
        const startMs = clock.nowMs();
        for (const size of [10, 40_000, 10]) await client.produce("t", new Uint8Array(size));
        assert.ok(clock.nowMs() - startMs < 100, `${clock.nowMs() - startMs} ms`);
      }
      const ways = requests.filter(isProduce).map((line) => line === KAFKA_PRODUCE);
      assert.deepEqual(ways, new Array(18).fill(way === "kafka"));
    }));

  Deno.test(`A tombstone reaches the earlier partition of its key (${way})`, () =>
    clientCluster({ settings: "cleanup.policy=compact", way }, async ({ client, faults }) => {
      const isMoved = (key: string) => partitionOfKey(Buffer.from(key), 4) !== 0;
      const [first, second, third, pinned] = [..."abcdefghijkl"].filter(isMoved) as string[];
      for (const key of [first!, second!, third!, pinned!]) {
        await client.produce("t", { key, value: "old" });
      }
      await client.alterTopic("t", { partitions: 4 });
      await client.produce("t", { key: first!, value: null });
      // The batch with the tombstone is split, because its other message is rejected.
      const place = `t/${partitionOfKey(Buffer.from(second!), 4)}`;
      await Promise.all([
        assert.rejects(client.produce(place, "no key")),
        client.produce("t", { key: second!, value: null }),
        client.produce(place, { key: pinned!, value: null }),
      ]);
      let produces = 0;
      faults.isLost = (line) => isProduce(line) && ++produces % 2 === 0; // Each copy's response.
      await assert.rejects(client.produce("t", { key: third!, value: null }), OutcomeUnknownError);
      faults.isLost = () => false;
      const copies = (await stored(client, "t/0")).filter(({ value }) => value === null);
      assert.deepEqual([...new Set(copies.map((each) => each.keyText()))], [first, second, third]);
    }));

  for (const fault of ["kill", "pause"] as const) {
    Deno.test(`Awaited sends are exact through a ${fault} of their node (${way})`, () =>
      clientCluster({ nodes: 3, timeoutMs: 20_000, way }, async ({ client, clock, machines }) => {
        clock.after(20, () => fault === "kill" ? machines[0]!.kill() : machines[0]!.pause());
        const sent = Array.from({ length: 100 }, (_, i) => `${i}`);
        for (const value of sent) await client.produce("t", value);
        assert.deepEqual(valuesOf(await stored(client)), sent);
      }));
  }

  Deno.test(`Awaited sends keep their connections (${way})`, () =>
    clientCluster({ way }, async ({ client, clock, connections }) => {
      await client.produce("t", "x");
      const before = connections();
      for (let i = 0; i < 40; i++, await sleep(clock, 100)) await client.produce("t", "x");
      assert.equal(connections(), before);
    }));
}
