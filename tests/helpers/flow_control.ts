/**
 * Flow control for unit tests.
 *
 * @module
 */

import { ClientWork } from "../../server/common/mod.ts";
import { type DelayLimitDeps, FlowControl } from "../../server/replication/mod.ts";
import { SimClock } from "../sim/world/mod.ts";

/** Nothing takes any time, so the limits only grow. */
export const NO_DELAY: DelayLimitDeps = { clock: { nowMs: () => 0 }, store: { appendedBytes: 0 } };

/** Returns flow control for an idle disk. */
export function testFlowControl(clock: SimClock = new SimClock()): FlowControl {
  return new FlowControl({ ...NO_DELAY, clock, nodeId: 1, work: new ClientWork() });
}
