import assert from "node:assert/strict";
import { messageCountText, purgedCountOf, queueLossText } from "./message_count.ts";

Deno.test("A queue's counts are unknown if a partition is unavailable", () => {
  const queue = { acquired: 0, delayed: 0, available: 0, unavailablePartitions: 1 };
  assert.match(messageCountText(purgedCountOf(queue)), /^an unknown number/);
  assert.match(queueLossText({ ...queue, deadLetters: 0 }), /^an unknown number/);
});
