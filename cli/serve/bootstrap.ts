/**
 * Applies `walrus serve --bootstrap` to the bucket, after the node has found that no cluster
 * exists.
 *
 * @module
 */

import {
  isoText,
  listBackups,
  needsLock,
  type ReadOnlyStore,
  restore,
  type RestorePlan,
} from "../../server/features/backup/restore/mod.ts";
import type { RealDisk } from "../../storage/disk/mod.ts";
import { type Logger, ObjectStoreError } from "../../world/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import type { BootstrapRestore } from "./bootstrap_mode.ts";
import { FailureError } from "../common/mod.ts";
import { withProgress } from "../common/progress.ts";
import {
  describeLosses,
  describePausedMirror,
  LOCK_TEXT,
  restorePointLine,
  suggestRestorePoint,
  warningsOf,
  withPlan,
} from "../restore/opened_backup.ts";
import { planDownload } from "../restore/restore_into_directory.ts";
import type { ServePlan } from "./serve_options.ts";
import type { WorkerSource } from "../workers/mod.ts";

/** Maximum number of backups in an error message. */
const LISTED_BACKUPS_MAX = 10;

interface BootstrapDeps {
  disk: RealDisk;
  /** Asks the other nodes whether one of them has a cluster. */
  hasCluster: () => Promise<boolean>;
  logger: Logger;
  objectStore: ReadOnlyStore;
  worker: WorkerSource;
}

/** @throws {FailureError} if the bucket has a backup, or can't be read. */
export async function requireNoBackup(objectStore: ReadOnlyStore): Promise<void> {
  const backups = await mustListBackups(objectStore);
  if (backups.length === 0) return;
  const choices = backups.slice(0, LISTED_BACKUPS_MAX)
    .map(({ clusterId, timeMs }) => `${clusterId} as of ${isoText(timeMs)}`).join(", and of ");
  throw new FailureError(
    `No node has data, but ${objectStore.url} has a backup of cluster ${choices}. ` +
      "Check the volumes, or restore it with --bootstrap restore=<cluster> (Helm: restore.cluster). " +
      "For an empty cluster, use another prefix in the bucket, or pass --bootstrap empty once.",
  );
}

/** Restores the selected backup. @throws {FailureError | RestoreError} */
export async function restoreBackup(
  plan: Omit<ServePlan, "bootstrap"> & { bootstrap: BootstrapRestore; dataDir: string },
  { disk, hasCluster, logger, objectStore, worker }: BootstrapDeps,
): Promise<void> {
  const { bootstrap, config: { nodeId }, dataDir } = plan;
  const backups = await mustListBackups(objectStore);
  const { url } = plan.bucket!;
  const output = { isTerminal: false, error: (text: string) => logger.log("info", text.trim()) };
  await withPlan({ ...bootstrap, bucket: url }, { output, worker }, async (fullPlan) => {
    requireNewest(fullPlan, { ...bootstrap, newest: backups[0]?.clusterId });
    logger.log("info", "restoring a backup", { from: restorePointLine(fullPlan).trim() });
    const plan = await planDownload(fullPlan, { dataDir, disk, output });
    const isLocked = needsLock(plan);
    const world = { disk, clock: new RealClock(), random: new RealRandom(), crc32c: disk.crc32c };
    const options = {
      nodeId,
      beforeFinish: () => requireNoCluster(hasCluster, dataDir),
      ...!bootstrap.acceptLoss && { onMissingData: () => rejectIncomplete(plan) },
    };
    const { clusterId, holes, pausedMirrors } = await withProgress(
      { output, totalBytes: plan.bytes },
      (onProgress) => restore(plan, world, { ...options, onProgress }),
    );
    if (isLocked) logger.log("warn", `users were added only later. ${LOCK_TEXT}`);
    const mirrors = pausedMirrors.map(describePausedMirror);
    for (const line of [...warningsOf(plan), ...describeLosses(plan, holes), ...mirrors]) {
      logger.log("warn", line.trim());
    }
    logger.log("info", "restored the backup as a new cluster", { cluster: clusterId });
  });
}

/**
 * ⛔ The old volumes may have returned during the download. Two clusters would then acknowledge the
 * same offsets.
 */
async function requireNoCluster(
  hasCluster: () => Promise<boolean>,
  dataDir: string,
): Promise<void> {
  if (!await hasCluster()) return;
  throw new FailureError(
    "The restore was cancelled, because another node in --join now has a cluster. " +
      `To keep that cluster, empty ${dataDir} and replace this node. ` +
      "To resume the restore, move the other nodes' data directories aside, and keep them.",
  );
}

/** ⛔ An unreadable bucket is not an empty one. */
function mustListBackups(store: ReadOnlyStore): ReturnType<typeof listBackups> {
  return listBackups(store).catch((error) => {
    if (!(error instanceof ObjectStoreError)) throw error;
    const reason = error.message.replace(/\.$/, "");
    throw new FailureError(
      `Can't check ${store.url} for a backup, so no cluster was created: ${reason}. ` +
        `${error.advice ?? "Run walrus check-bucket"}. ` +
        "For a new cluster, --bootstrap empty skips this check.",
    );
  });
}

/**
 * Throws if the bucket's newest backup belongs to another cluster than the one that `--bootstrap`
 * selects, unless `ignoreNewer` names it. ⛔ Each restore creates a new cluster id, so a flag left
 * over from an earlier restore selects the old cluster. Restoring that again would drop everything
 * written since.
 */
function requireNewest(
  { backup: { clusterId } }: RestorePlan,
  { ignoreNewer, newest = clusterId }: BootstrapRestore & { newest: string | undefined },
): void {
  if (newest === clusterId || (ignoreNewer && newest.startsWith(ignoreNewer))) return;
  throw new FailureError(
    `Cluster ${newest} has a newer backup than the selected cluster ${clusterId}. ` +
      `Restore it with --bootstrap restore=${newest} (Helm: restore.cluster). ` +
      `For the older backup, add ignore-newer=${newest} (Helm: restore.ignoreNewer).`,
  );
}

async function rejectIncomplete(plan: RestorePlan): Promise<never> {
  throw new FailureError(
    (`The restore point at ${isoText(plan.restorePoint.timeMs)} has missing or corrupt objects. ` +
      "To list the missing offsets, run walrus verify --bucket. Then add at=<time> or accept-loss to --bootstrap " +
      `(Helm: restore.at, restore.acceptLoss). ${await suggestRestorePoint(plan)}`).trim(),
  );
}
