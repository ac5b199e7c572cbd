/**
 * Restores a single-node cluster from the survivors' data directories
 * (docs/internals/restore.md). They are only read: once to plan, and once to copy.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { type TransactionNumber, transactionNumber } from "../../../common/mod.ts";
import {
  hasClusterPassword,
  hasLogins,
  openSegmentOf,
  type PartitionInfo,
} from "../../../metadata/mod.ts";
import { messagesOf } from "../../../records/mod.ts";
import { parseSegmentLogName } from "../../../replication/segment/mod.ts";
import {
  decodeOffsetRecord,
  INTERNAL_OFFSETS_TOPIC,
  OffsetTable,
} from "../../groups/offsets/mod.ts";
import { RestoreError } from "./backup.ts";
import { CoordinatorState } from "./coordinator_state.ts";
import {
  type DirectoryMetadata,
  readDirectoryMetadata,
  type Survivor,
} from "./directory_metadata.ts";
import { type ChunkVisitor, DirectoryPartition } from "./directory_partition.ts";
import { findSegments, newestMessageMs } from "./directory_segments.ts";
import { CommitFinder, OpenTransactions } from "./directory_transactions.ts";
import type { ClusterPlan, PlannedPartition } from "./plan.ts";
import { type Restored, type RestoreOptions, type RestoreWorld, writeCluster } from "./restore.ts";
import type { Crc32c } from "../../../../storage/mod.ts";
import type { EarlierLogins } from "./restored_logins.ts";

/**
 * A directory whose last message is this much older than another's may be stale, in milliseconds.
 */
const STALE_MS = 60_000;

/** What the directories still have. Executing the plan modifies it, so it can be used only once. */
export interface DirectoryPlan extends ClusterPlan, DirectoryMetadata {
  /**
   * The time of the newest message in each of `survivors`, in Unix milliseconds. 0 if it has none.
   */
  readonly lastActivitiesMs: readonly number[];
  /** By partition name, including the offsets topic. */
  readonly sources: ReadonlyMap<string, DirectoryPartition>;
  /**
   * The restored end offset of each partition whose open segment had no replica on an up-to-date
   * survivor.
   */
  readonly withoutEnd: ReadonlyMap<string, number>;
  /** The transactions that lack their marker in a partition. */
  readonly unfinished: ReadonlySet<TransactionNumber>;
  /** Size of the records to write, in bytes. */
  readonly bytes: number;
}

/**
 * Reads all directories. Their order doesn't matter.
 *
 * @param options.isOpen Whether the operator knows that the cluster had no login.
 * @throws {RestoreError | DiskError}
 */
export async function planDirectoryRestore(
  directories: readonly Survivor[],
  { clock, crc32c, isOpen = false }: { clock: Clock; crc32c: Crc32c; isOpen?: boolean },
): Promise<DirectoryPlan> {
  requireOneCluster(directories);
  const metadata = await readDirectoryMetadata(directories);
  const { state, survivors } = metadata;
  const source = { stores: survivors.map(({ store }) => store), crc32c };
  const wallMs = Math.round(clock.wallMs());
  // A single directory needs no further pass.
  const activitiesMs = survivors.length === 1
    ? null
    : await Array.fromAsync(source.stores, (store) => newestMessageMs(store, wallMs));
  if (activitiesMs !== null) requireCurrentMetadata(survivors, activitiesMs);
  const current = survivors.filter(({ index }) => index === survivors[0]!.index);
  const targets = source.stores.map(({ logs }) => {
    const all = logs.keys().map(parseSegmentLogName).filter((target) => target !== null);
    return Map.groupBy(all.filter((target) => !state.isGone(target)), ({ partition }) => partition);
  });
  const sources = new Map<string, DirectoryPartition>();
  const withoutEnd = new Map<string, number>();
  const planPartition = async (partition: PartitionInfo, visit: ChunkVisitor) => {
    const { name, topic } = partition;
    const count = metadata.unmergeableTopics.has(topic.name) ? 1 : targets.length;
    const found = await findSegments(
      { crc32c, stores: source.stores.slice(0, count) },
      {
        partition,
        targets: targets.slice(0, count).flatMap((byPartition) => byPartition.get(name) ?? []),
      },
    );
    const open = openSegmentOf(partition);
    const isReplica = current.some(({ identity }) =>
      identity === null || open.replicas.includes(identity.nodeId)
    );
    const { baseOffset, count: keptCount, number } = found.at(-1)!.segment;
    if (!isReplica && number === open.number) withoutEnd.set(name, baseOffset + keptCount!);
    const hasQueues = state.queues.of(topic.name).size > 0;
    sources.set(name, new DirectoryPartition(source, { partition, found, hasQueues }));
    return await sources.get(name)!.plan({ visit, wallMs });
  };

  const table = new OffsetTable();
  const offsets = state.partitions.get(INTERNAL_OFFSETS_TOPIC);
  const cursors = offsets === undefined ? null : await planPartition(offsets, (chunk) => {
    for (const message of messagesOf(chunk)) {
      table.apply(decodeOffsetRecord(message), message.offset);
    }
  });
  const coordinator = new CoordinatorState(
    table,
    transactionNumber(cursors?.first.segment ?? 0, cursors?.first.offset ?? 0),
  );
  const unfinished = new Set<TransactionNumber>();
  const partitions: PlannedPartition[] = [];
  for (const partition of state.partitions.values()) {
    if (partition === offsets) continue;
    const open = new OpenTransactions();
    partitions.push(await planPartition(partition, (chunk) => open.add(chunk)));
    for (const transaction of open.numbers()) unfinished.add(transaction);
  }
  const inBucket = sources.values().flatMap((each) => each.inBucket);
  const timeMs = lastActivityOf(partitions, wallMs);
  return {
    ...metadata,
    lastActivitiesMs: activitiesMs ?? [timeMs],
    sources,
    withoutEnd,
    unfinished,
    partitions,
    cursors,
    coordinator,
    inBucket: new Map(
      inBucket.map((segment) => [segment, { stored: segment.stored!, sha256: segment.sha256! }]),
    ),
    restorePoint: { timeMs },
    logins: loginsOf(metadata, { isOpen }),
    bytes: sources.values().reduce((sum, { bytes }) => sum + bytes, 0),
  };
}

/**
 * Writes the new cluster into an empty directory.
 * @throws {RestoreError | DiskError | DiskFullError}
 */
export function restoreDirectory(
  plan: DirectoryPlan,
  world: RestoreWorld,
  options: RestoreOptions,
): Promise<Restored> {
  const commits = new CommitFinder();
  let totalBytes = 0;
  const onRecords = (records: Uint8Array) => {
    for (const transaction of plan.unfinished.size > 0 ? commits.findIn(records) : []) {
      if (plan.unfinished.has(transaction)) plan.coordinator.learnCommit(transaction);
    }
    totalBytes += records.length;
    options.onProgress?.(totalBytes);
  };
  return writeCluster(plan, world, {
    ...options,
    oldClusterId: plan.survivors[0]!.identity?.clusterId ?? "",
    // Nothing of an interrupted restore is reused, because the source may have changed.
    restoring: `directory ${world.random.uuid()}`,
    awaitsBucket: plan.partitions.some(({ info }) =>
      info.segments.some(({ stored }) => stored !== null)
    ),
    storedLogs: () => null,
    async fill(partitions) {
      for (const [index, { info: { name } }] of plan.partitions.entries()) {
        if (await plan.sources.get(name)!.copyTo(partitions[index]!, onRecords)) continue;
        throw new RestoreError(
          `two reads of ${name} returned different data: copy the directory to a healthy disk, and restore from that copy`,
        );
      }
    },
  });
}

/** ⛔ Two clusters have logs with the same names and different records. @throws {RestoreError} */
function requireOneCluster(directories: readonly Survivor[]): void {
  const ids = directories.map(({ identity }) => identity?.clusterId ?? null);
  if (ids.length === 1 || ids.every((id) => id !== null && id === ids[0])) return;
  const found = directories.map(({ path }, at) => `${path} has ${ids[at] ?? "no cluster id"}`);
  throw new RestoreError(
    `the directories don't belong to the same cluster: ${found.join(", ")}. ` +
      "Omit those of different clusters, or without an id. If one is already restored, pass its .old-TIME " +
      "subdirectory and a new --data-dir. That result lacks everything written since the first restore",
  );
}

/**
 * ⛔ A stale Raft log must not win only because a newer one is unreadable.
 * @throws {RestoreError}
 */
function requireCurrentMetadata(
  survivors: DirectoryMetadata["survivors"],
  activitiesMs: readonly number[],
): void {
  const newer = survivors.find(({ isEndLost }, at) =>
    isEndLost && activitiesMs[at]! > activitiesMs[0]! + STALE_MS
  );
  if (newer === undefined) return;
  const { path } = survivors[0]!;
  throw new RestoreError(
    `${newer.path} has newer messages than ${path}, but its metadata is damaged. ` +
      `${path} may bring back deleted topics, users and ACLs. Compare them with --dry-run, and omit one`,
  );
}

/** Estimates when the node stopped, for rule M8 of docs/internals/restore.md. */
function lastActivityOf(partitions: readonly PlannedPartition[], wallMs: number): number {
  return partitions.values().flatMap(({ info }) => info.segments)
    .flatMap(({ sealedMs, timestampMsMax }) => [sealedMs, timestampMsMax])
    .reduce((last, ms) => ms < wallMs ? Math.max(last, ms) : last, 0);
}

/**
 * ⛔ The creation of the first user may be missing from damaged metadata, and from a minority of the
 * nodes. Only `isOpen`, the operator's word, then leaves a cluster without a password open.
 */
function loginsOf(
  { isDamaged, state, survivors }: DirectoryMetadata,
  { isOpen }: { isOpen: boolean },
): EarlierLogins {
  const identities = survivors.flatMap(({ identity }) => identity ?? []);
  const hadPassword = hasClusterPassword(state) || identities.some((each) => each.hadPassword);
  const nodeCount = Math.max(state.nodes.size, ...identities.map(({ peers }) => 1 + peers.length));
  // A stale directory may be an old copy, which says nothing about later changes.
  const current = survivors.filter(({ index }) => index === survivors[0]!.index);
  const present = new Set(current.map(({ identity }) => identity?.nodeId));
  const isUnknown = isDamaged || 2 * present.size <= nodeCount;
  return {
    hadPassword,
    mayHaveHadUsers: hasLogins(state) || identities.some(({ hadUsers }) => hadUsers) ||
      (isUnknown && !hadPassword && !isOpen),
  };
}
