import { SimClock } from "../../tests/sim/world/mod.ts";
import assert from "node:assert/strict";
import { MemoryPool } from "../common/mod.ts";
import { idleConnection, testBudgets } from "../../tests/helpers/protocols/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { LongRequest } from "./mod.ts";

const POOL_BYTES = 1e8;
const UNLIMITED = { awaitQuota: () => Promise.resolve(), connection: idleConnection() };
const budgetsWith = (longRequests: MemoryPool) => testBudgets(new RealClock(), { longRequests });

Deno.test("LongRequest waits until others are handled, and lets short requests through", async () => {
  const room = new MemoryPool(POOL_BYTES, new RealClock());
  const [first, second] = [
    new LongRequest(budgetsWith(room), UNLIMITED),
    new LongRequest(budgetsWith(room), UNLIMITED),
  ];
  await first.begin(2 * POOL_BYTES, 0);
  assert.equal(first.begin(2 * POOL_BYTES, 0), undefined, "it has its room");
  assert.equal(second.begin(1000, 0), undefined);
  assert.equal(second.arrived(), null);
  let isIn = false;
  const waiting = second.begin(2e6, 0)!.then(() => isIn = true);
  const onHandled = first.arrived()!;
  await new Promise((resolve) => setTimeout(resolve));
  assert.ok(!isIn, "the first one has arrived, and isn't handled yet");
  onHandled();
  await waiting;
  second.arrived()!();
  assert.equal(room.usedBytes, 0, "all room is back");
});

Deno.test("LongRequest takes no room from others while its user's quota is used up", async () => {
  const room = new MemoryPool(POOL_BYTES, new RealClock());
  const quota = Promise.withResolvers<void>();
  const limited = new LongRequest(budgetsWith(room), {
    ...UNLIMITED,
    awaitQuota: () => quota.promise,
  });
  const begun = limited.begin(POOL_BYTES, 0);
  const other = new LongRequest(budgetsWith(room), UNLIMITED);
  await other.begin(POOL_BYTES, 0);
  quota.resolve();
  other.arrived()!();
  await begun;
  limited.arrived()!();
});

Deno.test("LongRequest takes only a few reads in one turn", async () => {
  const clock = new SimClock();
  const request = new LongRequest(testBudgets(clock), UNLIMITED);
  await request.begin(2e6, 0);
  const reads = Array.from({ length: 10 }, () => request.begin(2e6, 0));
  assert.equal(reads.filter((read) => read === undefined).length, 3);
  await clock.settle(Promise.all(reads));
});
