/**
 * Acknowledges small appends that need no fsync with one write to a small, reused file.
 *
 * A commit of the store has a fixed cost, and writes small appends twice: to the journal, and later
 * to their logs. Without an fsync, that is most of an append's time. So such appends go to the
 * *intake* (`layout/intake_file.ts`), which survives a killed process:
 *
 * 1. The appends of one microtask turn form a *round*. One write puts them into the current file,
 *    and acknowledges them. Reads find them in memory (`topic_tail.ts`).
 * 2. When the file is full, its entries are *handed over*: the store gets one batch for each topic.
 *    The other file takes the next rounds.
 * 3. Once the store has written those batches, the first file can be overwritten.
 *
 * For example, ten writers append 750 bytes each, to ten topics. Each round is one write of 7.7 KB.
 * After 135 rounds, the store writes 100 KB to each topic's extents, once.
 *
 * Read positions take the same way. If the intake has no room, or an append is large, the append
 * goes to the store, after the topic's earlier entries.
 *
 * ## A full disk
 *
 * The store may reject a batch whose entries are acknowledged. The intake is then *blocked*: it
 * keeps them, and ⛔ no append is accepted until {@link Intake.retire} has succeeded. The same holds
 * after a failed write, and for the files of an earlier process. Those may contain entries that
 * were rejected, or that follow a gap. If new entries took the offsets before them, the next
 * recovery would append them.
 *
 * ## States
 *
 * | state | meaning | next state |
 * | ----- | ------- | ---------- |
 * | `absent` | There are no files. | `paused` when it creates them, `blocked` when it recovers them |
 * | `paused` | The files are being created or retired. Appends go to the store. | `ready` once created, `absent` once removed |
 * | `ready` | One file takes rounds, and the other may be overwritten. | `recycling` when the file is full, `paused` on `retire` |
 * | `recycling` | One file takes rounds. The store is writing the entries of the other. | `ready` when it has, `paused` on `retire` |
 * | `blocked` | No append is accepted. | `absent` if `retire` succeeds, else `synced` |
 * | `synced` | Like `blocked`, but the files survive a power loss. | `absent` if `retire` succeeds |
 *
 * A rejected batch or a failed write leads from `paused`, `ready` and `recycling` to `blocked`.
 *
 * @module
 */

import {
  assert,
  type Clock,
  type DiskFile,
  type Logger,
  type Random,
  type Timer,
} from "../../world/mod.ts";
import {
  type Crc32c,
  DiskFullError,
  type FsyncPolicy,
  type Log,
  type LogStore,
  type RecordBatch,
  RecordBatchBuilder,
} from "../common/mod.ts";
import {
  appendsFrom,
  INTAKE_END_BYTES,
  INTAKE_NAMES,
  INTAKE_OVERHEAD_BYTES_MAX,
  IntakeWriter,
  newIntakeId,
  readIntake,
} from "../layout/mod.ts";
import { isNoSpace } from "../writing/mod.ts";
import type { Topic } from "./topic.ts";

/** The sizes of an intake, in bytes. */
export interface IntakeLimits {
  /** A larger append goes to the store, which writes it only once. */
  readonly appendBytesMax: number;
  /** A file starts at the minimum, and grows with the log. */
  readonly fileBytesMin: number;
  readonly fileBytesMax: number;
  /** The files are created after this many commits, so that a short program needs none. */
  readonly commitsMin: number;
}

/** The default {@link IntakeLimits}. */
export const INTAKE_LIMITS: IntakeLimits = {
  appendBytesMax: 128 << 10,
  fileBytesMin: 64 << 10,
  fileBytesMax: 1 << 20,
  commitsMin: 16,
};

/** A file has at most this share of the store's size, and of the bytes appended since it opened. */
const FILE_SHARE_MAX = 1 / 8;
/**
 * Each creation of the files doubles `commitsMin`, up to this, because a full disk removes them.
 */
const COMMITS_MAX = 4096;
const NO_BYTES = new Uint8Array(0);

/** One call of a caller. */
export interface Append {
  readonly topic: Topic;
  readonly result: PromiseWithResolvers<number>;
  /** The order of the calls. */
  readonly serial: number;
}

/** Dependencies and settings of an {@link Intake}. */
export interface IntakeOptions {
  readonly store: LogStore;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly crc: Crc32c;
  readonly durability: FsyncPolicy;
  readonly limits: IntakeLimits;
  /** Takes back an append whose round could not be written. */
  readonly onReturned: (append: Append, batch: RecordBatch) => void;
}

interface IntakeFile {
  readonly file: DiskFile;
  writer: IntakeWriter;
}

/** See the table at the top of this file. */
type State =
  | { readonly name: "absent" | "paused" | "blocked" | "synced" }
  | { readonly name: "ready"; readonly current: IntakeFile; readonly next: IntakeFile }
  | { readonly name: "recycling"; readonly current: IntakeFile };

const NEXT_STATES: Readonly<Record<State["name"], readonly State["name"][]>> = {
  absent: ["paused", "blocked"],
  paused: ["ready", "absent", "blocked"],
  ready: ["recycling", "paused", "blocked"],
  recycling: ["ready", "paused", "blocked"],
  blocked: ["absent", "synced"],
  synced: ["absent"],
};

/** An append of the current round, and its place in the current file. */
interface Unwritten {
  readonly append: Append;
  readonly firstOffset: number;
  readonly entryCount: number;
  readonly start: number;
  readonly end: number;
}

/** Owns the intake's files. `PendingAppends` and the topics of one `Walrus` call it. */
export class Intake {
  readonly #options: IntakeOptions;
  #state: State = { name: "absent" };
  /** The open files. Those of an earlier process are opened only to sync them. */
  readonly #files: DiskFile[] = [];
  #round: Unwritten[] = [];
  /** The topics with entries or a read position that the store has not written yet. */
  readonly #topics: Set<Topic> = new Set();
  /** The logs that were created or appended to since their last sync. */
  readonly #unsyncedLogs: Set<Log> = new Set();
  #batch = new RecordBatchBuilder();
  /** Resolves when the store has written or rejected all batches so far. */
  #handedOver: Promise<void> = Promise.resolve();
  /** The changes of the files, which run one after another. Never rejects. */
  #changes: Promise<void> = Promise.resolve();
  #commitsMin: number;
  #commitsLeft: number;
  #syncTimer: Timer | null = null;

  constructor(options: IntakeOptions) {
    this.#options = options;
    this.#commitsMin = options.durability === "each" ? Infinity : options.limits.commitsMin;
    this.#commitsLeft = this.#commitsMin;
  }

  /** Whether no append may be accepted. */
  get isBlocked(): boolean {
    return this.#state.name === "blocked" || this.isSynced;
  }

  /** Whether it is blocked, and its entries survive a power loss. */
  get isSynced(): boolean {
    return this.#state.name === "synced";
  }

  /** Loads the files of an earlier process, and is then blocked. @throws {DiskError} */
  async recover(topicOf: (logName: string) => Topic): Promise<void> {
    const { crc, logger, store } = this.#options;
    const found = await readIntake(store.disk, { crc, id: store.intakeId });
    if (found === null) return;
    for (const torn of found.torn) logger.log("warn", "truncated a torn tail", torn);
    for (const file of found.stale) {
      logger.log("warn", "discarded a file of another log, or of another state of this one", {
        file,
      });
    }
    this.#become({ name: "blocked" });
    for (const [name, log] of found.logs) {
      const topic = topicOf(name);
      for (const { bytes, entryCount, firstOffset } of appendsFrom(log, topic.endOffset)) {
        topic.addToTail(bytes, { firstOffset, start: 0, end: bytes.length });
        topic.onCommitted(firstOffset + entryCount);
      }
      if (log.readOffset > 0) await topic.restorePosition(log.readOffset);
      this.#topics.add(topic);
    }
  }

  /**
   * Call this when the store has written an append or a read position that came past the intake.
   */
  onBypassed(): void {
    if (--this.#commitsLeft === 0) void this.#change(() => this.#create());
  }

  /** Call this when a log is created or gets an append, so that {@link sync} covers it. */
  onLogChanged(log: Log): void {
    this.#unsyncedLogs.add(log);
  }

  /** Returns whether a record of this size can be added now. It may switch to the other file. */
  makeRoom(lengthBytes: number): boolean {
    const state = this.#state;
    const { limits, store } = this.#options;
    if (!("current" in state) || lengthBytes > limits.appendBytesMax || store.failure !== null) {
      return false;
    }
    if (hasRoom(state.current, lengthBytes)) return true;
    if (state.name === "recycling") return false;
    this.#handOverAll();
    if (this.isBlocked) return false;
    this.#restart(state.next);
    this.#become({ name: "recycling", current: state.next });
    void this.#change(() => this.#recycle(state.current));
    return hasRoom(state.next, lengthBytes);
  }

  /** Adds an append after {@link makeRoom}. ⛔ None of its topic may be in flight in the store. */
  add(append: Append, { bytes, entryCount }: RecordBatch): void {
    const { writer } = this.#current;
    const { topic } = append;
    const firstOffset = topic.endOffset;
    topic.unwrittenCount += entryCount;
    writer.add(topic.log.name, firstOffset, bytes);
    const { end } = writer;
    if (this.#round.push({ append, firstOffset, entryCount, start: end - bytes.length, end }) > 1) {
      return;
    }
    // A loop of appends would otherwise block all timers.
    const { clock } = this.#options;
    if (clock.scheduler.isTurnOver) clock.soon(this.#writeRound);
    else void Promise.resolve().then(this.#writeRound);
  }

  /** Writes a read position, if it can. Returns whether the position survives a killed process. */
  maybePutPosition(topic: Topic, offset: number): boolean {
    if (!this.makeRoom(0)) return false;
    this.#current.writer.add(topic.log.name, offset, NO_BYTES);
    if (!this.#write()) return false;
    topic.isPositionInIntake = true;
    this.#topics.add(topic);
    return true;
  }

  /** Passes a topic's entries and its read position to the store, unless it is blocked. */
  handOver(topic: Topic): void {
    if (topic.unwrittenCount > 0) this.#writeRound();
    if (!this.isBlocked) this.#send(topic);
  }

  /** Makes all entries and read positions durable, also those of the store. */
  async sync(): Promise<void> {
    this.#handOverAll();
    const syncing = this.#syncStore();
    await Promise.allSettled([syncing, this.#handedOver]);
    if (!this.isBlocked) return await syncing;
    await this.retire();
    await this.#syncStore();
  }

  /**
   * Moves everything to the store, and removes the files. If the disk is too full for that, it
   * syncs them instead, and is blocked. Never rejects.
   */
  retire(): Promise<void> {
    return this.#change(() => this.#retire());
  }

  /** Retires the intake for good. If that succeeds, earlier releases can open the store again. */
  async close(): Promise<void> {
    const { store } = this.#options;
    this.#commitsMin = Infinity;
    await this.retire();
    this.#syncTimer?.cancel();
    if (this.#state.name === "absent") await this.#change(() => store.setIntakeId(undefined));
  }

  /** The file that takes the rounds. */
  get #current(): IntakeFile {
    assert("current" in this.#state, "a round is written only while the intake takes records");
    return this.#state.current;
  }

  #become(state: State): void {
    assert(
      NEXT_STATES[this.#state.name].includes(state.name),
      "the intake follows its transitions",
    );
    this.#state = state;
  }

  readonly #writeRound = (): void => {
    if (this.#round.length > 0) this.#write();
  };

  /** Writes the round, and settles its appends. Returns whether it has succeeded. */
  #write(): boolean {
    const { clock, durability, onReturned, store } = this.#options;
    const { file, writer } = this.#current;
    const round = this.#round;
    this.#round = [];
    const at = writer.finishRound();
    const buffer = writer.bytes;
    const length = writer.end + INTAKE_END_BYTES - at;
    try {
      if (store.failure !== null) throw store.failure;
      store.disk.writeNow({ file, fileOffset: at, buffer, bufferOffset: at, length });
    } catch (error) {
      this.#block(error);
      for (const { append, end, entryCount, start } of round) {
        append.topic.unwrittenCount = 0;
        onReturned(append, { bytes: buffer.slice(start, end), count: entryCount, entryCount });
      }
      return false;
    }
    for (const unwritten of round) {
      const { append: { result, topic }, entryCount, firstOffset } = unwritten;
      topic.unwrittenCount -= entryCount;
      topic.addToTail(buffer, unwritten);
      this.#topics.add(topic);
      topic.onCommitted(firstOffset + entryCount);
      result.resolve(firstOffset);
    }
    if (typeof durability === "object") this.#syncTimer ??= clock.after(durability.ms, this.#onDue);
    return true;
  }

  readonly #onDue = (): void => {
    this.#syncTimer = null;
    this.sync().catch(() => {}); // The next append reports a failed store.
  };

  #handOverAll(): void {
    this.#writeRound();
    for (const topic of this.#topics) this.handOver(topic);
  }

  /** ⛔ The entries and the position are one batch, so that the position never gets there first. */
  #send(topic: Topic): void {
    const { log, tail } = topic;
    const hasPosition = topic.isPositionInIntake;
    const { endOffset } = tail;
    if (endOffset <= log.endOffset && !hasPosition) return;
    const batch = this.#batch;
    batch.clear();
    if (tail.has(log.endOffset)) tail.copy(log.endOffset, batch, Infinity);
    if (hasPosition) topic.addPositionTo(batch);
    topic.isPositionInIntake = false;
    const written = Promise.withResolvers<void>();
    const { endPosition } = log;
    // ⛔ Drop the entries within the commit. It may include a large append, and the next round can
    // follow that one before a promise's callback runs. The tail would then have a gap.
    const resolve = () => {
      topic.dropTailBefore(endOffset);
      written.resolve();
    };
    topic.appendFor({ resolve, reject: written.reject }, batch);
    const outcome = written.promise.then(() => {
      if (topic.tail.isEmpty && !topic.isPositionInIntake) this.#topics.delete(topic);
    }, (error) => {
      topic.isPositionInIntake ||= hasPosition;
      this.#topics.add(topic);
      this.#block(error);
    });
    // The store reports even an immediate rejection only later.
    if (log.endPosition === endPosition) this.#block(null);
    this.#handedOver = Promise.all([this.#handedOver, outcome]).then(() => {});
  }

  #block(error: unknown): void {
    const isFull = error === null || error instanceof DiskFullError || isNoSpace(error);
    if (!isFull) this.#options.store.fail(error);
    this.#writeRound();
    if (!this.isBlocked) this.#become({ name: "blocked" });
  }

  #change(work: () => Promise<void>): Promise<void> {
    this.#changes = this.#changes.then(work).catch((error) => {
      if (!(error instanceof DiskFullError) && !isNoSpace(error)) this.#options.store.fail(error);
    });
    return this.#changes;
  }

  async #create(): Promise<void> {
    if (this.#state.name !== "absent" || this.#commitsMin === Infinity) return;
    const { crc, limits: { fileBytesMin }, random, store } = this.#options;
    this.#commitsMin = Math.max(this.#commitsMin, Math.min(2 * this.#commitsMin, COMMITS_MAX));
    const id = newIntakeId(random);
    const created: IntakeFile[] = [];
    this.#become({ name: "paused" });
    try {
      for (const name of INTAKE_NAMES) {
        const file = await store.disk.open(name, { create: true });
        this.#files.push(file);
        await this.#allocate(file, fileBytesMin);
        created.push({ file, writer: new IntakeWriter(fileBytesMin, { crc, id }) });
      }
      // ⛔ Record the id before the first round, because recovery ignores the files without it. But
      // record it after their creation. A snapshot that has the id then has the files too, and its
      // restore replaces their later content.
      await store.setIntakeId(id);
    } catch (error) {
      await this.#remove();
      throw error;
    }
    this.#restart(created[0]!);
    this.#become({ name: "ready", current: created[0]!, next: created[1]! });
  }

  /** Makes a file the next one, once the store has written its entries. */
  async #recycle(used: IntakeFile): Promise<void> {
    const { crc, limits, store } = this.#options;
    await this.#handedOver;
    if (this.#state.name !== "recycling") return;
    const { length } = used.writer.bytes;
    const sizeBytes = Math.min(4 * length, limits.fileBytesMax);
    const mayGrow = length < sizeBytes &&
      sizeBytes <= FILE_SHARE_MAX * Math.min(store.appendedBytes, store.stats.fileBytes);
    try {
      if (mayGrow) await this.#allocate(used.file, sizeBytes);
      if (mayGrow) used.writer = new IntakeWriter(sizeBytes, { crc, id: store.intakeId! });
    } catch (error) {
      return this.#block(error);
    }
    if (!this.isBlocked) this.#become({ name: "ready", current: this.#current, next: used });
  }

  async #allocate(file: DiskFile, sizeBytes: number): Promise<void> {
    const { disk } = this.#options.store;
    await disk.allocate(file, sizeBytes);
    // `writeNow` needs an unsynced write before it.
    const buffer = new Uint8Array(1);
    await disk.writeCached({ file, fileOffset: sizeBytes - 1, buffer, bufferOffset: 0, length: 1 });
  }

  #restart({ writer }: IntakeFile): void {
    writer.restart(this.#options.random.nextU32());
  }

  async #retire(): Promise<void> {
    const { disk, failure } = this.#options.store;
    this.#writeRound();
    if ("current" in this.#state) this.#become({ name: "paused" });
    if (this.#state.name === "absent" || failure !== null) return;
    await this.#handedOver;
    for (const topic of this.#topics) {
      this.#send(topic);
      if (topic.tail.isEmpty) this.#topics.delete(topic);
    }
    await this.#handedOver;
    // The files may have been synced, so the store must be too.
    const isMoved = this.#topics.size === 0 &&
      await this.#syncStore().then(() => true, () => false);
    if (isMoved) return await this.#remove();
    this.#block(null);
    if (this.isSynced) return;
    if (this.#files.length === 0) {
      for (const name of INTAKE_NAMES) {
        const file = await disk.open(name, { create: true });
        this.#files.push(file);
      }
    }
    await disk.sync(this.#files);
    this.#become({ name: "synced" });
  }

  async #remove(): Promise<void> {
    const { disk } = this.#options.store;
    for (const file of this.#files.splice(0)) await disk.closeFile(file);
    for (const name of INTAKE_NAMES) await disk.remove(name);
    this.#become({ name: "absent" });
    this.#batch = new RecordBatchBuilder();
    this.#commitsLeft = this.#commitsMin;
  }

  async #syncStore(): Promise<void> {
    const { failure } = this.#options.store;
    if (failure !== null) throw failure;
    await Promise.all([...this.#unsyncedLogs].map(async (log) => {
      const { endPosition } = log;
      await log.sync();
      const isUnchanged = log.endPosition === endPosition && log.durablePosition === endPosition;
      if (isUnchanged) this.#unsyncedLogs.delete(log);
    }));
  }
}

function hasRoom({ writer }: IntakeFile, lengthBytes: number): boolean {
  return writer.end + INTAKE_OVERHEAD_BYTES_MAX + lengthBytes <= writer.bytes.length;
}
