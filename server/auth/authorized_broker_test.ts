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
import type { CallCost } from "../quotas/mod.ts";
import { authorizedBroker } from "./authorized_broker.ts";
import { COMMAND } from "../calls/mod.ts";
import type { Caller } from "./authorizer.ts";
import { UserAcls } from "./user_acls.ts";
import { visited } from "../../tests/helpers/visited.ts";

const TOPICS = [{ topic: "logs" }, { topic: "secret" }];
const GROUP = { group: "billing", members: [], positions: TOPICS, topics: TOPICS };

/** The calls that reach the broker even if the client has no ACLs or is unauthenticated. */
const FOR_EVERYBODY: readonly string[] = [
  "queues.configured",
  "queues.list",
  "queues.newLeaseHolder",
  "confirmLeadership",
  "nodeCondition",
  "describeCluster",
  "describeTopics",
  "groupPage",
  "groupReports",
  "groups.coordinator",
  "groups.list",
  "lagHistory",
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
  "transactionAdmin.list",
  "transactions.list",
  "zoneFetch",
];
/** Some of these calls only describe the cluster to authenticated clients. */
const BEFORE_LOGIN: readonly string[] = [
  "confirmLeadership",
  "describeTopics",
  "nodeCondition",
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
  damage: [],
  mirrors: [],
  jobs: [{ lastError: "secret: failed", problem: { error: "secret: failed" } }],
  openTransactions: PARTITIONS,
  compaction: { waiting: PARTITIONS, keyless: PARTITIONS },
  queues: ROWS,
  limits: [...ROWS, { user: "secret" }].map((by) => ({ by })),
};

const PRODUCER = { transactionalId: "app", producerId: 1n, epoch: 0 };
const TRANSACTIONS = [
  { transactionalId: "app", partitions: ["logs", "secret"], groups: ["billing", "secret"] },
  { transactionalId: "secret", partitions: [], groups: [] },
];

/** The broker's results, and whether the caller's ACLs allow it to see them. */
const RESULTS: Readonly<Record<string, unknown>> = {
  describeTopics: [{ name: "logs" }, { name: "secret" }],
  storedBytes: new Map([["logs/1", 1], ["secret", 1]]),
  reassignments: Promise.resolve([{ topic: "logs" }, { topic: "secret" }]),
  "groups.list": Promise.resolve([{ groupId: "billing" }, { groupId: "secret" }]),
  "queues.configured": Promise.resolve(["billing", "secret"]),
  "queues.list": Promise.resolve([
    { name: "billing", topic: "logs" },
    { name: "billing", topic: "secret" },
    { name: "secret", topic: "logs" },
  ]),
  "transactions.list": Promise.resolve(TRANSACTIONS),
  "transactionAdmin.list": Promise.resolve(TRANSACTIONS),
  openTransactions: Promise.resolve([
    {
      transactionalId: "app",
      partitions: ["logs", "secret"],
      groups: ["billing", "secret"],
      waiting: [
        { partition: "logs", groups: ["billing", "secret"], queues: ["billing", "secret"] },
        { partition: "secret" },
      ],
    },
    { transactionalId: "secret", partitions: ["logs"], groups: [], waiting: [] },
    {
      transactionalId: null,
      producerId: "secret",
      partitions: ["secret"],
      groups: [],
      waiting: [],
    },
  ]),
  "transactionAdmin.pendingOf": Promise.resolve(["logs", "secret"]),
  "transactions.addPartitions": Promise.resolve([null]),
  groupPage: Promise.resolve({ reports: [{ group: "secret" }, GROUP] }),
  groupReports: Promise.resolve([{ group: "secret" }, GROUP]),
  inspectGroup: Promise.resolve(GROUP),
  lagHistory: Promise.resolve({
    samples: [{
      series: ["billing", "secret"].flatMap((name) => TOPICS.map((row) => ({ ...row, name }))),
    }],
  }),
  metrics: Promise.resolve([{ rows: ROWS }]),
  status: Promise.resolve(STATUS),
  allStatuses: Promise.resolve([STATUS]),
  openAppends: { begin: () => assert.fail("it reaches the log") },
  "groups.commit": Promise.resolve([null]),
  "partitions.isKnown": false,
};

const QUEUE = { queue: "billing", topic: "logs" };

/** Arguments for the calls that don't accept the two default names. */
const ARGUMENTS: Readonly<Record<string, unknown[]>> = {
  raiseLowerBounds: [[{ position: { partition: "logs" } }]],
  commitTransaction: [{ batches: [{ partition: "logs" }], group: null }],
  isOffsetVisible: [{ groupId: "billing", partition: { name: "logs" } }],
  waitForData: [[{ partition: "logs", offset: 0 }], 1],
  "groups.commit": ["billing", {}, [{ partition: "secret" }, { partition: "logs" }]],
  "groups.fetchOffsets": ["billing", ["logs"]],
  deleteGroupOffsets: ["billing", ["logs"]],
  groupReports: [],
  "groups.list": [() => {}],
  "transactions.list": [() => {}],
  queueHistory: [QUEUE],
  reassignments: [["logs"]],
  "transactions.addOffsets": [PRODUCER, { groupId: "billing", offsets: [] }],
  "transactions.addPartitions": [PRODUCER, ["logs"]],
  "transactions.end": [PRODUCER, {}],
  "queues.giveBack": [{ queue: "billing" }, [{ topic: "logs" }]],
  "queues.take": [{ queue: "billing", topics: [{ topic: "logs" }] }],
  "queues.reports": [[QUEUE]],
  "queues.create": [QUEUE, { isShareGroup: false }],
  "queues.seek": [QUEUE, { to: "latest", partition: null, isDryRun: false }],
  "queues.redriveSingle": [QUEUE, { deadLetterOffset: 0 }],
  ...Object.fromEntries(
    [
      "acceptLoss",
      "acknowledge",
      "decide",
      "deadLetters",
      "delete",
      "discard",
      "purge",
      "rejectionOf",
      "releaseAll",
      "reset",
      "redriveMessages",
      "settings",
      "jobStates",
    ]
      .map((name) => [`queues.${name}`, [QUEUE]]),
  ),
};
const ANY_ARGUMENTS = ["logs", { topic: "logs", topics: ["logs"], groupId: "billing" }];

const PARTS = [
  "groups",
  "imports",
  "mirrors",
  "partitions",
  "tables",
  "queues",
  "transactionAdmin",
  "transactions",
  "users",
] as const;

type Call = (...args: unknown[]) => unknown;

/** A fake broker that implements every call and records the calls that it receives. */
function recording(reached: string[], path = ""): Broker {
  return new Proxy(
    {},
    {
      get: (_, name: string) => {
        if (name === "isNotServing") return false;
        if (PARTS.some((part) => part === name)) return recording(reached, `${name}.`);
        return (visit: unknown) => {
          reached.push(path + name);
          if (name === "list" && typeof visit === "function") {
            return (RESULTS[path + name] as Promise<unknown[]>).then((all) =>
              all.forEach(visit as Call)
            );
          }
          return RESULTS[path + name] ?? Promise.resolve(null);
        };
      },
    },
  ) as Broker;
}

function callerWith(acls: readonly AclBinding[], fields: Partial<Caller> = {}): Caller {
  const compiled = new UserAcls(acls);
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

function aclFor(operation: Operation, name: string, resource: Resource = "topic"): AclBinding {
  return { operation, resource, name, isPrefix: false };
}

/** Lists all calls of a broker, including those of its components. */
function callsOf(broker: Broker): Map<string, Call> {
  const parts = PARTS.map((name) => [`${name}.`, broker[name]] as const);
  const all = [["", broker] as const, ...parts].flatMap(([path, part]) =>
    Object.entries(part).filter(([, call]) => typeof call === "function")
      .map(([name, call]) => [path + name, call as Call] as const)
  );
  return new Map(all);
}

Deno.test("authorizedBroker() denies all protected calls to a client without ACLs or authentication", async () => {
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
            "waitForData",
            "emptyFetchFrom",
            "fetchTail",
            "leaderLocation",
            "raiseLowerBounds",
            "queues.rejectionOf",
            "isOffsetVisible",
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

Deno.test("authorizedBroker() filters lists to the resources that the caller may describe", async () => {
  const acls = [
    aclFor("read", "logs"),
    aclFor("read", "billing", "group"),
    aclFor("describe", "", "cluster"),
    aclFor("write", "app", "transactionalId"),
  ];
  const broker = authorizedBroker(recording([]), callerWith(acls));
  const all = [
    broker.describeTopics(),
    [...broker.storedBytes()],
    await broker.reassignments(null),
    await broker.openTransactions(),
    await visited(broker.groups),
    await broker.groupReports(),
    await broker.groupPage({ limit: 10 }),
    await broker.inspectGroup("billing"),
    await broker.lagHistory(["billing", "secret"]),
    await broker.queues.list(),
    await broker.metrics(),
    await broker.status(),
    await broker.allStatuses(),
    await visited(broker.transactions),
    await broker.transactionAdmin.list(),
    await broker.transactionAdmin.pendingOf("billing"),
  ];
  for (const list of all) {
    assert.doesNotMatch(JSON.stringify(list), /secret/);
    assert.match(JSON.stringify(list), /logs|billing/);
  }
});

Deno.test("authorizedBroker() filters __consumer_offsets to the groups and topics that the caller may describe", async () => {
  const acls = [aclFor("read", "logs"), aclFor("read", "billing", "group")];
  const brokerWith = (...more: AclBinding[]) =>
    authorizedBroker(recording([]), callerWith([...acls, ...more]));
  const spec = { offset: 0, count: 1, maxBytes: 1 };
  await assert.rejects(brokerWith().fetch("$offsets", spec), /read topic __consumer_offsets/);
  const broker = brokerWith(aclFor("read", "__consumer_offsets"));
  await broker.fetch("$offsets", spec);
  const shown = ["billing logs", "billing ", "billing secret", "secret logs", "secret "].filter(
    (names) => {
      const [groupId, name] = names.split(" ") as [string, string];
      return broker.isOffsetVisible({ groupId, partition: { name, topicEpoch: 0 } });
    },
  );
  assert.deepEqual(shown, ["billing logs", "billing "]);
});

Deno.test("authorizedBroker() restricts a producer to its authorized transactional ids and topics", async () => {
  const ids = ["app", "$http"].map((id) => aclFor("write", id, "transactionalId"));
  const reached: string[] = [];
  const broker = authorizedBroker(
    recording(reached),
    callerWith([aclFor("write", "logs"), ...ids]),
  );
  for (const transactionalId of ["other", "$http"]) {
    const rejected = { resource: "transactionalId" };
    await assert.rejects(broker.transactions.init(transactionalId, { timeoutMs: 1 }), rejected);
    const write = { transactionalId, mayAdd: true };
    await assert.rejects(broker.openAppends().append("logs", new Uint8Array(0), write), rejected);
  }
  const offsets = { groupId: "billing", member: null, offsets: [] };
  await assert.rejects(broker.transactions.addOffsets(PRODUCER, offsets), { resource: "group" });
  const [logs, secret] = await broker.transactions.addPartitions(PRODUCER, ["logs", "secret"]);
  assert.ok(logs === null && secret instanceof ForbiddenError);
  assert.deepEqual(new Set(reached), new Set(["openAppends"]));
  assert.deepEqual(await broker.transactions.addPartitions(PRODUCER, ["logs"]), [null]);
});

Deno.test("authorizedBroker() requires ACLs on the destination of a queue's dead letters", async () => {
  const queues = {
    list: () => Promise.resolve([{ topic: "logs" }]),
    configure: () => Promise.resolve(),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const all = [
    aclFor("alter", "billing", "group"),
    aclFor("read", "logs"),
    aclFor("write", "dlq.a"),
  ];
  const configure = (acls: AclBinding[]) =>
    authorizedBroker(inner, callerWith(acls)).queues
      .configure("billing", { "errors.deadletterqueue.topic.name": "dlq.a" });
  for (const missing of all) {
    await assert.rejects(configure(all.filter((acl) => acl !== missing)), ForbiddenError);
  }
  await configure(all);
  const watcher = authorizedBroker(inner, callerWith([aclFor("describe", "billing", "group")]));
  assert.throws(() => watcher.queues.workerOf("billing"), ForbiddenError);
});

Deno.test("authorizedBroker() commits offsets only for topics that the caller may read", async () => {
  const acls = [aclFor("read", "logs"), aclFor("read", "billing", "group")];
  const broker = authorizedBroker(recording([]), callerWith(acls));
  const offsets = ["secret", "logs"].map((partition) => (
    { partition, offset: 1, leaderEpoch: 0, metadata: "" }
  ));
  const member = { generation: 0, memberId: "", instanceId: null };
  const [secret, logs] = await broker.groups.commit("billing", member, offsets);
  assert.ok(secret instanceof ForbiddenError);
  assert.equal(secret.resource, "topic");
  assert.equal(logs, null);
});

Deno.test("authorizedBroker() doesn't auto-create topics for a producer that may only write", async () => {
  const reached: string[] = [];
  const inner = recording(reached);
  const broker = (...acls: AclBinding[]) => authorizedBroker(inner, callerWith(acls));
  const values = [new Uint8Array(0)];
  const write = aclFor("write", "logs");
  await assert.rejects(broker(write).put("logs", values), UnknownTopicError);
  const message = { key: null, connection: 1 };
  await assert.rejects(broker(write).partitions.forKey("logs", message), UnknownTopicError);
  await assert.rejects(broker(write).register("logs"), ForbiddenError);
  assert.ok(!["put", "partitions.forKey", "register"].some((call) => reached.includes(call)));
  const create = aclFor("create", "", "cluster");
  await broker(write, create).put("logs", values);
  await broker(write, create).register("logs");
  assert.ok(reached.includes("put") && reached.includes("register"));
});

Deno.test("authorizedBroker().register() requires the alter ACL only if it changes the topic", async () => {
  const existing = { partitions: [1, 2], ownSettings: { "retention.ms": "5" } };
  const inner: Broker = new Proxy(recording([]), {
    get: (target, name: keyof Broker) =>
      name === "describeTopic" ? () => Promise.resolve(existing) : target[name],
  });
  const broker = authorizedBroker(inner, callerWith([aclFor("write", "logs")]));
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
    await assert.rejects(
      broker.register("logs", change),
      /alice is not authorized to alter topic logs/,
    );
  }
});

Deno.test("authorizedBroker() denies the committed offsets of unauthorized topics and returns the others", async () => {
  const position = { offset: 7, commitMetadata: null };
  const received: unknown[] = [];
  const groups = {
    fetchOffsets: (_: string, partitions: readonly string[]) => {
      received.push(partitions);
      return Promise.resolve(new Map(partitions.map((name) => [name, position])));
    },
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "groups" ? groups : target[name],
  });
  const acls = [aclFor("read", "logs"), aclFor("read", "billing", "group")];
  const broker = authorizedBroker(inner, callerWith(acls));
  const found = await broker.groups.fetchOffsets("billing", ["secret", "logs/1", "secret/1"]);
  assert.deepEqual(received, [["logs/1"]]);
  assert.equal(found.get("logs/1"), position);
  for (const name of ["secret", "secret/1"]) assert.ok(found.get(name) instanceof ForbiddenError);
});

Deno.test("authorizedBroker() matches a pattern only against topics that the caller may describe", async () => {
  const beats: ConsumerHeartbeat[] = [];
  const groups = {
    consumerHeartbeat: (_: string, beat: ConsumerHeartbeat) => Promise.resolve(beats.push(beat)),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "groups" ? groups : target[name],
  });
  const acls = [aclFor("read", "logs"), aclFor("read", "billing", "group")];
  const broker = authorizedBroker(inner, callerWith(acls));
  const beat = fake<ConsumerHeartbeat>({ pattern: ".*", topics: ["logs"] });
  await broker.groups.consumerHeartbeat("billing", beat);
  assert.deepEqual(["logs", "secret"].filter(beats[0]!.isVisible!), ["logs"]);
  const byName = { ...beat, topics: ["secret"] };
  await assert.rejects(broker.groups.consumerHeartbeat("billing", byName), ForbiddenError);
});

Deno.test("authorizedBroker() also names the next ACL that a denied consumer will need", async () => {
  const broker = authorizedBroker(recording([]), callerWith([]));
  const grant = /grant alice describe topic logs \(read implies describe\)$/;
  await assert.rejects(broker.describeTopic("logs"), grant);
});

Deno.test("authorizedBroker().register() doesn't let the create ACL alter an existing topic", async () => {
  const reached: string[] = [];
  const existing = { partitions: [1], ownSettings: {} };
  const inner: Broker = new Proxy(recording(reached), {
    get: (target, name: keyof Broker) =>
      name === "describeTopic" ? () => Promise.resolve(existing) : target[name],
  });
  const broker = authorizedBroker(inner, callerWith([aclFor("create", "", "cluster")]));
  const settings = { "retention.messages": "1" };
  await assert.rejects(broker.register("secret", { partitions: null, settings }), ForbiddenError);
  assert.deepEqual(reached, []);
  await broker.register("secret");
});

Deno.test("authorizedBroker() commits a one-shot transaction only if every operation is authorized", async () => {
  const acls = [aclFor("write", "out"), aclFor("read", "in"), aclFor("read", "g", "group")];
  const commit = (some: readonly AclBinding[]) =>
    authorizedBroker(recording([]), callerWith(some)).commitTransaction({
      key: null,
      resultOf: () => "",
      batches: [{ partition: "out/1", pack: () => new Uint8Array(0) }],
      group: { name: "g", positions: [{ partition: "in/2", topicId: null, from: null, to: 1 }] },
    });
  await commit(acls);
  for (const i of acls.keys()) {
    await assert.rejects(commit(acls.toSpliced(i, 1)), ForbiddenError);
  }
});

Deno.test("authorizedBroker() requires the write ACL to append a dead letter's message again", async () => {
  const received: unknown[] = [];
  const queues = {
    redriveMessages: (_: unknown, options: unknown) => Promise.resolve(received.push(options)),
  };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const worker = [aclFor("read", "billing", "group"), aclFor("read", "logs")];
  for (const acls of [worker, [...worker, aclFor("write", "logs")]]) {
    await authorizedBroker(inner, callerWith(acls)).queues.redriveMessages(QUEUE, {
      mayAppend: true,
    });
  }
  assert.deepEqual(received, [{ mayAppend: false }, { mayAppend: true }]);
});

Deno.test("authorizedBroker() requires the read ACL on the topic to show a dead letter's value", async () => {
  const page = { topic: "dlq.a", deadLetters: [{ preview: "secret" }], next: null };
  const queues = { deadLetters: () => Promise.resolve(page) };
  const inner = new Proxy(recording([]), {
    get: (target, name: keyof Broker) => name === "queues" ? queues : target[name],
  });
  const previewFor = async (...more: AclBinding[]) => {
    const acls = [aclFor("read", "logs"), aclFor("read", "billing", "group"), ...more];
    const broker = authorizedBroker(inner, callerWith(acls));
    return (await broker.queues.deadLetters(QUEUE, { from: 0 })).deadLetters[0]!.preview;
  };
  assert.deepEqual(
    [await previewFor(), await previewFor(aclFor("read", "dlq.a"))],
    [null, "secret"],
  );
});

Deno.test("authorizedBroker() throttles and charges a call that has no entry in the cost tables", async () => {
  const admitted: CallCost[] = [];
  const run = <T>(_user: string, memoryGate: CallCost, call: () => Promise<T>) => {
    admitted.push(memoryGate);
    return call();
  };
  const caller = { ...callerWith([aclFor("delete", "logs")]), storageQuotas: { run } };
  const broker = authorizedBroker(recording([]), caller);
  await broker.listOffsets("logs");
  await broker.deleteRecords("logs", 1);
  assert.deepEqual(admitted, [COMMAND]);
});

Deno.test("authorizedBroker() opens the append path as its caller, and leaves a batch unchanged", () => {
  const received: unknown[] = [];
  const openAppends = (options: unknown) => ({
    begin: (_: string, batch: Uint8Array) => received.push(options, batch),
  });
  const broker = authorizedBroker(
    fake<Broker>({ openAppends }),
    callerWith([aclFor("write", "logs")]),
  );
  const batch = producedBatch();
  const waiter = { resolve: () => {}, reject: () => {} };
  broker.openAppends({ owner: "mallory" }).begin("logs", batch.slice(), waiter);
  assert.deepEqual(received, [{ owner: "alice" }, batch]);
});

Deno.test("authorizedBroker() lets the ACLs for settings allow nothing else", async () => {
  const backup = {
    setting: { name: "backup.retention.ms" },
    synonyms: [{ source: "cluster", value: "9" }],
  };
  const inner: Broker = new Proxy(recording([]), {
    get: (target, name: keyof Broker) =>
      name === "nodeSettings" ? () => Promise.resolve([backup]) : target[name],
  });
  const onCluster = (["alterConfigs", "clusterAction", "idempotentWrite"] as const).map((
    operation,
  ) => aclFor(operation, "", "cluster"));
  const broker = authorizedBroker(
    inner,
    callerWith([aclFor("alterConfigs", "logs"), aclFor("describeConfigs", "other"), ...onCluster]),
  );
  await broker.changeSettings("logs", {});
  await broker.describeTopic("other", { isForSettings: true });
  await broker.changeNodeSettings(0, { "num.partitions": "2", "backup.retention.ms": "9" });
  const denied = [
    () => broker.changeSettings("other", {}),
    () => broker.describeTopic("other"),
    () => broker.addPartitions("logs", 9),
    () => broker.changeNodeSettings(0, { "backup.retention.ms": "0" }),
    () => broker.changeNodeSettings(0, { "backup.retention.ms": null }),
    () => broker.users.list(),
    () => broker.metrics(),
  ];
  for (const call of denied) await assert.rejects(call, /not authorized/);
});
