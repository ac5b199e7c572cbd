/**
 * The dependencies that all components of an open store share.
 *
 * @module
 */

import type { Clock, Disk, Logger, Random } from "../../world/mod.ts";
import type { DataFiles, FrameIndexes, FrameKey, StorageLimits } from "../layout/mod.ts";
import type { CheckpointMark, JournalEpoch } from "./checkpoint_mark.ts";
import type { JournaledRecords } from "./journaled_records.ts";
import type { ChunkPool } from "./staging.ts";
import type { TailCache } from "./tail_cache.ts";

/** A store's injected environment and shared state. */
export interface StoreDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: StorageLimits;
  readonly key: FrameKey;
  readonly files: DataFiles;
  readonly indexes: FrameIndexes;
  readonly pool: ChunkPool;
  readonly journaled: JournaledRecords;
  readonly tails: TailCache;
  readonly epoch: JournalEpoch;
  readonly mark: CheckpointMark;
}
