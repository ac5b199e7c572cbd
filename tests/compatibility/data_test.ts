import assert from "node:assert/strict";
import { sendHttp } from "../sim/clients/http_client.ts";
import { awaitLeaders, call, checkContents, HOUR_MS } from "./stored/contents.ts";
import { checkLibrary, type FrozenLibrary } from "./stored/library.ts";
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
  "docs/internals/metadata.md.";

/** Checks the contents. The cluster must then take writes, a Raft snapshot and a restart. */
async function checkOpened(frozen: FrozenCluster): Promise<string[]> {
  const site = await openCluster(frozen);
  const problems = await checkContents(site, frozen, "opened");
  await site.start();
  await awaitLeaders(site);
  const statuses = () => site.machines.map(({ node }) => node!.inspect().raft);
  const committed = Math.max(...statuses().map((raft) => raft.committed));
  // Each write adds to the Raft log, because it fills a segment.
  const values = Array.from({ length: site.shape.maxSegmentEntries }, () => Uint8Array.of(65));
  for (let writes = 0; statuses().some((raft) => raft.snapshotIndex <= committed); writes++) {
    assert.ok(writes < 200, "each node takes a snapshot");
    await call(site, (broker) => broker.put("orders", values));
  }
  const read = async () => {
    const line = "GET /v1/topics/orders/messages?offset=0&limit=1000";
    return (await site.settle(line, sendHttp(site, { line }))).json.messages;
  };
  const before = await read();
  assert.equal(before.at(-1).value, "A");
  site.end();
  await site.start();
  await awaitLeaders(site);
  assert.deepEqual(await read(), before);
  site.end();
  return problems;
}

/** Returns the checks of a cluster by name. */
function checksOf(frozen: FrozenCluster): Record<string, () => Promise<string[]>> {
  const { restoredDirectory } = frozen;
  const checkRestored = async (files: Files) =>
    checkContents(await openCluster(frozen, [files]), frozen, "restored");
  return {
    "opens the data directories": () => checkOpened(frozen),
    ...restoredDirectory && {
      "opens the result of restore --from-dir": () => checkRestored(restoredDirectory),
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
  for (const { frozen, part } of frozenClusters(version)) {
    for (const [name, check] of Object.entries(checksOf(frozen))) {
      Deno.test(`${version} ${part}: this build ${name}, and serves the contents`, () =>
        requireCompatible({ version, advice }, check));
    }
  }
  Deno.test(`${version}: the library opens its data directory`, () =>
    requireCompatible({ version, advice }, () => checkLibrary(readFrozen(version, "library"))));
}

Deno.test("0.8.0: the library recovers the intake from either checkpoint alone", async () => {
  for (const lost of ["checkpoint-a", "checkpoint-b"]) {
    const frozen: FrozenLibrary = readFrozen("0.8.0", "library");
    delete frozen.files[lost];
    assert.deepEqual(await checkLibrary(frozen), []);
  }
});

Deno.test("freezeCluster() still reaches every feature, and this build serves the contents", async () => {
  const checks = checksOf(await freezeCluster());
  for (const check of Object.values(checks)) assert.deepEqual(await check(), []);
});
