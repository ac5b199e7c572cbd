/**
 * Uses every feature that stores data, and freezes the cluster. Each feature states its required
 * contents, so they don't depend on the code that reads them.
 *
 * @module
 */

import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { credentialOfSalted } from "../../../server/auth/scram.ts";
import { ANONYMOUS, EVERYONE, NO_QUOTA } from "../../../server/common/mod.ts";
import { encodeSubscription } from "../../../server/features/groups/embedded_protocol.ts";
import { DELIVER_AFTER } from "../../../server/features/queues/control_headers.ts";
import { isFolded } from "../../../server/metadata/mod.ts";
import { BatchWriter } from "../../../server/records/mod.ts";
import { digestOf } from "../../../server/replication/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { TestIssuer } from "../../helpers/users/mod.ts";
import type { Site } from "../../sim/bucket/site.ts";
import { DiskCorruption } from "../../sim/damage/disk_corruption.ts";
import { CLIENT_PORT } from "../../sim/machine.ts";
import { commit } from "../../sim/mirror/cluster_pair.ts";
import { openTransaction } from "../../sim/clients/open_transaction.ts";
import { QUEUE as SHARE_GROUP } from "../../sim/queues/directed.ts";
import {
  acquire,
  awaitLeaders,
  awaitOffset,
  call,
  type Contents,
  HOUR_MS,
  ISSUER_URL,
  MIRROR,
  QUEUE,
  shareConsumer,
  trust,
  USER,
} from "./contents.ts";
import {
  type Files,
  filesOf,
  type FrozenCluster,
  newSite,
  restoreFirstDirectory,
  startMirrorSource,
} from "./site.ts";
import { damageOf } from "../../../server/features/salvage/mod.ts";

/**
 * The contents of a feature. `always` and `last` apply to every start, before and after the others.
 */
type FeatureContents = Partial<
  FrozenCluster["contents"] & { always: Contents; last: Contents; mirrorSource: Files }
>;

const ENCODER = new TextEncoder();
/**
 * Restarts and long waits come first, because they would end the sessions and transactions of other
 * features.
 */
const FEATURES = [
  acceptedLoss,
  presumedSeal,
  mirror,
  shareGroup,
  externalLogins,
  tieredTopic,
  compactedTopic,
  producers,
  groups,
  classicGroup,
  transactions,
  queue,
  sharedCursor,
  settings,
  users,
];
const OBJECT_KINDS = [
  "cluster.json",
  "claims",
  "segments",
  "manifests",
  "tail/minutes",
  "tail/pieces",
  "meta",
  "restore-points",
];

/** Runs the workload, and returns the stopped cluster. */
export async function freezeCluster(): Promise<FrozenCluster> {
  const site = newSite("frozen");
  const { bucket, machines } = site;
  await site.start();
  const features: FeatureContents[] = [];
  for (const use of FEATURES) features.push(await use(site));
  const restorePoints = () =>
    bucket.names().filter((name) => /restore-points(?!.*partial)/.test(name)).length;
  const before = restorePoints();
  await site.poll("a whole backup cycle has run", () => restorePoints() >= before + 2);

  const { clusterId } = site.broker.describeCluster(0);
  for (const kind of OBJECT_KINDS) {
    assert.ok(bucket.names(`${clusterId}/${kind}`)[0], `the bucket has ${kind}`);
  }
  const objects = [...bucket.objects].map(([name, { bytes, modifiedMs }]) => ({
    name,
    hex: bytes.toHex(),
    modifiedMs,
  }));
  // The nodes must not record an upload that the frozen bucket lacks.
  bucket.intercept = () => "refused";
  const { raft, store } = machines[0]!.node!.inspect();
  assert.ok(raft.snapshotIndex > 0, "Raft has a snapshot");
  assert.ok(store.stats.coldLogs > 0, "the log store has cold logs");

  await createTopic(site, "journaled");
  machines[2]!.stop();
  await site.until("node 3 stops", () => machines[2]!.state === "off");
  features.push({
    opened: [["messages", "journaled", [
      await append(site, { topic: "journaled", value: "last" }),
    ]]],
  });
  machines[0]!.kill();
  machines[1]!.crash("lost");

  const after = (start: keyof FrozenCluster["contents"]) =>
    features.flatMap((each) => each.always ?? []).concat(
      features.flatMap((each) => each[start] ?? []),
      features.flatMap((each) => each.last ?? []),
    );
  const frozen = {
    clusterId,
    wallMs: site.clock.wallMs(),
    directories: machines.map(({ drive }) => filesOf(drive)),
    objects,
    mirrorSource: features.find((each) => each.mirrorSource)!.mirrorSource!,
    contents: {
      opened: after("opened"),
      restored: after("restored"),
      restoredLater: after("restoredLater"),
    },
  };
  return { ...frozen, restoredDirectory: await restoreFirstDirectory(frozen) };
}

function createTopic(site: Site, name: string, settings = {}) {
  return call(site, (broker) => broker.createTopic(name, { partitions: 1, settings }));
}

/** Appends one message, and returns it in the form of the `messages` probe. */
async function append(
  site: Site,
  { delayMs, key = "k", topic, value }: {
    topic: string;
    key?: string;
    value: string | null;
    delayMs?: number;
  },
): Promise<string> {
  const writer = new BatchWriter();
  const timestampMs = site.clock.wallMs();
  writer.add({
    offset: 0,
    timestampMs,
    key: ENCODER.encode(key),
    value: value === null ? null : ENCODER.encode(value),
    headers: delayMs
      ? [{ name: DELIVER_AFTER, value: ENCODER.encode(`${timestampMs + delayMs}`) }]
      : [],
  });
  const batch = writer.finish({ leaderEpoch: 0, crc32c });
  const appended = await call(
    site,
    (broker) => broker.openAppends().append(topic, batch),
  );
  return `${appended} ${key}=${value}`;
}

function begin(site: Site, { id, topic }: { id: string; topic: string }) {
  return openTransaction({ administer: (request) => call(site, request) }, id, {
    [topic]: [{ key: "k", value: id }],
  });
}

async function tieredTopic(site: Site): Promise<FeatureContents> {
  const topic = "tiered";
  const messages = [];
  await createTopic(site, topic, { "remote.storage.enable": "true", "local.retention.ms": "0" });
  await (await begin(site, { id: "folded", topic }))({ isCommit: false });
  for (let n = 0; n < 30; n++) messages.push(await append(site, { topic, value: `v${n}` }));
  await site.poll(
    "segments are folded",
    () => site.metadata.partitions.get(topic)!.segments.some(isFolded),
  );
  return { always: [["messages", topic, messages]] };
}

async function compactedTopic(site: Site): Promise<FeatureContents> {
  const topic = "compacted";
  const messages = [];
  await createTopic(site, topic, { "cleanup.policy": "compact" });
  for (const [n, key] of [..."abbcbde"].entries()) {
    messages.push(await append(site, { topic, key, value: `v${n}` }));
  }
  await site.poll(
    "a segment is compacted",
    () => site.metadata.partitions.get(topic)!.segments[0]!.generation > 0,
  );
  return { always: [["messages", topic, messages.toSpliced(1, 2)]] };
}

async function producers(site: Site): Promise<FeatureContents> {
  const { topicId } = await createTopic(site, "orders");
  const producerId = site.broker.newProducerId();
  // Large enough for a tail object of its own.
  const valueOf = (n: number) => `v${n}`.repeat(n === 7 ? 600 : 1);
  const batch = (n: number) =>
    keyedBatch([{ key: "k", value: valueOf(n) }], { producerId, epoch: 0, sequence: n });
  for (let n = 0; n < 8; n++) {
    await call(site, (broker) => broker.openAppends().append("orders", batch(n)));
  }
  await call(site, (broker) => broker.deleteRecords("orders", 1));
  const retries: Contents = [5, 7, 8].map((n) => ["append", batch(n).toHex(), n]);
  return {
    always: [["messages", "orders", [1, 2, 3, 4, 5, 6, 7].map((n) => `${n} k=${valueOf(n)}`)]],
    opened: [["topic", "orders", { topicId }], ...retries],
    restored: retries,
  };
}

async function coordinatorOf(site: Site) {
  return site.machines[await call(site, ({ groups }) => groups.coordinator()) - 1]!.node!.broker;
}

async function groups(site: Site): Promise<FeatureContents> {
  const { groups } = await coordinatorOf(site);
  const member = { memberId: "member", instanceId: null };
  const join = (memberId: string) =>
    call(site, () =>
      groups.consumerHeartbeat("billing", {
        ...member,
        memberId,
        clientId: "client",
        clientHost: "client",
        epoch: 0,
        rebalanceTimeoutMs: 60_000,
        topics: ["orders"],
        pattern: null,
        assignor: null,
        owned: [],
      }));
  const { epoch } = await join(member.memberId);
  // Its record refers to the equal subscription of the first member.
  await join("second");
  const classic = { protocols: ["range"], sessionTimeoutMs: 600_000 };
  const metadata = encodeSubscription({ topics: ["orders"], owned: [] });
  const third = await call(site, () =>
    groups.join("billing", {
      memberId: "",
      instanceId: "third",
      clientId: "client",
      clientHost: "client",
      sessionTimeoutMs: classic.sessionTimeoutMs,
      rebalanceTimeoutMs: 60_000,
      protocolType: "consumer",
      protocols: [{ name: "range", metadata }],
      supportsMemberIdRequired: false,
      canSkipAssignment: false,
    }));
  const offsets = [{ partition: "orders", offset: 3, leaderEpoch: -1, metadata: "note" }];
  assert.deepEqual(
    await call(site, () => groups.commit("billing", { ...member, generation: epoch }, offsets)),
    [null],
  );
  return {
    always: [["http", "/v1/groups/billing", {
      json: { offsets: [{ topic: "orders", committedOffset: 3 }] },
    }]],
    opened: [["group", "billing", {
      members: [{ id: "member" }, { id: "second" }, { id: third.memberId, classic }].map((
        each,
      ) => ({ ...each, clientId: "client", topics: ["orders"] })),
    }]],
  };
}

async function classicGroup(site: Site): Promise<FeatureContents> {
  const { groups } = await coordinatorOf(site);
  const group = "classic";
  const client = { instanceId: "instance", clientId: "client", sessionTimeoutMs: 600_000 };
  const type = { protocolType: "connect", protocol: "sessioned" };
  const metadata = ENCODER.encode("metadata");
  const assignment = ENCODER.encode("assignment");
  const { generation, memberId } = await call(site, () =>
    groups.join(group, {
      ...client,
      memberId: "",
      clientHost: "client",
      rebalanceTimeoutMs: 60_000,
      protocolType: type.protocolType,
      protocols: [{ name: type.protocol, metadata }],
      supportsMemberIdRequired: false,
      canSkipAssignment: false,
    }));
  const member = { generation, memberId, instanceId: client.instanceId };
  await call(
    site,
    () => groups.sync(group, { ...member, ...type, assignments: [{ memberId, assignment }] }),
  );
  const offsets = [{ partition: "orders", offset: 4, leaderEpoch: -1, metadata: "" }];
  assert.deepEqual(await call(site, () => groups.commit(group, member, offsets)), [null]);
  const members = [{
    ...client,
    id: memberId,
    metadata: metadata.toBase64(),
    assignment: assignment.toBase64(),
  }];
  return {
    always: [["http", `/v1/groups/${group}`, {
      json: { offsets: [{ topic: "orders", committedOffset: 4 }] },
    }]],
    opened: [["group", group, { kind: "classic", state: "stable", ...type, generation, members }]],
    restored: [["group", group, { kind: "classic", members: [] }]],
  };
}

/**
 * Offset 0 precedes the group, 1 and 3 are accepted, 2 is released, and 4 is new. Members are not
 * stored.
 */
async function shareGroup(site: Site): Promise<FeatureContents> {
  const { topic } = SHARE_GROUP;
  await createTopic(site, topic);
  await append(site, { topic, value: "v0" });
  const consumer = await shareConsumer(site);
  assert.deepEqual(await consumer.poll(500), []);
  const batch = keyedBatch([1, 2, 3].map((n) => ({ key: "k", value: `v${n}` })));
  await call(site, (broker) => broker.openAppends().append(topic, batch));
  const jobs = await consumer.poll(5000);
  assert.deepEqual(jobs.map(({ offset }) => offset), [1, 2, 3]);
  for (const job of jobs) assert.ok(await consumer[job.offset === 2 ? "release" : "accept"](job));
  consumer.crash();
  await append(site, { topic, value: "v4" });
  return { last: [["shareFetch", "", [{ offset: 2, attempt: 2 }, { offset: 4, attempt: 1 }]]] };
}

async function transactions(site: Site): Promise<FeatureContents> {
  const topic = "payments";
  await createTopic(site, topic);
  await (await begin(site, { id: "committed", topic }))({ isCommit: true });
  await (await begin(site, { id: "aborted", topic }))({ isCommit: false });
  await begin(site, { id: "open", topic });
  const first = "0 k=committed";
  const last = await append(site, { topic, value: "plain" });
  const restored: Contents = [["messages", topic, [first, last]]];
  return {
    opened: [
      ["messages", topic, [first]],
      ["commit", "open", [topic]],
      ["messages", topic, [
        first,
        "4 k=open",
        last,
      ]],
    ],
    restored,
    restoredLater: restored,
  };
}

/**
 * Offset 0 is accepted, 1 is a dead letter, 2 is leased, 3 to 8 are delayed, 9 is accepted, and 10
 * is available. Then 8 is cancelled, and so is 11, which the queue has not read.
 */
async function queue(site: Site): Promise<FeatureContents> {
  const { topic } = QUEUE;
  const delayed = [3, 4, 5, 6, 7, 8];
  const settings = { "share.release.backoff.ms": "1" };
  await createTopic(site, topic);
  await call(site, ({ queues }) => queues.configure(QUEUE.queue, settings));
  for (let n = 0; n < 10; n++) {
    await append(site, { topic, value: `v${n}`, delayMs: delayed.includes(n) ? n * HOUR_MS : 0 });
  }
  for (const offset of [0, 1, 2, 9]) assert.deepEqual(await acquire(site, 1), [offset]);
  // Only a renewed lease is stored.
  const acks = ([[0, "accept"], [1, "reject"], [2, "renew"], [9, "accept"]] as const)
    .map(([first, action]) => ({ holder: "holder", action, first, end: first + 1, ms: HOUR_MS }));
  await call(
    site,
    ({ queues }) => queues.acknowledge({ ...QUEUE, partition: 0 }, acks, { isAllOrNothing: true }),
  );
  while (
    (await call(site, ({ queues }) => queues.deadLetters(QUEUE, { from: 0 }))).deadLetters
      .length === 0
  ) await site.wait(100);
  for (const value of ["v10", "v11"]) await append(site, { topic, value });
  for (const offset of [delayed.pop()!, 11]) {
    const target = { ...QUEUE, partition: 0 };
    const { outcome } = await call(site, ({ queues }) => queues.decide(target, offset, "cancel"));
    assert.equal(outcome, "done");
  }
  const path = `/v1/topics/${topic}/queues/${QUEUE.queue}`;
  const someDue: Contents[number] = ["acquire", "5.5", [2, 3, 4, 5, 10]];
  return {
    always: [
      ["http", `${path}/dead-letters`, {
        json: { deadLetters: [{ offset: 1, attempts: 1, preview: "v1" }] },
      }],
      ["queueSettings", QUEUE.queue, settings],
    ],
    opened: [["acquire", "0", [10]], someDue],
    restored: [someDue],
    restoredLater: [["acquire", "0", [2, ...delayed, 10]]],
  };
}

async function sharedCursor(site: Site): Promise<FeatureContents> {
  await createTopic(site, "text");
  for (const value of "abc") {
    await call(site, (broker) => broker.put("text", [ENCODER.encode(value)]));
  }
  await call(site, (broker) => broker.consume("text", 1));
  return { always: [["consume", "text", ["b"]]] };
}

async function settings(site: Site): Promise<FeatureContents> {
  const ownSettings = { "max.message.bytes": "12345" };
  const name = "segment.move.bytes.per.second";
  for (const topic of ["changed", "deleted"]) await createTopic(site, topic);
  await call(site, (broker) => broker.changeSettings("changed", ownSettings));
  await call(site, (broker) => broker.addPartitions("changed", 2));
  await call(site, (broker) => broker.deleteTopic("deleted"));
  await call(site, (broker) => broker.changeNodeSettings(0, { [name]: "7654321" }));
  return {
    always: [
      ["topic", "changed", { ownSettings, partitions: [{ index: 0 }, { index: 1 }] }],
      ["topic", "deleted", null],
      ["nodeSetting", name, "7654321"],
    ],
  };
}

async function users(site: Site): Promise<FeatureContents> {
  const password = "frozen-test-password";
  const salt = ENCODER.encode("frozen-test-salt");
  const iterations = 4096;
  const salted = pbkdf2Sync(password, salt, iterations, 32, "sha256");
  const credentials = [
    credentialOfSalted(salted, { mechanism: "SCRAM-SHA-256", iterations, salt }),
  ];
  const quota = {
    producerByteRate: 1e7,
    consumerByteRate: 2e7,
    connections: 30,
    partitions: 40,
    groupBytes: 5e6,
  };
  const acls = (["topic", "group"] as const).map((
    resource,
  ) => ({ operation: "read", resource, isPrefix: true, name: "" } as const));
  await call(site, (broker) => broker.rotateSecret());
  await call(site, ({ users }) => users.put(USER, { credentials, quota }));
  for (const name of [USER, ANONYMOUS]) {
    await call(site, ({ users }) => users.alterAcls(name, { add: acls }));
  }
  const wildcard = { operation: "all", resource: "topic", isPrefix: false, name: "open" } as const;
  await call(site, ({ users }) => users.alterAcls(EVERYONE, { add: [wildcard] }));
  return {
    always: [
      ["user", USER, { quota, acls }],
      ["user", EVERYONE, { acls: [wildcard] }],
      ["user", ANONYMOUS, { acls }],
      ["password", password, true],
      ["http", "/v1/users", { status: 403 }],
    ],
  };
}

/** Offset 1 is damaged on all disks before the backup has it. */
async function acceptedLoss(site: Site): Promise<FeatureContents> {
  const { bucket, machines, random } = site;
  const { intercept } = bucket;
  const topic = "salvaged";
  const lost = "<lost message>";
  const messages = [];
  await createTopic(site, topic);
  bucket.intercept = () => "refused";
  for (const value of ["before", lost, "after"]) {
    messages.push(await append(site, { topic, value }));
  }
  for (const machine of machines) machine.stop();
  await site.until("all nodes stop", () => machines.every(({ state }) => state === "off"));
  for (const machine of machines) {
    assert.ok(new DiskCorruption(random).flipIn(machine, ENCODER.encode(lost)));
  }
  bucket.intercept = intercept;
  await site.start();
  for (const log of machines.flatMap(({ node }) => node!.inspect().store.list())) {
    await site.settle("a replica is read", digestOf(log, crc32c).catch(() => {}));
  }
  await site.settle(
    "the loss is accepted",
    site.insist(random, async (broker) => {
      const [damage] = damageOf(await broker.allStatuses());
      if (damage?.state !== "lost") throw new Error("no loss is reported yet");
      await broker.acceptLoss(damage);
    }),
  );
  await site.poll(
    "the segment is salvaged",
    () => site.metadata.partitions.get(topic)!.lost !== undefined,
  );
  await awaitLeaders(site);
  return {
    always: [["messages", topic, messages.toSpliced(1, 1)], ["lost", topic, { first: 1, end: 2 }]],
  };
}

/** All nodes lose power, and two of them seal a segment without the third. */
async function presumedSeal(site: Site): Promise<FeatureContents> {
  const { machines } = site;
  const topic = "presumed";
  await createTopic(site, topic);
  const message = await append(site, { topic, value: "v0" });
  for (const machine of machines) machine.crash("lost");
  for (const machine of machines.slice(0, 2)) machine.start();
  await site.until(
    "the segment is sealed",
    () =>
      machines[0]!.node !== null && !!site.metadata.partitions.get(topic)?.segments[0]?.isPresumed,
  );
  machines[2]!.start();
  await awaitLeaders(site);
  return { always: [["messages", topic, [message]]], opened: [["isPresumed", topic, true]] };
}

/**
 * A paused mirror with three topics: one lags, one has stopped at deleted records, and one is
 * promoted. Another mirror is removed.
 */
async function mirror(site: Site): Promise<FeatureContents> {
  const source = await startMirrorSource(site);
  const { administer } = source;
  const topics = ["copied", "stopped", "promoted"];
  const produce = (topic: string, value: string) =>
    administer((broker) => broker.openAppends().append(topic, keyedBatch([{ key: "k", value }])));
  for (const topic of topics) {
    await administer((broker) => broker.createTopic(topic, { partitions: 1, settings: {} }));
    for (const value of ["v0", "v1"]) await produce(topic, value);
  }
  await administer((broker) => broker.deleteRecords("copied", 1));
  await administer((broker) =>
    commit(broker, { group: "moved", partition: "promoted", offset: 1 })
  );
  const write = {
    operation: "write",
    resource: "topic",
    isPrefix: false,
    name: "promoted",
  } as const;
  const acls = [write, { ...write, operation: "read", isPrefix: true, name: "" }] as const;
  await administer(({ users }) => users.alterAcls("team", { add: acls }));
  const spec = {
    name: MIRROR,
    bootstrap: `s1:${CLIENT_PORT}`,
    configFile: "",
    include: topics.join("|"),
    exclude: "other",
    bytesPerSecond: 9e6,
    copiesAcls: true,
  };
  await call(site, ({ mirrors }) => mirrors.start(spec, { allowsAnonymous: true }));
  for (const topic of topics) await awaitOffset(site, { topic, offset: 1 });
  await site.poll("the ACLs are copied", () => site.metadata.users.acls.has("team"));
  const recopied = await recopy(site, "copied");
  await call(
    site,
    ({ mirrors }) => mirrors.promote({ name: MIRROR, topics: ["promoted"], isForced: false }),
  );
  await call(site, ({ mirrors }) => mirrors.pause(MIRROR));
  await produce("stopped", "v2");
  await administer((broker) => broker.deleteRecords("stopped", 3));
  await call(site, ({ mirrors }) => mirrors.resume(MIRROR));
  await site.poll(
    "a copy stops",
    () => site.metadata.topics.get("stopped")!.mirror!.stops.length > 0,
  );
  await call(site, ({ mirrors }) => mirrors.pause(MIRROR));
  await produce("copied", "v2");
  await administer((broker) => broker.createTopic("kept", { partitions: 1, settings: {} }));
  await produce("kept", "v0");
  const removed = { ...spec, name: "removed", include: "kept", copiesAcls: false };
  await call(site, ({ mirrors }) => mirrors.start(removed, { allowsAnonymous: true }));
  await awaitOffset(site, { topic: "kept", offset: 0 });
  await call(site, ({ mirrors }) => mirrors.remove(removed.name, "keep"));
  await administer(({ users }) => users.alterAcls("team", { remove: acls }));
  source.finish();
  return {
    mirrorSource: filesOf(source.machines[0]!.drive),
    always: [
      ["mirror", MIRROR, {
        ...spec,
        state: "paused",
        promotedTopics: 1,
        topics: [
          { name: "copied", stoppedPartitions: 0 },
          { name: "stopped", stoppedPartitions: 1 },
        ],
      }],
      ["messages", "copied", ["1 k=v1"]],
      ["messages", "promoted", ["0 k=v0", "1 k=v1"]],
      ["http", "/v1/groups/moved", {
        json: { offsets: [{ topic: "promoted", committedOffset: 1 }] },
      }],
      ...recopied,
      ["user", "team", { acls }],
      ["promotedAcls", "team", acls],
      ["formerlyMirrored", "", ["kept"]],
      ["isWritable", "copied", false],
      ["isWritable", "promoted", true],
    ],
    last: [
      ["resumeMirror", "copied", null],
      ["messages", "copied", ["1 k=v1", "2 k=v2"]],
      ["user", "team", { acls }], // although the source has revoked them
    ],
  };
}

/** A group keeps the offset that it has committed for the replaced copy. */
async function recopy(site: Site, topic: string): Promise<Contents> {
  const coordinator = await coordinatorOf(site);
  await call(site, () => commit(coordinator, { group: "recopied", partition: topic, offset: 2 }));
  await call(site, ({ mirrors }) => mirrors.recopy(MIRROR, [topic]));
  await awaitOffset(site, { topic, offset: 1 });
  return [["http", "/v1/groups/recopied", { json: { offsets: [{ topic, committedOffset: 2 }] } }]];
}

async function externalLogins(site: Site): Promise<FeatureContents> {
  const issuer = await new TestIssuer(ISSUER_URL, () => site.clock.wallMs()).rotate();
  // It outlasts the latest restore. Its private key is discarded.
  const token = await issuer.token({ lifetimeS: 20 * 365 * 24 * 3600 });
  const name = "oidc:billing";
  await trust(site, issuer);
  await site.poll("the issuer's keys are stored", () => site.metadata.users.issuerKeys.size > 0);
  const acls = [{
    operation: "write",
    resource: "topic",
    isPrefix: false,
    name: "orders",
  }] as const;
  const quota = { ...NO_QUOTA, connections: 11 };
  const defaults = { ...NO_QUOTA, connections: 22, partitions: 33 };
  await call(site, ({ users }) => users.alterAcls(name, { add: acls }));
  await call(site, ({ users }) => users.put(name, { quota }));
  await call(site, ({ users }) => users.put(EVERYONE, { quota: defaults }));
  return {
    always: [
      ["hasExternalLogins", "", true],
      ["user", name, { acls, quota }],
      ["quota", name, { connections: 11, partitions: 33 }],
      ["quota", "oidc:other", defaults],
    ],
    last: [["token", token, { user: name }]],
  };
}
