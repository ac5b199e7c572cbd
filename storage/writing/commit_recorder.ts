/**
 * Writes the commit record (`layout/commit_record.ts`).
 *
 * ⛔ The record is written after its commit and before the acknowledgement. It therefore never
 * claims a torn write, and after a process crash it covers every acknowledged append.
 *
 * A sync of each record would double the latency of a commit. A busy store syncs it only
 * periodically, and first syncs a record that says so (`mayLag`). After a power loss, recovery then
 * knows whether the record is the last one.
 *
 * @module
 */

import { ByteWriter, DIRECT_BLOCK_BYTES, type DiskFile, type Timer } from "../../world/mod.ts";
import {
  COMMIT_RECORD_NAMES,
  type CommitRecord,
  type CommittedEnd,
  encodeCommitRecord,
} from "../layout/mod.ts";
import type { CheckpointWriter } from "./checkpoint_writer.ts";
import { isNoSpace } from "./extent_placer.ts";
import type { LogState } from "./log_state.ts";
import { alignBlock } from "./staging.ts";
import type { StoreDeps } from "./store_parts.ts";

/** Interval at which a busy store syncs the commit record, in milliseconds. */
export const COMMIT_RECORD_SYNC_MS = 500;

/**
 * What a commit promises. `written`: nothing after a power loss. `synced`: its data is durable.
 * `proven`: its commit record is durable too.
 */
export type CommitDurability = "written" | "synced" | "proven";

/** Dependencies of a {@link CommitRecorder}. */
export interface CommitRecorderOptions {
  journal: LogState;
  /** The file with the record that recovery used. */
  lastCommitFile: string | null;
  checkpointWriter: Pick<CheckpointWriter, "sequence">;
  /** Starts a commit cycle, even on an idle store. */
  requestCycle: () => void;
}

/** By log id. `serial` is that of the last checkpoint that had started before the write. */
type Ends = Map<number, CommittedEnd & { serial: number }>;

/** Owns the files of the commit record. The group commit calls it in each cycle. */
export class CommitRecorder {
  readonly #store: StoreDeps;
  readonly #options: CommitRecorderOptions;
  /** The first file is overwritten next. The second has the last synced record. */
  readonly #files: DiskFile[] = [];
  readonly #syncedEnds: Ends = new Map();
  /** ⛔ An unsynced end proves nothing after a power loss, so it must not replace the synced one. */
  readonly #unsyncedEnds: Ends = new Map();
  readonly #out = new ByteWriter();
  #blocks = new Uint8Array(0);
  #sequence = 0;
  /** `mayLag` of the last synced record. */
  #mayLag = false;
  /** Whether a synced commit was acknowledged without a synced record since the timer started. */
  #hasLagged = false;
  #isSyncDue = false;
  /** Runs while the store is busy. */
  #timer: Timer | null = null;
  /** Bytes written beyond the first block of each record, in total. */
  excessBytes = 0;

  constructor(store: StoreDeps, options: CommitRecorderOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** Whether the next cycle must call {@link write}, even if it writes nothing else. */
  get isSyncDue(): boolean {
    return this.#isSyncDue;
  }

  /**
   * Writes the first record of a journal epoch. ⛔ Call it before the epoch's first checkpoint. The
   * other file retains the previous record, so that recovery finds one for either checkpoint.
   *
   * @throws {DiskError}
   */
  async prepareEpoch(): Promise<void> {
    const { disk } = this.#store;
    const names = this.#options.lastCommitFile === COMMIT_RECORD_NAMES[0]
      ? COMMIT_RECORD_NAMES.toReversed()
      : COMMIT_RECORD_NAMES;
    for (const name of names.slice(this.#files.length)) {
      this.#files.push(await disk.open(name, { create: true }));
    }
    for (const file of this.#files) {
      if (file.sizeBytes < DIRECT_BLOCK_BYTES) await disk.allocate(file, DIRECT_BLOCK_BYTES);
    }
    this.#syncedEnds.clear();
    this.#unsyncedEnds.clear();
    this.#mayLag = false;
    await this.#writeCached(this.#nextRecord("proven", false));
    await disk.commit([], [this.#files[0]!]);
  }

  /**
   * Replaces the previous epoch's record. Call it when the first checkpoint is durable.
   * @throws {DiskError}
   */
  async startEpoch(): Promise<void> {
    this.#files.reverse();
    await this.write("proven");
  }

  /** Adds a log whose extents the current commit has written. */
  add(log: LogState, { isSynced, serial }: { isSynced: boolean; serial: number }): void {
    const { generation, laidOutBytes: usedBytes } = log.tail!;
    const end = { ...log.laidOut };
    const ends = isSynced ? this.#syncedEnds : this.#unsyncedEnds;
    ends.set(log.id, { logId: log.id, generation, usedBytes, end, isSynced, serial });
    if (isSynced) this.#unsyncedEnds.delete(log.id);
  }

  /** Call it when the current commit has synced all files, before {@link add}. */
  markAllSynced(): void {
    for (const [logId, end] of this.#unsyncedEnds) {
      this.#syncedEnds.set(logId, { ...end, isSynced: true });
    }
    this.#unsyncedEnds.clear();
  }

  /** Drops the ends that the checkpoint with this serial contains. */
  dropBefore(serial: number): void {
    for (const ends of [this.#syncedEnds, this.#unsyncedEnds]) {
      for (const [logId, end] of ends) if (end.serial < serial) ends.delete(logId);
    }
  }

  /** Records a commit whose writes and syncs have completed. @throws {DiskError} */
  async write(durability: CommitDurability): Promise<void> {
    const { disk } = this.#store;
    const isDue = this.#isSyncDue;
    const isBusy = durability === "synced" && this.#timer !== null;
    const mayLag = isDue ? this.#hasLagged : this.#mayLag || isBusy;
    const mustSync = isDue || durability === "proven" || (durability === "synced" && !this.#mayLag);
    await this.#writeCached(this.#nextRecord(durability, mayLag));
    if (!mustSync) {
      this.#hasLagged ||= durability === "synced";
      return;
    }
    await disk.commit([], [this.#files[0]!]);
    this.#files.reverse();
    this.#mayLag = mayLag;
    if (isDue) this.#isSyncDue = false;
    if (mayLag || durability === "synced") this.#maybeStartTimer();
  }

  /** No cycle may be in flight. */
  async close(): Promise<void> {
    this.#timer?.cancel();
    for (const file of this.#files.splice(0)) await this.#store.disk.closeFile(file);
  }

  #nextRecord(durability: CommitDurability, mayLag: boolean): CommitRecord {
    const { checkpointWriter, journal } = this.#options;
    const { position } = journal.laidOut;
    return {
      journalEpoch: this.#store.epoch.number,
      sequence: ++this.#sequence,
      checkpointSequence: checkpointWriter.sequence,
      mayLag,
      isPartial: false,
      journalWrittenPosition: position,
      journalSyncedPosition: durability === "written" ? journal.extentsSyncedPosition : position,
      logs: [...this.#syncedEnds.values(), ...this.#unsyncedEnds.values()],
    };
  }

  /** A full disk must not fail the commit, which may be the deletion that frees space. */
  async #writeCached(record: CommitRecord): Promise<void> {
    const { disk } = this.#store;
    const file = this.#files[0]!;
    let length = this.#encode(record);
    try {
      if (file.sizeBytes < length) await disk.allocate(file, length);
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      length = this.#encode({ ...record, isPartial: true, logs: [] });
    }
    await disk.writeCached({ file, fileOffset: 0, buffer: this.#blocks, bufferOffset: 0, length });
  }

  /**
   * Fills `#blocks`, and returns the length to write. For a partial block, the kernel might have to
   * read the disk.
   */
  #encode(record: CommitRecord): number {
    const bytes = encodeCommitRecord(record, { key: this.#store.key, out: this.#out });
    const length = alignBlock(bytes.length);
    if (this.#blocks.length < length) this.#blocks = new Uint8Array(length);
    this.#blocks.set(bytes);
    this.excessBytes += length - DIRECT_BLOCK_BYTES;
    return length;
  }

  #maybeStartTimer(): void {
    if (this.#timer !== null || this.#isSyncDue) return;
    this.#hasLagged = false;
    this.#timer = this.#store.clock.after(COMMIT_RECORD_SYNC_MS, () => {
      this.#timer = null;
      this.#isSyncDue = this.#mayLag;
      if (this.#isSyncDue) this.#options.requestCycle();
    });
  }
}
