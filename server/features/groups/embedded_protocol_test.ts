import assert from "node:assert/strict";
import { assignedPartitions } from "./embedded_protocol.ts";

Deno.test("assignedPartitions() decodes a Java consumer's assignment, and ignores malformed input", () => {
  // logs: partitions 0 and 3, followed by empty user data
  const bytes = [0, 3, 0, 0, 0, 1, 0, 4, ...new TextEncoder().encode("logs"), 0, 0, 0, 2];
  const assignment = Uint8Array.of(...bytes, 0, 0, 0, 0, 0, 0, 0, 3, 0xff, 0xff, 0xff, 0xff);
  assert.deepEqual(assignedPartitions(assignment), [["logs", [0, 3]]]);
  for (let end = 0; end < 24; end++) {
    assert.deepEqual(assignedPartitions(assignment.subarray(0, end)), [], `${end} bytes`);
  }
});

Deno.test("assignedPartitions() rejects a negative name length, which would loop", () => {
  // 1000 topics. The second name has length -10, so each further topic would start where the first
  // one ends.
  const logs = [0, 4, ...new TextEncoder().encode("logs"), 0, 0, 0, 1, 0, 0, 0, 7];
  const assignment = Uint8Array.of(0, 3, 0, 0, 0x03, 0xe8, ...logs, 0xff, 0xf6);
  assert.deepEqual(assignedPartitions(assignment), []);
});
