import assert from "node:assert/strict";
import { NotLeaderError, SegmentClosedError } from "../../../common/mod.ts";
import { problemOf } from "./problems.ts";

Deno.test("problemOf() reports a leader change and a closed segment as unavailable", () => {
  for (const error of [new NotLeaderError("t"), new SegmentClosedError("t")]) {
    const { code, status } = problemOf(error);
    assert.deepEqual([status, code], [503, "unavailable"]);
  }
});
