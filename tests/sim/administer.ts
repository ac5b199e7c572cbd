/**
 * What an administrator does at a node while the simulation kills and pauses nodes.
 *
 * @module
 */

import type { Broker } from "../../server/broker/mod.ts";
import { sleep } from "../../world/mod.ts";
import type { SimClock } from "./world/mod.ts";
import type { Machine } from "./machine.ts";

/** Like a client that gives up, milliseconds. */
const RESPONSE_TIMEOUT_MS = 12_000;

/** Calls the broker of a machine's node, as HTTP does. Rejects if none runs there, or if no answer comes in time. */
export async function administer<T>(
  clock: SimClock,
  machine: Machine,
  call: (broker: Broker) => Promise<T>,
): Promise<T> {
  if (machine.node === null) throw new Error("no node runs there");
  const answer = call(machine.node.broker); // if it throws, nobody would wait for the timer
  const isLate = new Error("no answer came in time");
  const late = sleep(clock, RESPONSE_TIMEOUT_MS).then(() => Promise.reject(isLate));
  return await Promise.race([answer, late]);
}
