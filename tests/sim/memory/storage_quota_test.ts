/**
 * A read-only user with a quota of 100 kB/s repeats each call that stores data, as fast as
 * possible. Storage must stay bounded, and well-behaved consumers of such a user must keep their
 * memberships and leases.
 *
 * @module
 */

import assert from "node:assert/strict";
import { partitionName } from "../../../server/metadata/mod.ts";
import {
  LOOKUP_BURST_MS,
  LOOKUP_BYTES_PER_SECOND_MIN,
  OVERDRAFT_MS,
} from "../../../server/quotas/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { metricValue } from "../../helpers/metric_value.ts";
import { connectTo, encodeHttpRequest } from "../clients/http_client.ts";
import { type LimitedUser, limitedUser, USER } from "../clients/limited_user.ts";

const QUOTA = 100_000;
/** The documented bound on stored bytes after a burst, as a multiple of the quota. */
const MULTIPLE = 3;
const BURST_BYTES = QUOTA * (1 + OVERDRAFT_MS / 1000);
const ATTACK_MS = 4000;
const BYTES_MAX = MULTIPLE * QUOTA * ATTACK_MS / 1000 + BURST_BYTES;
const CLIENTS = 6;
const PARTITIONS = 40;
/** Each stored offset repeats the topic name, whereas a request contains it once. */
const TOPIC = "t".repeat(60);
const NOBODY = { generationIdOrMemberEpoch: -1, memberId: "" };

/** Prepares one client, and returns the function that it runs repeatedly. */
type Attack = (user: LimitedUser, client: number) => Promise<(step: number) => Promise<unknown>>;

const offsets = (committedOffset: number, committedMetadata = "") => [{
  name: TOPIC,
  partitions: Array.from({ length: PARTITIONS }, (_, partitionIndex) => (
    { partitionIndex, committedOffset, committedMetadata }
  )),
}];

/** Returns an incompressible string that depends only on the seed. */
function noise(length: number, seed = 1): string {
  return Array.from({ length }, () => {
    seed = seed * 48271 % 2147483647;
    return seed.toString(36).at(-1);
  }).join(
    "",
  );
}

async function transactional(user: LimitedUser, transactionalId: string) {
  const kafka = await user.kafkaCoordinator();
  for (;;) {
    const { errorCode, producerEpoch, producerId } = await kafka.ask("InitProducerId", 4, {
      transactionalId,
      transactionTimeoutMs: 60_000,
    });
    if (errorCode === 0) return { kafka, producer: { transactionalId, producerId, producerEpoch } };
  }
}

const queuePath = (client: number, topic = TOPIC) => `/v1/topics/${topic}/queues/q${client}`;

const ATTACKS: Readonly<Record<string, Attack>> = {
  "commits offsets forever new groups": async (user, client) => {
    const kafka = await user.kafkaCoordinator();
    return (step) =>
      kafka.ask("OffsetCommit", 2, {
        ...NOBODY,
        groupId: `g${client}-${step}`,
        topics: offsets(0),
      });
  },
  "commits and forgets offsets through nodes that don't coordinate": async (user, client) => {
    const kafka = await user.kafka(client);
    return (step) =>
      kafka.ask("OffsetCommit", 2, {
        ...NOBODY,
        groupId: `g${client}`,
        topics: offsets(-(step % 2)),
      });
  },
  "resets and deletes groups by HTTP": (user, client) =>
    Promise.resolve(async () => {
      await user.http(client, `POST /v1/groups/g${client}/reset`, { topic: TOPIC, to: "earliest" });
      await user.http(client, `DELETE /v1/groups/g${client}`);
    }),
  "rebalances classic groups with a large member": async (user, client) => {
    const kafka = await user.kafkaCoordinator();
    const groupId = `g${client}`;
    const protocols = [{ name: "p", metadata: new Uint8Array(20_000) }];
    let memberId = "";
    return async () => {
      const join = { groupId, sessionTimeoutMs: 30_000, memberId, protocolType: "p", protocols };
      const joined = await kafka.ask("JoinGroup", 1, { ...join, rebalanceTimeoutMs: 1000 });
      const { errorCode, generationId } = joined;
      if (errorCode !== 0) return;
      memberId = joined.memberId;
      await kafka.ask("SyncGroup", 1, { groupId, generationId, memberId, assignments: [] });
    };
  },
  "changes subscriptions with heartbeats in a large group": async (user, client) => {
    const kafka = await user.kafkaCoordinator();
    const member = { groupId: `g${client}`, memberId: "m" };
    const join = { memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };
    const names = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(200, "n"));
    const large = { ...member, ...join, memberId: "large", subscribedTopicNames: names };
    await kafka.ask("ConsumerGroupHeartbeat", 1, large);
    let memberEpoch = 0;
    return async (step) => {
      const beat = { ...member, ...join, memberEpoch, subscribedTopicNames: [`t${step}`] };
      const response = await kafka.ask("ConsumerGroupHeartbeat", 1, beat);
      if (response.errorCode === 0) memberEpoch = response.memberEpoch;
    };
  },
  "starts ever new transactional ids": async (user, client) => {
    const kafka = await user.kafkaCoordinator();
    return (step) =>
      kafka.ask("InitProducerId", 4, {
        transactionalId: `${client}-${step}`.padEnd(200, "x"),
        transactionTimeoutMs: 60_000,
      });
  },
  "adds to a large transaction": async (user, client) => {
    const { kafka, producer } = await transactional(user, `id${client}`);
    const add = (topics: ReturnType<typeof offsets>) =>
      kafka.ask("TxnOffsetCommit", 5, { ...producer, groupId: "g", topics });
    await add(offsets(0, noise(1000)));
    const [{ partitions }] = offsets(0) as [ReturnType<typeof offsets>[0]];
    return () => add([{ name: TOPIC, partitions: partitions.slice(0, 3) }]);
  },
  "commits and aborts transactions with offsets": async (user, client) => {
    const { kafka, producer } = await transactional(user, `id${client}`);
    return async (step) => {
      await kafka.ask("TxnOffsetCommit", 5, { ...producer, groupId: "g", topics: offsets(0) });
      const ended = await kafka.ask("EndTxn", 5, { ...producer, committed: step % 2 === 0 });
      if (ended.errorCode === 0) producer.producerEpoch = ended.producerEpoch;
    };
  },
  "moves groups in HTTP transactions": (user, client) =>
    Promise.resolve((step) => {
      const positions = Array.from({ length: 10 }, (_, partition) => (
        { topic: TOPIC, partition, from: null, to: 0 }
      ));
      const group = { name: `${client}-${step}`.padEnd(100, "g"), offsets: positions };
      return user.http(client, "POST /v1/transactions", { messages: [], group });
    }),
  "creates, configures and deletes queues": (user, client) =>
    Promise.resolve(async (step) => {
      await user.http(client, `PUT ${queuePath(client)}`, {
        settings: { "share.delivery.count.limit": 1 + step % 5 },
      });
      await user.http(client, `POST ${queuePath(client)}/acquire`);
      await user.http(client, `DELETE ${queuePath(client)}`);
    }),
  "seeks and purges queues": async (user, client) => {
    for (let index = 0; client === 0 && index < PARTITIONS; index++) {
      await user.produce(partitionName(TOPIC, index), ["job"]);
    }
    await user.http(client, `PUT ${queuePath(client)}`, { settings: {} });
    return async () => {
      await user.http(client, `POST ${queuePath(client)}/seek`, { to: "earliest" });
      await user.http(client, `POST ${queuePath(client)}/purge`);
    };
  },
  "extends many leases": async (user, client) => {
    await user.produce(TOPIC, Array.from({ length: 100 }, () => "job"));
    const { json } = await user.http(client, `POST ${queuePath(client)}/acquire?limit=100`);
    const receipts = json.jobs.map(({ receipt }: { receipt: string }) => receipt)
      .filter((_: string, index: number) => index % 2 === 0);
    return (step) =>
      user.http(client, `POST ${queuePath(client)}/renew`, { receipts, leaseMs: 60_000 + step });
  },
  "rejects large jobs and sends them back": async (user, client) => {
    const path = queuePath(client, `jobs${client}`);
    await user.createTopic(`jobs${client}`, 1);
    await user.produce(`jobs${client}`, [noise(50_000)]);
    await user.http(client, `PUT ${path}`, { settings: {} });
    return async () => {
      await user.http(client, `POST ${path}/jobs/0/0/reject`);
      await user.sleep(20);
      await user.http(client, `POST ${path}/redrive`);
    };
  },
};

for (const [name, attack] of Object.entries(ATTACKS)) {
  Deno.test(`A read-only user that ${name} stores at most a small multiple of its quota`, async () => {
    const user = await limitedUser(name, { producerByteRate: QUOTA });
    const { clock } = user;
    await clock.settle(user.createTopic(TOPIC, PARTITIONS));
    const clients = Array.from({ length: CLIENTS }, (_, client) => attack(user, client));
    const steps = await clock.settle(Promise.all(clients));
    const before = await clock.settle(user.appendedBytes());
    let isOver = false;
    let stored = 0;
    const running = Promise.all(steps.map(async (step) => {
      for (let count = 0; !isOver; count++) {
        await step(count).catch((error) => isOver || assert.fail(error));
      }
    }));
    for (const endMs = clock.nowMs() + ATTACK_MS; clock.nowMs() < endMs && stored <= BYTES_MAX;) {
      await clock.runFor(100);
      stored = await clock.settle(user.appendedBytes()) - before;
    }
    isOver = true;
    await clock.settle(running);
    user.finish();
    assert.ok(stored <= BYTES_MAX, `it has stored ${stored} bytes`);
    assert.ok(stored > QUOTA / 2, `the attack doesn't work: it has stored only ${stored} bytes`);
  });
}

/**
 * Runs a scenario in simulated time, and stops the cluster. The scenario fails if a client request
 * times out.
 */
async function run(user: LimitedUser, scenario: () => Promise<void>): Promise<void> {
  await assert.doesNotReject(user.clock.settle(scenario(), { maxMs: 300_000 }));
  user.finish();
}

Deno.test("A member stays in its group while its commits exceed the quota", async () => {
  const user = await limitedUser("member", { producerByteRate: 1000 });
  await run(user, async () => {
    await user.createTopic(TOPIC, PARTITIONS);
    const kafka = await user.kafkaCoordinator();
    const groupId = "g";
    const protocols = [{ name: "p", metadata: new Uint8Array() }];
    const join = { groupId, sessionTimeoutMs: 6000, memberId: "", protocolType: "p", protocols };
    const { generationId, memberId } = await kafka.ask("JoinGroup", 0, join);
    await kafka.ask("SyncGroup", 1, { groupId, generationId, memberId, assignments: [] });
    const commit = { groupId, generationIdOrMemberEpoch: generationId, memberId };
    // An unchanged commit stores nothing.
    let offset = 0;
    const codes = new Set<number>();
    for (const endMs = user.clock.nowMs() + 30_000; user.clock.nowMs() < endMs;) {
      const { topics } = await kafka.ask("OffsetCommit", 2, {
        ...commit,
        topics: offsets(offset++),
      });
      codes.add(topics[0]!.partitions[0]!.errorCode);
      const beat = await kafka.ask("Heartbeat", 0, { groupId, generationId, memberId });
      assert.equal(beat.errorCode, 0);
    }
    assert.deepEqual([...codes], [0, ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS]);
  });
});

Deno.test("A commit in several chunks succeeds even if its first chunk exceeds the quota", async () => {
  const user = await limitedUser("parts", { producerByteRate: 50_000 });
  const { clock } = user;
  await clock.settle(user.createTopic(TOPIC, PARTITIONS));
  const kafka = await clock.settle(user.kafkaCoordinator());
  const topics = Array.from({ length: 3000 / PARTITIONS }, () => offsets(0)).flat();
  const response = await clock.settle(
    kafka.ask("OffsetCommit", 2, { ...NOBODY, groupId: "g", topics }),
  );
  assert.ok(
    response.topics.every(({ partitions }) => partitions.every(({ errorCode }) => errorCode === 0)),
  );
  user.finish();
});

/** One message uses 100 s of this quota. */
const SLOW_READER = { producerByteRate: 1000, consumerByteRate: 1000 };
const LARGE_JOB = "j".repeat(100_000);

Deno.test("An HTTP worker keeps its lease while it exceeds the quota", async () => {
  const user = await limitedUser("worker", SLOW_READER);
  await run(user, async () => {
    const { clock, http } = user;
    await user.createTopic(TOPIC, 1);
    for (let i = 0; i < 2; i++) await user.produce(TOPIC, [LARGE_JOB]);
    const { json: { jobs } } = await http(0, `POST ${queuePath(0)}/acquire?limit=2`);
    const startMs = clock.nowMs();
    // The first message's dead letter also far exceeds the quota.
    for (const [action, index] of [["reject", 0], ["renew", 1], ["accept", 1]] as const) {
      const receipts = [jobs[index].receipt];
      const { json } = await http(0, `POST ${queuePath(0)}/${action}`, { receipts });
      assert.equal(json.results[0].code, "done");
      await user.sleep(500);
    }
    assert.ok(clock.nowMs() - startMs < 5000);
    await http(0, `POST ${queuePath(0)}/acquire`);
    assert.ok(clock.nowMs() - startMs > 150_000, "the next take waits for the quota");
  });
});

Deno.test("A share group member keeps its lease while it exceeds the quota", async () => {
  const user = await limitedUser("share", SLOW_READER);
  await run(user, async () => {
    const topicId = await user.createTopic(TOPIC, 1);
    const kafka = await user.kafka(0);
    let epoch = 0;
    const fetch = async (accepted: number[] = []) => {
      const acknowledgementBatches = accepted.map((offset) => (
        { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [1] }
      ));
      const { responses, throttleTimeMs } = await kafka.ask("ShareFetch", 2, {
        groupId: "q",
        memberId: "m",
        shareSessionEpoch: epoch++,
        maxRecords: 1,
        maxWaitMs: 500,
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
      });
      assert.equal(throttleTimeMs, 0, "the client would send nothing for that time");
      return responses[0]?.partitions[0];
    };
    await fetch();
    for (let i = 0; i < 2; i++) await user.produce(TOPIC, [LARGE_JOB]);
    assert.equal((await fetch())!.acquiredRecords.length, 1);
    assert.deepEqual((await fetch())!.acquiredRecords, [], "it gets no more jobs");
    const request = { groupId: "q", memberId: "m", shareSessionEpoch: epoch++, topics: [] };
    assert.equal((await kafka.ask("ShareAcknowledge", 2, request)).throttleTimeMs, 0);
    assert.equal((await fetch([0]))!.acknowledgeErrorCode, 0);
  });
});

Deno.test("Sending a heartbeat with each request does not evade the quota", async () => {
  const user = await limitedUser("evade", { consumerByteRate: 10_000 });
  await run(user, async () => {
    await user.createTopic(TOPIC, 1);
    await user.produce(TOPIC, ["j".repeat(10_000)]);
    const kafka = await user.kafka(0);
    const startMs = user.clock.nowMs();
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 100_000 }];
    const fetch = { maxWaitMs: 0, minBytes: 1, topics: [{ topic: TOPIC, partitions }] };
    const beat = { groupId: "g", generationId: 1, memberId: "m" };
    for (let i = 0; i < 10; i++) {
      await Promise.all(kafka.together(() => [
        kafka.ask("Heartbeat", 0, beat),
        kafka.ask("Fetch", 11, fetch),
        kafka.ask("Heartbeat", 0, beat),
      ]));
    }
    assert.ok(user.clock.nowMs() - startMs > 7000);
  });
});

Deno.test("A commit succeeds even if its first chunk uses minutes of the quota", async () => {
  const user = await limitedUser("tiny", { producerByteRate: 1000 });
  await run(user, async () => {
    await user.createTopic(TOPIC, PARTITIONS);
    const kafka = await user.kafkaCoordinator();
    const topics = Array.from({ length: 3000 / PARTITIONS }, () => offsets(0)).flat();
    const response = await kafka.ask("OffsetCommit", 2, { ...NOBODY, groupId: "g", topics });
    const codes = response.topics.flatMap(({ partitions }) => partitions.map((p) => p.errorCode));
    assert.deepEqual([...new Set(codes)], [0]);
  });
});

Deno.test("A throttled member can authenticate, fetch metadata and send heartbeats, but cannot read", async () => {
  const user = await limitedUser("login", SLOW_READER);
  await run(user, async () => {
    await user.createTopic(TOPIC, 1);
    await user.produce(TOPIC, [LARGE_JOB]);
    await user.produce(TOPIC, ["next"]);
    await (await user.text(0))(`GET ${TOPIC}`);
    const startMs = user.clock.nowMs();
    const [kafka, text] = [await user.kafka(0), await user.text(0)];
    await kafka.ask("ApiVersions", 0, {});
    await kafka.ask("Metadata", 7, { topics: null });
    await kafka.ask("Heartbeat", 0, { groupId: "g", generationId: 1, memberId: "m" });
    assert.ok(user.clock.nowMs() - startMs < 1000);
    let responses = 0;
    const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 100_000 }];
    const fetch = { maxWaitMs: 0, minBytes: 1, topics: [{ topic: TOPIC, partitions }] };
    for (const read of [kafka.ask("Fetch", 11, fetch), text(`GET ${TOPIC}`)]) {
      read.then(() => responses++, () => {});
    }
    await user.sleep(5000);
    assert.equal(responses, 0, "a new login doesn't evade the quota");
  });
});

Deno.test("A throttled user's metadata requests are limited, even on new connections, but its heartbeats are not", async () => {
  const user = await limitedUser("lookups", { consumerByteRate: 1000 });
  await run(user, async () => {
    // A response repeats the name of each unknown topic.
    const topics = Array.from(
      { length: 200 },
      (_, index) => ({ name: `${index}`.padEnd(240, "t") }),
    );
    const lookups = 16;
    const lookupBytes = 2 * 200 * 240;
    const startMs = user.clock.nowMs();
    const member = await user.kafka(0);
    for (let i = 0; i < lookups; i++) {
      const kafka = await user.kafka(0);
      await kafka.ask("Metadata", 7, { topics, allowAutoTopicCreation: false });
    }
    const endMs = user.clock.nowMs();
    // The first request exceeds the quota, and the last one is charged after its response.
    const dueMs = 1000 * (lookups - 2) * lookupBytes / LOOKUP_BYTES_PER_SECOND_MIN -
      LOOKUP_BURST_MS;
    assert.ok(endMs - startMs > dueMs, `${endMs - startMs} ms`);
    assert.ok(endMs - startMs < dueMs + 5000, "they don't wait for the quota itself");
    await member.ask("Heartbeat", 0, { groupId: "g", generationId: 1, memberId: "m" });
    assert.ok(user.clock.nowMs() - endMs < 200);
  });
});

Deno.test("A throttled share session returns its messages when it closes", async () => {
  const user = await limitedUser("return", { producerByteRate: 10_000 });
  await run(user, async () => {
    const topicId = await user.createTopic(TOPIC, 1);
    const kafka = await user.kafka(0);
    const fetch = (shareSessionEpoch: number) =>
      kafka.ask("ShareFetch", 2, {
        groupId: "q",
        memberId: "m",
        shareSessionEpoch,
        maxRecords: 1,
        maxWaitMs: 500,
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
      });
    const acquired = async () =>
      (await user.broker().queues.reports([{ queue: "q", topic: TOPIC }]))[0]!.acquired;
    await fetch(0);
    await user.produce(TOPIC, ["job"]);
    await fetch(1);
    assert.equal(await acquired(), 1);
    user.machines[0]!.node!.inspect().storageQuotas.charge(USER, "state", 1e6);
    await kafka.ask("ShareAcknowledge", 2, {
      groupId: "q",
      memberId: "m",
      shareSessionEpoch: -1,
      topics: [],
    });
    assert.equal(await acquired(), 0);
  });
});

Deno.test("A request holds its connection slot and its memory after its client disconnects", async () => {
  const user = await limitedUser("hang up", { producerByteRate: 1e6 });
  await run(user, async () => {
    await user.createTopic(TOPIC, 1);
    const node = user.machines[0]!.node!;
    const { memory, storageQuotas } = node.inspect();
    const connections = () =>
      metricValue(node.broker, "walrus_client_connections", { protocol: "http" });
    const before = await connections();
    storageQuotas.charge(USER, "state", 1e9);
    const body = JSON.stringify({ settings: {} }).padEnd(250_000);
    const headers = { ...user.headers, "content-type": "application/json" };
    const client = await connectTo(user, user.machines[0]!.host);
    await client.write(encodeHttpRequest({ line: `PUT ${queuePath(0)}`, body, headers }));
    await user.sleep(1000);
    client.close();
    await user.sleep(1000);
    assert.ok(memory.pool("largeRequests").usedBytes > 200_000);
    assert.equal(await connections(), before + 1);
    await user.sleep(2 * OVERDRAFT_MS);
    assert.deepEqual([memory.pool("largeRequests").usedBytes, await connections()], [0, before]);
  });
});

Deno.test("Each partition of a new topic counts toward the quota", async () => {
  const user = await limitedUser("create", { producerByteRate: 10_000 });
  await run(user, async () => {
    const add = [{ operation: "create", resource: "topic", name: "", isPrefix: true }] as const;
    await user.broker().users.alterAcls(USER, { add });
    await user.sleep(1000);
    const { status } = await user.http(0, "POST /v1/topics", { name: "wide", partitions: 300 });
    assert.equal(status, 201);
    assert.ok(user.machines[0]!.node!.inspect().storageQuotas.delayMs(USER, "state") > 1000);
  });
});
