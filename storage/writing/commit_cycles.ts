/**
 * What the checkpoint manager may use of the group commit.
 *
 * The two call each other. After each cycle, `GroupCommit` calls the manager, which reads how much
 * the cycle has written, and may start a checkpoint. The checkpoint in turn needs later cycles.
 * They must move the journal's older records to their logs' extents, before that part of the
 * journal can be freed. `group_commit.ts` documents each member in full.
 *
 * @module
 */

import type { ByteRange } from "../layout/mod.ts";
import type { Cycle } from "./cycle.ts";
import type { JournaledRecords } from "./journaled_records.ts";

/** The commit cycles of a store, as `CheckpointManager` sees them. */
export interface CommitCycles {
  /** Set once the store has failed. No file may change after that. */
  readonly failure: Error | null;
  /** The next cycle. No checkpoint may start while it has unwritten records of new extents. */
  readonly filling: Readonly<Pick<Cycle, "hasNewExtents" | "records">>;
  /** The records that are only in the journal. A checkpoint waits until they have moved. */
  readonly journaled: Pick<JournaledRecords, "bytes" | "hasOld" | "markOld">;

  /** Total bytes of frames, and of journaled records. Their growth makes a checkpoint due. */
  readonly frameBytes: number;
  readonly journalBytes: number;
  /** How much the last cycle has moved out of the journal, and whether the disk was full. */
  readonly movedBytes: number;
  readonly wasOutOfSpace: boolean;

  /** Asks for a cycle that moves about `bytes` of the oldest journaled records. */
  moveSomeToExtents(bytes: number): void;
  /** Lets the next cycle, if there is one, move about `bytes` of the busy logs' records. */
  moveBusyLogs(bytes: number): void;
  /** Makes the next cycle start a new journal epoch. */
  requestNewEpoch(): void;
  /** Runs `work` at the end of a cycle, when no frame is allocated or in flight. */
  runBetweenCycles<T>(work: () => T | Promise<T>): Promise<T>;
  /** Resolves when the cycle in flight has ended. */
  inFlightDone(): Promise<void>;

  /** Syncs all written files. It must be called between cycles. */
  syncDirtyFiles(): Promise<void>;
  /** Syncs all data that is written so far, while cycles continue. */
  syncWritten(): Promise<void>;
  /** Takes the space of the lazy trims that the checkpoint with this serial makes durable. */
  takeReleasesBefore(serial: number): ByteRange[];
}
