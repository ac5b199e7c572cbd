/**
 * Executes a restore plan into a data directory. The result is a new single-node cluster. It has
 * all segments on disk, except those that the plan leaves in the bucket.
 *
 * ⛔ `node.json` is written first and last. The first write marks the restore as in progress, so
 * that no node can start on the incomplete directory.
 *
 * The comments below cite rule 8 of docs/internals/backup.md, and M9 of docs/internals/restore.md.
 *
 * @module
 */

import { beginWithSnapshot } from "../../../../raft/mod.ts";
import {
  type Crc32c,
  crc32cByTables,
  type LogStore,
  openLogStore,
  type StorageLimits,
} from "../../../../storage/mod.ts";
import { type Clock, type Disk, type Random, silentLogger } from "../../../../world/mod.ts";
import { forEachConcurrently, TransactionalProducerIds } from "../../../common/mod.ts";
import {
  bootstrapCluster,
  type Identity,
  IdentityFile,
  needsCluster,
  newIdentity,
  readIdentity,
} from "../../../cluster/membership/identity.ts";
import {
  encodeSnapshot,
  FIRST_SECRET,
  hasLogins,
  hasTopicEpoch,
  type MetadataState,
  NEW_BACKUP_HISTORY,
  raiseRestoredFormat,
} from "../../../metadata/mod.ts";
import type { StoredLogs } from "../../../replication/mod.ts";
import { RestoreError, withUntrusted } from "./backup.ts";
import { type Hole, unfoldDownloaded } from "./folded_ranges.ts";
import { logsLeftInBucket } from "./in_place_restore.ts";
import { type ClusterPlan, type RestorePlan, SKIPPED_SEGMENTS } from "./plan.ts";
import { RestoredLogs } from "./restored_logs.ts";
import { RestoredPartition } from "./restored_partition.ts";
import { lock, needsLock } from "./restored_logins.ts";

/** Number of partitions closed concurrently, so that they share syncs. */
const CLOSE_BATCH_SIZE = 64;

/** The environment in which a restore writes. The caller closes the disk. */
export interface RestoreWorld {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly crc32c?: Crc32c | undefined;
}

/** Options of {@link restore}. */
export interface RestoreOptions {
  readonly nodeId: number;
  /** Overrides the log store's limits, for tests. */
  readonly limits?: Partial<StorageLimits> | undefined;
  /** Called with the number of `plan.bytes` written so far. */
  readonly onProgress?: (bytes: number) => void;
  /**
   * Called if the backup lacks data. If it throws, the restore stays unfinished, so no node can
   * start from it.
   */
  readonly onMissingData?: () => Promise<void>;
  /** Called when all data is written. If it throws, the restore also stays unfinished. */
  readonly beforeFinish?: () => Promise<void>;
}

/** The result of a restore. */
export interface Restored {
  /**
   * ⛔ Rule 8. The id is new, so that the old and the new cluster never write or delete under each
   * other's prefix.
   */
  readonly clusterId: string;
  readonly holes: readonly Hole[];
  /** The names of the mirrors that wait for `mirror resume`. */
  readonly pausedMirrors: readonly string[];
}

/**
 * Restores into an empty directory, or over an interrupted restore. Complete segments of an
 * interrupted restore from the same restore point are reused.
 *
 * @throws {RestoreError} if the directory contains a node's data. Nothing is modified in that case.
 * @throws {CorruptRestorePointError | ObjectStoreError | DiskError | DiskFullError}
 */
export function restore(
  plan: RestorePlan,
  world: RestoreWorld,
  options: RestoreOptions,
): Promise<Restored> {
  return withUntrusted(plan.restorePoint.timeMs, async () => {
    await requireEmpty(world.disk);
    await unfoldDownloaded(plan);
    return await writeCluster(plan, world, {
      ...options,
      // The prefix name starts with the cluster id.
      oldClusterId: plan.backup.clusterId.split(".")[0]!,
      restoring: `${plan.backup.clusterId} ${plan.restorePoint.timeMs}`,
      awaitsBucket: true,
      storedLogs: logsLeftInBucket(plan, world.clock),
      async fill(partitions, logs) {
        await download(plan, partitions, options);
        await logs.written();
        if (plan.lostOffsetsSegments > 0 || partitions.some(({ hasHoles }) => hasHoles)) {
          await options.onMissingData?.();
        }
        for (const partition of partitions) if (partition.hasHoles) await partition.markHoles(plan);
      },
    });
  });
}

/** Where a restore takes its records from: a bucket or a data directory. */
export interface RecordSource {
  readonly oldClusterId: string;
  /**
   * Identifies the source. The complete segments of an interrupted restore with the same value are
   * reused.
   */
  readonly restoring: string;
  readonly awaitsBucket: boolean;
  readonly storedLogs: StoredLogs;
  /** Passes the records to the partitions, which are in the plan's order. */
  fill(partitions: readonly RestoredPartition[], logs: RestoredLogs): Promise<void>;
}

/** Writes the data directory of the new cluster. Throws like {@link restore}. */
export async function writeCluster(
  plan: ClusterPlan,
  { crc32c = crc32cByTables, ...world }: RestoreWorld,
  options: RestoreOptions & RecordSource,
): Promise<Restored> {
  const { clock, disk, random } = world;
  const { limits = {}, nodeId } = options;
  const interruptedId = await requireEmpty(disk);
  const { awaitsBucket, oldClusterId, restoring, storedLogs } = options;
  raiseRestoredFormat(plan.state);
  if (needsLock(plan)) lock(plan.state, random);
  const identity = { ...newIdentity(nodeId, random), format: plan.state.format };
  if (plan.logins.hadPassword) identity.hadPassword = true;
  const { newProducerId } = assignNewClusterId(identity, { oldClusterId, random });
  const save = (fields: Partial<Identity>) =>
    new IdentityFile(disk, { ...identity, ...fields }).save();
  // ⛔ Record the restore point only after the logs of any other restore point have been deleted.
  if (interruptedId !== restoring) await save({ restoring: "" });
  const store = await openLogStore({ ...world, crc: crc32c }, { limits });
  try {
    const logs = new RestoredLogs(store);
    const deps = { plan, logs, storedLogs, crc32c, nodeId, wallMs: Math.round(clock.wallMs()) };
    const partitions = plan.partitions.map((planned) => new RestoredPartition(deps, planned));
    await deleteUnfinished(store, interruptedId === restoring ? partitions : [], logs);
    await save({ restoring });
    await options.fill(partitions, logs);
    await logs.written();
    await forEachConcurrently(partitions, (partition) => partition.close(), {
      concurrency: CLOSE_BATCH_SIZE,
    });
    if (plan.cursors !== null) {
      const ends = new Map(plan.partitions.map((planned) => [planned.info.name, planned]));
      const endOf = ({ topicEpoch, name }: { topicEpoch: number; name: string }) =>
        hasTopicEpoch(ends.get(name)?.info, topicEpoch) ? ends.get(name)!.endOffset : null;
      partitions.push(new RestoredPartition(deps, plan.cursors));
      const records = plan.coordinator.rewritten({ clock, random, crc32c, endOf, newProducerId });
      await partitions.at(-1)!.replaceWith(records);
    }
    await logs.written();
    for (const partition of partitions) partition.addTo(plan.state);
    const pausedMirrors = pauseMirrors(plan.state);
    const snapshot = snapshotFor(plan.state, identity);
    await beginWithSnapshot(store, { id: nodeId, snapshot, clock, logger: silentLogger });
    await store.close();
    await options.beforeFinish?.();
    await save({ hadUsers: hasLogins(plan.state), ...awaitsBucket && { awaitsBucket } });
    return {
      clusterId: identity.clusterId!,
      holes: partitions.flatMap(({ holes }) => holes),
      pausedMirrors,
    };
  } catch (error) {
    await store.close().catch(() => {});
    throw error;
  }
}

/**
 * ⛔ M9. Assigns a cluster id whose producer ids differ from the old cluster's. Returns their
 * generator.
 */
function assignNewClusterId(
  identity: Identity,
  { oldClusterId, random }: { oldClusterId: string; random: Random },
): TransactionalProducerIds {
  const old = new TransactionalProducerIds(oldClusterId, random);
  for (;;) {
    bootstrapCluster(identity, random);
    const ids = new TransactionalProducerIds(identity.clusterId!, random);
    if (ids.tag !== old.tag) return ids;
  }
}

/**
 * Returns `restoring` of an interrupted restore, or `undefined` for a new directory.
 * @throws {RestoreError}
 */
export async function requireEmpty(disk: Disk): Promise<string | undefined> {
  const found = await readIdentity(disk);
  if (found === null || await needsCluster(disk)) return found?.restoring;
  throw new RestoreError(
    `the data directory contains the data of node ${found.nodeId}, which a restore never overwrites. ` +
      "Move it, or choose an empty directory with --data-dir <path>",
  );
}

/**
 * Deletes the logs that an interrupted restore has left, except complete segments, which need no
 * second download. The segments that were open during the backup cycle are always deleted and
 * downloaded again.
 */
async function deleteUnfinished(
  store: LogStore,
  partitions: readonly RestoredPartition[],
  logs: RestoredLogs,
): Promise<void> {
  const unfinished = new Set(store.list());
  for (const wanted of partitions.flatMap(({ wanted }) => wanted)) {
    const { end, planned: { first, info }, segment } = wanted;
    const log = logs.get(info, segment);
    const isComplete = log?.endPosition === end && log.certain && log.damage.length === 0;
    if (!isComplete || segment.number >= first.segment) continue;
    unfinished.delete(log);
    wanted.position = end;
  }
  await Promise.all([...unfinished].map(({ name }) => store.delete(name)));
}

async function download(
  { records }: RestorePlan,
  partitions: readonly RestoredPartition[],
  { onProgress }: RestoreOptions,
): Promise<void> {
  const byPlan = new Map(partitions.map((partition) => [partition.wanted[0]?.planned, partition]));
  const all = partitions.flatMap(({ wanted }) => wanted);
  let bytes = all.reduce((sum, { position, segment }) => sum + (position && segment.bytes!), 0);
  await records.read(all, ({ end, planned, segment }, batch) => {
    bytes += segment.bytes! * batch.count / end;
    onProgress?.(bytes);
    return byPlan.get(planned)!.take(segment, batch);
  });
}

/**
 * ⛔ MR12. A running mirror would repeat the deletions that the restore has undone. Returns the
 * mirrors' names.
 */
function pauseMirrors({ mirrors }: MetadataState): string[] {
  const copying = mirrors.values().filter(({ isPromoted }) => !isPromoted).toArray();
  for (const mirror of copying) mirrors.set(mirror.spec.name, { ...mirror, isPaused: true });
  return copying.map(({ spec }) => spec.name);
}

/**
 * Encodes the metadata of a single-node cluster. The node registers its addresses and node epoch at
 * startup.
 */
function snapshotFor(state: MetadataState, { incarnation, nodeId: id }: Identity): Uint8Array {
  for (const table of [state.nodes, state.draining, state.declaredLost, state.removed]) {
    table.clear();
  }
  for (const node of state.nodeSettings.keys()) if (node !== 0) state.nodeSettings.delete(node);
  // ⛔ The old nodes no longer count, but what any of them retained must not be deleted.
  state.startupSettings = { ...state.startupSettings, agreed: state.startupSettings.resolved };
  state.nodes.set(id, {
    id,
    incarnation,
    nodeEpoch: "",
    raftHost: "",
    raftPort: 0,
    clientHost: "",
    clientPort: 0,
  });
  state.backup = NEW_BACKUP_HISTORY;
  state.secret = FIRST_SECRET;
  // Clients may have seen topics that were created after the restore point.
  state.firstSegmentMin += SKIPPED_SEGMENTS;
  for (const [name, next] of state.deleted) state.deleted.set(name, next + SKIPPED_SEGMENTS);
  return encodeSnapshot(state);
}
