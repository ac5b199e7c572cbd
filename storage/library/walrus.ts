/**
 * The storage engine as a library: topics of entries, with read positions that survive restarts.
 *
 * @module
 */

import { resolve } from "node:path";
import { type Clock, type Disk, untilReturned } from "../../world/mod.ts";
import { bootId, LineLogger, RealClock, RealRandom, stderrSink } from "../../world/real/mod.ts";
import {
  crc32cByTables,
  type FsyncPolicy,
  LogClosedError,
  type LogStore,
  OutOfRangeError,
  RecordBatchBuilder,
  UnusableDirectoryError,
} from "../common/mod.ts";
import { openDisk } from "../disk/mod.ts";
import { type LogStoreOptions, type LogStoreWorld, openLogStore } from "../open_log_store.ts";
import { requireLibraryDirectory } from "./directory_owner.ts";
import { encodePayload, type Payload, type StoredEntry } from "./entry.ts";
import { Intake, INTAKE_LIMITS, type IntakeLimits, type IntakeOptions } from "./intake.ts";
import { directoryNameOf } from "./namespace.ts";
import { PendingAppends } from "./pending_appends.ts";
import { SIGNATURES } from "./signatures.ts";
import { logNameOf, Topic, type TopicHost, topicNameOf } from "./topic.ts";

/** The default `maxBytes` of `batchReadForTopic` and `readFrom`. */
const READ_BYTES = 1 << 20;
/** The default `maxMessages` of `batches`. */
const BATCH_ENTRIES = 500;
/** Period of the timer that keeps the process alive while a loop waits, in milliseconds. */
const KEEP_ALIVE_MS = 3_600_000;
/** Maximum size of the append buffer that is retained, in bytes. */
const REUSED_BATCH_BYTES_MAX = 4 * 1024 * 1024;
/** Minimum size of a load that is pipelined. Each half must reach the store's `cycleBytesMin`. */
const PIPELINED_BYTES_MIN = 2 << 20;
/** Number of bytes consumed from a topic between trims. */
const TRIM_EVERY_BYTES = 4 << 20;
/** A topic of this size is worth a read of its position, to look for consumed entries. */
const LARGE_TOPIC_BYTES_MIN = 1 << 20;
/** Space reserved for read position updates, so that reads can still free space on a full disk. */
const RESERVE_BYTES = 4 << 20;
/** Size of the first data file. */
const FIRST_FILE_BYTES = 1 << 20;
/** Without an fsync, a write for each topic costs less than a second copy of its batch. */
const UNSYNCED_LIMITS = { extentWriteBytesMin: 32 << 10 } as const;

/** Options of `Walrus.open`. */
export interface WalrusOptions {
  /** The data directory. Default: `./walrus-data`. */
  dataDir?: string;
  /**
   * Opens an isolated log in a subdirectory of `dataDir`. Any text of 1 to 80 bytes in UTF-8 is
   * valid. Each namespace has its own topics, read positions and lock. Omit the option to open the
   * log in `dataDir` itself.
   */
  namespace?: string;
  /**
   * How often reads store a topic's read position on disk, in entries. With 1, the default, the
   * position is stored before an entry is returned, so no entry is returned twice. With 100, reads
   * are faster, but up to 100 entries are returned again after a crash.
   */
  persistEvery?: number;
  /**
   * Controls when an append resolves. `each` (the default): after an fsync, so that it survives a
   * power failure. `{ ms }`: after the write, with an fsync at that interval. `none`: after the
   * write.
   */
  fsync?: FsyncPolicy;
  /** Use the runtime's file I/O even if io_uring or the native shim is available. */
  disableUring?: boolean;
  /** Receives each warning as a line of text. Default: write to stderr. */
  log?: (line: string) => void;
}

/**
 * A write-ahead log with many topics in one directory. Only one process can use the directory at a
 * time.
 *
 * Concurrent appends share one fsync. Each topic has one durable read position, which `commit`,
 * `readNext` and `batchReadForTopic` advance. The space before that position is freed. Reads by
 * offset (`readFrom`, `entries`, `batches`) do not advance it.
 *
 * An argument of the wrong type, an unknown option or a surplus argument causes a `TypeError`.
 *
 * ⚠ In a Worker, await `close()` before calling `terminate()`. With native I/O, a running commit
 * outlives the Worker and accesses memory and descriptors that may have been reused, which usually
 * crashes the process. `disableUring` avoids this problem.
 *
 * @example
 * ```ts
 * import { Walrus } from "@walrus/walrus";
 * import assert from "node:assert/strict";
 *
 * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
 * await walrus.appendForTopic("orders", new TextEncoder().encode("first"));
 * const entry = await walrus.readNext("orders", { checkpoint: true });
 * assert.equal(new TextDecoder().decode(entry!), "first");
 * assert.equal(await walrus.readNext("orders", { checkpoint: true }), null);
 * ```
 */
export class Walrus implements AsyncDisposable {
  readonly #clock: Clock;
  readonly #disk: Disk;
  readonly #store: LogStore;
  readonly #host: TopicHost;
  readonly #intake: Intake;
  readonly #appends: PendingAppends;
  readonly #topics = new Map<string, Topic>();
  /** Encodes all appends, because the log copies a batch at once. */
  #batch = new RecordBatchBuilder();
  #closing: Promise<void> | null = null;

  private constructor(
    store: LogStore,
    deps: Omit<IntakeOptions, "onReturned" | "store"> & {
      disk: Disk;
      host: Omit<TopicHost, "intake" | "trimAll">;
    },
  ) {
    if (deps?.host === undefined) throw SIGNATURES.open.error("the constructor is private");
    const { clock, disk, host, durability } = deps;
    // Pipelining would double the number of syncs.
    const pipelinedBytesMin = durability === "each" ? Infinity : PIPELINED_BYTES_MIN;
    const intake = new Intake({
      ...deps,
      store,
      onReturned: (append, batch) => this.#appends.holdForSpace(append, batch),
    });
    this.#intake = intake;
    this.#appends = new PendingAppends({
      clock,
      intake,
      store,
      pipelinedBytesMin,
      freeSpace: () => this.#freeSpace(),
    });
    this.#clock = clock;
    this.#disk = disk;
    this.#store = store;
    this.#host = { ...host, intake, trimAll: () => this.#trimAll().then(() => intake.retire()) };
    for (const log of store.list()) this.#topics.set(topicNameOf(log), new Topic(log, this.#host));
  }

  /**
   * Opens a data directory, and creates it if necessary.
   *
   * By default, appends resolve after an fsync (`fsync: "each"`). The Rust library with the same
   * interface syncs every 200 ms instead; use `fsync: { ms: 200 }` for that behavior.
   *
   * @param options The directory, durability mode and other settings. All are optional.
   * @throws {DiskError} `Locked` if this or another process has the directory open. `Denied` if it
   * is not writable.
   * @throws {ForeignDirectoryError} The directory belongs to a node, a new log would overwrite
   * another program's file, or the checkpoints are corrupt or have a newer format.
   * @throws {CorruptionError} The journal is corrupt. `walrus verify` reports what is still
   * readable.
   * @throws {UnstableDiskError} The disk returns different data on each read.
   * @throws {RangeError} An option has an invalid value.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   *
   * const walrus = await Walrus.open({
   *   dataDir: await Deno.makeTempDir(),
   *   persistEvery: 100,
   *   fsync: { ms: 200 },
   * });
   * await walrus.close();
   * ```
   */
  static async open(options: WalrusOptions = {}): Promise<Walrus> {
    SIGNATURES.open.validate(arguments);
    checkOptions(options);
    // Otherwise all tenants whose key is missing would share one log.
    if ("namespace" in options && options.namespace === undefined) {
      throw SIGNATURES.open.error("options.namespace must be a string or omitted, not undefined");
    }
    const { dataDir = "./walrus-data", disableUring = false, log = stderrSink() } = options;
    const { namespace } = options;
    const prefersPageCache = options.fsync === "none";
    // Make the path absolute at once, because the program may change its working directory.
    const directory = resolve(dataDir, namespace === undefined ? "" : directoryNameOf(namespace));
    await requireLibraryDirectory(directory);
    const disk = await openDisk({
      directory,
      disableNativeIo: disableUring,
      prefersPageCache,
    });
    const clock = new RealClock();
    const logger = new LineLogger({ threshold: "warn", sink: log, clock });
    const world = { disk, clock, random: new RealRandom(), logger, crc: disk.crc32c };
    return await Walrus.openIn(world, { ...options, bootId: bootId() });
  }

  /**
   * Opens a `Walrus` in an injected environment, and takes ownership of its disk.
   *
   * @internal
   */
  static async openIn(
    world: Required<Omit<LogStoreWorld, "crc">> & LogStoreWorld,
    options: WalrusOptions & LogStoreOptions & {
      trimEveryBytes?: number;
      intakeLimits?: IntakeLimits;
    } = {},
  ): Promise<Walrus> {
    const { fsync: durability = "each", persistEvery = 1, bootId = "", limits } = options;
    const { intakeLimits = INTAKE_LIMITS, trimEveryBytes = TRIM_EVERY_BYTES } = options;
    const { clock, crc = crc32cByTables, disk, logger, random } = world;
    try {
      const mayUseReserve = (_log: string, isControl: boolean) => isControl;
      const store = await openLogStore(world, {
        durability,
        bootId,
        // Custom limits are used for tiny test stores, which are too small for reserved space.
        ...(limits === undefined
          ? {
            limits: {
              smallStartBytes: FIRST_FILE_BYTES,
              ...durability !== "each" && UNSYNCED_LIMITS,
            },
            reserve: { bytes: RESERVE_BYTES, growsWithStore: true, mayUseReserve },
          }
          : { limits }),
      });
      const hasReserve = limits === undefined;
      const host = {
        hasReserve,
        logger,
        persistEvery,
        trimEveryBytes,
        trimsLazily: durability === "none",
        ahead: new Map(),
      };
      const deps = { clock, crc, disk, durability, host, limits: intakeLimits, logger, random };
      const walrus = new Walrus(store, deps);
      await walrus.#recoverIntake();
      // The last process has not trimmed its topics at its end.
      if (!store.recovery.clean) await walrus.#trim(isLarge);
      await store.returnSpace();
      return walrus;
    } catch (error) {
      await disk.close();
      UnusableDirectoryError.of(error)?.adviseForLibrary(error as Error);
      throw error;
    }
  }

  /**
   * Resolves when the store has failed, for example after a failed sync or when its directory was
   * deleted.
   */
  get failed(): Promise<Error> {
    return this.#store.failed;
  }

  /**
   * Appends one entry. The first append creates the topic. The bytes are copied before the call
   * returns.
   *
   * @param topic Up to 598 bytes of UTF-8.
   * @param payload The entry. A string is stored as UTF-8, and an object as JSON.
   * @returns The entry's offset, once the entry meets the `fsync` setting.
   * @throws {IllFormedTextError} The topic or payload contains an unpaired surrogate.
   * @throws {DiskFullError} No data was lost. Retry when there is free space.
   * @throws {StoreFailedError} An earlier fsync failed. Close and reopen the `Walrus`.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * const appends = ["a", "b"].map((text) => walrus.appendForTopic("log", text));
   * const offsets = await Promise.all(appends);
   * assert.deepEqual(offsets, [0, 1]);
   * ```
   */
  appendForTopic(topic: string, payload: Payload): Promise<number> {
    // The generic validation would slow down a small append by about 7%.
    const isValid = arguments.length === 2 && typeof topic === "string";
    const typeError = isValid ? null : SIGNATURES.appendForTopic.errorOf(arguments);
    if (typeError !== null) return Promise.reject(typeError);
    return this.#append(topic, [payload]);
  }

  /**
   * Appends the entries atomically. Their total size, plus 4 bytes per entry, must not exceed 256
   * MiB.
   *
   * @param topic Up to 598 bytes of UTF-8.
   * @param payloads The entries, in order.
   * @returns The first entry's offset.
   * @throws {TooLargeError} The batch exceeds the limit.
   * @throws {IllFormedTextError}
   * @throws {DiskFullError}
   * @throws {StoreFailedError}
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two", "three"]);
   * assert.equal(walrus.topicEntryCount("log"), 3);
   * ```
   */
  batchAppendForTopic(
    topic: string,
    payloads: readonly Payload[],
  ): Promise<number> {
    const typeError = SIGNATURES.batchAppendForTopic.errorOf(arguments);
    if (typeError !== null) return Promise.reject(typeError);
    return this.#append(topic, payloads);
  }

  #append(topic: string, payloads: readonly Payload[]): Promise<number> {
    const batch = this.#batch;
    try {
      for (const payload of payloads) batch.add(encodePayload(payload));
      // Look up the topic only after validation, so that an invalid append does not create it.
      return this.#appends.append(this.#topic(topic), batch);
    } catch (error) {
      return Promise.reject(error);
    } finally {
      if (batch.capacityBytes > REUSED_BATCH_BYTES_MAX) this.#batch = new RecordBatchBuilder();
      else batch.clear();
    }
  }

  async #recoverIntake(): Promise<void> {
    try {
      await this.#intake.recover((name) => this.#topic(topicNameOf({ name })));
      await this.#intake.retire();
      if (this.#store.failure !== null) throw this.#store.failure;
    } catch (error) {
      await this.#store.close().catch(() => {});
      throw error;
    }
  }

  async #freeSpace(): Promise<void> {
    await this.#trimAll();
    await this.#store.freeJournal();
    await this.#store.restoreReserve();
    await this.#intake.retire();
  }

  /**
   * Frees all consumed space. Routine trims skip unsynced entries, idle topics and amounts below
   * their threshold, and any of those could keep the disk full. Never rejects.
   */
  async #trimAll(): Promise<void> {
    await this.#trySync();
    await this.#trim(() => true);
  }

  /** Waits for each log, because a rejected commit leaves the appends of other logs in flight. */
  async #trySync(): Promise<void> {
    await Promise.allSettled(this.#store.list().map((log) => log.sync()));
  }

  async #trim(isWanted: (topic: Topic) => boolean): Promise<void> {
    await Promise.all([...this.#topics.values()].filter(isWanted).map((topic) => topic.trim()));
  }

  /**
   * Returns the next entry of the topic, or `null` if there is none yet.
   *
   * @param topic The topic name. An unknown topic is treated as empty.
   * @param options If `checkpoint` is true, the read position advances past the entry, and is
   * persisted according to `persistEvery`. A crash can then skip an entry that the program hasn't
   * processed. If it is false, the call only peeks.
   * @throws {CorruptionError} The entry is corrupt on disk.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two"]);
   * const text = (entry: Uint8Array | null) => entry && new TextDecoder().decode(entry);
   * assert.equal(text(await walrus.readNext("log", { checkpoint: false })), "one");
   * assert.equal(text(await walrus.readNext("log", { checkpoint: true })), "one");
   * assert.equal(text(await walrus.readNext("log", { checkpoint: true })), "two");
   * ```
   */
  async readNext(
    topic: string,
    options: { checkpoint: boolean },
  ): Promise<Uint8Array | null> {
    SIGNATURES.readNext.validate(arguments);
    const { checkpoint } = options;
    return (await this.#read(topic, { maxBytes: null, checkpoint }))[0] ?? null;
  }

  /**
   * Returns the next entries of the topic, in order. Returns at least one if any exists, even if it
   * exceeds `maxBytes`. It may return fewer entries than would fit, so call it until the result is
   * empty. The entries of one result are views of one buffer, so copy an entry to retain or
   * transfer it alone.
   *
   * @param topic The topic name.
   * @param options `maxBytes`: maximum total size, counting 4 extra bytes per entry (default 1
   * MiB). `checkpoint`: see `readNext`.
   * @throws {CorruptionError}
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two", "three"]);
   * assert.equal((await walrus.batchReadForTopic("log", { maxBytes: 14, checkpoint: true
   * })).length, 2); assert.equal((await walrus.batchReadForTopic("log", { checkpoint: true
   * })).length, 1);
   * ```
   */
  batchReadForTopic(
    topic: string,
    options: { maxBytes?: number; checkpoint: boolean },
  ): Promise<Uint8Array[]> {
    const typeError = SIGNATURES.batchReadForTopic.errorOf(arguments);
    if (typeError !== null) return Promise.reject(typeError);
    const { maxBytes = READ_BYTES, checkpoint } = options;
    return this.#read(topic, { maxBytes, checkpoint });
  }

  /**
   * Returns entries starting at an offset, at least one if any exists. Does not advance the read
   * position.
   *
   * @param topic The topic name.
   * @param offset Offset of the first entry. Entries before the read position may already be
   * deleted.
   * @param options `maxBytes`: see `batchReadForTopic`.
   * @throws {OutOfRangeError} The entry was deleted, or the offset is not a non-negative integer.
   * @throws {CorruptionError}
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two", "three"]);
   * const entries = await walrus.readFrom("log", 1);
   * assert.deepEqual(entries.map(({ offset }) => offset), [1, 2]);
   * ```
   */
  async readFrom(
    topic: string,
    offset: number,
    options: { maxBytes?: number } = {},
  ): Promise<StoredEntry[]> {
    SIGNATURES.readFrom.validate(arguments);
    const { maxBytes = READ_BYTES } = options;
    this.#assertOpen();
    validateOffset(offset);
    return this.#paced(await this.#topics.get(topic)?.readFrom(offset, maxBytes) ?? []);
  }

  /**
   * Iterates over the entries from an offset, then follows new entries until the loop exits, the
   * signal aborts or the log closes. A waiting loop keeps the process alive. Does not advance the
   * read position: see {@link commit}.
   *
   * @param topic The topic name. The topic is created if it does not exist.
   * @param options `from`: the first offset (default: the read position). `signal`: stops the
   * iteration.
   * @throws {CorruptionError}
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two"]);
   * const stop = new AbortController();
   * const seen: number[] = [];
   * for await (const { offset } of walrus.entries("log", { signal: stop.signal })) {
   *   seen.push(offset);
   *   if (offset === 1) stop.abort();
   * }
   * assert.deepEqual(seen, [0, 1]);
   * ```
   */
  entries(
    topic: string,
    options: { from?: number; signal?: AbortSignal } = {},
  ): AsyncGenerator<StoredEntry, void, undefined> {
    SIGNATURES.entries.validate(arguments);
    const { from, signal } = options;
    const split = (entries: StoredEntry[]) => entries;
    return untilReturned((ending) => this.#follow(topic, { ending, from, signal, split }));
  }

  /**
   * Like {@link entries}, but yields arrays. A batch has at least one entry, and doesn't wait for
   * more. It has up to about 1 MiB, unless one entry is larger. Does not advance the read position.
   *
   * @param topic The topic name. The topic is created if it does not exist.
   * @param options `maxMessages`: the maximum length of a batch (default: 500). `from` and
   * `signal`: see `entries`.
   * @throws {CorruptionError} after all entries before the corrupt one were yielded.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", [{ id: 1 }, { id: 2 }, { id: 3 }]);
   * for await (const batch of walrus.batches("log", { maxMessages: 2 })) {
   *   assert.deepEqual(batch.map((entry) => entry.json()), [{ id: 1 }, { id: 2 }]);
   *   break;
   * }
   * ```
   */
  batches(
    topic: string,
    options: { maxMessages?: number; from?: number; signal?: AbortSignal } = {},
  ): AsyncGenerator<StoredEntry[], void, undefined> {
    SIGNATURES.batches.validate(arguments);
    const { from, maxMessages = BATCH_ENTRIES, signal } = options;
    if (!isPositiveInteger(maxMessages, Number.MAX_SAFE_INTEGER)) {
      throw new RangeError(`Invalid maxMessages ${maxMessages}: expected a positive integer.`);
    }
    const split = (entries: StoredEntry[]) => batchesOf(entries, maxMessages);
    return untilReturned((ending) => this.#follow(topic, { ending, from, signal, split }));
  }

  /** Follows a topic. `split` turns the entries of each read into the values to yield. */
  async *#follow<T>(name: string, options: {
    ending: AbortController;
    from: number | undefined;
    signal: AbortSignal | undefined;
    split: (entries: StoredEntry[]) => Iterable<T>;
  }): AsyncGenerator<T, void, undefined> {
    const { ending, from, signal, split } = options;
    const { scheduler } = this.#clock;
    const topic = this.#topic(name);
    const stop = AbortSignal.any([ending.signal, ...signal ? [signal] : []]);
    const isStopped = () => stop.aborted || this.#closing !== null;
    const wake = () => topic.wake();
    stop.addEventListener("abort", wake);
    try {
      let offset = from ?? await topic.next();
      while (!isStopped()) {
        // Get the promise before reading, so that an entry appended during the read is not missed.
        const { grown } = topic;
        const entries = await this.readFrom(name, offset);
        offset += entries.length;
        for (const value of split(entries)) {
          if (scheduler.isTurnOver) await scheduler.rest();
          if (isStopped()) return;
          yield value;
        }
        if (entries.length > 0) continue;
        // Node.js exits if only promises are pending.
        const keepAlive = this.#clock.after(KEEP_ALIVE_MS, wake);
        await grown;
        keepAlive.cancel();
      }
    } finally {
      stop.removeEventListener("abort", wake);
    }
  }

  /**
   * Marks all entries before `offset` as processed. The read position advances to it, and their
   * space is freed later. The entries are not read, so a commit can skip corrupt ones.
   *
   * Resolves when the position meets the `fsync` setting, regardless of `persistEvery`. The
   * position never moves back.
   *
   * @param topic The topic name. An unknown topic is treated as empty.
   * @param offset The offset of the next entry to read: `nextOffset` of the last processed entry.
   * @throws {OutOfRangeError} The offset is past the topic's end, or not a non-negative integer.
   * @throws {LogClosedError} The log is closed. The entries are read again after the next open.
   * @throws {DiskFullError} The reserved space is used up too. The position is unchanged.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two"]);
   * for await (const entry of walrus.entries("log")) {
   *   assert.equal(entry.text(), "one");
   *   await walrus.commit("log", entry.nextOffset);
   *   break;
   * }
   * assert.equal(await walrus.topicReadOffset("log"), 1);
   * ```
   */
  async commit(topic: string, offset: number): Promise<void> {
    SIGNATURES.commit.validate(arguments);
    this.#assertOpen();
    validateOffset(offset);
    const found = this.#topics.get(topic);
    const endOffset = found?.readableEndOffset ?? 0;
    // ⛔ A position past the end would skip the entries that are appended next.
    if (offset > endOffset) {
      throw new OutOfRangeError(
        `Invalid offset ${offset}: topic ${JSON.stringify(topic)} ends at ${endOffset}. ` +
          "Commit the nextOffset of the last processed entry.",
      );
    }
    return this.#paced(await found?.commit(offset));
  }

  /**
   * Returns the number of entries ever appended to the topic, including consumed ones. This is also
   * the offset of the next entry.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.appendForTopic("log", "one");
   * assert.equal(walrus.topicEntryCount("log"), 1);
   * assert.equal(walrus.topicEntryCount("nothing"), 0);
   * ```
   */
  topicEntryCount(topic: string): number {
    SIGNATURES.topicEntryCount.validate(arguments);
    return this.#topics.get(topic)?.nextOffset ?? 0;
  }

  /**
   * Returns the {@link topicEntryCount} of every topic.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.appendForTopic("log", "one");
   * assert.deepEqual([...walrus.topicEntryCounts()], [["log", 1]]);
   * ```
   */
  topicEntryCounts(): Map<string, number> {
    return new Map([...this.#topics].map(([name, { nextOffset }]) => [name, nextOffset]));
  }

  /**
   * Returns the number of payload bytes that the topic still stores.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.appendForTopic("log", "four");
   * assert.equal(walrus.topicSize("log"), 4);
   * ```
   */
  topicSize(topic: string): number {
    SIGNATURES.topicSize.validate(arguments);
    return this.#topics.get(topic)?.payloadBytes ?? 0;
  }

  /**
   * Returns the offset of the entry that `readNext` will return next.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two"]);
   * await walrus.readNext("log", { checkpoint: true });
   * assert.equal(await walrus.topicReadOffset("log"), 1);
   * ```
   */
  async topicReadOffset(topic: string): Promise<number> {
    SIGNATURES.topicReadOffset.validate(arguments);
    return await this.#topics.get(topic)?.next() ?? 0;
  }

  /** Makes all previous appends durable, regardless of the `fsync` setting. */
  async sync(): Promise<void> {
    this.#assertOpen();
    const sync = () => this.#intake.sync();
    this.#appends.release();
    // An earlier append may be held already, or only when its commit fails. It then misses the
    // first sync, even if it is back in the store when that sync ends.
    const { retries } = this.#appends;
    const wasHeld = () => this.#appends.retrying !== null || this.#appends.retries > retries;
    await sync().catch((error) => {
      if (!wasHeld()) throw error;
    });
    if (wasHeld()) {
      await this.#appends.retrying;
      await sync();
    }
    this.#appends.flush();
  }

  /**
   * Makes appends and read positions durable, frees consumed space, and unlocks the directory.
   * @throws {StoreFailedError | DiskError} The disk failed. Unsynced entries may be lost.
   */
  close(): Promise<void> {
    return this.#closing ??= this.#close();
  }

  /** Calls {@link close}. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #close(): Promise<void> {
    for (const topic of this.#topics.values()) topic.wake();
    try {
      if (this.#store.failure === null) {
        await Promise.all([...this.#topics.values()].map((topic) => topic.settle()));
      }
    } finally {
      // The sync ends the first attempt of each append. The store must stay open for the second.
      this.#appends.release();
      await this.#intake.retire();
      await this.#trySync();
      await this.#appends.retrying;
      if (this.#intake.isBlocked) await this.#freeSpace();
      await this.#intake.close();
      // After a clean shutdown, an unused topic has consumed entries only if that trim has failed.
      const { clean } = this.#store.recovery;
      await this.#trim((topic) => !clean || topic.hasReadPosition || isLarge(topic));
      await this.#store.returnSpace();
      await this.#store.close().finally(() => this.#disk.close());
      this.#appends.flush();
    }
    // Report a background sync failure that no caller has observed yet.
    if (this.#store.failure !== null) throw this.#store.failure;
  }

  async #read(
    topic: string,
    options: { maxBytes: number | null; checkpoint: boolean },
  ): Promise<Uint8Array[]> {
    this.#assertOpen();
    return this.#paced(await this.#topics.get(topic)?.read(options) ?? []);
  }

  /**
   * Delays a result until the event loop's next turn, if this turn has used up its time. Reads from
   * the page cache and commits without a sync end in a microtask. A loop of them would otherwise
   * block all timers and sockets, and the periodic fsync.
   */
  #paced<T>(result: T): T | Promise<T> {
    const { scheduler } = this.#clock;
    return scheduler.isTurnOver ? scheduler.rest().then(() => result) : result;
  }

  #topic(name: string): Topic {
    this.#assertOpen();
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      topic = new Topic(this.#store.create(logNameOf(name)), this.#host);
      this.#topics.set(name, topic);
      this.#intake.onLogChanged(topic.log);
    }
    return topic;
  }

  #assertOpen(): void {
    if (this.#closing !== null) throw new LogClosedError("This Walrus instance is closed.");
  }
}

/** Maximum sync interval in milliseconds, which is the maximum delay of a timer. */
const FSYNC_MS_MAX = 2 ** 31 - 1;

/** Validates the options, so that a typo cannot silently disable fsync. @throws {RangeError} */
function checkOptions({ dataDir, fsync = "each", persistEvery = 1 }: WalrusOptions): void {
  if (dataDir === "" || dataDir?.isWellFormed() === false) {
    throw new RangeError(`Invalid dataDir ${JSON.stringify(dataDir)}: expected a directory path.`);
  }
  if (!isPositiveInteger(persistEvery, Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`Invalid persistEvery ${persistEvery}: expected a positive integer.`);
  }
  if (fsync !== "each" && fsync !== "none" && !isPositiveInteger(fsync?.ms, FSYNC_MS_MAX)) {
    throw new RangeError(
      `Invalid fsync ${JSON.stringify(fsync)}: ` +
        `expected "each", "none" or { ms } with an integer from 1 to ${FSYNC_MS_MAX}.`,
    );
  }
}

function isLarge({ log }: Topic): boolean {
  return log.payloadBytes >= LARGE_TOPIC_BYTES_MIN;
}

function validateOffset(offset: number): void {
  if (!Number.isSafeInteger(offset) || offset < 0) {
    throw new OutOfRangeError(`Invalid offset ${offset}: expected a non-negative integer.`);
  }
}

/** Splits the entries into batches of at most `lengthMax`. */
function* batchesOf(entries: StoredEntry[], lengthMax: number): Iterable<StoredEntry[]> {
  for (let at = 0; at < entries.length; at += lengthMax) yield entries.slice(at, at + lengthMax);
}

function isPositiveInteger(value: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= 1 && value <= max;
}
