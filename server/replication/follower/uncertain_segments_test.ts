import assert from "node:assert/strict";
import type { FsyncPolicy } from "../../../storage/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { MetadataState } from "../../metadata/mod.ts";
import { settleUncertain, uncertainSegments } from "./fences.ts";
import { creation } from "../../../tests/helpers/metadata/mod.ts";

Deno.test("uncertainSegments() returns the segments in which the node may have lost data", () => {
  const state = new MetadataState();
  const create = (partition: string, durability: FsyncPolicy | null, replicas: number[]) =>
    state.apply(creation(replicas, { topic: partition, durability }), []);
  create("usual", null, [1, 2]);
  create("synced", "each", [1, 2]);
  create("fast", "none", [1, 2]);
  create("elsewhere", "none", [1, 3]);
  const namesOf = (isCertain: boolean, hasUnclearedPowerLoss: boolean, wasSynced: boolean) =>
    uncertainSegments(state, {
      id: 2,
      fences: {
        isCertain,
        isCorrupt: !isCertain,
        hasUnclearedPowerLoss,
        hasUnprovenEnds: false,
        wasSynced,
      },
    })
      .map(({ partition }) => partition);
  assert.deepEqual(namesOf(true, false, false), []);
  assert.deepEqual(namesOf(true, true, true), ["fast"]);
  assert.deepEqual(namesOf(true, true, false), ["usual", "fast"]);
  assert.deepEqual(
    namesOf(false, false, true),
    ["usual", "synced", "fast"],
    "it may have lost a fence",
  );
});

Deno.test("settleUncertain() retries until the cluster responds, and persists the uncertain segments", async () => {
  const clock = new SimClock();
  const state = new MetadataState();
  let refusals = 2;
  let renewals = 0;
  let complaints = 0;
  const settled = settleUncertain({
    nodeId: 1,
    fences: {
      isCertain: true,
      isCorrupt: false,
      hasUnclearedPowerLoss: true,
      hasUnprovenEnds: false,
      isWritten: false,
      wasSynced: true,
      renew: () => {
        renewals++;
        return Promise.resolve();
      },
    },
    metadata: {
      state,
      refresh: () => refusals-- > 0 ? Promise.reject(new Error("no majority")) : Promise.resolve(),
    },
    isEnded: () => false,
    onOutOfSpace: () => complaints++,
    isStopped: () => false,
    clock,
    logger: silentLogger,
  });
  await clock.runFor(400);
  assert.equal(renewals, 0);
  await clock.runFor(1000);
  await settled;
  assert.deepEqual([renewals, complaints], [1, 3]);
});
