import assert from "node:assert/strict";
import { peerArguments } from "./mod.ts";

Deno.test("peerArguments() passes only the specified options", () => {
  assert.deepEqual(
    peerArguments({ threads: 2, sync: 200, minBytes: 1 }, "/somewhere"),
    ["--dir", "/somewhere", "--threads", "2", "--min", "1", "--sync", "200"],
  );
});
