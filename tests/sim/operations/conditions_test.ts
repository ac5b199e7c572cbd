/**
 * Conditional changes. Each node gets a different change with the same expected version, while one
 * node lags. At most one of them may succeed.
 */

import assert from "node:assert/strict";
import type { Broker } from "../../../server/broker/mod.ts";
import { errorCodeOf, NO_QUOTA } from "../../../server/common/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { testSeeds } from "../../helpers/world/mod.ts";
import { QUEUE, setUp } from "../queues/directed.ts";
import { SeededRandom } from "../world/mod.ts";

const ROUNDS = 3;
const SUPERUSER = { operation: "alter", resource: "cluster", name: "", isPrefix: false } as const;
const KEY = new Uint8Array(32);
const CREDENTIAL = {
  mechanism: "SCRAM-SHA-256",
  iterations: 4096,
  salt: KEY,
  storedKey: KEY,
  serverKey: KEY,
} as const;
const JOB = { ...QUEUE, partition: 0 };

interface Kind {
  versionOf(broker: Broker): Promise<string>;
  /** `value` is different in each call. */
  change(broker: Broker, expected: string[], value: number): Promise<unknown>;
}

const topicVersion = async (broker: Broker) => {
  await broker.describeTopic("t");
  return (await broker.selectTopics({ search: "t", after: "", limit: 1 })).topics[0]!.version;
};
const userVersion = async ({ users }: Broker) =>
  (await users.list()).find(({ name }) => name === "ann")!.version;

const KINDS: Record<string, Kind> = {
  "topic settings": {
    versionOf: topicVersion,
    change: (broker, expected, value) =>
      broker.changeSettings("t", { "retention.messages": `${1000 + value}` }, { expected }),
  },
  "partitions": {
    versionOf: topicVersion,
    change: (broker, expected, value) => broker.addPartitions("t", 1 + value, { expected }),
  },
  "queue settings": {
    versionOf: async ({ queues }) => (await queues.reports([QUEUE]))[0]!.version,
    change: ({ queues }, expected, value) =>
      queues.configure("q", { "share.release.backoff.ms": `${value}` }, { expected, topic: "t" }),
  },
  "quota": {
    versionOf: userVersion,
    change: ({ users }, expected, value) =>
      users.put("ann", { quota: { ...NO_QUOTA, connections: value } }, { expected }),
  },
  "ACLs": {
    versionOf: userVersion,
    change: ({ users }, expected, value) =>
      users.alterAcls(
        "ann",
        { add: [{ operation: "read", resource: "topic", name: `t${value}`, isPrefix: false }] },
        { expected },
      ),
  },
  "group": {
    versionOf: async (broker) => (await broker.groupReports("g"))[0]!.version!,
    change: (broker, expected, offset) =>
      broker.resetGroup("g", {
        topic: "t",
        partition: 0,
        to: { offset },
        isDryRun: false,
        expected,
      }),
  },
  "job": {
    versionOf: async (broker) => {
      const { topicId } = (await broker.describeTopic("t"))!;
      const messages = [{ offset: 0, dueMs: 0, namesOtherQueue: false }];
      const lookups = [{ partition: 0, from: 0, messages }];
      const request = { topicId, lookups, searchesDeadLetters: false };
      return (await broker.queues.jobStates(QUEUE, request)).partitions[0]!.jobs[0]!.version;
    },
    change: ({ queues }, expected) => queues.decide({ ...JOB, expected }, 0, "release"),
  },
};

async function start(seed: string) {
  const cluster = await setUp(seed);
  const { clock, machines, network } = cluster;
  const random = new SeededRandom(seed);
  /** Returns the error code of each call, or `null` if it succeeds. */
  const race = (change: (broker: Broker, index: number) => Promise<unknown>) => {
    const lagging = random.pick(machines).host;
    const stallMs = random.between(0, 300);
    for (const { host } of machines) if (host !== lagging) network.stall(host, lagging, stallMs);
    return clock.settle(Promise.all(machines.map(async ({ node }, index) => {
      await sleep(clock, random.between(0, random.pick([0.1, 5])));
      return await change(node!.broker, index).then(() => null, errorCodeOf);
    })));
  };
  return { ...cluster, race };
}

for (const [name, { change, versionOf }] of Object.entries(KINDS)) {
  Deno.test(`One of three changes with the same expected version succeeds: ${name}`, async () => {
    for (const seed of testSeeds(3)) {
      const { call, finish, put, race, take } = await start(`${name} ${seed}`);
      await put(3 * ROUNDS);
      await call(({ users }) => users.alterAcls("ann", { add: [SUPERUSER] }));
      await call((broker) =>
        broker.resetGroup("g", { topic: "t", to: "earliest", isDryRun: false })
      );
      for (let round = 0; round < ROUNDS; round++) {
        // A release changes the version of job 0 only while a worker holds it.
        if (round === 0 || name === "job") await take("worker", 3 * ROUNDS, "q", 10_000);
        const expected = [await call(versionOf)];
        const codes = await race((broker, index) =>
          change(broker, expected, 1 + 3 * round + index)
        );
        assert.deepEqual(codes.sort(), ["changed", "changed", null], `seed ${seed}`);
      }
      finish();
    }
  });
}

Deno.test("A lagging node doesn't delete a topic that was created again", async () => {
  const { administer, call, finish, machines, network } = await start("again");
  const expected = [await call(topicVersion)];
  for (const { host } of machines.slice(0, 2)) network.stall(host, "n3", 500);
  await call((broker) => broker.deleteTopic("t"));
  await call((broker) => broker.register("t", { partitions: 1, settings: {} }));
  await assert.rejects(
    administer((broker) => broker.deleteTopic("t", { expected }), "n3"),
    /changed/,
  );
  assert.notEqual(await call((broker) => broker.describeTopic("t")), null);
  finish();
});

Deno.test("Of three superusers that remove themselves at once, one remains", async () => {
  for (const seed of testSeeds(3)) {
    const { call, finish, race } = await start(`superusers ${seed}`);
    for (const index of [0, 1, 2]) {
      await call(({ users }) => users.put(`u${index}`, { credentials: [CREDENTIAL] }));
      await call(({ users }) => users.alterAcls(`u${index}`, { add: [SUPERUSER] }));
    }
    await race(({ users }, index) => users.remove(`u${index}`, { keepsSuperuser: true }));
    assert.equal((await call(({ users }) => users.list())).length, 1, `seed ${seed}`);
    finish();
  }
});
