import assert from "node:assert/strict";
import { creation } from "../../../tests/helpers/metadata/mod.ts";
import { CLUSTER_QUEUES_MAX, QueueTable, UNUSED_SETTINGS_MAX } from "./queues.ts";
import { decodeSnapshot, encodeSnapshot } from "../snapshot.ts";
import { MetadataState } from "../state.ts";

Deno.test("QueueTable limits each user to a fair share of the cluster's queues, and counts settings as one queue", () => {
  const table = new QueueTable();
  const configure = (owner: string, name: string) =>
    table.apply({
      kind: "configureQueue",
      name,
      owner,
      before: {},
      settings: { a: "1" },
      chooser: owner,
      confirmed: [],
    }, {
      topics: new Map(),
    });
  let count = 0;
  for (; table.problemWith({ owner: "greedy", topic: `${count}` }) === null; count++) {
    const queue = { name: "q", topic: `${count}`, isShareGroup: false, fromMs: 0, partitions: 1 };
    table.add({ ...queue, id: count + 1, createdMs: 0, startStates: [], owner: "greedy" });
  }
  assert.equal(count, Math.floor(2 * CLUSTER_QUEUES_MAX / 3));
  assert.match(configure("greedy", "more")!, /13333 of them owned by greedy\. Delete unused/);
  assert.equal(configure("next", "more"), null);
  for (const topic of ["0", "1"]) table.deleteAllOf(topic, { format: 1 });
  assert.equal(configure("greedy", "again"), null);
});

/** Creates queues on the topic until one is rejected. Returns the number created. */
function fill(state: MetadataState, { owner, topic }: { owner: string; topic: string }): number {
  for (let count = 0;; count++) {
    const outcome = state.apply({
      kind: "createQueue",
      name: `${owner}${count}`,
      topic,
      topicEpoch: state.topics.get(topic)!.topicEpoch,
      owner,
      isShareGroup: false,
      isExplicit: true,
      fromMs: 0,
      createdMs: 0,
    }, []);
    if (!outcome.ok) return count;
  }
}

function withTopic(partitions: number): MetadataState {
  const state = new MetadataState();
  const command = creation();
  const [first] = command.partitions;
  assert.ok(state.apply({ ...command, partitions: Array(partitions).fill(first) }, []).ok);
  return state;
}

Deno.test("QueueTable limits each user to a fair share of a topic's queues", () => {
  const state = withTopic(1);
  const counts = ["a", "b", "c"].map((owner) => fill(state, { owner, topic: "t" }));
  assert.deepEqual(counts, [33, 11, 4]);
});

Deno.test("QueueTable counts a queue once for each partition, also after a snapshot", () => {
  const state = withTopic(10_000);
  assert.equal(fill(state, { owner: "a", topic: "t" }), 10);
  for (const each of [decodeSnapshot(encodeSnapshot(state)), state]) {
    assert.equal(each.shareProblem(each.topics.get("t")!, 5000), null);
    assert.equal(fill(each, { owner: "b", topic: "t" }), 3);
    assert.match(each.shareProblem(each.topics.get("t")!, 5000)!, /it has 13 queues/);
    each.queues.deleteAllOf("t", each);
    assert.equal(fill(each, { owner: "c", topic: "t" }), 10);
  }
});

Deno.test("QueueTable evicts the oldest settings that deleted topics left behind, from metadata version 2", () => {
  const table = new QueueTable();
  const configure = (name: string, { owner = "ci", setting = "share.delivery.count.limit" } = {}) =>
    table.addSettings({ name, owner, settings: { [setting]: "1" }, choices: [] });
  const create = (name: string) => {
    const queue = { name, topic: name, isShareGroup: false, fromMs: 0, partitions: 1 };
    table.add({ ...queue, id: ++table.lastId, createdMs: 0, startStates: [], owner: "ci" });
    configure(name);
  };
  configure("foreign", { owner: "other" });
  configure("consumers", { setting: "consumer.session.timeout.ms" });
  configure("private", { setting: "errors.deadletterqueue.copy.record.enable" });
  create("live");
  create("old");
  for (let i = 0; i < UNUSED_SETTINGS_MAX + 10; i++) {
    create(`test${i}`);
    table.deleteAllOf(`test${i}`, { format: 1 });
  }
  assert.equal(table.settings.size, UNUSED_SETTINGS_MAX + 15);
  table.deleteAllOf("old", { format: 2 });
  const names = [...table.settings.keys()];
  assert.deepEqual(names.slice(0, 5), ["foreign", "consumers", "private", "live", "test11"]);
  assert.equal(names.at(-1), "old");
  assert.equal(table.queueUse.used, UNUSED_SETTINGS_MAX + 4);
});
