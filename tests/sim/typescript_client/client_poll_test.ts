import assert from "node:assert/strict";
import { OffsetOutOfRangeError, UnknownTopicError } from "../../../client/common/errors.ts";
import type { Message, TailOptions } from "../../../client/mod.ts";
import { openSegmentOf, partitionName } from "../../../server/metadata/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { type ClientCluster, clientCluster, valuesOf } from "./client_cluster.ts";
import { sendHttp } from "../clients/http_client.ts";

const range = (length: number) => Array.from({ length }, (_, index) => index);

/** Runs a tail until the client closes. `ended` resolves to its error. */
function follow({ client }: ClientCluster, options: TailOptions = {}) {
  const seen: Message[] = [];
  const run = async () => {
    for await (
      const message of client.tail("t", { from: "earliest", autoCommit: true, ...options })
    ) {
      seen.push(message);
    }
  };
  return { seen, ended: run().catch((error) => error) };
}

/** Calls `onRead` before each read of messages on the first node. */
function interceptReads({ machines }: ClientCluster, onRead: (partition: string) => unknown): void {
  const { broker } = machines[0]!.node!;
  const fetch = broker.fetch.bind(broker);
  broker.fetch = async (partition, spec) => {
    if (spec.count > 0) await onRead(partition);
    return await fetch(partition, spec);
  };
}

function leaderOf({ machines }: ClientCluster, partition: number): number {
  const { partitions } = machines[0]!.node!.inspect().metadata;
  return openSegmentOf(partitions.get(partitionName("t", partition))!).leader;
}

for (const nodes of [1, 3]) {
  Deno.test(`tail() of 200 partitions on ${nodes} nodes needs few connections, and reads no idle partition`, () =>
    clientCluster({ nodes, settings: "partitions=200" }, async (cluster) => {
      const { client, clock, connections, requests } = cluster;
      const reads: string[] = [];
      await sleep(clock, 1000);
      interceptReads(cluster, (partition) => reads.push(partition));
      const { ended, seen } = follow(cluster);
      await sleep(clock, 11_000);
      assert.deepEqual(reads, []);
      assert.ok(requests.length <= 25, `${requests.length} requests`);
      await Promise.all(range(200).map((partition) => client.put(`t/${partition}`, "x")));
      await sleep(clock, 200);
      assert.deepEqual(seen.map(({ partition }) => partition).sort((a, b) => a - b), range(200));
      assert.ok(connections() <= 10, `${connections()} connections`);
      await client.http("DELETE /v1/topics/t");
      assert.ok(await ended instanceof UnknownTopicError);
    }));
}

Deno.test("tail() serves partitions with a backlog in turn", () =>
  clientCluster({ nodes: 3, settings: "partitions=24" }, async ({ client }) => {
    for (const _ of range(10)) {
      await Promise.all(range(24).map((i) => client.produce(`t/${i}`, "x")));
    }
    const messages = await Array.fromAsync(
      client.tail("t", { from: "earliest", follow: false, maxBytes: 1 }),
    );
    assert.equal(messages.length, 240);
    assert.equal(new Set(messages.slice(0, 80).map(({ partition }) => partition)).size, 24);
  }));

Deno.test("tail() reads a slow partition without stalling the others", () =>
  clientCluster({ settings: "partitions=9" }, async (cluster) => {
    const { client, clock } = cluster;
    await client.produce("t/0", "slow");
    await client.produce("t/8", "fast");
    interceptReads(cluster, (partition) => partition === "t" && sleep(clock, 2000));
    const { seen } = follow(cluster);
    await sleep(clock, 400);
    assert.deepEqual(valuesOf(seen), ["fast"]);
    await client.produce("t/8", "fast");
    await sleep(clock, 2000);
    await client.produce("t/0", "again");
    await sleep(clock, 2400);
    assert.deepEqual(valuesOf(seen), ["fast", "fast", "slow", "again"]);
  }));

for (const fault of ["killed", "isolated"]) {
  Deno.test(`tail() reads the other partitions while the only replica of some is ${fault}`, () =>
    clientCluster({ nodes: 3, settings: "partitions=48 replication.factor=1" }, async (cluster) => {
      const { client, clock, machines, network } = cluster;
      const healthy = range(48).filter((partition) => leaderOf(cluster, partition) !== 3);
      const offline = range(48).find((partition) => !healthy.includes(partition))!;
      let retries = 0;
      const { seen } = follow(cluster, { onRetry: () => retries++ });
      await sleep(clock, 1000);
      if (fault === "killed") machines[2]!.kill();
      else network.partition(["n3"], ["n1", "n2", "client"]);
      for (const [i, partition] of healthy.entries()) {
        await sleep(clock, 800);
        await sendHttp(cluster, {
          line: `POST /v1/topics/t/messages?partition=${partition}`,
          body: "x",
        });
        await sleep(clock, 100);
        assert.equal(seen.length, i + 1);
      }
      assert.ok(retries > 0, "the outage is reported");
      if (fault === "killed") machines[2]!.start();
      else network.healAll();
      await sleep(clock, 5000);
      await client.produce(`t/${offline}`, "back");
      await sleep(clock, 1500);
      assert.equal(valuesOf(seen).at(-1), "back");
    }));
}

Deno.test("tail() leaves a node that is isolated from the cluster", () =>
  clientCluster({ nodes: 3, settings: "partitions=24" }, async (cluster) => {
    const { clock, network } = cluster;
    const { seen } = follow(cluster);
    await sleep(clock, 1000);
    network.partition(["n1"], ["n2", "n3"]);
    await sleep(clock, 8000);
    for (const i of range(24)) {
      await sendHttp(
        cluster,
        { line: `POST /v1/topics/t/messages?partition=${i}`, body: "x" },
        "n2",
      );
    }
    await sleep(clock, 7000);
    assert.equal(seen.length, 24);
  }));

Deno.test("tail() rejects an offset beyond the end, on the leader and on other nodes", () =>
  clientCluster({ nodes: 3, settings: "partitions=3" }, async ({ client }) => {
    for (const partition of range(3)) {
      await assert.rejects(
        client.tail(`t/${partition}`, { from: 9 }).next(),
        OffsetOutOfRangeError,
      );
    }
  }));

Deno.test("A transaction waits for many partitions and reads them over few connections", () =>
  clientCluster({ settings: "partitions=60" }, async ({ client, clock, connections, requests }) => {
    const read = () =>
      client.transaction((each) => each.read("t", { waitMs: 60_000 }), { group: "g" });
    const waiting = read();
    await sleep(clock, 5000);
    assert.equal(requests.length, 2);
    await client.put("t/59", "x");
    assert.equal((await waiting).length, 1);
    await Promise.all(range(60).map((partition) => client.put(`t/${partition}`, "x")));
    assert.equal((await read()).length, 60);
    assert.ok(connections() <= 18, `${connections()} connections`);
  }));

Deno.test("POST poll rejects invalid requests", () =>
  clientCluster({}, async (cluster) => {
    for (
      const [body, expected] of [
        [{ partitions: [], offsets: [] }, /^400 partitions: expected 1 to 2000/],
        [{ partitions: range(2001), offsets: range(2001) }, /^400 partitions: expected 1 to 2000/],
        [{ partitions: [0], offsets: [-1] }, /^400 offsets: expected/],
        [{ partitions: [0] }, /^400 offsets/],
        [{ partitions: 7, offsets: null }, /^400 partitions/],
        [{ partitions: [0], offsets: [0, 0] }, /^400 expected one offset/],
        [{ partitions: [0, 0], offsets: [0, 0] }, /^400 expected each partition only once/],
        [{ partitions: [1, 0], offsets: [0, 0] }, /^404 /],
        [{ partitions: [0], offsets: [0], topicId: "other" }, /^410 .*re-created/],
      ] as const
    ) {
      const { json, status } = await sendHttp(cluster, { line: "POST /v1/topics/t/poll", body });
      assert.match(`${status} ${json.detail}`, expected);
    }
  }));

Deno.test("tail() is not stalled by a backlog on an unreachable node", () =>
  clientCluster({ nodes: 3, settings: "partitions=72 replication.factor=1" }, async (cluster) => {
    const { client, clock, network } = cluster;
    const offline = range(72).filter((partition) => leaderOf(cluster, partition) === 3);
    // Full segments are sealed, so the other nodes know that these messages exist.
    await Promise.all(offline.map((i) => client.produce(`t/${i}`, Array(1001).fill("old"))));
    await sleep(clock, 1000);
    const healthy = range(72).filter((i) => !offline.includes(i)).slice(0, 16);
    network.partition(["n3"], ["n1", "n2", "client"]);
    const { seen } = follow(cluster);
    await sleep(clock, 10_000);
    for (const [i, partition] of healthy.entries()) {
      await sendHttp(cluster, {
        line: `POST /v1/topics/t/messages?partition=${partition}`,
        body: "x",
      });
      await sleep(clock, 1000);
      assert.equal(seen.length, i + 1);
    }
    network.healAll();
    await sleep(clock, 8000);
    assert.equal(seen.length, healthy.length + 1001 * offline.length);
  }));
