/**
 * A Raft node's state on disk, in the log `raft/log` of storage. Nothing in it is ever overwritten.
 *
 * Each `Persist` of the core is one append and so one frame: either all of it survives a crash or nothing. A snapshot
 * that is too large for one append is written before it, in pieces that have no effect without the marker.
 *
 * Each record is 1 byte, its place in {@link RECORDS} from 1 on, and its fields.
 *
 * After a snapshot the log is trimmed up to the snapshot's first piece, or up to the first entry that is still needed
 * if that comes earlier. A hard state record always follows a marker, so there is always one left.
 *
 * @module
 */

import {
  assert,
  bool,
  ByteReader,
  ByteWriter,
  type Clock,
  concatBytes,
  type Field,
  type Logger,
  MalformedError,
  oneOf,
  struct,
  type Timer,
  u32,
  u64,
} from "../world/mod.ts";
import {
  DiskFullError,
  type Log,
  LogClosedError,
  type LogStore,
  preserveDirectoryAdvice,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
} from "../storage/common/mod.ts";
import { NO_NODE, type RestoredState } from "./core_state.ts";
import type { Entry } from "./entry.ts";
import { RaftLogCorruptError } from "./errors.ts";
import { CONFIGURATION, configurationOf } from "./membership.ts";
import { ENTRY_KINDS } from "./message_codec.ts";
import type { HardState, Persist, Snapshot } from "./messages.ts";

/** All that is left of a record. */
const REST: Field<Uint8Array> = {
  write: (out, value) => out.raw(value),
  read: (from) => from.rest().slice(),
};

const RECORDS = {
  /** It replaces the entry with its index, and removes all later ones. */
  entry: struct<Entry>({ kind: oneOf(ENTRY_KINDS), index: u64, term: u64, data: REST }),
  /** `vote`: 0 for none. */
  hardState: struct<HardState>({ term: u64, vote: u32, committed: u64 }),
  /** Part of the snapshot at `index`. `offset` 0 starts a new one. */
  piece: struct({ index: u64, offset: u64, data: REST }),
  /**
   * The pieces before it are a complete snapshot. `installed`: it came from a leader, so all entries before this record are
   * void.
   */
  marker: struct({
    installed: bool,
    index: u64,
    term: u64,
    totalBytes: u64,
    config: CONFIGURATION,
  }),
};
type RecordType = keyof typeof RECORDS;
type FieldsOf<T extends RecordType> = ReturnType<typeof RECORDS[T]["read"]>;
const TYPES = Object.keys(RECORDS) as RecordType[];
/** The first byte of a marker. */
export const RECORD_SNAPSHOT_MARKER: number = TYPES.indexOf("marker") + 1;

/** The log's name in the store. */
export const RAFT_LOG_NAME = "raft/log";
/** Size of a snapshot piece, and roughly of the largest append. */
const SNAPSHOT_RECORD_BYTES = 512 * 1024;
/** How long to wait before a retry if the disk is full. */
const FULL_DISK_RETRY_MS = 500;
const READ_BYTES = 4 * 1024 * 1024;

/** One `Persist` that is being written. */
interface Job {
  /** Appended in this order. The last one contains the `Persist` itself, the others snapshot pieces. */
  readonly batches: readonly RecordBatch[];
  readonly persist: Persist;
  /** Index of the first entry's record in the last batch. */
  readonly firstEntryRecord: number;
  resolve(): void;
  reject(error: unknown): void;
}

/** Writes what the core wants to persist, and restores it after a restart. */
export class DurableRaftLog {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #builder = new RecordBatchBuilder(64 * 1024);
  readonly #writer = new ByteWriter(64 * 1024);
  /** Jobs that are not durable yet, in order. They are written again if the disk was full. */
  #jobs: Job[] = [];
  #retry: Timer | null = null;
  /** Counts the retries. Each job of an attempt fails separately, and some failures arrive after the next retry. */
  #attempt = 0;
  #savingSnapshots = 0;
  /** The log's end after the last written job. */
  #endPosition = 0;
  #closed = false;
  /** The position of each entry in the log: `#positions[i]` is for entry `#firstIndex + i`. */
  #positions: number[] = [];
  #firstIndex = 1;

  private constructor(log: Log, options: { clock: Clock; logger: Logger }) {
    this.#log = log;
    this.#clock = options.clock;
    this.#logger = options.logger;
  }

  /**
   * Opens the Raft log in the store, or creates it (`state: null`).
   *
   * @throws {RaftLogCorruptError} if the log is damaged or invalid.
   */
  static async open(
    store: LogStore,
    options: { clock: Clock; logger: Logger },
  ): Promise<{ log: DurableRaftLog; state: RestoredState | null }> {
    const log = store.get(RAFT_LOG_NAME) ?? store.create(RAFT_LOG_NAME, { durability: "each" });
    // We check `damage`, not `certain`: a torn tail makes a log uncertain, too. Every power loss during a write leaves
    // one.
    // It was never acknowledged and is dropped, so that a group can continue after all its members lost power.
    if (log.damage.length > 0) {
      throw new RaftLogCorruptError(
        `The Raft log on disk is damaged, so this node may have forgotten a vote. ${preserveDirectoryAdvice()}`,
      );
    }
    const durable = new DurableRaftLog(log, options);
    return { log: durable, state: await durable.#recover() };
  }

  /** How many records the log has. */
  get records(): number {
    return this.#log.endPosition - this.#log.startPosition;
  }

  /** A snapshot is not durable yet. No other may be taken until then, or a long-full disk would fill up the memory. */
  get isSavingSnapshot(): boolean {
    return this.#savingSnapshots > 0;
  }

  /** Writes the first state of a new group to an empty log. */
  begin(state: RestoredState): Promise<void> {
    assert(this.#log.endPosition === 0 && state.snapshot === null, "a new group's log is empty");
    const last = state.entries[state.entries.length - 1]!;
    return this.persist({
      hardState: state.hardState,
      entries: state.entries,
      snapshot: null,
      completion: { term: last.term, index: last.index, indexTerm: last.term },
    });
  }

  /**
   * Resolves when `persist` and all earlier writes are durable. Retries while the disk is full. Any other error is
   * final.
   *
   * @throws {StoreFailedError | LogClosedError}
   */
  persist(persist: Persist): Promise<void> {
    if (this.#closed) return Promise.reject(new LogClosedError("The Raft log is closed."));
    return new Promise((resolve, reject) => {
      const job = { ...this.#encode(persist), persist, resolve, reject };
      this.#jobs.push(job);
      if (persist.snapshot !== null) this.#savingSnapshots++;
      if (this.#retry === null) this.#write(job);
    });
  }

  /** Closes the log. Pending writes are rejected, but may still become durable. */
  close(): void {
    this.#closed = true;
    this.#retry?.cancel();
    this.#fail(new LogClosedError("The Raft log was closed before the write was durable."));
  }

  #encode(persist: Persist): { batches: RecordBatch[]; firstEntryRecord: number } {
    const batches: RecordBatch[] = [];
    const builder = this.#builder;
    builder.clear();
    if (persist.snapshot !== null) {
      for (const piece of this.#snapshotRecordsOf(persist.snapshot.snapshot)) {
        if (builder.lengthBytes > 0 && builder.lengthBytes + piece.length > SNAPSHOT_RECORD_BYTES) {
          batches.push(builder.copy());
          builder.clear();
        }
        builder.add(piece);
      }
      const { installed, snapshot: { data, ...snapshot } } = persist.snapshot;
      builder.add(this.#record("marker", { ...snapshot, installed, totalBytes: data.length }));
    }
    if (persist.hardState !== null) builder.add(this.#record("hardState", persist.hardState));
    const firstEntryRecord = builder.count;
    for (const entry of persist.entries) builder.add(this.#record("entry", entry));
    batches.push(builder.copy());
    return { batches, firstEntryRecord };
  }

  #write(job: Job): void {
    const start = this.#log.endPosition;
    const attempt = this.#attempt;
    // The log has become shorter. So a full disk has rejected earlier jobs, and their failures will arrive soon. If we
    // wrote this job now, it could become durable without the earlier ones.
    if (start < this.#endPosition) return;
    // Append all of them without waiting. They become durable in order.
    const appends = job.batches.map((batch) => this.#log.append(batch));
    const lastStart = start +
      job.batches.slice(0, -1).reduce((sum, batch) => sum + batch.count, 0);
    this.#notePositions(job, lastStart + job.firstEntryRecord);
    const trimTo = this.#trimPosition(job, start);
    this.#endPosition = this.#log.endPosition;
    Promise.all(appends).then(
      () => this.#onDurable(job, trimTo),
      (error) => this.#onFailed(error, attempt),
    ).catch((error) => this.#fail(error));
  }

  #notePositions(job: Job, firstEntryPosition: number): void {
    const { entries, snapshot } = job.persist;
    const first = entries[0]?.index ?? 0;
    if (snapshot?.installed || (first > 0 && first < this.#firstIndex)) this.#positions = [];
    if (entries.length === 0) return;
    if (this.#positions.length === 0) this.#firstIndex = first;
    this.#positions.length = first - this.#firstIndex;
    for (let i = 0; i < entries.length; i++) this.#positions.push(firstEntryPosition + i);
  }

  /**
   * The position up to which the log can be trimmed when the job's snapshot is durable. We compute it when the job is
   * written, not when it is durable: later jobs may replace entries in `#positions`, but if those jobs never become
   * durable, the old entries are still needed.
   */
  #trimPosition(job: Job, snapshotPosition: number): number {
    const { snapshot } = job.persist;
    if (snapshot === null) return 0;
    const drop = Math.min(
      Math.max(snapshot.keepFrom - this.#firstIndex, 0),
      this.#positions.length,
    );
    this.#positions.splice(0, drop);
    this.#firstIndex += drop;
    return Math.min(snapshotPosition, this.#positions[0] ?? snapshotPosition);
  }

  #onDurable(job: Job, trimTo: number): void {
    if (this.#closed) return;
    assert(this.#jobs[0] === job, "writes become durable in order");
    this.#jobs.shift();
    if (job.persist.snapshot !== null) this.#savingSnapshots--;
    // The snapshot is durable, so the entries that it covers can be removed.
    if (trimTo > this.#log.startPosition) {
      this.#log.trimHead(trimTo).catch((error) => {
        this.#logger.log("warn", "raft log: trimming failed", { error: String(error) });
      });
    }
    job.resolve();
  }

  #onFailed(error: unknown, attempt: number): void {
    if (this.#closed || this.#retry !== null) return;
    if (!(error instanceof DiskFullError)) return this.#fail(error);
    // A late failure of an earlier attempt. Its jobs are being written again already.
    if (attempt !== this.#attempt) return;
    // The store has rejected everything that was not durable, so all jobs are written again, in order.
    this.#logger.log("warn", "raft log: the disk is full, will retry", {
      retryMs: FULL_DISK_RETRY_MS,
      waiting: this.#jobs.length,
    });
    this.#retry = this.#clock.after(FULL_DISK_RETRY_MS, () => {
      this.#retry = null;
      this.#attempt++;
      this.#endPosition = 0;
      for (const job of [...this.#jobs]) this.#write(job);
    });
  }

  #fail(error: unknown): void {
    const jobs = this.#jobs;
    this.#jobs = [];
    this.#closed = true;
    for (const job of jobs) job.reject(error);
  }

  *#snapshotRecordsOf({ data, index }: Snapshot): Generator<Uint8Array> {
    for (let offset = 0; offset === 0 || offset < data.length; offset += SNAPSHOT_RECORD_BYTES) {
      const piece = data.subarray(offset, offset + SNAPSHOT_RECORD_BYTES);
      yield this.#record("piece", { index, offset, data: piece });
    }
  }

  #record<T extends RecordType>(type: T, fields: FieldsOf<T>): Uint8Array {
    const writer = this.#writer.clear().u8(TYPES.indexOf(type) + 1);
    // Unchecked cast: TypeScript can't relate a tag to the fields of that tag.
    RECORDS[type].write(writer, fields as never);
    return writer.view;
  }

  async #recover(): Promise<RestoredState | null> {
    const replay = new DurableReplay();
    let position = this.#log.startPosition;
    if (position === this.#log.endPosition) return null;
    while (position < this.#log.endPosition) {
      const run = await this.#log.read(position, { maxBytes: READ_BYTES });
      const records = new RecordReader(run.bytes);
      position = run.firstPosition;
      while (records.next()) {
        try {
          replay.onRecord(records.payload(), position);
        } catch (error) {
          if (!(error instanceof MalformedError)) throw error;
          throw new RaftLogCorruptError(
            `Record ${position} of the Raft log is invalid: ${error.message}.`,
          );
        }
        position++;
      }
    }
    const state = replay.finish();
    if (state !== null) {
      this.#positions = replay.positions();
      this.#firstIndex = replay.firstIndex;
    }
    return state;
  }
}

/**
 * Writes the log of a new group whose state machine begins with `snapshot`. The store has no Raft log yet. By default `id` is
 * the only voter. All `voters` must begin with the same snapshot.
 */
export async function beginWithSnapshot(
  store: LogStore,
  { id, snapshot: data, voters = [id], ...parts }: {
    id: number;
    voters?: readonly number[];
    snapshot: Uint8Array;
    clock: Clock;
    logger: Logger;
  },
): Promise<void> {
  const { log, state } = await DurableRaftLog.open(store, parts);
  assert(state === null, "a new group's log is empty");
  const snapshot = { index: 1, term: 1, config: configurationOf(voters), data };
  await log.persist({
    hardState: { term: 1, vote: NO_NODE, committed: 1 },
    entries: [],
    snapshot: { snapshot, installed: true, keepFrom: 2 },
    completion: { term: 1, index: 1, indexTerm: 1 },
  });
}

/** Rebuilds a Raft node's state from the records of its log, in order. */
class DurableReplay {
  #hardState: HardState | null = null;
  #snapshot: Snapshot | null = null;
  #entries: { entry: Entry; position: number }[] = [];
  #pieces: { index: number; bytes: number; data: Uint8Array[] } | null = null;

  get firstIndex(): number {
    return this.#entries[0]?.entry.index ?? (this.#snapshot?.index ?? 0) + 1;
  }

  positions(): number[] {
    return this.#entries.map(({ position }) => position);
  }

  /** @throws {MalformedError} */
  onRecord(payload: Uint8Array, position: number): void {
    const reader = new ByteReader(payload);
    const type = reader.u8();
    if (type === 1) this.#onEntry(RECORDS.entry.read(reader), position);
    else if (type === 2) this.#hardState = RECORDS.hardState.read(reader);
    else if (type === 3) this.#onPiece(RECORDS.piece.read(reader));
    else if (type === 4) this.#onMarker(RECORDS.marker.read(reader));
    else throw new MalformedError(`record type ${type}`);
  }

  #onEntry(entry: Entry, position: number): void {
    const { index } = entry;
    const first = this.#entries[0]?.entry.index;
    // Remove the entries that it replaces. If its index is below the first one, that is all of them: the log's
    // beginning was trimmed.
    if (first !== undefined) {
      this.#entries.length = Math.min(this.#entries.length, Math.max(0, index - first));
    }
    const last = this.#entries[this.#entries.length - 1]?.entry.index;
    if (last !== undefined && index !== last + 1) {
      throw new MalformedError(`entry ${index} follows entry ${last}`);
    }
    this.#entries.push({ entry, position });
  }

  #onPiece({ data, index, offset }: FieldsOf<"piece">): void {
    if (offset === 0) this.#pieces = { index, bytes: 0, data: [] };
    const pieces = this.#pieces;
    // The beginning of this snapshot was trimmed. A later snapshot follows.
    if (pieces === null || pieces.index !== index || pieces.bytes !== offset) {
      this.#pieces = null;
      return;
    }
    pieces.data.push(data);
    pieces.bytes += data.length;
  }

  #onMarker({ config, index, installed, term, totalBytes }: FieldsOf<"marker">): void {
    const pieces = this.#pieces;
    this.#pieces = null;
    if (installed) this.#entries = [];
    if (pieces === null || pieces.index !== index || pieces.bytes !== totalBytes) {
      // Part of this snapshot was trimmed. A later one must follow, which finish() checks.
      this.#snapshot = null;
      return;
    }
    this.#snapshot = { index, term, config, data: concatBytes(pieces.data) };
  }

  /** Returns the state, or `null` if the log was empty. @throws {RaftLogCorruptError} if parts are missing. */
  finish(): RestoredState | null {
    const snapshot = this.#snapshot;
    const base = snapshot?.index ?? 0;
    this.#entries = this.#entries.filter(({ entry }) => entry.index > base);
    const entries = this.#entries.map(({ entry }) => entry);
    if (entries.length > 0 && entries[0]!.index !== base + 1) {
      throw new RaftLogCorruptError(
        `The Raft log begins at entry ${
          entries[0]!.index
        }, but its snapshot ends at ${base}. ${preserveDirectoryAdvice()}`,
      );
    }
    if (this.#hardState === null) {
      // The very first write was torn.
      if (entries.length === 0 && snapshot === null) return null;
      throw new RaftLogCorruptError("The Raft log has entries but no term.");
    }
    return { hardState: this.#hardState, snapshot, entries };
  }
}
