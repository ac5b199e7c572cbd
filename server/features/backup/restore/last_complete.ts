/**
 * Finds an earlier restore point to suggest when the selected one is incomplete, as in a lagging
 * bucket replica.
 *
 * @module
 */

import { isObjectStoreError } from "../../../../world/mod.ts";
import { type Backup, CorruptRestorePointError, RestoreError } from "./backup.ts";
import { findMissing } from "./folded_ranges.ts";
import { planRestore } from "./plan.ts";

/** Parameters of {@link lastCompleteBefore}. */
export interface Query {
  /** The time of the selected restore point, in Unix milliseconds. */
  readonly timeMs: number;
  /** If set, only this topic must be complete. */
  readonly topic?: string | undefined;
  /** Whether the selected restore point is known to be unusable. */
  readonly isCorrupt?: boolean;
  /** Objects that are known to be corrupt. */
  readonly lostObjects?: ReadonlySet<string>;
}

/** The result of checking one restore point. `tooOld` means that the topic did not exist yet. */
type Finding = "complete" | "incomplete" | "tooOld";

/**
 * Returns the time of the latest earlier restore point that is complete. Returns `null` if there is
 * none, or if the selected one lacks only data that the cluster had already lost. Reads only
 * listings and indexes.
 *
 * A lost object affects every restore point after its upload, so the incomplete ones are all at the
 * end. The search steps back by 1, 2, 4, … restore points, and then bisects. It checks at most 28
 * of a week's 10,000 restore points.
 *
 * @throws {ObjectStoreError}
 */
export async function lastCompleteBefore(backup: Backup, search: Query): Promise<number | null> {
  const times = backup.restorePoints
    .filter(({ isWhole, timeMs }) =>
      timeMs === search.timeMs || (isWhole && timeMs < search.timeMs)
    )
    .map(({ timeMs }) => timeMs);
  if (!search.isCorrupt && await check(backup, search) !== "incomplete") return null;
  // Invariant: `high` is incomplete, and `low` is either −1 or not incomplete.
  let low = -1;
  let high = times.length - 1;
  let foundMs: number | null = null;
  for (let step = 1; high - low > 1; step *= 2) {
    const at = low < 0 ? Math.max(0, high - step) : (low + high) >> 1;
    const finding = await check(backup, { ...search, timeMs: times[at]! });
    if (finding === "incomplete") high = at;
    else [low, foundMs] = [at, finding === "complete" ? times[at]! : null];
  }
  return foundMs;
}

async function check(backup: Backup, { lostObjects, timeMs, topic }: Query): Promise<Finding> {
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
