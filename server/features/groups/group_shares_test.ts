import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import type { OffsetTable } from "./offsets/mod.ts";
import { Shares } from "../../quotas/mod.ts";
import { GroupQuotaError, GroupQuotas } from "./group_shares.ts";
import { UserTable } from "../../metadata/mod.ts";

/** Requests more memory while one owner has an idle group of 1,000 bytes. Returns whether that group is evicted. */
async function isEvicted(bytesMax: number): Promise<boolean> {
  const clock = new SimClock(), shares = new Shares(bytesMax);
  shares.add("carol", 1000);
  const names = new Map([["idle", { owner: "carol", bytes: 1000, usedAt: 0 }]]);
  const table = fake<OffsetTable>({ quotas: shares, groups: names, entries: () => [].values() });
  let isForgotten = false;
  const groups = new GroupQuotas({
    clock,
    logger: silentLogger,
    committedOffsets: { table },
    metadata: { state: { users: new UserTable() } },
    liveOwnerOf: () => undefined,
    hasMembers: () => false,
    deleteUnused: () => Promise.resolve(void (isForgotten = true)),
  });
  const grow = () => Promise.try(() => groups.requireCapacity("carol", 100));
  await clock.settle(assert.rejects(groups.withEviction(() => "carol", grow), GroupQuotaError));
  return isForgotten;
}

Deno.test("GroupQuotas doesn't evict offsets just because this node has less memory", async () => {
  assert.equal(await isEvicted(1500), true, "the share is full");
  assert.equal(await isEvicted(500), false);
});

Deno.test("GroupQuotas doesn't evict a group that commits during the scan", async () => {
  const clock = new SimClock(), shares = new Shares(1500), count = 5000;
  shares.add("carol", 1000);
  const names = new Map(
    Array.from(
      { length: count },
      (_, usedAt) => [`g${usedAt}`, { owner: "carol", bytes: 1, usedAt }],
    ),
  );
  const entries = () => names.keys().map((groupId) => ({ groupId, commitMetadata: null }));
  const table = fake<OffsetTable>({
    quotas: shares,
    groups: names,
    entries,
    offsetOf: () => void 0,
  });
  const evicted: string[] = [];
  const groups = new GroupQuotas({
    clock,
    logger: silentLogger,
    committedOffsets: { table },
    metadata: { state: { users: new UserTable() } },
    liveOwnerOf: () => undefined,
    hasMembers: () => false,
    deleteUnused: (found, isIdle) => {
      evicted.push(...found.keys().filter(isIdle));
      if (evicted.length > 0) shares.add("carol", -1000);
      return Promise.resolve();
    },
  });
  clock.soon(() => names.get("g0")!.usedAt = count);
  const grow = () => Promise.try(() => groups.requireCapacity("carol", 100));
  await clock.settle(groups.withEviction(() => "carol", grow));
  assert.deepEqual(evicted, ["g1"]);
});
