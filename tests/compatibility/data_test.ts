import assert from "node:assert/strict";
import { checkContents, HOUR_MS } from "./stored/contents.ts";
import { checkLibrary } from "./stored/library.ts";
import { type FrozenCluster, openCluster, restoreCluster } from "./stored/site.ts";
import { freezeCluster } from "./stored/workload.ts";
import { frozenVersions, readFrozen, requireCompatible } from "./releases.ts";

const advice =
  'Every build must read the data of every release. Keep the old decoder: see "Change a format" in ' +
  "docs/internals/upgrades.md.";

const CHECKS = {
  "opens the data directories": async (frozen) =>
    checkContents(await openCluster(frozen), frozen, "opened"),
  "restores the bucket in place": async (frozen) =>
    checkContents(await restoreCluster(frozen, { isInPlace: true }), frozen, "restored"),
  "restores, ten years later, the bucket": async (frozen) =>
    checkContents(
      await restoreCluster(frozen, { afterMs: 3653 * 24 * HOUR_MS }),
      frozen,
      "restoredLater",
    ),
} satisfies Record<string, (frozen: FrozenCluster) => Promise<string[]>>;

for (const version of frozenVersions()) {
  for (const [name, check] of Object.entries(CHECKS)) {
    Deno.test(`${version}: this build ${name}, and serves the contents`, () =>
      requireCompatible({ version, advice }, () => check(readFrozen(version, "cluster"))));
  }
  Deno.test(`${version}: the library opens its data directory`, () =>
    requireCompatible({ version, advice }, () => checkLibrary(readFrozen(version, "library"))));
}

Deno.test("freezeCluster() still reaches every feature, and this build serves the contents", async () => {
  const frozen = await freezeCluster();
  for (const check of Object.values(CHECKS)) assert.deepEqual(await check(frozen), []);
});
