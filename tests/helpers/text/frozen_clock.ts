/**
 * A clock for tests that count event loop turns.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { SimClock } from "../../sim/world/mod.ts";

/**
 * Event loop turns run automatically, but time advances only in `runFor()`. The number of turns
 * that a session needs is therefore deterministic. With a real clock, the scheduler yields more
 * often on a slow host, and waits after a long turn.
 */
export class FrozenClock extends SimClock {
  override soon(task: () => void): void {
    setImmediate(task);
  }
}
