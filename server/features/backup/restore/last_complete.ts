/**
 * Finds the restore point to offer when the chosen one lacks an object, for example in a copy of the bucket that lags.
 *
 * @module
 */

import { isObjectStoreError } from "../../../../world/mod.ts";
import { type Backup, CorruptRestorePointError, RestoreError } from "./backup.ts";
import { findMissing } from "./folded_ranges.ts";
import { planRestore } from "./plan.ts";

/** See {@link lastCompleteBefore}. */
export interface Search {
  /** The time of the restore point that was chosen, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Only this topic must be complete. */
  readonly topic?: string | undefined;
  /** The chosen restore point is known to be unusable. */
  readonly isDamaged?: boolean;
  /** Objects that are known to be damaged. */
  readonly lostObjects?: ReadonlySet<string>;
}

/** `tooOld`: the topic didn't exist yet. */
type Finding = "complete" | "incomplete" | "tooOld";

/**
 * Returns the time of the newest earlier restore point whose objects are all there. `null`: there is none, or the chosen one
 * lacks only what the cluster lacked too. It reads lists and indexes, and no messages.
 *
 * A lost object affects every restore point from its upload on. So the search doubles its step and then bisects: a week has
 * 10,000 restore points, and it checks at most 28 of them.
 *
 * @throws {ObjectStoreError}
 */
export async function lastCompleteBefore(backup: Backup, search: Search): Promise<number | null> {
  const times = backup.moments
    .filter(({ isWhole, timeMs }) =>
      timeMs === search.timeMs || (isWhole && timeMs < search.timeMs)
    )
    .map(({ timeMs }) => timeMs);
  if (!search.isDamaged && await check(backup, search) !== "incomplete") return null;
  // `high` is incomplete. `low` is not, or is −1.
  let low = -1, high = times.length - 1, foundMs: number | null = null;
  for (let step = 1; high - low > 1; step *= 2) {
    const at = low < 0 ? Math.max(0, high - step) : (low + high) >> 1;
    const finding = await check(backup, { ...search, timeMs: times[at]! });
    if (finding === "incomplete") high = at;
    else [low, foundMs] = [at, finding === "complete" ? times[at]! : null];
  }
  return foundMs;
}

async function check(backup: Backup, { lostObjects, timeMs, topic }: Search): Promise<Finding> {
  try {
    const plan = await planRestore(backup, { atMs: timeMs, topic });
    for (const name of lostObjects ?? []) plan.records.lostObjects.add(name);
    const missing = await findMissing(plan);
    return missing.length + plan.lostOffsetsSegments === 0 ? "complete" : "incomplete";
  } catch (error) {
    if (error instanceof CorruptRestorePointError || isObjectStoreError(error, "archived")) {
      return "incomplete";
    }
    if (error instanceof RestoreError) return "tooOld";
    throw error;
  }
}
