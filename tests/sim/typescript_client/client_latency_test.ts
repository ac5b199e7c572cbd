/**
 * Tests the latency that clients observe when nodes shut down gracefully or are killed. Disk and
 * network latency is at most a millisecond here, so any long delay means that something waited for
 * a timer.
 *
 * @module
 */

import assert from "node:assert/strict";
import { WalrusClient } from "../../../client/mod.ts";
import { SHUTDOWN_MS } from "../../../server/node/shutdown.ts";
import { INTERNAL_OFFSETS_TOPIC } from "../../../server/features/groups/offsets/mod.ts";
import { openSegmentOf } from "../../../server/metadata/mod.ts";
import {
  DELIST_DELAY_MS,
  FAILOVER_WAIT_MS_MAX,
  POST_FAILOVER_PERIOD_MS,
  POST_FAILOVER_WAIT_MS,
} from "../../../server/controller/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { problemsOf } from "../../../server/reports/mod.ts";
import { producedBatch } from "../../helpers/records/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import { sleep } from "../../../world/mod.ts";
import { type DirectedCluster, startedCluster, STEP_MS_MAX } from "../directed_cluster.ts";
import "../clients/http_client.ts";
import { CLIENT_PORT, type Machine } from "../machine.ts";

const { NONE, NOT_LEADER_OR_FOLLOWER } = ERROR_CODES;
const PARTITIONS = 3;
const SEND_EVERY_MS = 4;
/** Shorter than any retry backoff, in milliseconds. */
const PAUSE_MS_MAX = 25;

async function start(seed: string): Promise<DirectedCluster> {
  const cluster = await startedCluster(seed, {
    diskLatencyMs: { min: 0.2, max: 1 },
    shape: { maxSegmentEntries: 1_000_000, maxSegmentBytes: 1e9 },
  });
  assert.equal(await cluster.ask(`REGISTER t partitions=${PARTITIONS}`), "OK");
  return cluster;
}

async function restart({ clock }: DirectedCluster, machine: Machine): Promise<void> {
  machine.stop();
  await clock.runUntil(() => machine.state === "off", { maxMs: STEP_MS_MAX });
  await clock.runFor(100);
  machine.start();
  await clock.runUntil(() => machine.state === "up", { maxMs: STEP_MS_MAX });
  await clock.runFor(100);
}

Deno.test("The TypeScript client never waits for a timer during a rolling restart", async () => {
  const cluster = await start("our client in a rolling restart");
  const { clock, machines, network } = cluster;
  const addresses = machines.map(({ host }) => ({ host, port: CLIENT_PORT }));
  const options = { clock, network: network.host("client") };
  const client = await clock.settle(WalrusClient.connect(addresses, options));
  const longestMs = { put: 0, read: 0 };
  const note = (what: keyof typeof longestMs, sentMs: number) => {
    longestMs[what] = Math.max(longestMs[what], clock.nowMs() - sentMs);
  };
  const ending = new AbortController();
  const puts: Promise<void>[] = [];
  const sending = (async () => {
    while (!ending.signal.aborted) {
      const sentMs = clock.nowMs();
      const put = client.put(`t/${puts.length % PARTITIONS}`, `${sentMs}`);
      puts.push(put.then(() => note("put", sentMs)));
      await sleep(clock, SEND_EVERY_MS);
    }
  })();
  let read = 0;
  const reading = (async () => {
    for await (const { value } of client.tail("t", { from: "earliest" })) {
      note("read", Number(new TextDecoder().decode(value!)));
      if (++read === puts.length && ending.signal.aborted) return;
    }
  })();
  await clock.runFor(100);
  for (const machine of machines) {
    await restart(cluster, machine);
  }
  await clock.runUntil(() => read < puts.length, { maxMs: STEP_MS_MAX });
  ending.abort();
  await clock.settle(Promise.all([sending, reading, ...puts]));
  for (const [what, ms] of Object.entries(longestMs)) {
    assert.ok(ms < PAUSE_MS_MAX, `a message took ${ms} ms to ${what}`);
  }
  await clock.settle(client.close());
  cluster.finish();
});

function leaderOf({ machines }: DirectedCluster, partition: string): Machine {
  const { metadata } = machines.find(({ state }) => state === "up")!.node!.inspect();
  return machines[openSegmentOf(metadata.partitions.get(partition)!).leader - 1]!;
}

function connect(cluster: DirectedCluster, { host }: Machine): Promise<SimKafkaClient> {
  return cluster.clock.settle(SimKafkaClient.connect(cluster, "client", host));
}

/** Returns the result and its latency. */
async function timed<T>({ clock }: DirectedCluster, asked: Promise<T>): Promise<[T, number]> {
  const startMs = clock.nowMs();
  return await clock.settle(
    asked.then((response): [T, number] => [response, clock.nowMs() - startMs]),
  );
}

/** Connects to the leader of partition 0. The requests return their error code. */
async function clientOfLeader(cluster: DirectedCluster) {
  const leader = leaderOf(cluster, "t");
  const client = await connect(cluster, leader);
  const topicData = [{ name: "t", partitionData: [{ index: 0, records: producedBatch() }] }];
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }];
  return {
    leader,
    async produce(): Promise<number> {
      const { responses } = await client.ask("Produce", 9, { acks: -1, topicData });
      return responses[0]!.partitionResponses[0]!.errorCode;
    },
    /** No response comes, so this rejects when the connection closes. */
    produceWithoutAcks: () => client.ask("Produce", 9, { acks: 0, topicData }),
    async fetch(maxWaitMs: number, version = 10): Promise<number> {
      const topics = [{ topic: "t", partitions }];
      const { responses } = await client.ask("Fetch", version, { maxWaitMs, minBytes: 1, topics });
      return responses[0]!.partitions[0]!.errorCode;
    },
  };
}

/**
 * Stops the leader under a producer that doesn't move. Returns the error codes, without consecutive
 * repeats.
 */
async function codesDuringStop(cluster: DirectedCluster): Promise<number[]> {
  const { clock } = cluster;
  const { leader, produce } = await clientOfLeader(cluster);
  await clock.settle(produce());
  leader.stop();
  const responses = [];
  for (const endMs = clock.nowMs() + SHUTDOWN_MS.redirect - 100; clock.nowMs() < endMs;) {
    responses.push(produce());
    await clock.runFor(SEND_EVERY_MS);
  }
  const codes = await clock.settle(Promise.all(responses));
  const other = await connect(cluster, cluster.machines.find((machine) => machine !== leader)!);
  const { topics } = await clock.settle(other.ask("Metadata", 12, { topics: [{ name: "t" }] }));
  for (const { leaderId } of topics[0]!.partitions) {
    assert.equal(cluster.machines[leaderId - 1]?.state, "up");
  }
  await clock.runFor(500);
  assert.equal(leader.state, "off");
  return codes.filter((code, i) => code !== codes[i - 1]);
}

Deno.test("A stopping node transfers leadership, and then rejects all batches until it disconnects", async () => {
  const cluster = await start("a Kafka producer at a node that stops");
  assert.deepEqual(await codesDuringStop(cluster), [NONE, NOT_LEADER_OR_FOLLOWER]);
  cluster.finish();
});

Deno.test("A stopping node redirects no producer if all nodes advertise one load balancer", async () => {
  const cluster = await start("a Kafka producer behind a load balancer");
  for (const machine of cluster.machines) {
    machine.advertisedHost = "balancer";
    await restart(cluster, machine);
  }
  assert.deepEqual(await codesDuringStop(cluster), [NONE]);
  cluster.finish();
});

Deno.test("A stopping node redirects a waiting fetch, and serves a consumer that stays and acks=0", async () => {
  const cluster = await start("a Kafka consumer at a node that stops");
  const { clock } = cluster;
  const { fetch, leader } = await clientOfLeader(cluster);
  const { produceWithoutAcks } = await clientOfLeader(cluster);
  const waiting = fetch(10_000);
  await clock.runFor(100);
  leader.stop();
  const [code, waitMs] = await timed(cluster, waiting);
  assert.equal(code, NOT_LEADER_OR_FOLLOWER);
  assert.ok(waitMs < 100, `the fetch waited ${waitMs} ms`);
  assert.equal(await clock.settle(fetch(0, 11)), NONE, "a follower may serve this version");
  const closed = assert.rejects(produceWithoutAcks());
  await clock.runFor(1000);
  const [nextCode, nextWaitMs] = await timed(cluster, fetch(10_000));
  assert.equal(nextCode, NONE);
  assert.ok(nextWaitMs < 100, "the fetch finds the batch");
  await clock.settle(closed);
  await clock.runUntil(() => leader.state === "off", { maxMs: STEP_MS_MAX });
  cluster.finish();
});

Deno.test("check fails while a node redirects its clients, which ends when no other node is left", async () => {
  const cluster = await start("all nodes stop");
  const { clock, machines } = cluster;
  const { leader, produce } = await clientOfLeader(cluster);
  const others = machines.filter((machine) => machine !== leader);
  await clock.settle(produce());
  leader.stop();
  await clock.runFor(500);
  const problems = await cluster.administer(async (broker) => {
    const statuses = await broker.allStatuses();
    const nodes = await broker.nodes();
    return problemsOf({ ...await broker.overview(), queriedNode: statuses[0]!, statuses, nodes });
  }, others[0]!.host);
  assert.ok(problems.some(({ text }) => text === `node ${leader.nodeId} is stopping`));
  for (const machine of others) machine.stop();
  await clock.runFor(1000);
  assert.equal(leader.state, "off");
  cluster.finish();
});

Deno.test("A node that is being removed redirects its producers", async () => {
  const cluster = await start("a Kafka producer at a node that is removed");
  const { clock } = cluster;
  const { leader, produce } = await clientOfLeader(cluster);
  let code = await clock.settle(produce());
  await cluster.removeNode(leader.nodeId);
  while (code === NONE) code = await clock.settle(produce());
  assert.equal(code, NOT_LEADER_OR_FOLLOWER);
  cluster.finish();
});

Deno.test("A stopping coordinator returns NOT_COORDINATOR to a transactional producer before it disconnects", async () => {
  const cluster = await start("a transactional producer at a coordinator that stops");
  const { clock, machines } = cluster;
  const first = await connect(cluster, machines[0]!);
  await clock.settle(first.ask("FindCoordinator", 3, { key: "g" }));
  await clock.runFor(1000);
  const stopping = leaderOf(cluster, INTERNAL_OFFSETS_TOPIC);
  const producer = await connect(cluster, stopping);
  const other = await connect(cluster, stopping);
  const { producerEpoch, producerId } = await clock.settle(
    other.ask("InitProducerId", 4, { transactionalId: "x", transactionTimeoutMs: 60_000 }),
  );
  const ids = { transactionalId: "x", groupId: "g", producerId, producerEpoch };
  await clock.settle(other.ask("AddOffsetsToTxn", 0, ids));
  const topics = [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset: 0 }] }];
  const commit = async () => {
    const response = await clock.settle(producer.ask("TxnOffsetCommit", 3, { ...ids, topics }));
    return response.topics[0]!.partitions[0]!.errorCode;
  };
  assert.equal(await commit(), ERROR_CODES.NONE);
  stopping.stop();
  await clock.runFor(SHUTDOWN_MS.redirect - 100);
  assert.equal(await commit(), ERROR_CODES.NOT_COORDINATOR);
  const { nodeId } = await clock.settle(producer.ask("FindCoordinator", 3, { key: "g" }));
  assert.equal(machines[nodeId - 1]?.state, "up");
  await clock.runFor(500);
  assert.equal(stopping.state, "off");
  cluster.finish();
});

Deno.test("A Metadata request right after a leader is killed returns the new leader", async () => {
  const cluster = await start("questions about leaders after a kill");
  const { clock, machines } = cluster;
  const first = await connect(cluster, machines[0]!);
  await clock.settle(first.ask("FindCoordinator", 3, { key: "g" }));
  await clock.runFor(1000);
  const killed = leaderOf(cluster, INTERNAL_OFFSETS_TOPIC);
  const other = machines.find((machine) => machine !== killed)!;
  const clients = [];
  for (let i = 0; i < 3; i++) clients.push(await connect(cluster, other));
  killed.kill();
  await clock.runFor(0.5);
  const [[named, all, coordinator], ms] = await timed(
    cluster,
    Promise.all([
      clients[0]!.ask("Metadata", 12, { topics: [{ name: "t" }] }),
      clients[1]!.ask("Metadata", 12, { topics: null }),
      clients[2]!.ask("FindCoordinator", 3, { key: "g" }),
    ]),
  );
  const leaders = [named, all].flatMap(({ topics }) =>
    topics[0]!.partitions.map(({ leaderId }) => leaderId)
  );
  for (const id of [coordinator.nodeId, ...leaders]) assert.equal(machines[id - 1]?.state, "up");
  assert.ok(ms < FAILOVER_WAIT_MS_MAX / 2, `${ms} ms`);
  assert.equal(named.brokers.length, 3, "the old leader is still listed");
  await clock.runFor(DELIST_DELAY_MS);
  const later = await clock.settle(clients[0]!.ask("Metadata", 12, { topics: [] }));
  assert.equal(later.brokers.length, 2);
  cluster.finish();
});

for (const end of ["kill", "stop"] as const) {
  Deno.test(`All nodes shorten the wait of Kafka fetches for a while after a ${end}`, async () => {
    const cluster = await start(`idle fetches after a ${end}`);
    const { clock } = cluster;
    await clock.runFor(1000);
    const maxWaitMs = 500;
    const clients = [
      await connect(cluster, leaderOf(cluster, "t/1")),
      await connect(cluster, leaderOf(cluster, "t/2")),
    ];
    const fetchAll = () =>
      Promise.all(clients.map((client, i) => {
        const partitions = [{ partition: i + 1, fetchOffset: 0, partitionMaxBytes: 1000 }];
        return client.ask("Fetch", 12, {
          maxWaitMs,
          minBytes: 1,
          topics: [{ topic: "t", partitions }],
        });
      }));
    const waiting = fetchAll();
    await clock.runFor(10);
    leaderOf(cluster, "t")[end]();
    assert.ok((await timed(cluster, waiting))[1] < maxWaitMs / 2);
    assert.ok((await timed(cluster, fetchAll()))[1] < 2 * POST_FAILOVER_WAIT_MS);
    await clock.runFor(POST_FAILOVER_PERIOD_MS);
    assert.ok((await timed(cluster, fetchAll()))[1] >= maxWaitMs);
    cluster.finish();
  });
}
