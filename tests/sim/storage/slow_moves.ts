/**
 * A disk on which background writes of journaled records often take longer than commits, as on a
 * busy host.
 *
 * @module
 */

import type { Clock, Disk, Random } from "../../../world/mod.ts";
import { withMethods } from "../../helpers/storage/mod.ts";

/** A commit takes at most two of these steps. */
const STEPS_MAX = 16;
const STEP_MS = 0.5;

/** Adds a random delay before and after each background write. */
export function withSlowMoves(
  disk: Disk,
  { clock, random }: { clock: Clock; random: Random },
): Disk {
  const most = 1 + random.below(STEPS_MAX);
  const pause = () =>
    new Promise<void>((resolve) => {
      clock.after(random.below(most) * STEP_MS, resolve);
    });
  return withMethods(disk, {
    write: async (writes) => {
      await pause();
      await disk.write(writes);
      await pause();
    },
  });
}
