/**
 * Admin calls to a node that the simulation may kill or pause at any time.
 *
 * @module
 */

import type { Broker } from "../../../server/broker/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { SimClock } from "../world/mod.ts";
import type { Machine } from "../machine.ts";

/** Request timeout, in milliseconds. */
const RESPONSE_TIMEOUT_MS = 12_000;

/**
 * Calls the broker of a machine's node, as an HTTP handler does. Rejects if the node is down or the
 * call times out.
 */
export async function administer<T>(
  clock: SimClock,
  machine: Machine,
  call: (broker: Broker) => Promise<T>,
): Promise<T> {
  if (machine.node === null) throw new Error("no node runs there");
  const response = call(machine.node.broker); // before the timer starts: a throw would leave its rejection unhandled
  const isLate = new Error("the request timed out");
  const late = sleep(clock, RESPONSE_TIMEOUT_MS).then(() => Promise.reject(isLate));
  return await Promise.race([response, late]);
}
