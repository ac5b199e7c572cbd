import assert from "node:assert/strict";
import { InvalidSettingError } from "../common/mod.ts";
import { isCompacted, retentionOf, type TopicInfo } from "../metadata/mod.ts";
import {
  mustAgree,
  mustBeConsistent,
  parseSettings,
  settingValues,
  TOPIC_SETTINGS,
  withSettings,
} from "./topic_settings.ts";

const DEFAULTS = {
  fsync: "each",
  rf: "3",
  "min.insync.replicas": "2",
  segment_bytes: `${2 ** 30}`,
  max_message_bytes: `${2 ** 23}`,
};

/** The request for these settings of Kafka. */
function kafka(entries: Record<string, string | null>, given = {}) {
  const all = Object.entries(entries).map(([name, value]) => ({ name, value }));
  return parseSettings("kafka", all, given);
}

Deno.test("mustAgree() accepts the settings that a topic has, and refuses others", () => {
  const topic = {
    name: "t",
    replicationFactor: 3,
    durability: "none" as const,
  } as TopicInfo;
  mustAgree(topic, {});
  mustAgree(topic, { rf: "3", fsync: "none" });
  assert.throws(() => mustAgree(topic, { rf: "1" }), /rf=3, not rf=1/);
  assert.throws(
    () => mustAgree(topic, { fsync: "each" }),
    /exists with fsync=none/,
  );
});

Deno.test("settingValues() reports values that can all be set again", () => {
  const given = {
    "retention.ms": "5",
    "cleanup.policy": "delete, compact",
    "compression.type": "lz4",
    "max.message.bytes": "1000",
  };
  for (const entries of [{}, given]) {
    const settings = withSettings({}, kafka(entries));
    const values = settingValues({ ...settings }, DEFAULTS);
    const named = values.flatMap(({ setting, value }) =>
      setting.kafka === null ? [] : [[setting.kafka, value]]
    );
    assert.equal(named.length, TOPIC_SETTINGS.filter((row) => row.kafka !== null).length);
    const again = withSettings({}, kafka(Object.fromEntries(named)));
    assert.deepEqual(
      settingValues({ ...again }, DEFAULTS).map(({ value }) => value),
      values.map(({ value }) => value),
    );
  }
});

Deno.test("parseSettings() accepts what holds anyway, and refuses what would have no effect", () => {
  kafka({ "flush.ms": "12345678", "delete.retention.ms": "900", "min.insync.replicas": "2" }, {
    rf: "3",
  });
  // Compacted topics often have these, and MirrorMaker copies them.
  kafka({ "min.cleanable.dirty.ratio": "0.01", "max.compaction.lag.ms": "86400000" });
  for (
    const entries of [
      { "dummy.doesntexist": "x" },
      { "message.timestamp.type": "Now" },
      { "unclean.leader.election.enable": "true" },
      { "min.insync.replicas": "0" },
      { "retention.ms": "-2" },
      { "min.cleanable.dirty.ratio": "1.5" },
    ]
  ) assert.throws(() => kafka(entries, { rf: "3" }), InvalidSettingError, JSON.stringify(entries));
});

Deno.test("parseSettings() takes any setting back to its default", () => {
  assert.deepEqual(kafka({ "remote.log.copy.disable": null }), {});
  assert.throws(() => kafka({ "remote.log.copy.disable": "true" }), InvalidSettingError);
});

Deno.test("parseSettings() tells Kafka's limits: -1 is none, 0 the smallest", () => {
  const changes = kafka({ "retention.ms": "-1", "retention.bytes": "0" });
  assert.deepEqual(changes, { retention_ms: null, retention_bytes: "1" });
  // Debezium creates its topic for the schema history with this.
  assert.deepEqual(kafka({ "retention.ms": "9223372036854775807" }), { retention_ms: null });
});

Deno.test("parseSettings() takes no numbers for Kafka that are longer than any of Kafka's", () => {
  const longest = "9223372036854775807";
  for (const name of ["flush.ms", "flush.messages", "segment.ms", "min.compaction.lag.ms"]) {
    kafka({ [name]: longest });
    assert.throws(() => kafka({ [name]: `${longest}0` }), InvalidSettingError);
  }
});

Deno.test("parseSettings() accepts the spellings and the tuning that Kafka accepts", () => {
  assert.deepEqual(
    kafka({
      "remote.storage.enable": " False",
      "min.cleanable.dirty.ratio": ".01",
      "preallocate": "TRUE",
      "compression.zstd.level": "-5",
    }),
    {
      "remote_storage_enable": "false",
      "min_cleanable_dirty_ratio": ".01",
      "preallocate": "true",
      "compression.zstd.level": "-5",
    },
  );
});

Deno.test("An empty cleanup.policy neither deletes nor compacts", () => {
  const settings = withSettings({}, kafka({ "cleanup.policy": "", "retention.ms": "5" }));
  assert.equal(isCompacted({ settings }), false);
  assert.deepEqual(retentionOf({ settings }), retentionOf({ settings: {} }));
});

Deno.test("mustBeConsistent() refuses a minimum compaction lag above the maximum", () => {
  mustBeConsistent({ min_compaction_lag_ms: "5", max_compaction_lag_ms: "5" });
  assert.throws(
    () => mustBeConsistent({ min_compaction_lag_ms: "6", max_compaction_lag_ms: "5" }),
    /min.compaction.lag.ms=6 is above max.compaction.lag.ms=5/,
  );
});

Deno.test("parseSettings() takes -1, which a topic shows for no limit, in each protocol", () => {
  for (const names of ["text", "metadata"] as const) {
    const changes = parseSettings(names, [{ name: "retention_ms", value: "-1" }]);
    assert.deepEqual(changes, { retention_ms: null });
  }
});
