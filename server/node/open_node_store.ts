/**
 * Opens a node's log store, and logs the result of its recovery.
 *
 * @module
 */

import { RAFT_LOG_NAME } from "../../raft/mod.ts";
import {
  DEFAULT_LIMITS,
  type LogStore,
  openLogStore,
  type StorageLimits,
} from "../../storage/mod.ts";
import type { Logger, World } from "../../world/mod.ts";
import { isCounterLogName } from "../cluster/rollback_detection/mod.ts";
import { FSYNC_POLICY, type NodeConfig, poolBytes } from "../common/mod.ts";
import { isFenceLogName, markerLogNames } from "../replication/mod.ts";

const MIB = 1024 * 1024;

/**
 * Returns the log store's option that reserves disk space, so that a node with a full disk can
 * still start, vote and trim topics. The space is for the Raft log, the log of fenced segments, and
 * `urgentLogs`. If the config overrides the storage limits, as in simulations, nothing is reserved
 * by default.
 */
function reserveOf({ bounds }: NodeConfig, urgentLogs: ReadonlySet<string>) {
  if (bounds?.storage !== undefined && bounds.reserve === undefined) return {};
  const { bytes = 4 * MIB, ...rest } = bounds?.reserve ?? {};
  const mayUseReserve = (name: string) => name === RAFT_LOG_NAME || isFenceLogName(name);
  const urgent = { bytes: 1.5 * bytes, logs: urgentLogs };
  return { reserve: { ...rest, bytes, mayUseReserve, urgent } };
}

/**
 * Whether the store must be able to prove, after a crash, that this log has lost no records at its
 * end. This applies to the Raft log, the log of fenced segments, and the counter that detects a
 * reverted data directory. ⛔ After an unnoticed loss there, the node could vote twice, elect a
 * leader that lacks committed entries, or accept appends from a fenced leader.
 */
function needsProvenEnd(name: string): boolean {
  return name === RAFT_LOG_NAME || isFenceLogName(name) || isCounterLogName(name);
}

/**
 * Derives the log store's buffer limits from the memory budget. The store's pool of buffers
 * (*chunks*) must hold all pending writes, with two chunks to spare for partly filled ones. Records
 * that are written to the journal stay in the pool until the next checkpoint. So the pool's size
 * also limits how much is journaled between checkpoints.
 */
function memoryLimitsOf({ memoryBytes }: NodeConfig): Partial<StorageLimits> {
  const { checkpointEveryJournalBytes, checkpointEveryJournalBytesMin, chunkBytes } =
    DEFAULT_LIMITS;
  const chunksPooled = Math.floor(poolBytes("diskBuffers", memoryBytes) / chunkBytes);
  return {
    chunksPooled,
    tailCacheBytes: poolBytes("tailCache", memoryBytes),
    pendingBytesMax: Math.max(2, chunksPooled - 2) * chunkBytes,
    checkpointEveryJournalBytes: Math.min(
      checkpointEveryJournalBytes,
      Math.max(checkpointEveryJournalBytesMin, chunksPooled * chunkBytes),
    ),
  };
}

/**
 * Opens the node's log store, and throws the errors of `openLogStore`. `urgent` names additional
 * logs that may use the space that is reserved for a full disk. `isMember` means that the node
 * already belongs to a cluster, so a missing log store is an error.
 */
export async function openNodeStore(
  config: NodeConfig,
  world: World,
  { logger, urgent, isMember }: {
    logger: Logger;
    urgent: ReadonlySet<string>;
    isMember: boolean;
  },
): Promise<LogStore> {
  const { disk, clock, random, crc32c, bootId } = world;
  const store = await openLogStore(
    { disk, clock, random, logger, ...(crc32c && { crc: crc32c }) },
    {
      durability: config.durability,
      limits: {
        ...memoryLimitsOf(config),
        stallMs: config.failureTimeoutMs,
        ...config.bounds?.storage,
      },
      mustExist: isMember,
      ...reserveOf(config, urgent),
      markers: markerLogNames,
      needsProvenEnd,
      ...(bootId !== undefined && { bootId }),
    },
  );
  const { recovery } = store;
  logger.log("info", "opened the log store", {
    backend: disk.backend,
    why: disk.reason,
    fsync: FSYNC_POLICY.encode(config.durability),
    logs: recovery.logs,
    bytes: recovery.bytes,
    ms: Math.round(recovery.durationMs),
    clean: recovery.clean,
  });
  for (const damaged of recovery.damaged) {
    logger.log("error", "found a corrupt frame", { ...damaged });
  }
  store.failed.then((error) => {
    logger.log("error", "storage failed; rejecting writes until the node restarts", {
      reason: error.message,
    });
  });
  return store;
}
