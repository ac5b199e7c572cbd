import assert from "node:assert/strict";
import { DELETED_QUEUES_MAX, DeletedQueues } from "./deleted_queues.ts";

Deno.test("DeletedQueues is bounded, and evicts the oldest entry of the largest owner", () => {
  const deleted = new DeletedQueues();
  deleted.add({ topic: "t", name: "careful", owner: "ada", mayRejoin: false });
  for (let index = 0; index < DELETED_QUEUES_MAX + 1; index++) {
    deleted.add({ topic: "t", name: `${index}`, owner: "greedy", mayRejoin: false });
  }
  const names = deleted.values().map(({ name }) => name);
  assert.deepEqual([names.length, ...names.slice(0, 2)], [DELETED_QUEUES_MAX, "careful", "2"]);
  deleted.removeAllOf("t");
  assert.deepEqual(deleted.values(), []);
});
