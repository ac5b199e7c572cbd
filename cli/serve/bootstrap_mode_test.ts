import assert from "node:assert/strict";
import { bootstrapMode } from "./bootstrap_mode.ts";

Deno.test("bootstrapMode() parses a restore and its options", () => {
  assert.deepEqual(bootstrapMode("restore=ab"), { cluster: "ab" });
  assert.deepEqual(bootstrapMode("restore=ab,accept-loss,at=2026-12-20T10:00Z,ignore-newer=cd"), {
    cluster: "ab",
    at: Date.UTC(2026, 11, 20, 10),
    ignoreNewer: "cd",
    acceptLoss: true,
  });
});

Deno.test("bootstrapMode() rejects a restore that could select unintended data", () => {
  const options = ["at=2h", "at=2026-12-20T10:00", "at=1TZ", "ignore-newer=", "accept-loss=false"];
  for (
    const text of [
      "restore",
      "restore=",
      "accept-loss",
      ...options.map((one) => `restore=ab,${one}`),
    ]
  ) {
    assert.throws(() => bootstrapMode(text), /Expected empty, guarded/, text);
  }
});
