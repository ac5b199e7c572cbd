import assert from "node:assert/strict";
import { DENO_CHECKED } from "../../world/real/ciphertext_stream.ts";
import { DENO_PINNED, whyUnsupportedDeno, whyUnsupportedSystem } from "./prerequisites.ts";

Deno.test("whyUnsupportedDeno() names the required version only for older ones", () => {
  for (const version of ["1.46.9", "2.7.14", "2.9.5"]) {
    assert.ok(whyUnsupportedDeno(version)?.includes(DENO_PINNED), version);
  }
  for (const version of [DENO_PINNED, `${DENO_PINNED}+abc123`, "2.100.0", "10.0.0"]) {
    assert.equal(whyUnsupportedDeno(version), null);
  }
});

Deno.test("whyUnsupportedSystem() recommends WSL on Windows", () => {
  assert.match(whyUnsupportedSystem("windows")!, /WSL/);
  assert.equal(whyUnsupportedSystem("darwin"), null);
});

Deno.test("The runtime's internals were checked against the pinned Deno", () => {
  assert.equal(
    DENO_CHECKED,
    DENO_PINNED,
    'follow "Upgrade Deno" in docs/internals/dependencies.md',
  );
});
