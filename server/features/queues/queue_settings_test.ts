import assert from "node:assert/strict";
import { SeededRandom } from "../../../tests/sim/world/mod.ts";
import { GROUP_SETTINGS, QueueSettings } from "./queue_settings.ts";

Deno.test("A share group's dead letters have copies only in the default topic, or on request", () => {
  const { copiesMessage, deadLetterTopic } = GROUP_SETTINGS;
  const of = (overrides: Record<string, string>) => {
    const queue = { isShareGroup: true, name: "q", topic: "t" };
    const settings = new QueueSettings(queue, { overrides, random: new SeededRandom("copies") });
    return [settings.valueOf(deadLetterTopic), settings.valueOf(copiesMessage)];
  };
  const chosen = { [deadLetterTopic.name]: "dlq.shared" };
  assert.deepEqual(of({}), ["dlq.t.q", true]);
  assert.deepEqual(of(chosen), ["dlq.shared", false]);
  assert.deepEqual(of({ ...chosen, [copiesMessage.name]: "true" }), ["dlq.shared", true]);
});
