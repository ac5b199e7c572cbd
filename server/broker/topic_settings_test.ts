import assert from "node:assert/strict";
import { describeSettings, InvalidSettingError, parseSettings } from "../common/mod.ts";
import {
  isCompacted,
  retentionOf,
  TOPIC_SETTINGS,
  type TopicInfo,
  validateSettingsConsistency,
} from "../metadata/mod.ts";
import { validateReadOnlySettings, withSettings } from "./topic_settings.ts";

const DEFAULTS = {
  fsync: "each",
  "replication.factor": "3",
  "flush.messages": "1",
  "flush.ms": "0",
  "min.insync.replicas": "2",
  "segment.bytes": `${2 ** 30}`,
  "max.message.bytes": `${2 ** 23}`,
};

/** Parses Kafka topic settings as a request would. */
function kafka(entries: Record<string, string | null>) {
  return parseSettings(TOPIC_SETTINGS, Object.entries(entries));
}

Deno.test("validateReadOnlySettings() accepts a topic's current settings, and rejects different ones", () => {
  const topic = {
    name: "t",
    replicationFactor: 3,
    durability: "none" as const,
  } as TopicInfo;
  validateReadOnlySettings(topic, {});
  validateReadOnlySettings(topic, { "replication.factor": "3", fsync: "none" });
  assert.throws(
    () => validateReadOnlySettings(topic, { "replication.factor": "1" }),
    /replication.factor=3, not replication.factor=1/,
  );
  assert.throws(
    () => validateReadOnlySettings(topic, { fsync: "each" }),
    /exists with fsync=none/,
  );
});

Deno.test("describeSettings() reports values that can all be set again", () => {
  const explicit = {
    "retention.ms": "5",
    "cleanup.policy": "delete, compact",
    "compression.type": "lz4",
    "max.message.bytes": "1000",
  };
  for (const entries of [{}, explicit]) {
    const valuesAfter = (request: Record<string, string>) => {
      const topic = withSettings({}, kafka(request));
      const described = describeSettings(TOPIC_SETTINGS, { topic, default: DEFAULTS });
      return Object.fromEntries(
        described.map(({ setting, synonyms }) => [setting.name, synonyms[0]!.value]),
      );
    };
    const values = valuesAfter(entries);
    assert.deepEqual(valuesAfter(values), values);
  }
});

Deno.test("parseSettings() accepts values that match the fixed behavior, and rejects those without effect", () => {
  kafka({ "flush.ms": "12345678", "delete.retention.ms": "900", "min.insync.replicas": "2" });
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
  ) assert.throws(() => kafka(entries), InvalidSettingError, JSON.stringify(entries));
});

Deno.test("parseSettings() resets any setting to its default", () => {
  assert.deepEqual(kafka({ "message.format.version": null }), {});
  assert.throws(() => kafka({ "remote.log.copy.disable": "true" }), InvalidSettingError);
});

Deno.test("parseSettings() follows Kafka's limits: -1 is unlimited, and 0 is the minimum", () => {
  // Debezium creates its topic for the schema history with the second value.
  for (const unlimited of ["-1", "9223372036854775807"]) {
    const requested = { "retention.ms": unlimited, "retention.bytes": "0" };
    const settings = withSettings({}, kafka(requested));
    assert.deepEqual(settings, requested);
    assert.deepEqual(retentionOf({ settings }), { bytes: 0, entries: null, ms: null });
  }
});

Deno.test("parseSettings() rejects numbers that are too large for Kafka", () => {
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
      "remote.storage.enable": "false",
      "min.cleanable.dirty.ratio": ".01",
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

Deno.test("validateSettingsConsistency() rejects a minimum compaction lag above the maximum", () => {
  validateSettingsConsistency({ "min.compaction.lag.ms": "5", "max.compaction.lag.ms": "5" });
  assert.throws(
    () =>
      validateSettingsConsistency({ "min.compaction.lag.ms": "6", "max.compaction.lag.ms": "5" }),
    /min.compaction.lag.ms=6 exceeds max.compaction.lag.ms=5/,
  );
});
