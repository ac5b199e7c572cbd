/**
 * The persistent state of a Raft node, stored in the append-only log `raft/log`.
 *
 * Each write that the Raft core requests (a `Persist`) is one append, and therefore one checksummed
 * frame, so it is atomic across crashes. A snapshot that is too large for one append is written
 * first, in chunks. The chunks take effect only with the snapshot marker.
 *
 * A record is a 1-byte type (its 1-based index in {@link RECORDS}), followed by its fields.
 *
 * After a snapshot, the log is trimmed up to the snapshot's first chunk or the first retained
 * entry, whichever comes first. A hard state record follows every marker, so trimming never removes
 * the last one.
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
  CorruptionError,
  DiskFullError,
  type Log,
  LogClosedError,
  type LogStore,
  type RecordBatch,
  RecordBatchBuilder,
  RecordReader,
  UnusableDirectoryError,
} from "../storage/common/mod.ts";
import { NO_NODE, type RestoredState } from "./core_state.ts";
import type { Entry } from "./entry.ts";
import { RaftLogCorruptError } from "./errors.ts";
import { CONFIGURATION, configurationOf } from "./membership.ts";
import { ENTRY_KINDS } from "./message_codec.ts";
import type { HardState, Persist, Snapshot } from "./messages.ts";

/** The remaining bytes of a record. */
const REST: Field<Uint8Array> = {
  write: (out, value) => out.raw(value),
  read: (from) => from.rest().slice(),
};

const RECORDS = {
  /** Replaces the entry at the same index, and removes all later entries. */
  entry: struct<Entry>({ kind: oneOf(ENTRY_KINDS), index: u64, term: u64, data: REST }),
  /** `vote` is 0 if the node has not voted. */
  hardState: struct<HardState>({ term: u64, vote: u32, committed: u64 }),
  /** A chunk of the snapshot at `index`. `offset` 0 starts a new snapshot. */
  chunk: struct({ index: u64, offset: u64, data: REST }),
  /**
   * Marks the preceding chunks as a complete snapshot. If `installed` is set, the snapshot came
   * from a leader and invalidates all entries before this record.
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
/** The type byte of a snapshot marker. */
export const RECORD_SNAPSHOT_MARKER: number = TYPES.indexOf("marker") + 1;

/** Name of the Raft log in the log store. */
export const RAFT_LOG_NAME = "raft/log";
/** Size of a snapshot chunk, and approximately that of the largest append. */
const SNAPSHOT_RECORD_BYTES = 512 * 1024;
/** Backoff before retrying a write on a full disk. */
const FULL_DISK_RETRY_MS = 500;
const READ_BYTES = 4 * 1024 * 1024;

/** The part of a `Persist` that is stored. */
type PersistData = Omit<Persist, "completion">;

/** One `Persist` that is being written. */
interface PendingWrite {
  /**
   * The batches to append, in order. The last one contains the `Persist` itself, and the others
   * snapshot chunks.
   */
  readonly batches: readonly RecordBatch[];
  readonly persist: PersistData;
  /** Index of the first entry's record in the last batch. */
  readonly firstEntryRecord: number;
  resolve(): void;
  reject(error: unknown): void;
}

/**
 * Persists the core's hard state, entries and snapshots for `RaftNode`, and recovers them after a
 * restart.
 */
export class DurableRaftLog {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #builder = new RecordBatchBuilder(64 * 1024);
  readonly #writer = new ByteWriter(64 * 1024);
  /** Writes that are not yet durable, in order. They are retried after a disk-full error. */
  #pendingWrites: PendingWrite[] = [];
  #retry: Timer | null = null;
  /**
   * Current attempt number. Each write of an attempt fails separately, possibly after the next
   * attempt started.
   */
  #attempt = 0;
  #savingSnapshots = 0;
  /** The log's end position after the last write. */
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
   * Opens the Raft log, or creates it and returns `state: null`.
   *
   * @throws {RaftLogCorruptError} if the log is corrupt or invalid.
   */
  static async open(
    store: LogStore,
    options: { clock: Clock; logger: Logger },
  ): Promise<{ log: DurableRaftLog; state: RestoredState | null }> {
    const log = store.get(RAFT_LOG_NAME) ?? store.create(RAFT_LOG_NAME, { durability: "each" });
    // Refuse to start if synced data is corrupt (`log.damage`). A torn last write is tolerated, so
    // `log.certain` isn't checked: any power loss can tear a write, and a group must restart even
    // if all members lost power. ⛔ Dropping the torn write is safe only if it was never
    // acknowledged. The log store verifies that, provided that its `needsProvenEnd` option selects
    // this log.
    if (log.damage.length > 0) throw corruptLogError();
    const durable = new DurableRaftLog(log, options);
    try {
      return { log: durable, state: await durable.#recover() };
    } catch (error) {
      // Recovery of the store doesn't read the frames before its checkpoint.
      throw error instanceof CorruptionError ? corruptLogError({ cause: error }) : error;
    }
  }

  /**
   * Whether a read has found a corrupt frame. A snapshot of the entries up to that frame removes
   * it.
   */
  get isCorrupt(): boolean {
    return this.#log.damage.length > 0;
  }

  /**
   * Whether a snapshot is still being written. The caller must not take another snapshot meanwhile.
   * Otherwise, on a full disk, unwritten snapshots would accumulate and exhaust memory.
   */
  get isSavingSnapshot(): boolean {
    return this.#savingSnapshots > 0;
  }

  /** Writes the initial state of a new group to an empty log. */
  begin(state: RestoredState): Promise<void> {
    assert(this.#log.endPosition === 0 && state.snapshot === null, "a new group's log is empty");
    return this.persist({ ...state, snapshot: null });
  }

  /**
   * Resolves when `persist` and all earlier writes are durable. Retries while the disk is full. Any
   * other error is fatal.
   *
   * @throws {StoreFailedError | LogClosedError}
   */
  persist(persist: PersistData): Promise<void> {
    if (this.#closed) return Promise.reject(new LogClosedError("The Raft log is closed."));
    return new Promise((resolve, reject) => {
      const pending = { ...this.#encode(persist), persist, resolve, reject };
      this.#pendingWrites.push(pending);
      if (persist.snapshot !== null) this.#savingSnapshots++;
      if (this.#retry === null) this.#write(pending);
    });
  }

  /** Closes the log. Pending writes are rejected, but may still become durable. */
  close(): void {
    this.#closed = true;
    this.#retry?.cancel();
    this.#fail(new LogClosedError("The Raft log was closed before the write was durable."));
  }

  #encode(persist: PersistData): { batches: RecordBatch[]; firstEntryRecord: number } {
    const batches: RecordBatch[] = [];
    const builder = this.#builder;
    builder.clear();
    if (persist.snapshot !== null) {
      for (const chunk of this.#snapshotRecordsOf(persist.snapshot.snapshot)) {
        if (builder.lengthBytes > 0 && builder.lengthBytes + chunk.length > SNAPSHOT_RECORD_BYTES) {
          batches.push(builder.copy());
          builder.clear();
        }
        builder.add(chunk);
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

  #write(pending: PendingWrite): void {
    const start = this.#log.endPosition;
    const attempt = this.#attempt;
    // If the log ends earlier than expected, it has discarded earlier writes because the disk was
    // full, and hasn't reported their failure yet. Skip this write, or it could become durable
    // without them.
    if (start < this.#endPosition) return;
    // Append all batches without waiting. They become durable in order.
    const appends = pending.batches.map((batch) => this.#log.append(batch));
    const lastStart = start +
      pending.batches.slice(0, -1).reduce((sum, batch) => sum + batch.count, 0);
    this.#recordPositions(pending, lastStart + pending.firstEntryRecord);
    const trimTo = this.#trimPosition(pending, start);
    this.#endPosition = this.#log.endPosition;
    Promise.all(appends).then(
      () => this.#onDurable(pending, trimTo),
      (error) => this.#onFailed(error, attempt),
    ).catch((error) => this.#fail(error));
  }

  #recordPositions(pending: PendingWrite, firstEntryPosition: number): void {
    const { entries, snapshot } = pending.persist;
    const first = entries[0]?.index ?? 0;
    if (snapshot?.installed || (first > 0 && first < this.#firstIndex)) this.#positions = [];
    if (entries.length === 0) return;
    if (this.#positions.length === 0) this.#firstIndex = first;
    this.#positions.length = first - this.#firstIndex;
    for (let i = 0; i < entries.length; i++) this.#positions.push(firstEntryPosition + i);
  }

  /**
   * Returns the log position before which records can be deleted once the snapshot in `pending` is
   * durable, or 0 if `pending` has no snapshot. It also drops the entries that aren't retained from
   * `#positions` (the log position of each entry).
   *
   * Call it when the write is issued, not when it completes. By then, later writes may have
   * replaced entries in `#positions`. The replaced entries are still needed if those writes never
   * become durable.
   */
  #trimPosition(pending: PendingWrite, snapshotPosition: number): number {
    const { snapshot } = pending.persist;
    if (snapshot === null) return 0;
    // Recovery ignores the retained entries that the snapshot covers, and they may be the corrupt
    // ones.
    const keepFrom = this.isCorrupt ? snapshot.snapshot.index + 1 : snapshot.keepFrom;
    const drop = Math.min(
      Math.max(keepFrom - this.#firstIndex, 0),
      this.#positions.length,
    );
    this.#positions.splice(0, drop);
    this.#firstIndex += drop;
    return Math.min(snapshotPosition, this.#positions[0] ?? snapshotPosition);
  }

  #onDurable(pending: PendingWrite, trimTo: number): void {
    if (this.#closed) return;
    assert(this.#pendingWrites[0] === pending, "writes become durable in order");
    this.#pendingWrites.shift();
    if (pending.persist.snapshot !== null) this.#savingSnapshots--;
    // The snapshot is durable, so the entries that it covers can be removed.
    if (trimTo > this.#log.startPosition) {
      this.#log.trimHead(trimTo).catch((error) => {
        if (this.#closed) return; // the next snapshot trims these entries too
        this.#logger.log("warn", "raft: failed to trim the log", { error: String(error) });
      });
    }
    pending.resolve();
  }

  #onFailed(error: unknown, attempt: number): void {
    if (this.#closed || this.#retry !== null) return;
    if (!(error instanceof DiskFullError)) return this.#fail(error);
    // Ignore a late failure from an earlier attempt. Its writes are already being retried.
    if (attempt !== this.#attempt) return;
    // The store has rejected everything that was not durable, so retry all pending writes in order.
    this.#logger.log("warn", "raft: disk is full; retrying the log write", {
      retryMs: FULL_DISK_RETRY_MS,
      waiting: this.#pendingWrites.length,
    });
    this.#retry = this.#clock.after(FULL_DISK_RETRY_MS, () => {
      this.#retry = null;
      this.#attempt++;
      this.#endPosition = 0;
      for (const pending of [...this.#pendingWrites]) this.#write(pending);
    });
  }

  #fail(error: unknown): void {
    this.#closed = true;
    for (const pending of this.#pendingWrites.splice(0)) pending.reject(error);
  }

  *#snapshotRecordsOf({ data, index }: Snapshot): Generator<Uint8Array> {
    for (let offset = 0; offset === 0 || offset < data.length; offset += SNAPSHOT_RECORD_BYTES) {
      const chunk = data.subarray(offset, offset + SNAPSHOT_RECORD_BYTES);
      yield this.#record("chunk", { index, offset, data: chunk });
    }
  }

  #record<T extends RecordType>(type: T, fields: FieldsOf<T>): Uint8Array {
    const writer = this.#writer.clear().u8(TYPES.indexOf(type) + 1);
    // Unchecked cast: TypeScript cannot correlate a tag with its fields.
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
          throw unusableLogError(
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

function unusableLogError(problem: string, options?: ErrorOptions): RaftLogCorruptError {
  const cause = new UnusableDirectoryError(problem, options);
  return new RaftLogCorruptError(cause.message, { cause });
}

function corruptLogError(options?: ErrorOptions): RaftLogCorruptError {
  return unusableLogError(
    `The Raft log on disk is corrupt, so this node may have lost metadata or a vote.`,
    options,
  );
}

/**
 * Creates the log of a new group whose state machine starts from `snapshot`. The store must not
 * have a Raft log yet. By default, `id` is the only voter. All `voters` must start from the same
 * snapshot.
 */
export async function beginWithSnapshot(
  store: LogStore,
  { id, snapshot: data, voters = [id], ...deps }: {
    id: number;
    voters?: readonly number[];
    snapshot: Uint8Array;
    clock: Clock;
    logger: Logger;
  },
): Promise<void> {
  const { log, state } = await DurableRaftLog.open(store, deps);
  assert(state === null, "a new group's log is empty");
  const snapshot = { index: 1, term: 1, config: configurationOf(voters), data };
  await log.persist({
    hardState: { term: 1, vote: NO_NODE, committed: 1 },
    entries: [],
    snapshot: { snapshot, installed: true, keepFrom: 2 },
  });
}

/** Rebuilds a Raft node's state from the records of its log, in order. */
class DurableReplay {
  #hardState: HardState | null = null;
  #snapshot: Snapshot | null = null;
  #entries: { entry: Entry; position: number }[] = [];
  #chunks: { index: number; bytes: number; data: Uint8Array[] } | null = null;

  get snapshot(): Snapshot | null {
    return this.#snapshot;
  }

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
    else if (type === 3) this.#onChunk(RECORDS.chunk.read(reader));
    else if (type === 4) this.#onMarker(RECORDS.marker.read(reader));
    else throw new MalformedError(`unknown record type ${type}`);
  }

  #onEntry(entry: Entry, position: number): void {
    const { index } = entry;
    const first = this.#entries[0]?.entry.index;
    // An entry overwrites the entries read so far that have the same or a higher index. If the head
    // of the log was trimmed, its index can even be below `first`, and it then overwrites all of
    // them.
    if (first !== undefined) {
      this.#entries.length = Math.min(this.#entries.length, Math.max(0, index - first));
    }
    const last = this.#entries[this.#entries.length - 1]?.entry.index;
    if (last !== undefined && index !== last + 1) {
      throw new MalformedError(`entry ${index} follows entry ${last}`);
    }
    this.#entries.push({ entry, position });
  }

  #onChunk({ data, index, offset }: FieldsOf<"chunk">): void {
    if (offset === 0) this.#chunks = { index, bytes: 0, data: [] };
    const chunks = this.#chunks;
    // The start of this snapshot was trimmed. A later snapshot follows.
    if (chunks === null || chunks.index !== index || chunks.bytes !== offset) {
      this.#chunks = null;
      return;
    }
    chunks.data.push(data);
    chunks.bytes += data.length;
  }

  #onMarker({ config, index, installed, term, totalBytes }: FieldsOf<"marker">): void {
    const chunks = this.#chunks;
    this.#chunks = null;
    if (installed) this.#entries = [];
    if (chunks === null || chunks.index !== index || chunks.bytes !== totalBytes) {
      // Part of this snapshot was trimmed. A later snapshot must follow, which finish() checks.
      this.#snapshot = null;
      return;
    }
    this.#snapshot = { index, term, config, data: concatBytes(chunks.data) };
  }

  /**
   * Returns the state, or `null` for an empty log.
   * @throws {RaftLogCorruptError} if records are missing.
   */
  finish(): RestoredState | null {
    const snapshot = this.#snapshot;
    const base = snapshot?.index ?? 0;
    this.#entries = this.#entries.filter(({ entry }) => entry.index > base);
    const entries = this.#entries.map(({ entry }) => entry);
    if (entries.length > 0 && entries[0]!.index !== base + 1) {
      throw unusableLogError(
        `The Raft log starts at entry ${entries[0]!.index}, but its snapshot ends at ${base}.`,
      );
    }
    if (this.#hardState === null) {
      // The first write was torn.
      if (entries.length === 0 && snapshot === null) return null;
      throw unusableLogError(
        `The Raft log has entries, but no record of the current term.`,
      );
    }
    return { hardState: this.#hardState, snapshot, entries };
  }
}

/**
 * Collects what is left of a damaged log, for a restore. ⛔ No Raft node may continue from the
 * result.
 */
export class RaftLogRemains {
  /** The last complete snapshot. */
  snapshot: Snapshot | null = null;
  /** The entries after the snapshot, in order. Their indexes may have gaps. */
  entries: Entry[] = [];
  /** Whether a record could not be decoded. */
  isInvalid = false;
  readonly #snapshots = new DurableReplay();
  #committed = 0;

  /** Whether the log ends before an entry that it shows as committed. */
  get lacksCommitted(): boolean {
    return ((this.entries.at(-1) ?? this.snapshot)?.index ?? 0) < this.#committed;
  }

  /** Adds the next readable record. */
  add(payload: Uint8Array): void {
    try {
      const reader = new ByteReader(payload);
      const type = TYPES[reader.u8() - 1];
      if (type === "entry") return this.#addEntry(RECORDS.entry.read(reader));
      this.#snapshots.onRecord(payload, 0);
      if (type === "hardState") this.#committed = RECORDS.hardState.read(reader).committed;
      const { snapshot } = this.#snapshots;
      if (type !== "marker" || snapshot === null) return;
      const { installed } = RECORDS.marker.read(reader);
      this.snapshot = snapshot;
      this.entries = installed ? [] : this.entries.filter(({ index }) => index > snapshot.index);
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.isInvalid = true;
    }
  }

  #addEntry(entry: Entry): void {
    while ((this.entries.at(-1)?.index ?? -1) >= entry.index) this.entries.pop();
    if (entry.index > (this.snapshot?.index ?? 0)) this.entries.push(entry);
  }
}
