import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import type { Broker } from "../broker/mod.ts";
import type { ConsumerHeartbeat } from "../features/groups/mod.ts";
import {
  type AclBinding,
  ForbiddenError,
  type Operation,
  type Resource,
  UnauthenticatedError,
  UnknownTopicError,
} from "../common/mod.ts";
import { producedBatch } from "../../tests/helpers/records/mod.ts";
import { decodeBatchHeader } from "../records/mod.ts";
import type { CallCost } from "../quotas/mod.ts";
import { authorizedBroker } from "./authorized_broker.ts";
import { COMMAND } from "./call_costs.ts";
import type { Caller } from "./authorizer.ts";
import { UserAcls } from "./user_acls.ts";

/** What reaches the broker for a client that has no rights at all, or isn't even logged in. */
const FOR_EVERYBODY: readonly string[] = [
  "queues.configured",
  "queues.list",
  "queues.newLeaseHolder",
  "confirmLeadership",
  "describeCluster",
  "describeTopics",
  "groupReports",
  "groups.coordinator",
  "groups.list",
  "newProducerId",
  "nodeSettings",
  "notReadyReason",
  "openAppends",
  "overview",
  "partitions.forConnection",
  "partitions.isKnown",
  "selectTopics",
  "settingValues",
  "storedBytes",
  "topicName",
  "topics",
  "transactionCalls.list",
  "transactions.list",
  "zoneFetch",
];
/** Some of these only show the cluster to clients that are logged in. */
const BEFORE_LOGIN: readonly string[] = [
  "confirmLeadership",
  "describeTopics",
  "notReadyReason",
  "openAppends",
  "partitions.forConnection",
  "partitions.isKnown",
  "settingValues",
  "storedBytes",
  "zoneFetch",
];

const ROWS = [
  { group: "billing", topic: "logs" },
  { group: "billing", topic: "secret" },
  { group: "secret", topic: "logs" },
  { queue: "secret", topic: "logs" },
];
const PARTITIONS = [{ partition: "logs/1" }, { partition: "secret" }];
const STATUS = {
  jobs: [{ lastError: "secret: failed", problem: { error: "secret: failed" } }],
  openTransactions: PARTITIONS,
  compaction: { waiting: PARTITIONS, keyless: PARTITIONS },
  queues: ROWS,
  limits: ROWS.map((by) => ({ by })),
};

const PRODUCER = { transactionalId: "app", producerId: 1n, epoch: 0 };
const TRANSACTIONS = [
  { transactionalId: "app", partitions: ["logs", "secret"], groups: ["billing", "secret"] },
  { transactionalId: "secret", partitions: [], groups: [] },
];

/** What the broker answers, and whether the caller may see it by its rights. */
const ANSWERS: Readonly<Record<string, unknown>> = {
  describeTopics: [{ name: "logs" }, { name: "secret" }],
  storedBytes: new Map([["logs/1", 1], ["secret", 1]]),
  topics: Promise.resolve([{ topic: "logs" }, { topic: "secret" }]),
  reassignments: Promise.resolve([{ topic: "logs" }, { topic: "secret" }]),
  "groups.list": Promise.resolve([{ groupId: "billing" }, { groupId: "secret" }]),
  "queues.configured": Promise.resolve(["billing", "secret"]),
  "queues.list": Promise.resolve([
    { name: "billing", topic: "logs" },
    { name: "billing", topic: "secret" },
    { name: "secret", topic: "logs" },
  ]),
  "transactions.list": Promise.resolve(TRANSACTIONS),
  "transactionCalls.list": Promise.resolve(TRANSACTIONS),
  openTransactions: Promise.resolve([
    {
      id: "app",
      partitions: ["logs", "secret"],
      groups: ["billing", "secret"],
      waiting: [{ partition: "logs", groups: ["billing", "secret"] }, { partition: "secret" }],
    },
    { id: "secret", partitions: ["logs"], groups: [], waiting: [] },
    { id: null, producerId: "secret", partitions: ["secret"], groups: [], waiting: [] },
  ]),
  "transactionCalls.pendingOf": Promise.resolve(["logs", "secret"]),
  "transactions.addPartitions": Promise.resolve([null]),
  groupReports: Promise.resolve([{ group: "secret" }, {
    group: "billing",
    members: [],
    positions: [{ topic: "logs" }, { topic: "secret" }],
  }]),
  metrics: Promise.resolve([{ rows: ROWS }]),
  status: Promise.resolve(STATUS),
  allStatuses: Promise.resolve([STATUS]),
  openAppends: { append: () => assert.fail("it reaches the log") },
  "groups.commit": Promise.resolve([null]),
  "partitions.isKnown": false,
};

const QUEUE = { queue: "billing", topic: "logs" };

/** The arguments of calls where two names don't fit. */
const ARGUMENTS: Readonly<Record<string, unknown[]>> = {
  commitTransaction: [{ batches: [{ partition: "logs" }], group: null }],
  showsCursor: [{ groupId: "billing", partition: { name: "logs" } }],
  growth: [[{ partition: "logs", offset: 0 }], 1],
  "groups.commit": ["billing", {}, [{ partition: "secret" }, { partition: "logs" }]],
  "groups.fetchOffsets": ["billing", ["logs"]],
  deleteGroupOffsets: ["billing", ["logs"]],
  groupReports: [],
  reassignments: [["logs"]],
  "transactions.addOffsets": [PRODUCER, { groupId: "billing", offsets: [] }],
  "transactions.addPartitions": [PRODUCER, ["logs"]],
  "transactions.end": [PRODUCER, {}],
  "queues.giveBack": [{ queue: "billing" }, [{ topic: "logs" }]],
  "queues.take": [{ queue: "billing", topics: [{ topic: "logs" }] }],
  "queues.reports": [[QUEUE]],
  "queues.seek": [QUEUE, { to: "latest", partition: null, isDryRun: false }],
  "queues.redriveSingle": [QUEUE, { deadLetterOffset: 0 }],
  ...Object.fromEntries(
    [
      "acknowledge",
      "create",
      "decide",
      "deadLetters",
      "delete",
      "purge",
      "rejectionOf",
      "releaseAll",
      "reset",
      "redriveMessages",
      "settings",
      "unfinished",
    ]
      .map((name) => [`queues.${name}`, [QUEUE]]),
  ),
};
const ANY_ARGUMENTS = ["logs", { topic: "logs", topics: ["logs"], groupId: "billing" }];

const PARTS = [
  "groups",
  "imports",
  "partitions",
  "tables",
  "queues",
  "transactionCalls",
  "transactions",
  "users",
] as const;

type Call = (...args: unknown[]) => unknown;

/** A broker that has every call, and remembers which were made. */
function recording(reached: string[], path = ""): Broker {
  return new Proxy({}, {
    get: (_, name: string) => {
      if (name === "isNotServing") return false;
      if (PARTS.some((part) => part === name)) return recording(reached, `${name}.`);
      return () => {
        reached.push(path + name);
        return ANSWERS[path + name] ?? Promise.resolve(null);
      };
    },
  }) as Broker;
}

function callerWith(rights: readonly AclBinding[], fields: Partial<Caller> = {}): Caller {
  const compiled = new UserAcls(rights);
  const may = (operation: Operation, resource: Resource, name: string) =>
    compiled.may(operation, resource, name);
  const canDescribeTopic = (topic: string) => may("describe", "topic", topic);
  return {
    name: "alice",
    grantee: "alice",
    mustLogIn: false,
    mayChangeUsers: false,
    may,
    canDescribeTopic,
    ...fields,
  };
}

function rightTo(operation: Operation, name: string, resource: Resource = "topic"): AclBinding {
  return { operation, resource, name, isPrefix: false };
}

/** All calls of a broker, with those of its parts. */
function callsOf(broker: Broker): Map<string, Call> {
  const parts = PARTS.map((name) => [`${name}.`, broker[name]] as const);
  const all = [["", broker] as const, ...parts].flatMap(([path, part]) =>
    Object.entries(part).filter(([, call]) => typeof call === "function")
      .map(([name, call]) => [path + name, call as Call] as const)
  );
  return new Map(all);
}

Deno.test("authorizedBroker() lets a client without rights, or without a login, do nothing that matters", async () => {
  for (const mustLogIn of [false, true]) {
    const reached: string[] = [];
    const calls = callsOf(authorizedBroker(recording(reached), callerWith([], { mustLogIn })));
    assert.ok(calls.size > 50, `${calls.size}`);
    for (const [name, call] of calls) {
      const before = reached.length;
      try {
        const result = await call(...ARGUMENTS[name] ?? ANY_ARGUMENTS);
        assert.doesNotMatch(JSON.stringify(result) ?? "", /logs|secret|billing/, name);
        const isHarmless = FOR_EVERYBODY.includes(name) ||
          [
            "maybePut",
            "describeOffsetsTopic",
            "growth",
            "emptyFetchFrom",
            "queues.rejectionOf",
            "showsCursor",
          ].includes(
            name,
          );
        assert.ok(isHarmless, `${name} is not refused`);
      } catch (error) {
        assert.ok(error instanceof (mustLogIn ? UnauthenticatedError : ForbiddenError), `${error}`);
        assert.equal(reached.length, before, `${name} reaches the broker`);
      }
    }
    assert.deepEqual(new Set(reached), new Set(mustLogIn ? BEFORE_LOGIN : FOR_EVERYBODY));
  }
});

Deno.test("authorizedBroker() leaves out of lists what the caller may not describe", async () => {
  const rights = [
    rightTo("read", "logs"),
    rightTo("read", "billing", "group"),
    rightTo("describe", "", "cluster"),
    rightTo("write", "app", "transaction"),
  ];
  const broker = authorizedBroker(recording([]), callerWith(rights));
  const all = [
    broker.describeTopics(),
    [...broker.storedBytes()],
    await broker.topics(),
    await broker.reassignments(null),
    await broker.openTransactions(),
    await broker.groups.list(),
    await broker.groupReports(),
    await broker.queues.list(),
    await broker.metrics(),
    await broker.status(),
    await broker.allStatuses(),
    await broker.transactions.list(),
    await broker.transactionCalls.list(),
    await broker.transactionCalls.pendingOf("billing"),
  ];
  for (const list of all) {
    assert.doesNotMatch(JSON.stringify(list), /secret/);
    assert.match(JSON.stringify(list), /logs|billing/);
  }
});

Deno.test("authorizedBroker() shows in __consumer_offsets only groups and topics that the caller may describe", async () => {
  const rights = [rightTo("read", "logs"), rightTo("read", "billing", "group")];
  const brokerWith = (...more: AclBinding[]) =>
    authorizedBroker(recording([]), callerWith([...rights, ...more]));
  const spec = { offset: 0, count: 1, maxBytes: 1 };
  await assert.rejects(brokerWith().fetch("$offsets", spec), /read topic __consumer_offsets/);
  const broker = brokerWith(rightTo("read", "__consumer_offsets"));
  await broker.fetch("$offsets", spec);
  const shown = ["billing logs", "billing ", "billing secret", "secret logs", "secret "].filter(
    (names) => {
      const [groupId, name] = names.split(" ") as [string, string];
      return broker.showsCursor({ groupId, partition: { name, topicEpoch: 0 } });
    },
  );
  assert.deepEqual(shown, ["billing logs", "billing "]);
});

Deno.test("authorizedBroker() lets a producer use only its transactional ids, and only for its topics", async () => {
  const ids = ["app", "$http"].map((id) => rightTo("write", id, "transaction"));
  const reached: string[] = [];
  const broker = authorizedBroker(
    recording(reached),
    callerWith([rightTo("write", "logs"), ...ids]),
  );
  for (const transactionalId of ["other", "$http"]) {
    const refused = { resource: "transaction" };
    await assert.rejects(broker.transactions.init(transactionalId, { timeoutMs: 1 }), refused);
    const write = { transactionalId, mayAdd: true };
    await assert.rejects(broker.openAppends().append("logs", new Uint8Array(0), write), refused);
  }
  const offsets = { groupId: "billing", member: null, offsets: [] };
  await assert.rejects(broker.transactions.addOffsets(PRODUCER, offsets), { resource: "group" });
  const [logs, secret] = await broker.transactions.addPartitions(PRODUCER, ["logs", "secret"]);
  assert.ok(logs === null && secret instanceof ForbiddenError);
  assert.deepEqual(new Set(reached), new Set(["openAppends"]));
  assert.deepEqual(await broker.transactions.addPartitions(PRODUCER, ["logs"]), [null]);
});

Deno.test("authorizedBroker() lets nobody send a queue's dead letters where it has no rights", async () => {
  const queues = {
    list: () => Promise.resolve([{ topic: "logs" }]),
    configure: () => Promise.resolve(),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const all = [
    rightTo("alter", "billing", "group"),
    rightTo("read", "logs"),
    rightTo("write", "dlq.a"),
  ];
  const configure = (rights: AclBinding[]) =>
    authorizedBroker(inner, callerWith(rights)).queues
      .configure("billing", { "errors.deadletterqueue.topic.name": "dlq.a" });
  for (const missing of all) {
    await assert.rejects(configure(all.filter((right) => right !== missing)), ForbiddenError);
  }
  await configure(all);
  const watcher = authorizedBroker(inner, callerWith([rightTo("describe", "billing", "group")]));
  assert.throws(() => watcher.queues.workerOf("billing"), ForbiddenError);
});

Deno.test("authorizedBroker() commits offsets of those topics only that the caller may read", async () => {
  const rights = [rightTo("read", "logs"), rightTo("read", "billing", "group")];
  const broker = authorizedBroker(recording([]), callerWith(rights));
  const offsets = ["secret", "logs"].map((partition) => (
    { partition, offset: 1, leaderEpoch: 0, metadata: "" }
  ));
  const member = { generation: 0, memberId: "", instanceId: null };
  const [secret, logs] = await broker.groups.commit("billing", member, offsets);
  assert.ok(secret instanceof ForbiddenError);
  assert.equal(secret.resource, "topic");
  assert.equal(logs, null);
});

Deno.test("authorizedBroker() doesn't let a writer create topics by using them", async () => {
  const reached: string[] = [];
  const inner = recording(reached);
  const broker = (...rights: AclBinding[]) => authorizedBroker(inner, callerWith(rights));
  const values = [new Uint8Array(0)];
  const write = rightTo("write", "logs");
  await assert.rejects(broker(write).put("logs", values), UnknownTopicError);
  const message = { key: null, connection: 1 };
  await assert.rejects(broker(write).partitions.forKey("logs", message), UnknownTopicError);
  await assert.rejects(broker(write).register("logs"), ForbiddenError);
  assert.ok(!["put", "partitions.forKey", "register"].some((call) => reached.includes(call)));
  const create = rightTo("create", "", "cluster");
  await broker(write, create).put("logs", values);
  await broker(write, create).register("logs");
  assert.ok(reached.includes("put") && reached.includes("register"));
});

Deno.test("authorizedBroker().register() needs the right to alter only for a change", async () => {
  const known = { partitions: [1, 2], settings: { "retention.ms": "5" } };
  const inner: Broker = new Proxy(recording([]), {
    get: (target, name: keyof Broker) =>
      name === "describeTopic" ? () => Promise.resolve(known) : target[name],
  });
  const broker = authorizedBroker(inner, callerWith([rightTo("write", "logs")]));
  await broker.register("logs");
  await broker.register("logs", {
    partitions: 2,
    settings: { "retention.ms": "5" },
  });
  const changes = [
    { partitions: 3, settings: {} },
    { partitions: null, settings: { "retention.ms": null } },
    { partitions: null, settings: { "segment.bytes": "10000000" } },
  ];
  for (const change of changes) {
    await assert.rejects(broker.register("logs", change), /alice may not alter topic logs/);
  }
});

Deno.test("authorizedBroker() refuses positions of single topics, and finds the others", async () => {
  const position = { offset: 7, commitMetadata: null };
  const asked: unknown[] = [];
  const groups = {
    fetchOffsets: (_: string, partitions: readonly string[]) => {
      asked.push(partitions);
      return Promise.resolve(new Map(partitions.map((name) => [name, position])));
    },
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "groups" ? groups : target[name],
  });
  const rights = [rightTo("read", "logs"), rightTo("read", "billing", "group")];
  const broker = authorizedBroker(inner, callerWith(rights));
  const found = await broker.groups.fetchOffsets("billing", ["secret", "logs/1", "secret/1"]);
  assert.deepEqual(asked, [["logs/1"]]);
  assert.equal(found.get("logs/1"), position);
  for (const name of ["secret", "secret/1"]) assert.ok(found.get(name) instanceof ForbiddenError);
});

Deno.test("authorizedBroker() has a pattern find only what the caller may see", async () => {
  const beats: ConsumerHeartbeat[] = [];
  const groups = {
    consumerHeartbeat: (_: string, beat: ConsumerHeartbeat) => Promise.resolve(beats.push(beat)),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "groups" ? groups : target[name],
  });
  const rights = [rightTo("read", "logs"), rightTo("read", "billing", "group")];
  const broker = authorizedBroker(inner, callerWith(rights));
  const beat = fake<ConsumerHeartbeat>({ pattern: ".*", topics: ["logs"] });
  await broker.groups.consumerHeartbeat("billing", beat);
  assert.deepEqual(["logs", "secret"].filter(beats[0]!.isVisible!), ["logs"]);
  const byName = { ...beat, topics: ["secret"] };
  await assert.rejects(broker.groups.consumerHeartbeat("billing", byName), ForbiddenError);
});

Deno.test("authorizedBroker() names the right that a reader needs next, too", async () => {
  const broker = authorizedBroker(recording([]), callerWith([]));
  const grant = /grant alice describe topic logs \(read includes it\)$/;
  await assert.rejects(broker.describeTopic("logs"), grant);
});

Deno.test("authorizedBroker().register() doesn't let a creator change topics that it can't see", async () => {
  const reached: string[] = [];
  const known = { partitions: [1], settings: {} };
  const inner: Broker = new Proxy(recording(reached), {
    get: (target, name: keyof Broker) =>
      name === "describeTopic" ? () => Promise.resolve(known) : target[name],
  });
  const broker = authorizedBroker(inner, callerWith([rightTo("create", "", "cluster")]));
  const settings = { "retention.entries": "1" };
  await assert.rejects(broker.register("secret", { partitions: null, settings }), ForbiddenError);
  assert.deepEqual(reached, []);
  await broker.register("secret");
});

Deno.test("authorizedBroker() commits a whole transaction only with the right for each part", async () => {
  const rights = [rightTo("write", "out"), rightTo("read", "in"), rightTo("read", "g", "group")];
  const commit = (some: readonly AclBinding[]) =>
    authorizedBroker(recording([]), callerWith(some)).commitTransaction({
      key: null,
      resultOf: () => "",
      batches: [{ partition: "out/1", pack: () => new Uint8Array(0) }],
      group: { name: "g", positions: [{ partition: "in/2", topicId: null, from: null, to: 1 }] },
    });
  await commit(rights);
  for (const i of rights.keys()) {
    await assert.rejects(commit(rights.toSpliced(i, 1)), ForbiddenError);
  }
});

Deno.test("authorizedBroker() lets a dead letter's message be appended again only with the right to write", async () => {
  const asked: unknown[] = [];
  const queues = {
    redriveMessages: (_: unknown, options: unknown) => Promise.resolve(asked.push(options)),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const worker = [rightTo("read", "billing", "group"), rightTo("read", "logs")];
  for (const rights of [worker, [...worker, rightTo("write", "logs")]]) {
    await authorizedBroker(inner, callerWith(rights)).queues.redriveMessages(QUEUE, {
      mayAppend: true,
    });
  }
  assert.deepEqual(asked, [{ mayAppend: false }, { mayAppend: true }]);
});

Deno.test("authorizedBroker() shows a dead letter's value only to a reader of its topic", async () => {
  const page = { topic: "dlq.a", letters: [{ preview: "secret" }], next: null };
  const queues = { deadLetters: () => Promise.resolve(page) };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const previewFor = async (...more: AclBinding[]) => {
    const rights = [rightTo("read", "logs"), rightTo("read", "billing", "group"), ...more];
    const broker = authorizedBroker(inner, callerWith(rights));
    return (await broker.queues.deadLetters(QUEUE, { from: 0 })).letters[0]!.preview;
  };
  assert.deepEqual([await previewFor(), await previewFor(rightTo("read", "dlq.a"))], [
    null,
    "secret",
  ]);
});

Deno.test("authorizedBroker() throttles and charges a call that has no line in the tables of costs", async () => {
  const admitted: CallCost[] = [];
  const run = <T>(_user: string, admission: CallCost, call: () => Promise<T>) => {
    admitted.push(admission);
    return call();
  };
  const caller = { ...callerWith([rightTo("delete", "logs")]), storageQuotas: { run } };
  const broker = authorizedBroker(recording([]), caller);
  await broker.offsets("logs");
  await broker.deleteRecords("logs", 1);
  assert.deepEqual(admitted, [COMMAND]);
});

Deno.test("authorizedBroker() tags each batch with its user, whatever the client has put there", () => {
  const tagOf = (name: string) => {
    const batch = producedBatch();
    const appends = authorizedBroker(recording([]), { ...callerWith([]), name }).openAppends();
    appends.begin("logs", batch, { resolve: () => {}, reject: () => {} });
    return decodeBatchHeader(batch).leaderEpoch;
  };
  assert.equal(new Set([-1, tagOf("ann"), tagOf("ann"), tagOf("bob")]).size, 3);
});
