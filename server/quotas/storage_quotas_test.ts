import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { sleep } from "../../world/mod.ts";
import { OVERDRAFT_MS } from "./storage_account.ts";
import { type CallCost, StorageQuotas, ThrottledError } from "./storage_quotas.ts";

const RATE = 100_000;
const START: CallCost = { priority: "start", waitMsMax: 1e6, bytes: 0 };
const FINISH: CallCost = { ...START, priority: "finish" };

/** Two nodes. Only `ann` has a quota. */
function setUp() {
  const clock = new SimClock();
  const rates = new Map([["ann", RATE]]);
  const nodes: StorageQuotas[] = [0, 1].map((index) =>
    new StorageQuotas({
      clock,
      rateOf: (user) => rates.get(user) ?? null,
      broadcast: (message) => nodes[1 - index]!.handleCharges(message),
    })
  );
  const [here, there] = nodes as [StorageQuotas, StorageQuotas];
  /** Returns the time at which the call started. */
  const call = (entry: CallCost, user = "ann") =>
    here.run(user, entry, () => Promise.resolve(clock.nowMs()));
  return { call, clock, here, rates, there };
}

Deno.test("StorageQuotas throttles only the user that another node has charged", async () => {
  const { call, clock, here, there } = setUp();
  there.charge("ann", "state", 4 * RATE);
  there.charge("bob", "state", 4 * RATE);
  await clock.runFor(100);
  assert.equal(await call(START, "bob"), 100);
  assert.equal(here.delayMs("ann", "copies"), 0);
  assert.ok(Math.abs(await clock.settle(call(START)) - 3000) < 50);
  assert.equal(here.throttledCalls, 1);
});

Deno.test("StorageQuotas lets calls that finish work overdraw the account, up to a limit", async () => {
  const { call, clock, here } = setUp();
  here.charge("ann", "state", 3 * RATE);
  const started = call(START);
  assert.equal(await call(FINISH), 0);
  here.charge("ann", "state", OVERDRAFT_MS / 1000 * RATE);
  assert.equal(await clock.settle(call(FINISH)), 2000);
  assert.equal(await clock.settle(started), 2000 + OVERDRAFT_MS);
});

Deno.test("StorageQuotas doesn't admit many concurrent calls before they are charged", async () => {
  const { clock, here, there } = setUp();
  let stored = 0;
  const store = async () => {
    await sleep(clock, 5);
    stored += RATE / 10;
    there.charge("ann", "state", RATE / 10);
  };
  for (let i = 0; i < 1000; i++) here.run("ann", START, store).catch(() => {});
  await clock.runFor(10_000);
  assert.ok(stored >= 10 * RATE && stored <= 15 * RATE, `${stored}`);
});

Deno.test("StorageQuotas rejects a call that times out, and releases waiters when the quota is removed", async () => {
  const { call, clock, here, rates } = setUp();
  here.charge("ann", "state", 1000 * RATE);
  await assert.rejects(clock.settle(call({ ...START, waitMsMax: 1000 })), ThrottledError);
  const waiting = Promise.all([call(START), here.admit("ann", "state")]);
  rates.delete("ann");
  await clock.settle(waiting, { maxMs: 2000 });
});
