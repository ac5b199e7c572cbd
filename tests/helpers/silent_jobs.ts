/**
 * A background job registry for tests of a single component.
 *
 * @module
 */

import { BackgroundJobs } from "../../server/common/mod.ts";
import { type Clock, silentLogger } from "../../world/mod.ts";

/** Returns a registry that logs nothing. */
export function silentJobs(clock: Clock): BackgroundJobs {
  return new BackgroundJobs({ clock, logger: silentLogger });
}
