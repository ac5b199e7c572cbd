import assert from "node:assert/strict";
import type { GroupReport } from "../../common/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { GroupLags, LAGS_MAX, lagsOf } from "./group_lags.ts";

const NOBODY = { type: null, state: "empty", members: [], topics: [], lag: null } as const;
const UNKNOWN = {
  committedOffset: 0,
  committed_ms: null,
  endOffset: null,
  lag: null,
  member: null,
};

function groupWith(group: string, lags: readonly (number | null)[]): GroupReport {
  const positions = lags.map((lag, partition) => ({ ...UNKNOWN, topic: "t", partition, lag }));
  return { ...NOBODY, group, positions };
}

Deno.test("lagsOf() sums over partitions, and reports the groups with the largest lag", () => {
  const groups = Array.from({ length: LAGS_MAX }, (_, i) => groupWith(`g${i}`, [0]));
  const { groups: count, lags } = lagsOf([
    ...groups,
    groupWith("slow", [3, null, 4]),
    groupWith("silent", [null]),
  ], () => 2);
  assert.equal(count, LAGS_MAX + 2);
  assert.equal(lags.length, LAGS_MAX);
  assert.deepEqual(lags[0], { group: "slow", topic: "t", lag: 7, missed: 2, members: 0 });
});

Deno.test("lagsOf() keeps partitions without a commit out of the lag that alerts use", () => {
  const report = groupWith("g", [3, 40]);
  report.positions[1]!.committedOffset = null;
  report.topics = [{ topic: "t", lag: 43, lagWithoutCommit: 40 }];
  const { lags, withoutCommit } = lagsOf([report], () => 0);
  assert.deepEqual([lags[0]!.lag, withoutCommit[0]!.lag], [3, 40]);
});

Deno.test("GroupLags caches its values, and bounds the wait for a refresh", async () => {
  const clock = new SimClock();
  let isCoordinator = true;
  let respond = () => Promise.resolve([groupWith("g", [1])]);
  let refreshes = 0;
  const lags = new GroupLags({
    storedCount: () => 0,
    sample: (reports) => Promise.resolve(reports),
    clock,
    isCoordinator: () => isCoordinator,
    skipped: () => 0,
    reports: () => {
      refreshes++;
      return respond();
    },
  });
  const lag = async () => (await clock.settle(lags.now()))?.lags[0]?.lag;
  assert.deepEqual([await lag(), await lag(), refreshes], [1, 1, 1]);
  await clock.runFor(10_000);
  respond = () => Promise.reject(new Error("no majority"));
  assert.equal(await lag(), 1);
  respond = () => new Promise(() => {});
  assert.deepEqual([await lag(), await lag(), refreshes], [1, 1, 3]);
  isCoordinator = false;
  assert.equal(await lag(), undefined);
});
