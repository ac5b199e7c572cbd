import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { silentLogger } from "../../../world/mod.ts";
import { BackgroundJobs } from "../../common/mod.ts";
import type { PrefixContext } from "./backup_calls.ts";
import { type SweepDeps, Sweeper } from "./sweep.ts";

Deno.test("Sweeper lists nothing if it is cancelled while it refreshes the metadata", async () => {
  const clock = new SimClock();
  const planner = new AbortController();
  const listed: string[] = [];
  const succeed = () => Promise.resolve();
  const list = (prefix: string) => {
    listed.push(prefix);
    return Promise.resolve({ objects: [], hasMore: false });
  };
  const context = fake<PrefixContext>({
    clock,
    jobs: new BackgroundJobs({ clock, logger: silentLogger }),
    metadata: { refresh: () => Promise.try(() => planner.abort()) },
    store: { delete: succeed, list },
    prefix: "cluster",
    cycleMsMax: 1000,
    keepMs: 60_000,
    sweepEveryMs: 60_000,
  });
  const deps = fake<SweepDeps>({
    claims: { requireNoConflict: succeed, requirePrefixOwnership: () => Promise.resolve(true) },
    nowMs: () => Promise.resolve(clock.nowMs()),
    signal: planner.signal,
  });
  await clock.settle(new Sweeper(context, deps).maybeFreeSpace());
  assert.deepEqual([planner.signal.aborted, listed], [true, []]);
});
