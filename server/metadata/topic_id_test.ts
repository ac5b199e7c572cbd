import { notEqual, strictEqual } from "node:assert/strict";
import type { TopicInfo } from "./state.ts";
import { TopicIds } from "./topic_id.ts";

Deno.test("TopicIds.of() returns the same id in all versions, and a different id for a recreated topic", () => {
  const ids = new TopicIds("0f0e0d0c-0b0a-4908-8706-050403020100");
  const idOf = (name: string, topicEpoch: number) => ids.of({ name, topicEpoch } as TopicInfo);
  strictEqual(idOf("logs", 7), "67231ad2-21e8-5ed8-8b13-af573cab347e");
  notEqual(idOf("logs", 8), idOf("logs", 7));
  notEqual(idOf("log", 7), idOf("logs", 7));
});
