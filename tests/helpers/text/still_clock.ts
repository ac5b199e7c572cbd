/**
 * A clock for tests that count turns of the event loop.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { SimClock } from "../../sim/world/mod.ts";

/**
 * Turns pass by themselves, but time only passes in `runFor()`. So the number of turns that a session needs doesn't depend
 * on the machine. With a real clock, the scheduler yields more often on a slow machine, and pauses after a long turn.
 */
export class StillClock extends SimClock {
  override soon(task: () => void): void {
    setImmediate(task);
  }
}
