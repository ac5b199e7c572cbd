import assert from "node:assert/strict";
import type { Logger } from "../../../world/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { DEFAULT_TIMEOUTS, LEASE_CHECK_MS } from "../../common/mod.ts";
import { Leases } from "./leases.ts";

const { leaseMs } = DEFAULT_TIMEOUTS;

Deno.test("Leases logs the loss and the return of quorum contact once each, unless the node was removed", async () => {
  const clock = new SimClock();
  const lines: string[] = [];
  const logger = {
    log: (_level, line) => {
      lines.push(line);
    },
  } as Partial<Logger> as Logger;
  let lastSeenMs = -Infinity;
  let isRemoved = false;
  const leases = new Leases({
    isRemoved: () => isRemoved,
    clock,
    timeouts: DEFAULT_TIMEOUTS,
    logger,
    quorumContactMs: () => clock.nowMs() - lastSeenMs,
  });
  leases.start();
  await clock.runFor(leaseMs);
  assert.deepEqual([leases.isValid, lines], [false, []], "a node that starts has lost nothing");
  lastSeenMs = clock.nowMs();
  await clock.runFor(leaseMs / 2);

  // A new quorum that responds after a short delay.
  const beforeMs = lastSeenMs;
  lastSeenMs = -Infinity;
  leases.check();
  assert.equal(leases.isValid, false);
  lastSeenMs = beforeMs;
  leases.check();
  assert.deepEqual([leases.isValid, lines], [true, []]);

  await clock.runFor(3 * leaseMs);
  assert.equal(leases.isValid, false);
  assert.deepEqual(lines.splice(0), [
    "lost contact with the quorum; rejecting writes",
  ]);
  lastSeenMs = clock.nowMs();
  await clock.runFor(2 * LEASE_CHECK_MS);
  isRemoved = true;
  await clock.runFor(3 * leaseMs);
  leases.stop();
  assert.deepEqual(lines, ["regained contact with the quorum"]);
});
