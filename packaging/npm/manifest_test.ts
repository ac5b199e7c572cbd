import assert from "node:assert/strict";
import config from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { DENO_PINNED } from "../tools.ts";

Deno.test("package.json has the name, version, entry points and runtime of deno.json", () => {
  assert.deepEqual(
    [
      manifest.name,
      manifest.version,
      Object.keys(manifest.exports),
      manifest.optionalDependencies.deno,
    ],
    [config.name, config.version, Object.keys(config.exports), DENO_PINNED],
  );
});
