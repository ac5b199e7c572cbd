import assert from "node:assert/strict";
import { checked, commitsOf } from "./source_results.ts";

Deno.test("checked() refuses an offset whose successors can't be represented", () => {
  assert.equal(checked({}, [-1, 2 ** 52]).error, null);
  assert.notEqual(checked({}, [2 ** 53 - 2]).error, null);
});

Deno.test("commitsOf() reads -2 as the start of the log, and -1 as no offset", () => {
  const partitions = [-2, -1].map((committedOffset, partitionIndex) => (
    { partitionIndex, committedOffset, committedLeaderEpoch: -1, metadata: "", errorCode: 0 }
  ));
  assert.deepEqual(commitsOf({ topics: [{ name: "t", partitions }] }), {
    error: null,
    commits: [{ topic: "t", index: 0, offset: 0, metadata: "" }],
    isStable: true,
  });
});
