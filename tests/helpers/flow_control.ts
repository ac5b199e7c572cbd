/**
 * Flow control for unit tests.
 *
 * @module
 */

import { ClientWork } from "../../server/common/mod.ts";
import { type DelayLimitDeps, FlowControl } from "../../server/replication/mod.ts";

/** Nothing takes any time, so the limits only grow. */
export const NO_DELAY: DelayLimitDeps = { clock: { nowMs: () => 0 }, store: { appendedBytes: 0 } };

/** Returns flow control with {@link NO_DELAY}. */
export function testFlowControl(): FlowControl {
  return new FlowControl({ ...NO_DELAY, work: new ClientWork() });
}
