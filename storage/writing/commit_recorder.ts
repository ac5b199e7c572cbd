/**
 * Writes the commit record (`layout/commit_record.ts`), and decides when to sync it.
 *
 * ## The problem
 *
 * A block that the disk has lost reads as zeroes, exactly like the space after the end of a log.
 * From the frames alone, recovery cannot tell "the log ends at 8" from "record 9 was acknowledged,
 * and is gone". So each commit also stores the ends of the logs in a separate file.
 *
 * ⛔ The record is written after its commit and before the acknowledgement. If it were written
 * earlier, it could claim a write that a crash has torn, and recovery would report corruption. If
 * it were written later, it could miss an acknowledged append. The group commit asserts this order.
 *
 * A record in the page cache survives a crash of the process, but not a power loss. A sync of each
 * record would double the latency of each commit. Without any sync, recovery could never know
 * whether the record that it finds is the last one.
 *
 * ## The mechanism
 *
 * A store with few commits syncs each record. A busy store syncs one record per *interval* of
 * {@link COMMIT_RECORD_SYNC_MS}. Before it skips the first sync, it syncs a record with `mayLag`,
 * which tells recovery that later commits may have been acknowledged. After an interval without a
 * skipped sync, it syncs a record without `mayLag`, and the ends are proven again.
 *
 * The table shows what happens to the record of a `synced` commit ({@link CommitDurability}):
 *
 * | state | meaning | the record | next state | when the interval ends |
 * | ----- | ------- | ---------- | ---------- | ---------------------- |
 * | `idle` | No interval is running. | is synced | `active` | |
 * | `active` | One commit has started an interval. | is synced, with `mayLag` | `busy` | `idle` |
 * | `busy` | `mayLag` is on disk. No sync was skipped in this interval. | is not synced | `lagging` | `endDue` |
 * | `lagging` | A sync was skipped in this interval. | is not synced | `lagging` | `renewalDue` |
 * | `renewalDue` | The store is still busy. | is synced, with `mayLag` | `busy` | |
 * | `endDue` | The store is no longer busy. | is synced | `active` | |
 * | `interrupted` | A new journal epoch has cleared `mayLag` while `lagging`. | is synced, with `mayLag` | `lagging` | `idle` |
 *
 * In the two due states, the recorder requests a cycle, and syncs its record whatever the cycle
 * contains. If that is no `synced` commit, `endDue` leads to `idle`. In the other states, `written`
 * and `proven` commits don't change the state. Only the record of a `proven` commit is synced.
 *
 * There are two files. Each record overwrites the same file, until one is synced. Then the files
 * swap roles, so that a torn write never destroys the last synced record.
 *
 * ## An example
 *
 * | time | event | record | new state | after a power loss, recovery knows |
 * | ---- | ----- | ------ | --------- | ---------------------------------- |
 * | 0 ms | commit 1 | synced | `active` | The logs end at commit 1. |
 * | 10 ms | commit 2 | synced, `mayLag` | `busy` | They end at commit 2 or later. |
 * | 20 to 90 ms | commits 3 to 10 | not synced | `lagging` | They end at commit 2 or later. |
 * | 500 ms | the interval ends | synced, `mayLag` | `busy` | They end at commit 10 or later. |
 * | 1000 ms | the interval ends | synced | `idle` | They end at commit 10. |
 *
 * The burst takes four syncs of the record, whether it has ten commits or ten thousand.
 *
 * @module
 */

import {
  assert,
  ByteWriter,
  DIRECT_BLOCK_BYTES,
  type DiskFile,
  type Timer,
} from "../../world/mod.ts";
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

/** See the table at the top of this file. */
type State = "idle" | "active" | "busy" | "lagging" | "renewalDue" | "endDue" | "interrupted";

/** How one record is written. */
interface RecordMode {
  readonly mustSync: boolean;
  /** See {@link CommitRecord.mayLag}. */
  readonly mayLag: boolean;
}

const CACHE: RecordMode = { mustSync: false, mayLag: false };
const SYNC: RecordMode = { mustSync: true, mayLag: false };
const CACHE_MAY_LAG: RecordMode = { mustSync: false, mayLag: true };
const SYNC_MAY_LAG: RecordMode = { mustSync: true, mayLag: true };

/** How the record of a commit is written in each state. */
const RECORD_MODES: Readonly<Record<State, Readonly<Record<CommitDurability, RecordMode>>>> = {
  idle: { written: CACHE, synced: SYNC, proven: SYNC },
  active: { written: CACHE, synced: SYNC_MAY_LAG, proven: SYNC },
  busy: { written: CACHE_MAY_LAG, synced: CACHE_MAY_LAG, proven: SYNC_MAY_LAG },
  lagging: { written: CACHE_MAY_LAG, synced: CACHE_MAY_LAG, proven: SYNC_MAY_LAG },
  renewalDue: { written: SYNC_MAY_LAG, synced: SYNC_MAY_LAG, proven: SYNC_MAY_LAG },
  endDue: { written: SYNC, synced: SYNC, proven: SYNC },
  interrupted: { written: CACHE, synced: SYNC_MAY_LAG, proven: SYNC },
};

/** The state after the end of an interval. No interval runs in the states that are missing. */
const AFTER_INTERVAL: Readonly<Partial<Record<State, State>>> = {
  active: "idle",
  busy: "endDue",
  lagging: "renewalDue",
  interrupted: "idle",
};

/** Dependencies of a {@link CommitRecorder}. */
export interface CommitRecorderOptions {
  journal: Pick<LogState, "extentsSyncedPosition" | "laidOut">;
  /** The file with the record that recovery used. */
  lastCommitFile: string | null;
  checkpointWriter: Pick<CheckpointWriter, "sequence">;
  /** Starts a commit cycle, even on an idle store. */
  requestCycle: () => void;
}

type RecorderDeps = Pick<StoreDeps, "clock" | "disk" | "epoch" | "key">;

/** By log id. `serial` is that of the last checkpoint that had started before the write. */
type Ends<IsSynced> = Map<number, CommittedEnd & { isSynced: IsSynced; serial: number }>;

/** Owns the files of the commit record. The group commit calls it in each cycle. */
export class CommitRecorder {
  readonly #store: RecorderDeps;
  readonly #options: CommitRecorderOptions;
  /** The first file is overwritten next. The second has the last synced record. */
  readonly #files: DiskFile[] = [];
  readonly #syncedEnds: Ends<true> = new Map();
  /** ⛔ An unsynced end proves nothing after a power loss, so it must not replace the synced one. */
  readonly #unsyncedEnds: Ends<false> = new Map();
  readonly #out = new ByteWriter();
  #blocks = new Uint8Array(0);
  #sequence = 0;
  #state: State = "idle";
  /** Ends the current interval. It runs exactly in the states of {@link AFTER_INTERVAL}. */
  #timer: Timer | null = null;
  /** `mayLag` of the last synced record. Only the assertion that checks the states reads it. */
  #isLagOnDisk = false;
  /** Set between {@link prepareEpoch} and {@link startEpoch}, with the newest checkpoint before. */
  #prepared: { epoch: number; checkpointSequence: number } | null = null;
  /** The journal epoch whose commits may be recorded. */
  #startedEpoch: number | null = null;
  /** Bytes written beyond the first block of each record, in total. */
  excessBytes = 0;

  constructor(store: RecorderDeps, options: CommitRecorderOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** Whether the next cycle must call {@link write}, even if it writes nothing else. */
  get isSyncDue(): boolean {
    return this.#state === "renewalDue" || this.#state === "endDue";
  }

  /**
   * Writes and syncs the first commit record (the ends of the logs) for a new journal. ⛔ Call it
   * before the first checkpoint that lists that journal. It overwrites only one of the record's two
   * files. The other keeps the old journal's record, so that recovery finds a matching one whether
   * it uses the old or the new checkpoint.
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
    // The new record has no `mayLag`, so the next `synced` commit must sync its record.
    this.#isLagOnDisk = false;
    if (this.#state === "busy") this.#become("active");
    if (this.#state === "lagging") this.#become("interrupted");
    await this.#writeCached(this.#nextRecord("proven", false));
    await disk.commit([], [this.#files[0]!]);
    const checkpointSequence = this.#options.checkpointWriter.sequence;
    this.#prepared = { epoch: this.#store.epoch.number, checkpointSequence };
  }

  /**
   * Replaces the previous epoch's record. Call it when the first checkpoint is durable.
   * @throws {DiskError}
   */
  async startEpoch(): Promise<void> {
    const { number } = this.#store.epoch;
    assert(this.#prepared?.epoch === number, "a journal epoch is prepared before it starts");
    assert(
      this.#prepared.checkpointSequence < this.#options.checkpointWriter.sequence,
      "a journal epoch's first checkpoint is written between its first two commit records",
    );
    this.#prepared = null;
    this.#startedEpoch = number;
    this.#files.reverse();
    await this.write("proven");
  }

  /** Adds a log whose extents the current commit has written. */
  add(log: LogState, { isSynced, serial }: { isSynced: boolean; serial: number }): void {
    const { generation, laidOutBytes: usedBytes } = log.tail!;
    const end = { ...log.laidOut };
    const logId = log.id;
    if (isSynced) {
      this.#syncedEnds.set(logId, { logId, generation, usedBytes, end, isSynced, serial });
      this.#unsyncedEnds.delete(logId);
    } else {
      this.#unsyncedEnds.set(logId, { logId, generation, usedBytes, end, isSynced, serial });
    }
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
    const { disk, epoch } = this.#store;
    assert(this.#startedEpoch === epoch.number, "a commit is recorded only in a started epoch");
    const before = this.#state;
    const { mayLag, mustSync } = RECORD_MODES[before][durability];
    assert(
      mustSync || durability === "written" || (durability === "synced" && this.#isLagOnDisk),
      "the sync of a commit record is skipped only after a synced record has announced that",
    );
    await this.#writeCached(this.#nextRecord(durability, mayLag));
    if (mustSync) {
      await disk.commit([], [this.#files[0]!]);
      this.#files.reverse();
      this.#isLagOnDisk = mayLag;
    }
    this.#become(this.#stateAfterWrite(before, durability));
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
   * Encodes the record into `#blocks`, and returns its length rounded up to whole blocks. To write
   * only part of a block, the kernel might first have to read it from the disk.
   */
  #encode(record: CommitRecord): number {
    const bytes = encodeCommitRecord(record, { key: this.#store.key, out: this.#out });
    const length = alignBlock(bytes.length);
    if (this.#blocks.length < length) this.#blocks = new Uint8Array(length);
    this.#blocks.set(bytes);
    this.excessBytes += length - DIRECT_BLOCK_BYTES;
    return length;
  }

  /** If the interval ended during the write, the current state differs from `before`. */
  #stateAfterWrite(before: State, durability: CommitDurability): State {
    if (before === "renewalDue") return "busy";
    if (before === "endDue") return durability === "synced" ? "active" : "idle";
    if (durability !== "synced") return this.#state;
    const hasIntervalEnded = this.#state !== before;
    switch (before) {
      case "idle":
        return "active";
      case "active":
        return "busy";
      case "interrupted":
        return hasIntervalEnded ? "busy" : "lagging";
      case "busy":
      case "lagging":
        return hasIntervalEnded ? "renewalDue" : "lagging";
    }
  }

  /** Starts an interval if the state needs one and none is running. */
  #become(state: State): void {
    this.#state = state;
    if (this.#timer !== null || AFTER_INTERVAL[state] === undefined) return;
    this.#timer = this.#store.clock.after(COMMIT_RECORD_SYNC_MS, () => this.#endInterval());
  }

  #endInterval(): void {
    this.#timer = null;
    this.#state = AFTER_INTERVAL[this.#state]!;
    if (this.isSyncDue) this.#options.requestCycle();
  }
}
