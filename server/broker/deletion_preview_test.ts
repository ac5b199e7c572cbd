import assert from "node:assert/strict";
import { creation, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";
import { messageCountText, type SettingValues } from "../common/mod.ts";
import type { TopicInfo } from "../metadata/mod.ts";
import { deletedCountOf } from "./deletion_preview.ts";

/** An open segment with 5 messages, after the sealed segments of {@link topicWith}. */
const END = { segment: 4, next: 35, openBytes: 50, firstMessageMs: 4000 };

/** A topic with three segments of ten 10-byte messages. Segment n was sealed at n seconds. */
function topicWith(settings: SettingValues = {}): TopicInfo {
  const seals = [1, 2, 3].map((number) => sealing(number, 10, { sealedMs: 1000 * number }));
  return stateAfter([creation([1], { settings }), ...seals]).topics.get("t")!;
}

/** Returns the count for a retention check at 10 seconds. */
function deleted(
  changes: SettingValues,
  { topic = topicWith(), ends = new Map([["t", END]]) } = {},
): string {
  const settings = { ...topic.settings, ...changes };
  return messageCountText(deletedCountOf(topic, { settings, ends, wallMs: 9900, checkMs: 100 }));
}

Deno.test("deletedCountOf() counts the messages beyond any one limit", () => {
  assert.equal(deleted({ "retention.ms": "9001" }), "0 messages");
  assert.equal(deleted({ "retention.ms": "9000" }), "10 messages");
  assert.equal(deleted({ "retention.ms": "6000" }), "up to 35 messages");
  assert.equal(deleted({ "retention.ms": "9001", "retention.bytes": "150" }), "20 messages");
  const topic = topicWith();
  topic.partitions[0]!.deleteRecordsOffset = 4;
  assert.equal(deleted({ "retention.messages": "5" }, { topic }), "26 messages");
});

Deno.test("deletedCountOf() follows the cleanup policy in both directions", () => {
  assert.equal(deleted({ "cleanup.policy": "compact" }), "up to 35 messages");
  const topic = topicWith({ "cleanup.policy": "compact", "retention.messages": "15" });
  assert.equal(deleted({ "retention.ms": "1" }, { topic }), "0 messages");
  assert.equal(deleted({ "cleanup.policy": "delete" }, { topic }), "up to 20 messages");
  assert.equal(deleted({ "delete.retention.ms": "1" }, { topic }), "up to 35 messages");
});

Deno.test("deletedCountOf() is unknown without a leader, unless no limit is lowered", () => {
  const options = { topic: topicWith({ "retention.ms": "50000" }), ends: new Map() };
  assert.match(deleted({ "retention.ms": "40000" }, options), /^an unknown number/);
  assert.equal(deleted({ "retention.ms": "60000" }, options), "0 messages");
});

Deno.test("deletedCountOf() counts a partly expired folded range as an upper bound", () => {
  const topic = topicWith();
  const { segments } = topic.partitions[0]!;
  const first = { count: 10, length: 10, bytes: 100, sealedMs: 1000 };
  const manifest = { sequence: 1, lastNumber: 2, segmentCount: 2, first };
  segments.splice(0, 2, {
    ...segments[0]!,
    count: 20,
    length: 20,
    bytes: 200,
    sealedMs: 2000,
    manifest,
  });
  assert.equal(deleted({ "retention.ms": "9001" }, { topic }), "0 messages");
  assert.equal(deleted({ "retention.ms": "9000" }, { topic }), "up to 20 messages");
  assert.equal(deleted({ "retention.ms": "8000" }, { topic }), "20 messages");
});
