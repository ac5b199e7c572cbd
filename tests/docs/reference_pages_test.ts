import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { allMetrics } from "../helpers/all_metrics.ts";
import { readSourceTree } from "../lint_rules/mod.ts";
import { stalePages } from "./reference_pages.ts";

Deno.test("The generated sections of docs/reference match the code", async () => {
  const stale = [...(await stalePages()).keys()].sort();
  assert.ok(stale.length === 0, `Out of date: ${stale.join(", ")}. Run: deno task reference`);
});

Deno.test("A node registers every metric that the code declares", async () => {
  const files = await readSourceTree(fileURLToPath(new URL("../..", import.meta.url)));
  const declared = files
    .filter(({ path }) => /^(server|cli)\/.*(?<!_test)\.ts$/.test(path))
    .flatMap(({ text }) => [...text.matchAll(/^ +(walrus_\w+): \w+\(/gm)].map(([, name]) => name!));
  assert.ok(declared.length > 100, "the declarations were found");
  const registered = new Set((await allMetrics()).metrics.map(({ name }) => name));
  const missing = declared.filter((name) => !registered.has(name));
  assert.deepEqual(missing, [], "Pass the components of these metrics to registry.register()");
});
