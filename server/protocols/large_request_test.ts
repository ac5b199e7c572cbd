import { SimClock } from "../../tests/sim/world/mod.ts";
import assert from "node:assert/strict";
import { MemoryPool } from "../common/mod.ts";
import { idleConnection, testBudgets } from "../../tests/helpers/protocols/mod.ts";
import { RealClock } from "../../world/real/mod.ts";
import { LargeRequest } from "./mod.ts";

const POOL_BYTES = 1e8;
// With a real clock, a slow host would exhaust the scheduler's time slice, and `begin()` would
// yield.
const clientWith = (largeRequests: MemoryPool, connection = idleConnection()) => ({
  budgets: testBudgets(new SimClock(), { largeRequests }),
  clock: new SimClock(),
  connection,
});
/** A request whose next read may complete it. */
const whole = (bytes: number) => ({
  pendingBytes: bytes,
  bufferedBytes: 0,
  nextBufferBytes: bytes,
});

Deno.test("LargeRequest waits until other large requests are handled, but doesn't block small ones", async () => {
  const pool = new MemoryPool(POOL_BYTES, new RealClock());
  const [first, second] = [
    new LargeRequest(clientWith(pool)),
    new LargeRequest(clientWith(pool)),
  ];
  await first.begin(whole(2 * POOL_BYTES));
  assert.equal(first.begin(whole(2 * POOL_BYTES)), undefined, "its memory is already reserved");
  assert.equal(second.begin(whole(1000)), undefined);
  assert.equal(second.detachReservation(), null);
  let isIn = false;
  const waiting = second.begin(whole(3e6))!.then(() => isIn = true);
  const onHandled = first.detachReservation()!;
  await new Promise((resolve) => setTimeout(resolve));
  assert.ok(!isIn, "the first one has arrived, and isn't handled yet");
  onHandled();
  await waiting;
  second.detachReservation()!();
  assert.equal(pool.usedBytes, 0, "all memory is released");
});

Deno.test("LargeRequest reserves no memory while its user is over quota", async () => {
  const pool = new MemoryPool(POOL_BYTES, new RealClock());
  const quota = Promise.withResolvers<void>();
  const throttled = Object.assign(idleConnection(), { awaitQuota: () => quota.promise });
  const limited = new LargeRequest(clientWith(pool, throttled));
  const begun = limited.begin(whole(POOL_BYTES));
  const other = new LargeRequest(clientWith(pool));
  await other.begin(whole(POOL_BYTES));
  quota.resolve();
  other.detachReservation()!();
  await begun;
  limited.detachReservation()!();
});

Deno.test("LargeRequest limits the number of reads per event loop turn", async () => {
  const clock = new SimClock();
  const request = new LargeRequest({
    budgets: testBudgets(clock),
    clock,
    connection: idleConnection(),
  });
  await request.begin(whole(2e6));
  const reads = Array.from({ length: 10 }, () => request.begin(whole(2e6)));
  assert.equal(reads.filter((read) => read === undefined).length, 3);
  await clock.settle(Promise.all(reads));
});
