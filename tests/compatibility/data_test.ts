import assert from "node:assert/strict";
import { METADATA_FORMAT_MIN } from "../../server/common/metadata_version.ts";
import { checkContents, HOUR_MS } from "./stored/contents.ts";
import { checkLibrary } from "./stored/library.ts";
import {
  type Files,
  type FrozenCluster,
  openCluster,
  restoreCluster,
  restoreFirstDirectory,
} from "./stored/site.ts";
import { freezeCluster } from "./stored/workload.ts";
import { frozenClusters, frozenVersions, readFrozen, requireCompatible } from "./releases.ts";

const advice =
  'Every build must read the data of every release. Keep the old decoder: see "Change a format" in ' +
  "docs/internals/upgrades.md.";

/**
 * Returns the checks of a cluster by name. `expired_test.ts` covers the start of a version that no
 * longer runs.
 */
function checksOf(
  frozen: FrozenCluster,
  { isRunnable }: { isRunnable: boolean },
): Record<string, () => Promise<string[]>> {
  const { restoredDirectory } = frozen;
  const checkRestored = async (files: Files) =>
    checkContents(await openCluster(frozen, [files]), frozen, "restored");
  return {
    ...isRunnable && {
      "opens the data directories": async () =>
        checkContents(await openCluster(frozen), frozen, "opened"),
    },
    ...isRunnable && restoredDirectory && {
      "opens the result of restore --from-dir": () => checkRestored(restoredDirectory),
    },
    ...restoredDirectory && {
      "restores the result of restore --from-dir": async () =>
        checkRestored(await restoreFirstDirectory({ ...frozen, directories: [restoredDirectory] })),
    },
    "restores a data directory": async () => checkRestored(await restoreFirstDirectory(frozen)),
    "restores the bucket in place": async () =>
      checkContents(await restoreCluster(frozen, { isInPlace: true }), frozen, "restored"),
    "restores, ten years later, the bucket": async () =>
      checkContents(
        await restoreCluster(frozen, { afterMs: 3653 * 24 * HOUR_MS }),
        frozen,
        "restoredLater",
      ),
  };
}

for (const version of frozenVersions()) {
  const isRunnable = readFrozen(version, "formats").format >= METADATA_FORMAT_MIN;
  for (const { frozen, part } of frozenClusters(version)) {
    for (const [name, check] of Object.entries(checksOf(frozen, { isRunnable }))) {
      Deno.test(`${version} ${part}: this build ${name}, and serves the contents`, () =>
        requireCompatible({ version, advice }, check));
    }
  }
  Deno.test(`${version}: the library opens its data directory`, () =>
    requireCompatible({ version, advice }, () => checkLibrary(readFrozen(version, "library"))));
}

Deno.test("freezeCluster() still reaches every feature, and this build serves the contents", async () => {
  const checks = checksOf(await freezeCluster(), { isRunnable: true });
  for (const check of Object.values(checks)) assert.deepEqual(await check(), []);
});
