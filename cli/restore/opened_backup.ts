/**
 * Opens the restore point that the flags select, and describes its contents and any missing data.
 *
 * @module
 */

import { openShim } from "../../ffi/mod.ts";
import {
  Backup,
  CorruptRestorePointError,
  type Hole,
  isoText,
  lastCompleteBefore,
  LOCK_USER,
  planRestore,
  type RestorePlan,
  withUntrusted,
} from "../../server/features/backup/restore/mod.ts";
import { crc32cByTables } from "../../storage/mod.ts";
import { LogLimiter, ObjectStoreError, printableText, suggestCommand } from "../../world/mod.ts";
import { RealClock, sha256InBackground } from "../../world/real/mod.ts";
import { openBucket } from "../workers/bucket_thread.ts";
import { FailureError, type Output } from "../common/mod.ts";
import type { BackupFlags, RestoreDeps } from "./types.ts";
import { bytesText, counted, durationText, grouped } from "../../world/units.ts";

/** Maximum number of lines per warning type. */
const WARNINGS_MAX = 10;
/** Minimum interval between retry messages for a failing bucket, in milliseconds. */
const RETRY_LOG_INTERVAL_MS = 10_000;
/** Explains a restored cluster that has lost its users. */
export const LOCK_TEXT = `The user ${LOCK_USER} has no password, and keeps the cluster closed. ` +
  "Add yours with walrus cli --data-dir <path> users add <name>.";

/** Plans the restore, passes the plan to `use`, and then closes the bucket. */
export async function withPlan<T>(
  { at, bucket, cluster, runningId, topic }: BackupFlags & { topic?: string; runningId?: string },
  { output, worker }: Pick<RestoreDeps, "worker"> & { output: Pick<Output, "error"> },
  use: (plan: RestorePlan) => Promise<T>,
): Promise<T> {
  const opened = await openShim({});
  const clock = new RealClock();
  const crc32c = opened.ok ? opened.shim.crc32c : crc32cByTables;
  const store = openBucket(bucket, worker);
  const limiter = new LogLimiter({ intervalMs: RETRY_LOG_INTERVAL_MS });
  const onRetry = ({ message }: Error) => {
    if (limiter.admit(clock.nowMs())) output.error(`Retrying: ${printableText(message)}\n`);
  };
  try {
    const backup = await Backup.open(
      { store, clock, crc32c, sha256: sha256InBackground, onRetry },
      {
        clusterId: cluster,
        runningId,
      },
    );
    try {
      const plan = await planRestore(backup, { atMs: at, topic });
      return await withUntrusted(plan.restorePoint.timeMs, () => use(plan));
    } catch (error) {
      if (!(error instanceof CorruptRestorePointError)) throw error;
      const timeMs = await lastCompleteBefore(backup, {
        timeMs: error.timeMs,
        topic,
        isCorrupt: true,
      });
      const oldestText = () => isoText(backup.restorePoints[0]!.timeMs);
      const advice = timeMs === null
        ? `No earlier restore point is complete. The oldest restore point available for --at is ${oldestText()}.`
        : suggestionText(timeMs);
      throw new FailureError(`${error.message} ${advice}`);
    }
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error;
    const advice = error.kind === "archived"
      ? " Restore the object from archive storage first. To leave old segments in the bucket instead, use --download needed."
      : error.advice === undefined
      ? ""
      : ` ${error.advice}.`;
    throw new FailureError(`Can't read ${bucket}: ${error.message.replace(/\.$/, "")}.${advice}`);
  } finally {
    store.close();
    if (opened.ok) opened.shim.close();
  }
}

/** Returns a one-line summary of the restore point: its time and size. */
export function restorePointLine({ backup, bytes, restorePoint, partitions }: RestorePlan): string {
  const topics = new Set(partitions.map(({ info }) => info.topic.name)).size;
  return `Cluster ${backup.clusterId} as of ${isoText(restorePoint.timeMs)} ` +
    `(${durationText(Date.now() - restorePoint.timeMs)} ago): ${counted(topics, "topic")}, ` +
    `${counted(partitions.length, "partition")}, ${bytesText(bytes)}\n`;
}

/**
 * Returns warnings about partitions that are stale or excluded in the restore point. Requires no
 * download.
 */
export function warningsOf({ cursors, partitions }: RestorePlan): string[] {
  const all = cursors === null ? partitions : [cursors, ...partitions];
  const silent = all.filter(({ status }) => status === "silent");
  const excluded = all.filter(({ info, status }) => status === "excluded" && info.index === 0);
  return [
    ...formatLimited(
      silent,
      ({ info }) => `${info.name} was unresponsive at this restore point, so its data is stale`,
    ),
    ...formatLimited(
      excluded,
      ({ info }) => `${info.name} was not backed up, because it has backup.enable=false`,
    ),
  ].map((text) => `NOTE ${text}\n`);
}

/**
 * Describes the data that is missing from the backup. With `isPartial`, each range may be only
 * partly missing.
 */
export function describeLosses(
  { lostOffsetsSegments }: RestorePlan,
  holes: readonly Hole[],
  { isPartial = false } = {},
): string[] {
  const texts = formatLimited(holes, ({ endOffset, firstOffset, partition }) => {
    if (endOffset === firstOffset) {
      return `${partition}: the backup is missing producer or queue state at offset ${firstOffset}`;
    }
    const offsets = `offsets ${firstOffset} to ${endOffset - 1}`;
    return `${partition}: the backup is missing ${isPartial ? "some or all of " : ""}${offsets}`;
  });
  if (lostOffsetsSegments > 0) {
    texts.push("the backup is missing some offset commits: groups may resume from older offsets");
  }
  return texts.map((text) => `BAD  ${text}\n`);
}

/**
 * Returns a line that suggests the latest complete restore point before an incomplete one, or "" if
 * none exists.
 */
export async function suggestRestorePoint(
  { backup, restorePoint, records }: RestorePlan,
  topic?: string,
): Promise<string> {
  const search = { timeMs: restorePoint.timeMs, topic, lostObjects: records.lostObjects };
  const timeMs = await lastCompleteBefore(backup, search).catch((error) => {
    // The command has already done its work, so if the bucket is unavailable, only the suggestion
    // is omitted.
    if (error instanceof ObjectStoreError) return null;
    throw error;
  });
  return timeMs === null ? "" : `NOTE ${suggestionText(timeMs)}\n`;
}

function suggestionText(timeMs: number): string {
  return `The latest complete restore point before this one is --at ${isoText(timeMs)}`;
}

function formatLimited<T>(items: readonly T[], textOf: (item: T) => string): string[] {
  const omittedCount = items.length - WARNINGS_MAX;
  const texts = items.slice(0, WARNINGS_MAX).map(textOf);
  return omittedCount > 0 ? [...texts, `and ${grouped(omittedCount)} more`] : texts;
}

/** Explains the choices for a mirror that a restore has paused. */
export function describePausedMirror(name: string): string {
  const resume = suggestCommand("walrus cli mirror resume", [{ "--name": name }]);
  const remove = suggestCommand("walrus cli mirror remove", [{
    "--name": name,
    "--keep-topics": true,
  }]);
  return `The mirror ${name} is paused. ${resume} continues the copy, ` +
    "and deletes the restored records that the source has deleted. " +
    `To keep them, run ${remove}. Retention then applies.\n`;
}
