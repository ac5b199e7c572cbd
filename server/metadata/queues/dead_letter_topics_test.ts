import assert from "node:assert/strict";
import { defaultDeadLetterTopicOf } from "./dead_letter_topics.ts";

Deno.test("defaultDeadLetterTopicOf() never returns the same topic for two queues", () => {
  const hashed = defaultDeadLetterTopicOf({ topic: "a", name: "b.c" });
  const queues = [
    ["a.b", "c"],
    ["a", "b.c"],
    ["a.b.c", hashed.split(".").at(-1)!],
    ["a", "b c"],
    ["a", "b_c"],
    ["a", "b/c"],
    ["t".repeat(249), "one"],
    ["t".repeat(249), "two"],
  ] as const;
  const topics = queues.map(([topic, name]) => defaultDeadLetterTopicOf({ topic, name }));
  assert.equal(new Set(topics).size, queues.length);
  assert.equal(topics[0], "dlq.a.b.c");
  for (const topic of topics) assert.match(topic, /^dlq\.[\w.-]{1,245}$/);
});
