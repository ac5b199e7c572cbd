/**
 * Writes a planned restore into a data directory. Its node is the only one of a new cluster, and holds all segments that
 * the plan doesn't leave in the bucket.
 *
 * ⛔ The identity is written first and last. Until then it says that a restore is in progress, and no node starts with it.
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
  newIdentity,
  readIdentity,
} from "../../../cluster/membership/identity.ts";
import {
  encodeSnapshot,
  FIRST_SECRET,
  type MetadataState,
  NEW_BACKUP_HISTORY,
} from "../../../metadata/mod.ts";
import { RestoreError, withUntrusted } from "./backup.ts";
import { type Hole, unfoldDownloaded } from "./folded_ranges.ts";
import { logsLeftInBucket } from "./in_place_restore.ts";
import { type RestorePlan, SKIPPED_SEGMENTS } from "./plan.ts";
import { RestoredLogs } from "./restored_logs.ts";
import { RestoredPartition } from "./restored_partition.ts";

/** Partitions that are closed at the same time: they share syncs. */
const CLOSE_BATCH_SIZE = 64;

/** Where a restore writes. The caller closes the disk. */
export interface RestoreWorld {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly crc32c?: Crc32c | undefined;
}

/** Options of {@link restore}. */
export interface RestoreOptions {
  readonly nodeId: number;
  /** Bounds of the store, for tests. */
  readonly limits?: Partial<StorageLimits> | undefined;
  /** Called when more of `plan.bytes` is written, with the sum so far. */
  readonly onProgress?: (bytes: number) => void;
}

/** What a restore has made. */
export interface Restored {
  /** ⛔ Rule 8. A new one: if the old cluster comes back, neither writes or deletes in the other's folder. */
  readonly clusterId: string;
  readonly holes: readonly Hole[];
}

/**
 * The directory is empty, or a restore into it was interrupted. If that one had the same moment, its whole segments stay.
 *
 * @throws {RestoreError} The directory has a node's data. Nothing was changed.
 * @throws {CorruptRestorePointError | ObjectStoreError | DiskError | DiskFullError}
 */
export function restore(
  plan: RestorePlan,
  world: RestoreWorld,
  options: RestoreOptions,
): Promise<Restored> {
  return withUntrusted(plan.moment.timeMs, () => writeDirectory(plan, world, options));
}

async function writeDirectory(
  plan: RestorePlan,
  { crc32c = crc32cByTables, ...world }: RestoreWorld,
  options: RestoreOptions,
): Promise<Restored> {
  const { clock, disk, random } = world, { limits = {}, nodeId } = options;
  const earlier = await mustBeFree(disk);
  await unfoldDownloaded(plan);
  const restoring = `${plan.backup.clusterId} ${plan.moment.timeMs}`;
  const identity = newIdentity(nodeId, random);
  const { newProducerId } = foundOtherCluster(identity, { plan, random });
  const save = (fields: Partial<Identity>) =>
    new IdentityFile(disk, { ...identity, ...fields }).save();
  // ⛔ It names the moment only when the logs of any other one are deleted.
  if (earlier !== restoring) await save({ restoring: "" });
  const store = await openLogStore({ ...world, crc: crc32c }, { limits });
  try {
    const logs = new RestoredLogs(store);
    const storedLogs = logsLeftInBucket(plan, clock);
    const parts = { plan, logs, storedLogs, crc32c, nodeId, wallMs: Math.round(clock.wallMs()) };
    const partitions = plan.partitions.map((planned) => new RestoredPartition(parts, planned));
    await deleteUnfinished(store, earlier === restoring ? partitions : [], logs);
    await save({ restoring });
    await download(plan, partitions, options);
    await logs.written();
    for (const partition of partitions) if (partition.hasHoles) await partition.markHoles();
    await forEachConcurrently(partitions, (partition) => partition.close(), {
      concurrency: CLOSE_BATCH_SIZE,
    });
    if (plan.cursors !== null) {
      const ends = new Map(plan.partitions.map((planned) => [planned.info.name, planned]));
      const endOf = ({ topicEpoch, name }: { topicEpoch: number; name: string }) =>
        ends.get(name)?.info.topicEpoch === topicEpoch ? ends.get(name)!.endOffset : null;
      partitions.push(new RestoredPartition(parts, plan.cursors));
      const records = plan.coordinator.rewritten({ clock, random, crc32c, endOf, newProducerId });
      await partitions.at(-1)!.replaceWith(records);
    }
    await logs.written();
    for (const partition of partitions) partition.addTo(plan.state);
    const snapshot = snapshotFor(plan.state, identity);
    await beginWithSnapshot(store, { id: nodeId, snapshot, clock, logger: silentLogger });
    await store.close();
    await save({ hadUsers: plan.state.users.byName.size > 0, awaitsBucket: true });
    return { clusterId: identity.clusterId!, holes: partitions.flatMap(({ holes }) => holes) };
  } catch (error) {
    await store.close().catch(() => {});
    throw error;
  }
}

/** ⛔ M9. Gives the identity a cluster id whose producer ids differ from the old cluster's. Returns these. */
function foundOtherCluster(
  identity: Identity,
  { plan, random }: { plan: RestorePlan; random: Random },
): TransactionalProducerIds {
  // The folder's name begins with the cluster's id.
  const old = new TransactionalProducerIds(plan.backup.clusterId.split(".")[0]!, random);
  for (;;) {
    bootstrapCluster(identity, random);
    const ids = new TransactionalProducerIds(identity.clusterId!, random);
    if (ids.tag !== old.tag) return ids;
  }
}

/** Returns what an interrupted restore has noted; `undefined`: the directory is new. @throws {RestoreError} */
export async function mustBeFree(disk: Disk): Promise<string | undefined> {
  const found = await readIdentity(disk);
  if (found === null || found.restoring !== undefined) return found?.restoring;
  throw new RestoreError(
    `the data directory has the data of node ${found.nodeId}, and a restore never overwrites that. ` +
      "Move it aside, or choose an empty one with --data-dir <path>",
  );
}

/** Keeps the whole logs of these partitions. The segments from the first answer on are read in any case. */
async function deleteUnfinished(
  store: LogStore,
  partitions: readonly RestoredPartition[],
  logs: RestoredLogs,
): Promise<void> {
  const unfinished = new Set(store.list());
  for (const wanted of partitions.flatMap(({ wanted }) => wanted)) {
    const { end, planned: { first, info }, segment } = wanted, log = logs.get(info, segment);
    const isWhole = log?.endPosition === end && log.certain && log.damage.length === 0;
    if (!isWhole || segment.number >= first.segment) continue;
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
  await records.read(all, ({ end, planned, segment }, some) => {
    onProgress?.(bytes += segment.bytes! * some.count / end);
    return byPlan.get(planned)!.take(segment, some);
  });
}

/** Leaves the state with one node. That one registers its addresses and its epoch when it starts, and then leads. */
function snapshotFor(state: MetadataState, { incarnation, nodeId: id }: Identity): Uint8Array {
  for (const table of [state.nodes, state.draining, state.declaredLost, state.removed]) {
    table.clear();
  }
  for (const node of state.nodeSettings.keys()) if (node !== 0) state.nodeSettings.delete(node);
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
  // Clients may know topics that were created after the moment.
  state.firstSegmentMin += SKIPPED_SEGMENTS;
  for (const [name, next] of state.deleted) state.deleted.set(name, next + SKIPPED_SEGMENTS);
  return encodeSnapshot(state);
}
