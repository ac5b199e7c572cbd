import assert from "node:assert/strict";
import { creation } from "../../tests/helpers/metadata/mod.ts";
import { clusterSettingsOf, settingConflictsOf } from "./cluster_settings.ts";
import type { Command } from "./command.ts";
import { decodeSnapshot, encodeSnapshot } from "./snapshot.ts";
import { MetadataState, retentionOf } from "./state.ts";

const MONTH = `${30 * 86_400_000}`;
const NODE = { raftHost: "", raftPort: 0, clientHost: "", clientPort: 0, nodeEpoch: "" };

/** Starts one node for each value of a setting. `null` omits the setting. */
function clusterWith(name: string, values: readonly (string | null)[]) {
  const state = new MetadataState();
  const apply = (command: Command) => assert.ok(state.apply(command, []).ok);
  const value = () => clusterSettingsOf(state)[name];
  const start = (id: number, text: string | null) => {
    apply({
      ...NODE,
      kind: "registerNode",
      id,
      incarnation: `${id}`,
      settings: text === null ? {} : { [name]: text },
    });
    return value();
  };
  values.forEach((text, index) => start(index + 1, text));
  const conflicts = () =>
    settingConflictsOf(state).flatMap(({ nodes }) => nodes.map(({ id }) => id));
  return { apply, conflicts, start, state, value };
}

Deno.test("A cluster setting retains what any node retains, in any order of startup", () => {
  for (
    const [name, two, one, expected] of [
      ["backup.retention.ms", MONTH, null, MONTH],
      ["backup.retention.ms", MONTH, "9", MONTH],
      ["transactional.id.expiration.ms", null, "900000", "604800000"],
      ["log.retention.ms", null, "9", "-1"],
      ["log.retention.bytes", "10", "9", "10"],
      ["log.cleaner.delete.retention.ms", "10", "9", "10"],
      ["log.cleanup.policy", "compact", null, ""],
      ["log.cleanup.policy", null, "compact,delete", "delete"],
    ] as const
  ) {
    for (const index of [0, 1, 2]) {
      const { conflicts, value } = clusterWith(name, Array(3).fill(two).with(index, one));
      assert.equal(value(), expected, name);
      assert.ok(conflicts().includes(index + 1), name);
    }
  }
});

Deno.test("A cluster setting retains less only when all expected nodes give the value", () => {
  const { apply, conflicts, start, value } = clusterWith("backup.retention.ms", [MONTH, MONTH]);
  assert.deepEqual([start(1, null), start(2, null), conflicts()], [MONTH, MONTH, [1, 2]]);
  assert.deepEqual([start(1, "9"), start(2, "9"), conflicts()], [MONTH, "9", []]);
  // As after a restore.
  apply({ kind: "expectNodes", count: 3 });
  assert.deepEqual([start(1, "5"), start(2, "5")], ["9", "9"]);
  apply({ kind: "expectNodes", count: 2 });
  assert.equal(value(), "5");
});

Deno.test("A cluster setting returns to its value when the node that differed is corrected", () => {
  const { conflicts, start } = clusterWith("backup.retention.ms", [null, null]);
  assert.deepEqual([start(2, MONTH), start(2, null), conflicts()], [MONTH, undefined, []]);
});

Deno.test("A cluster setting that deletes nothing changes when all nodes agree", () => {
  const { start } = clusterWith("backup.interval.ms", ["2000", "2000"]);
  assert.deepEqual(
    [start(1, "5000"), start(2, "5000"), start(1, null), start(2, null)],
    ["2000", "5000", "5000", undefined],
  );
});

Deno.test("Topic defaults reach existing topics, except internal and dead-letter topics, and survive a snapshot", () => {
  const { apply, conflicts, start, state } = clusterWith("log.retention.ms", [null]);
  const topics = {
    t: {},
    own: { "retention.ms": "-1" },
    $offsets: {},
    "dlq.t": { "errors.deadletterqueue.group.enable": "true" },
  };
  for (const [topic, settings] of Object.entries(topics)) apply(creation([1], { settings, topic }));
  const expect = (ms: number) => {
    for (const each of [state, decodeSnapshot(encodeSnapshot(state))]) {
      assert.deepEqual([...each.topics.values()].map((topic) => retentionOf(topic).ms), [
        ms,
        null,
        null,
        null,
      ]);
    }
  };
  start(1, "9");
  expect(9);
  const settings = { "log.retention.ms": "5" };
  apply({ kind: "configureNodes", node: 0, before: {}, settings });
  expect(5);
  assert.deepEqual(conflicts(), [1]);
  apply({ kind: "configureNodes", node: 0, before: settings, settings: {} });
  expect(9);
});
