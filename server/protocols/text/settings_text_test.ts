import assert from "node:assert/strict";
import { InvalidSettingError } from "../../common/mod.ts";
import { parseTopicSettings } from "./settings_text.ts";

Deno.test("parseTopicSettings() accepts all settings in any order, and none", () => {
  assert.deepEqual(parseTopicSettings(""), { partitions: null, settings: {} });
  assert.deepEqual(parseTopicSettings("replication.factor=2 partitions=12 fsync=none"), {
    partitions: 12,
    settings: { "replication.factor": "2", fsync: "none" },
  });
  assert.deepEqual(parseTopicSettings("fsync=200ms cleanup.policy=compact").settings, {
    fsync: "200ms",
    "cleanup.policy": "compact",
  });
});

Deno.test("parseTopicSettings() names the invalid setting", () => {
  for (
    const text of [
      "retention.ms=",
      "retention.bytes=-2",
      "retention=5",
      "retention_ms=0",
      "replication.factor=0",
      "replication.factor=8",
      "replication.factor=x",
      "replication.factor=",
      "fsync=often",
      "fsync=0ms",
      "fsync",
      "rf=1",
      "segment_bytes=2097152",
      "RF=3",
      "x=1",
      "partitions=0",
      "partitions=100000",
      "cleanup.policy=none",
      "segment.bytes=5",
    ]
  ) {
    assert.throws(() => parseTopicSettings(text), (error) => {
      assert.ok(error instanceof InvalidSettingError);
      const [name, value] = text.split("=");
      const expected = [
        `invalid value "${value}" for ${name}:`,
        `invalid setting "${text}":`,
        `unsupported setting ${text}:`,
      ];
      assert.ok(expected.some((start) => error.message.startsWith(start)), error.message);
      return true;
    });
  }
});

Deno.test("parseTopicSettings() parses retention limits, where 0 is the lowest limit", () => {
  const { settings } = parseTopicSettings(
    "retention.bytes=1000 retention.ms=0 replication.factor=1",
  );
  assert.deepEqual(settings, {
    "retention.bytes": "1000",
    "retention.ms": "0",
    "replication.factor": "1",
  });
  assert.deepEqual(parseTopicSettings("retention.ms=-1").settings, { "retention.ms": "-1" });
});
