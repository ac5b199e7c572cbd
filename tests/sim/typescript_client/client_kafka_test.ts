import assert from "node:assert/strict";
import { OutcomeUnknownError, UnknownTopicError } from "../../../client/errors.ts";
import { sleep } from "../../../world/mod.ts";
import { type ClientCluster, clientCluster, KAFKA_PRODUCE, valuesOf } from "./client_cluster.ts";

const WARM = 40;

async function warmUp({ client, requests }: ClientCluster): Promise<void> {
  for (let i = 0; i < WARM; i++) await client.produce("t/0", { key: "warm", value: "warm" });
  assert.equal(requests.at(-1), KAFKA_PRODUCE);
}

async function stored({ client }: ClientCluster): Promise<string[]> {
  const messages = await Array.fromAsync(client.tail("t", { from: "earliest", follow: false }));
  return valuesOf(messages).filter((value) => value !== "warm");
}

Deno.test("Awaited sends take Kafka's protocol, and store a batch once if its response is lost", () =>
  clientCluster({ timeoutMs: 2000 }, async (cluster) => {
    const { client, clock, faults } = cluster;
    await warmUp(cluster);
    assert.deepEqual(await client.produce("t", ["a", "b"]), { partition: 0, offset: WARM });
    faults.isLost = (line) => line === KAFKA_PRODUCE;
    assert.equal((await client.produce("t", "lost once")).offset, WARM + 2);
    faults.isLost = () => false;
    await sleep(clock, 30_000);
    await warmUp(cluster);
    faults.isLost = () => true;
    await assert.rejects(client.produce("t", "in doubt"), OutcomeUnknownError);
    faults.isLost = () => false;
    assert.deepEqual(await stored(cluster), ["a", "b", "lost once", "in doubt"]);
  }));

Deno.test("Awaited sends get the same errors as the first one", () =>
  clientCluster({ settings: "cleanup.policy=compact" }, async (cluster) => {
    const { client, clock } = cluster;
    const headers = { "walrus-deliver-after": "soon" };
    for (
      const send of [
        () => client.produce("t", "no key"),
        () => client.produce("t/65536", { key: "k", value: "no partition" }),
        () => client.produce("t", { key: "k", value: "bad delay", headers }),
      ]
    ) {
      await sleep(clock, 30_000);
      const expected = await send().then(() => assert.fail("stored"), (error) => error);
      await warmUp(cluster);
      await assert.rejects(send(), expected);
    }
    assert.deepEqual(await stored(cluster), []);
    await warmUp(cluster);
    await client.deleteTopic("t");
    await assert.rejects(client.produce("t", { key: "k", value: "" }), UnknownTopicError);
  }));

Deno.test("A large message doesn't wait after small ones", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock } = cluster;
    await warmUp(cluster);
    const startMs = clock.nowMs();
    for (let i = 0; i < 6; i++) await client.produce("t", new Uint8Array(i % 2 ? 10 : 40_000));
    assert.ok(clock.nowMs() - startMs < 200, `${clock.nowMs() - startMs} ms`);
  }));

for (const fault of ["kill", "pause"] as const) {
  Deno.test(`Awaited sends are stored once and in order through a ${fault} of their node`, () =>
    clientCluster({ nodes: 3, timeoutMs: 20_000 }, async (cluster) => {
      const { client, clock, machines } = cluster;
      await warmUp(cluster);
      clock.after(10, () => fault === "kill" ? machines[0]!.kill() : machines[0]!.pause());
      const sent = Array.from({ length: 100 }, (_, i) => `${i}`);
      for (const value of sent) await client.produce("t", value);
      assert.deepEqual(await stored(cluster), sent);
    }));
}

Deno.test("Awaited sends keep their connections", () =>
  clientCluster({}, async (cluster) => {
    const { client, clock, connections } = cluster;
    await warmUp(cluster);
    const before = connections();
    for (let i = 0; i < 200; i++, await sleep(clock, 100)) await client.produce("t", "x");
    assert.equal(connections(), before);
  }));
