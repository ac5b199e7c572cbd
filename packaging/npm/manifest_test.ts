import assert from "node:assert/strict";
import config from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { DENO_PINNED, ROOT } from "../tools.ts";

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

Deno.test("The entry points of an install from Git list all exported names", async () => {
  for (const [entry, source] of Object.entries(config.exports)) {
    const path = manifest.exports[entry as keyof typeof config.exports].default;
    const [, names] = /module\.exports = \{(.*?)\}/s.exec(Deno.readTextFileSync(ROOT + path))!;
    assert.deepEqual(names!.match(/\w+/g), Object.keys(await import(`../../${source}`)), path);
  }
});
