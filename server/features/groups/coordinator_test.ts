import assert from "node:assert/strict";
import { Pair, TOPIC_ID } from "../../../tests/helpers/coordinator_pair.ts";
import { fake } from "../../../tests/helpers/fake.ts";
import { NotLeaderError, OffsetOutOfRangeError } from "../../common/mod.ts";
import { OFFSET_BYTES } from "./offsets/mod.ts";
import { CLUSTER_SETTINGS, type TopicInfo } from "../../metadata/mod.ts";
import type { JoinRequest } from "./classic_group.ts";
import { encodeSubscription } from "./embedded_protocol.ts";
import { NON_MEMBER } from "./group.ts";
import { NAME_CHARS_MAX } from "./group_names.ts";
import type { GroupProblem } from "./group_error.ts";
import { GROUP_BYTES } from "./group_quotas.ts";
import { visited } from "../../../tests/helpers/visited.ts";

const DAY_MS = 24 * 3600 * 1000;
const JOIN: JoinRequest = {
  memberId: "",
  instanceId: null,
  clientId: "c",
  clientHost: "h",
  protocolType: "consumer",
  sessionTimeoutMs: 10_000,
  rebalanceTimeoutMs: 10_000,
  supportsMemberIdRequired: false,
  canSkipAssignment: false,
  protocols: [{ name: "range", metadata: new Uint8Array(0) }],
};

const refused = (problem: GroupProblem) => ({ problem });

Deno.test("GroupCoordinator never lets a stale coordinator overwrite a newer commit", async () => {
  const pair = new Pair();
  await pair.clock.settle(pair.commit(1, 50));
  // Node 1 pauses while it commits offset 100.
  let goOn = () => {};
  pair.nodes[0]!.awaits = new Promise((resolve) => goOn = resolve);
  const late = pair.commit(1, 100);
  late.catch(() => {});
  await pair.clock.settle(pair.committed(2));
  pair.moveTo(2);
  assert.equal(await pair.clock.settle(pair.committed(2)), 50);
  await pair.clock.settle(pair.commit(2, 200));
  goOn();
  await assert.rejects(pair.clock.settle(late), NotLeaderError);
  const member = { memberId: "m", generation: 1, instanceId: null };
  await assert.rejects(pair.clock.settle(pair.commit(1, 101, member)), NotLeaderError);
  assert.equal(await pair.clock.settle(pair.committed(1)), 200);
});

Deno.test("GroupCoordinator forwards a non-member's commit to the coordinator", async () => {
  const pair = new Pair();
  await pair.clock.settle(pair.commit(1, 50));
  pair.moveTo(2);
  assert.deepEqual(await pair.clock.settle(pair.commit(1, 60)), [null]);
  assert.equal(await pair.clock.settle(pair.committed(2)), 60);
  const [, second] = pair.nodes;
  await pair.clock.settle(second!.coordinator.join("g", JOIN));
  await assert.rejects(pair.clock.settle(pair.commit(1, 70)), refused("unknownMember"));
});

Deno.test("GroupCoordinator restores the members after a failover", async () => {
  const pair = new Pair();
  const [first, second] = pair.nodes.map(({ coordinator }) => coordinator);
  const { memberId, generation } = await pair.clock.settle(first!.join("g", JOIN));
  const member = { memberId, generation, instanceId: null };
  const assignments = [{ memberId, assignment: Uint8Array.of(7) }];
  const request = { ...member, protocol: null, protocolType: null, assignments };
  await pair.clock.settle(first!.sync("g", request));
  await assert.rejects(pair.clock.settle(pair.commit(1, 1)), refused("unknownMember"));
  pair.moveTo(2);
  await pair.clock.settle(second!.heartbeat("g", member));
  await pair.clock.settle(pair.commit(2, 5, member));
  await assert.rejects(pair.clock.settle(pair.commit(2, 6)), refused("unknownMember"));
  const synced = await pair.clock.settle(second!.sync("g", request));
  assert.deepEqual(synced.assignment, Uint8Array.of(7));
  await assert.rejects(pair.clock.settle(second!.delete(null, "g")), refused("groupNotEmpty"));
  await pair.clock.settle(second!.leave("g", [member]));
  await pair.clock.settle(second!.delete(null, "g"));
  assert.equal(await pair.clock.settle(pair.committed(1)), undefined);
  assert.deepEqual(await pair.clock.settle(visited(second!)), []);
});

Deno.test("GroupCoordinator keeps requests pending across a rollover without a leader change", async () => {
  for (const leaders of [[1, 1], [2, 1]]) {
    const pair = new Pair();
    const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
    const { memberId } = await pair.clock.settle(coordinator.join("g", JOIN));
    const second = coordinator.join("g", JOIN).then(() => "joined", () => "asks the next one");
    await pair.clock.runFor(5);
    leaders.forEach((leader) => pair.moveTo(leader));
    const again = coordinator.join("g", { ...JOIN, memberId }).catch(() => {});
    await pair.clock.settle(Promise.all([second, again]));
    assert.equal(await second, leaders[0] === 1 ? "joined" : "asks the next one");
  }
});

Deno.test("GroupCoordinator expires groups that were empty for seven days", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  await pair.clock.settle(pair.commit(1, 5));
  for (const [days, offset] of [[6, 5], [2, undefined]] as const) {
    await pair.clock.runFor(days * DAY_MS);
    await pair.clock.settle(coordinator.expire());
    assert.equal(await pair.clock.settle(pair.committed(1)), offset);
  }
});

Deno.test("GroupCoordinator by default expires only the longest-idle groups of a crowded quota", async () => {
  const pair = new Pair({ groupBytes: { ann: null } });
  pair.retentionMs = 60_000 * CLUSTER_SETTINGS.offsetsRetentionMinutes.default;
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const offsets = [{ partition: "t", offset: 5, leaderEpoch: -1, metadata: "" }];
  const namesAfter = async (days: number) => {
    for (let hours = 0; hours < 24 * days; hours += 6) {
      await pair.clock.runFor(DAY_MS / 4);
      await pair.clock.settle(coordinator.expire());
    }
    return [...table.groups.values()].map(({ id }) => id).sort();
  };
  for (const name of ["old", "newer"]) {
    await pair.clock.settle(coordinator.commit(name, NON_MEMBER, offsets, "ann"));
    assert.ok((await namesAfter(30)).includes("old"));
  }
  const { byName } = pair.metadata.state.users;
  const limitTo = (groupBytes: number) =>
    byName.set("ann", {
      ...byName.get("ann")!,
      quota: { ...byName.get("ann")!.quota, groupBytes },
    });
  limitTo(table.quotas.usedBy("ann") * 1.4);
  assert.deepEqual(await namesAfter(3), ["newer"]);
  await pair.clock.settle(coordinator.commit("newer", NON_MEMBER, offsets, "ann"));
  limitTo(1);
  assert.deepEqual(await namesAfter(6), ["newer"]);
});

Deno.test("GroupCoordinator deletes a large group in several appends", async () => {
  const pair = new Pair();
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const commits = Array.from({ length: 2500 }, (_, i) => ({
    groupId: "g",
    partition: { topicEpoch: 1, name: `t/${i + 1}` },
    offset: 1,
    commitMetadata: { leaderEpoch: -1, metadata: "", committedMs: pair.clock.wallMs() },
  }));
  for (const deleteUnused of [() => coordinator.delete(null, "g"), () => coordinator.expire()]) {
    await pair.clock.settle(coordinator.committer.commitAsNonMember(null, "g", commits, ""));
    await pair.clock.runFor(8 * DAY_MS);
    pair.appended.length = 0;
    await pair.clock.settle(deleteUnused());
    assert.deepEqual([pair.appended, [...table.groups.values()]], [[1000, 1000, 500], []]);
  }
});

Deno.test("GroupCoordinator doesn't expire an offset that a new commit is about to replace", async () => {
  const pair = new Pair();
  const node = pair.nodes[0]!;
  await pair.clock.settle(pair.commit(1, 5));
  await pair.clock.runFor(8 * DAY_MS);
  node.awaits = new Promise((resolve) => pair.clock.after(100, resolve));
  const committed = pair.commit(1, 6);
  await pair.clock.runFor(1);
  await pair.clock.settle(Promise.all([committed, node.coordinator.expire()]));
  assert.equal(await pair.clock.settle(pair.committed(1)), 6);
});

Deno.test("GroupCoordinator deletes the offsets of a deleted topic, but not of its re-created successor", async () => {
  const pair = new Pair();
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  await pair.clock.settle(pair.commit(1, 5));
  pair.topicEpoch++;
  await pair.clock.settle(pair.commit(1, 6));
  await pair.clock.settle(coordinator.expire());
  assert.equal(await pair.clock.settle(pair.committed(1)), 6);
  const epochs = table.groups.values().flatMap(({ offsets }) => offsets).map(({ partition }) =>
    partition.topicEpoch
  );
  assert.deepEqual(new Set(epochs), new Set([2]));
});

Deno.test("GroupCoordinator yields to the event loop during the expiry scan", async () => {
  const { clock, nodes } = new Pair();
  const { coordinator } = nodes[0]!;
  const offsets = [{ partition: "t", offset: 5, leaderEpoch: -1, metadata: "" }];
  for (let i = 0; i < 3000; i++) {
    await clock.settle(coordinator.commit(`g${i}`, NON_MEMBER, offsets));
  }
  let turns = 0;
  const soon = clock.soon.bind(clock);
  clock.soon = (task) => {
    turns++;
    return soon(task);
  };
  await clock.settle(coordinator.expire());
  assert.equal(turns, 3);
});

Deno.test("GroupCoordinator doesn't list groups that only have offsets of deleted topics", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  const names = async () =>
    (await pair.clock.settle(visited(coordinator))).map(({ groupId }) => groupId);
  await pair.clock.settle(pair.commit(1, 5));
  assert.deepEqual(await names(), ["g"]);
  pair.topicEpoch++;
  // The group can't be described or deleted either.
  await assert.rejects(pair.clock.settle(coordinator.delete(null, "g")), refused("unknownGroup"));
  assert.deepEqual(await names(), []);
});

Deno.test("GroupCoordinator responds to a join that races with the group's deletion", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  const { memberId } = await pair.clock.settle(coordinator.join("g", JOIN));
  await pair.clock.settle(coordinator.leave("g", [{ memberId, instanceId: null }]));
  pair.nodes[0]!.awaits = new Promise((resolve) => pair.clock.after(10, resolve));
  const deleted = coordinator.delete(null, "g");
  await pair.clock.runFor(5);
  const joined = [coordinator.join("g", JOIN), coordinator.join("g", JOIN)];
  await pair.clock.settle(deleted);
  await pair.clock.settle(Promise.all(joined));
});

Deno.test("GroupCoordinator retains a commit that is in flight during the expiry scan", async () => {
  const pair = new Pair();
  const [node] = pair.nodes as [Pair["nodes"][number]];
  await pair.clock.settle(pair.commit(1, 5));
  await pair.clock.runFor(8 * DAY_MS);
  node.awaits = new Promise((resolve) => pair.clock.after(10, resolve));
  const committed = pair.commit(1, 6);
  await pair.clock.runFor(5);
  const expired = node.coordinator.expire();
  await pair.clock.settle(Promise.all([committed, expired]));
  assert.equal(await pair.clock.settle(pair.committed(1)), 6);
});

Deno.test("GroupCoordinator doesn't create a group for a rejected commit", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  await pair.clock.settle(pair.commit(1, 5));
  await pair.clock.settle(coordinator.expire());
  await pair.clock.runFor(8 * DAY_MS);
  await pair.clock.settle(pair.commit(1, 2 ** 60));
  await pair.clock.settle(coordinator.expire());
  assert.equal(await pair.clock.settle(pair.committed(1)), undefined);
});

Deno.test("GroupCoordinator measures expiry from the time that the last member left", async () => {
  const pair = new Pair();
  const [node] = pair.nodes as [Pair["nodes"][number]];
  const { coordinator } = node;
  const { memberId, generation } = await pair.clock.settle(
    coordinator.join("g", { ...JOIN, sessionTimeoutMs: 1_800_000 }),
  );
  const member = { memberId, generation, instanceId: null };
  const assignments = [{ memberId, assignment: Uint8Array.of(7) }];
  const request = { ...member, protocol: null, protocolType: null, assignments };
  await pair.clock.settle(coordinator.sync("g", request));
  await pair.clock.settle(pair.commit(1, 5, member));
  for (let hours = 0; hours < 8 * 24; hours += 0.25) {
    await pair.clock.runFor(DAY_MS / 96);
    await pair.clock.settle(coordinator.heartbeat("g", member));
    await pair.clock.settle(coordinator.expire());
  }
  await pair.clock.runFor(1_700_000);
  node.awaits = new Promise((resolve) => pair.clock.after(10, resolve));
  await pair.clock.settle(coordinator.leave("g", [member]));
  await pair.clock.settle(coordinator.expire());
  assert.equal(await pair.clock.settle(pair.committed(1)), 5);
});

const NO_CHANGE = {
  rebalanceTimeoutMs: null,
  topics: null,
  pattern: null,
  assignor: null,
  owned: null,
};
const BEAT = { memberId: "m", instanceId: null, clientId: "c", clientHost: "h", ...NO_CHANGE };
const FIRST_BEAT = { ...BEAT, epoch: 0, rebalanceTimeoutMs: 10_000, topics: ["t"], owned: [] };

Deno.test("GroupCoordinator restores a consumer protocol group after a failover", async () => {
  const pair = new Pair();
  const [first, second] = pair.nodes.map(({ coordinator }) => coordinator);
  const { epoch, partitions } = await pair.clock.settle(first!.consumerHeartbeat("g", FIRST_BEAT));
  assert.deepEqual(partitions, [`${TOPIC_ID}/0`]);
  const member = { memberId: "m", generation: epoch, instanceId: null };
  await pair.clock.settle(pair.commit(1, 5, member));
  pair.moveTo(2);
  assert.deepEqual(await pair.clock.settle(pair.commit(2, 6, member)), [null]);
  const response = await pair.clock.settle(second!.consumerHeartbeat("g", { ...BEAT, epoch }));
  assert.equal(response.epoch, epoch);
  await assert.rejects(pair.clock.settle(pair.commit(2, 7)), refused("unknownMember"));
  const described = await pair.clock.settle(second!.describe(null, "g"));
  assert.deepEqual(described!.members.map(({ partitions }) => partitions), [[["t", [0]]]]);
  const deleted = await pair.clock.settle(second!.deleteOffsets(null, "g", ["t", "other"]));
  assert.deepEqual([...deleted], ["t"]);
});

Deno.test("GroupCoordinator stores a classic member's leave from a consumer protocol group", async () => {
  const pair = new Pair();
  const [first, second] = pair.nodes.map(({ coordinator }) => coordinator);
  await pair.clock.settle(first!.consumerHeartbeat("g", FIRST_BEAT));
  const protocols = [{ name: "range", metadata: encodeSubscription({ topics: ["t"], owned: [] }) }];
  const { memberId } = await pair.clock.settle(first!.join("g", { ...JOIN, protocols }));
  await pair.clock.settle(first!.leave("g", [{ memberId, instanceId: null }]));
  pair.moveTo(2);
  const described = await pair.clock.settle(second!.describe(null, "g"));
  assert.deepEqual(described!.members.map(({ id }) => id), ["m"]);
});

Deno.test("GroupCoordinator charges a regular expression to the user that sends it", async () => {
  const { clock, nodes: [node] } = new Pair();
  const subscribe = (user: string, name: string) => {
    const beat = { ...FIRST_BEAT, pattern: `${name}.*` };
    return clock.settle(node!.coordinator.consumerHeartbeat(name, beat, user));
  };
  await assert.rejects(async () => {
    for (let i = 0; i < 1000; i++) await subscribe("mallory", `m${i}`);
  }, /too many subscription patterns/);
  await subscribe("alice", "a");
});

Deno.test("GroupCoordinator lets an empty group change its protocol", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  const { generation, memberId } = await pair.clock.settle(coordinator.join("g", JOIN));
  const beat = () => pair.clock.settle(coordinator.consumerHeartbeat("g", FIRST_BEAT));
  await assert.rejects(beat(), refused("unknownGroup"));
  const member = { memberId, generation, instanceId: null };
  await pair.clock.settle(coordinator.leave("g", [member]));
  const { epoch } = await beat();
  assert.ok(epoch > generation, "commits of the old members are refused");
  await assert.rejects(
    pair.clock.settle(coordinator.join("g", JOIN)),
    refused("inconsistentProtocol"),
  );
  await pair.clock.settle(coordinator.consumerHeartbeat("g", { ...BEAT, epoch: -1 }));
  assert.ok((await pair.clock.settle(coordinator.join("g", JOIN))).generation > epoch);
});

Deno.test("GroupCoordinator rejects only the out-of-range offset of a commit", async () => {
  const pair = new Pair();
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  const offsets = [2 ** 60, 7].map((offset) => ({
    partition: "t",
    offset,
    leaderEpoch: 3,
    metadata: "",
  }));
  const errors = await pair.clock.settle(coordinator.commit("g", NON_MEMBER, offsets));
  assert.ok(errors[0] instanceof OffsetOutOfRangeError);
  assert.equal(errors[1], null);
  assert.equal(await pair.clock.settle(pair.committed(1)), 7);
});

Deno.test("GroupCoordinator treats a negative offset other than -2 as a deletion, for KafkaJS", async () => {
  const pair = new Pair();
  for (const none of [-1, -3]) {
    await pair.clock.settle(pair.commit(1, 7));
    assert.deepEqual(await pair.clock.settle(pair.commit(1, none)), [null]);
    assert.equal(await pair.clock.settle(pair.committed(1)), undefined);
  }
});

const OFFSET = { partition: "t", offset: 1, leaderEpoch: -1, metadata: "" };

Deno.test("GroupCoordinator rejects only the new groups of the user whose share is full", async () => {
  const pair = new Pair({ groupBytes: { mallory: 50 * 8, alice: null } });
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const commit = (group: string, caller: string) =>
    pair.clock.settle(coordinator.commit(group, NON_MEMBER, [OFFSET], caller));
  assert.deepEqual(await commit("alice", "alice"), [null]);
  for (let i = 0; i < 37; i++) await commit(`m${i}`, "mallory");
  await assert.rejects(commit("new", "mallory"), /memory limit for new groups/);
  assert.deepEqual(await commit("m0", "mallory"), [null]);
  assert.deepEqual(await commit("new", "alice"), [null]);
  assert.equal(table.groups.size, 39);
  // The next coordinator restores the ownership.
  pair.moveTo(2);
  await pair.clock.settle(
    pair.nodes[1]!.coordinator.commit("alice", NON_MEMBER, [OFFSET], "mallory"),
  );
  await pair.clock.settle(pair.committed(2));
  assert.equal(pair.nodes[1]!.table.groups.get("alice")!.owner, "alice");
});

Deno.test("GroupCoordinator rejects new groups when the share is full of active ones, and serves those", async () => {
  const groupBytes = { mallory: 3 * GROUP_BYTES, alice: null };
  const pair = new Pair({ groupBytes });
  const [{ coordinator }] = pair.nodes as [Pair["nodes"][number]];
  const join = (group: string, caller: string, bytes = 0) => {
    const protocols = [{ name: "range", metadata: new Uint8Array(bytes) }];
    const request = { ...JOIN, sessionTimeoutMs: 1_800_000, protocols };
    return pair.clock.settle(coordinator.join(group, request, caller));
  };
  await assert.rejects(join("long", "mallory", 100_000), refused("full"));
  const members = [await join("m1", "mallory"), await join("m2", "mallory")];
  await assert.rejects(join("m3", "mallory"), refused("full"));
  await join("alice", "alice", 100_000);
  const [{ generation, memberId }] = members as [typeof members[number]];
  const member = { memberId, generation, instanceId: null };
  await pair.clock.settle(coordinator.heartbeat("m1", member));
  await pair.clock.settle(coordinator.leave("m1", [member]));
  await pair.clock.runFor(2000);

  await join("m3", "mallory");
});

Deno.test("GroupCoordinator transfers a removed user's groups to the next user that accesses them", async () => {
  const pair = new Pair({ groupBytes: { old: null, alice: 10 * OFFSET_BYTES } });
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const commit = async (group: string, caller: string) => {
    await pair.clock.settle(coordinator.commit(group, NON_MEMBER, [OFFSET], caller));
    await pair.clock.settle(pair.committed(1));
  };
  for (const group of ["g1", "g2"]) await commit(group, "old");
  await commit("g1", "alice");
  assert.equal(table.groups.get("g1")!.owner, "old");
  pair.metadata.state.users.byName.delete("old");
  await commit("g1", "alice");
  assert.equal(table.groups.get("g1")!.owner, "alice");
  assert.equal(table.groups.get("g2")!.owner, "old");
});

Deno.test("GroupCoordinator charges a group to the user that joins it after its owner was removed", async () => {
  const pair = new Pair({ groupBytes: { old: null, alice: null } });
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const beat = (memberId: string, caller: string) =>
    pair.clock.settle(coordinator.consumerHeartbeat("g", { ...FIRST_BEAT, memberId }, caller));
  await beat("m1", "old");
  pair.metadata.state.users.byName.delete("old");
  await beat("m2", "alice");
  await pair.clock.settle(pair.committed(1));
  assert.equal(table.groups.get("g")!.owner, "alice");
  assert.equal(table.quotas.usedBy("old"), 0);
});

Deno.test("GroupCalls calls a remote coordinator, and propagates its group errors", async () => {
  const pair = new Pair();
  const { calls } = pair.nodes[1]!;
  assert.equal(await pair.clock.settle(calls.describeGroup("g")), null);
  const beat = (epoch: number) =>
    pair.clock.settle(
      pair.nodes[0]!.coordinator.consumerHeartbeat(
        "g",
        { ...FIRST_BEAT, memberId: "m", epoch },
        "",
      ),
    );
  await beat(0);
  const described = await pair.clock.settle(calls.describeGroup("g"));
  assert.deepEqual(described!.members.map(({ id }) => id), ["m"]);
  assert.deepEqual((await pair.clock.settle(calls.members(null))).map(({ group }) => group), ["g"]);
  await assert.rejects(pair.clock.settle(calls.deleteGroup("g")), refused("groupNotEmpty"));
  await assert.rejects(
    pair.clock.settle(calls.commitGroupOffsets("g", [], "")),
    refused("unknownMember"),
  );
  await beat(-1);
  await pair.clock.settle(calls.deleteGroup("g"));
  await assert.rejects(pair.clock.settle(calls.deleteGroup("g")), refused("unknownGroup"));
});

Deno.test("GroupCoordinator rejects names that are too long to decode", async () => {
  const { clock, nodes } = new Pair();
  const { coordinator } = nodes[0]!;
  const longest = "x".repeat(NAME_CHARS_MAX);
  const commit = (name: string) =>
    clock.settle(coordinator.committer.commitAsNonMember(null, name, [], ""));
  await assert.rejects(commit(`${longest}x`), refused("invalidGroup"));
  await commit(longest);
});

Deno.test("GroupCoordinator charges a large pending request to its owner, and doesn't retain its buffer", async () => {
  const bytes = 1_000_000;
  const pair = new Pair({ groupBytes: { mallory: 1.5 * bytes } });
  const [{ coordinator, table }] = pair.nodes as [Pair["nodes"][number]];
  const buffer = new Uint8Array(bytes).fill(7);
  const counted: string[] = [];
  const join = (group: string, id: string) =>
    coordinator.join(group, {
      ...JOIN,
      protocols: [{ name: "range", metadata: buffer.subarray(0, 3) }],
      held: { bytes, onCharged: () => counted.push(id) },
    }, "mallory");
  const first = await pair.clock.settle(coordinator.join("g", JOIN, "mallory"));
  // The request waits for the first member.
  const waiting = join("g", "waiting");
  await assert.rejects(pair.clock.settle(join("other", "refused")), refused("full"));
  await pair.clock.runFor(1);
  assert.deepEqual(counted, ["waiting"]);
  buffer.fill(0);
  const { memberId } = first;
  const { members } = await pair.clock.settle(coordinator.join("g", { ...JOIN, memberId }));
  assert.deepEqual(members[1]!.metadata, Uint8Array.of(7, 7, 7));
  await pair.clock.settle(waiting);
  assert.ok(table.quotas.usedBy("mallory") < bytes / 10);
});

Deno.test("GroupCoordinator counts computed assignments toward the memory for members", async () => {
  const pair = new Pair({ groupBytes: { mallory: 100_000 } });
  pair.metadata.state.topics.set(
    "t",
    fake<TopicInfo>({ name: "t", partitions: Array(3000).fill({}) }),
  );
  const beat = (group: string, epoch: number, topics = ["t"]) =>
    pair.clock.settle(
      pair.nodes[0]!.coordinator.consumerHeartbeat(group, {
        ...FIRST_BEAT,
        memberId: "m",
        epoch,
        topics,
      }, "mallory"),
    );
  for (const epoch of [0, -1]) await beat("idle", epoch, []);
  await beat("large", 0);
  await assert.rejects(beat("idle", 0), /memory limit for group members/);
  await beat("large", -1);
  await beat("idle", 0);
});

Deno.test("GroupCoordinator unloads an empty group, and drops it after a minute unless it has offsets", async () => {
  const pair = new Pair();
  const { clock } = pair;
  const { coordinator, table } = pair.nodes[0]!;
  for (const name of ["g", "probe"]) {
    const { memberId } = await clock.settle(coordinator.join(name, JOIN));
    await clock.settle(coordinator.leave(name, [{ memberId, instanceId: null }]));
  }
  await clock.settle(pair.commit(1, 5));
  const namesAfter = async (ms: number) => {
    await clock.runFor(ms);
    await clock.settle(coordinator.expire());
    return (await clock.settle(visited(coordinator))).map(({ groupId }) => groupId).sort();
  };
  assert.deepEqual(await namesAfter(50_000), ["g", "probe"]);
  assert.ok(table.quotas.total < 100);
  assert.deepEqual(await namesAfter(20_000), ["g"]);
  assert.equal((await clock.settle(coordinator.join("g", JOIN))).generation, 3);
  assert.deepEqual(await namesAfter(6 * DAY_MS), ["g"]);
  assert.deepEqual(await namesAfter(2 * DAY_MS), []);
});
