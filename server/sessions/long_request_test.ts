import { SimClock } from "../../tests/sim/world/mod.ts";
import assert from "node:assert/strict";
import { testBudgets } from "../../tests/helpers/sessions/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { LONG_REQUEST_BYTES_MAX, LongMessageRoom, LongRequest } from "./mod.ts";

const UNLIMITED = { awaitQuota: () => Promise.resolve() };
const budgetsWith = (longRequests: LongMessageRoom) =>
  testBudgets(new RealClock(), { longRequests });

Deno.test("LongRequest waits until others are handled, and lets short requests through", async () => {
  const room = new LongMessageRoom(LONG_REQUEST_BYTES_MAX, new RealClock());
  const [first, second] = [
    new LongRequest(budgetsWith(room), UNLIMITED),
    new LongRequest(budgetsWith(room), UNLIMITED),
  ];
  await first.begin(2 * LONG_REQUEST_BYTES_MAX);
  assert.equal(first.begin(2 * LONG_REQUEST_BYTES_MAX), undefined, "it has its room");
  assert.equal(second.begin(1000), undefined);
  assert.equal(second.arrived(), null);
  let isIn = false;
  const waiting = second.begin(2e6)!.then(() => isIn = true);
  const onHandled = first.arrived()!;
  await new Promise((resolve) => setTimeout(resolve));
  assert.ok(!isIn, "the first one has arrived, and isn't handled yet");
  onHandled();
  await waiting;
  second.arrived()!();
  assert.ok(room.take(LONG_REQUEST_BYTES_MAX), "all room is back");
});

Deno.test("LongRequest takes no room from others while its user's quota is used up", async () => {
  const room = new LongMessageRoom(LONG_REQUEST_BYTES_MAX, new RealClock());
  const quota = Promise.withResolvers<void>();
  const limited = new LongRequest(budgetsWith(room), { awaitQuota: () => quota.promise });
  const begun = limited.begin(LONG_REQUEST_BYTES_MAX);
  const other = new LongRequest(budgetsWith(room), UNLIMITED);
  await other.begin(LONG_REQUEST_BYTES_MAX);
  quota.resolve();
  other.arrived()!();
  await begun;
  limited.arrived()!();
});

Deno.test("LongRequest takes only a few reads in one turn", async () => {
  const clock = new SimClock();
  const request = new LongRequest(testBudgets(clock), UNLIMITED);
  await request.begin(2e6);
  const reads = Array.from({ length: 10 }, () => request.begin(2e6));
  assert.equal(reads.filter((read) => read === undefined).length, 3);
  await clock.settle(Promise.all(reads));
});
