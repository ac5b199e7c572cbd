/**
 * The storage engine as a library: topics of entries, with read positions that survive restarts.
 *
 * @module
 */

import { type Disk, untilReturned } from "../../world/mod.ts";
import { bootId, ConsoleLogger, RealClock, RealRandom, stderrSink } from "../../world/real/mod.ts";
import {
  DiskFullError,
  type Durability,
  LogClosedError,
  type LogStore,
  OutOfRangeError,
  payloadBytes,
  RecordBatchBuilder,
} from "../common/mod.ts";
import { openDisk } from "../disk/mod.ts";
import { type LogStoreOptions, type LogStoreWorld, openLogStore } from "../open_log_store.ts";
import { logNameOf, Topic, type TopicEntry, type TopicHost, topicNameOf } from "./topic.ts";

/** The default `maxBytes` of `batchReadForTopic` and `readFrom`. */
const READ_BYTES = 1 << 20;
/** So much is read from a topic before its space is freed. */
const TRIM_EVERY_BYTES = 4 << 20;
/** Space that only reads may use on a full disk. They free space, and so make room. */
const RESERVE_BYTES = 4 << 20;

/** Options of `Walrus.open`. */
export interface WalrusOptions {
  /** The directory of the files. Default: `./walrus-data`. */
  dataDir?: string;
  /**
   * The read position is stored each time that so many entries were read. With 1, the default, it is durable before an
   * entry is returned, so none is returned twice. With more, a crash repeats up to so many entries.
   */
  persistEvery?: number;
  /**
   * When an append resolves. `each` (the default): after a sync that covers it, so that it survives a power
   * failure. Otherwise after the write, with a sync every so many milliseconds, or none.
   */
  fsync?: Durability;
  /** Use plain file calls, even if io_uring is available. */
  disableUring?: boolean;
  /** Gets warnings as lines of text. Default: stderr. */
  log?: (line: string) => void;
}

/**
 * A write-ahead log with many topics in one directory. Only one process at a time can use it.
 *
 * All appends that wait share one sync. Each topic has one durable read position, which `readNext` and
 * `batchReadForTopic` move. The space before it is freed. Reads from an offset (`readFrom`, `entries`) don't
 * move it.
 *
 * ⚠ In a Worker, call `close()` and wait for it before the Worker is ended (`terminate()`). With io_uring a
 * commit in flight continues without the Worker, on memory and descriptors that may be in other use by then. That
 * usually ends the whole process. `disableUring` does not have this problem.
 *
 * @example
 * ```ts
 * import { Walrus } from "@walrus/walrus";
 * import assert from "node:assert/strict";
 *
 * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
 * await walrus.appendForTopic("orders", new TextEncoder().encode("first"));
 * const entry = await walrus.readNext("orders");
 * assert.equal(new TextDecoder().decode(entry!), "first");
 * assert.equal(await walrus.readNext("orders"), null);
 * ```
 */
export class Walrus implements AsyncDisposable {
  readonly #disk: Disk;
  readonly #store: LogStore;
  readonly #host: TopicHost;
  readonly #topics = new Map<string, Topic>();
  #closing: Promise<void> | null = null;

  private constructor(disk: Disk, store: LogStore, host: TopicHost) {
    this.#disk = disk;
    this.#store = store;
    this.#host = host;
    for (const log of store.list()) this.#topics.set(topicNameOf(log), new Topic(log, host));
  }

  /**
   * Opens the topics of a directory.
   *
   * By default appends resolve after a sync (`fsync: "each"`). The Rust library with the same interface syncs
   * every 200 ms instead; `fsync: { ms: 200 }` does the same here.
   *
   * @param options The directory, the durability and more. All of them have defaults.
   * @throws {DiskError} `Locked`: another process uses the directory, or this one has it open already. `Denied`:
   * it can't be written.
   * @throws {ForeignDirectoryError} Its checkpoints are damaged, another program's, or of a newer format.
   * @throws {CorruptionError} Its journal is corrupt. `walrus verify` shows what is readable up to the damage.
   * @throws {UnstableDiskError} The disk gives different bytes each time it is read.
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
    checkOptions(options);
    if (!("Deno" in globalThis)) {
      throw new Error(
        "Walrus.open() needs Deno, whose file calls it uses. On Node, use the client: @walrus/walrus/client.",
      );
    }
    const { dataDir = "./walrus-data", disableUring = false, log = stderrSink() } = options;
    const disk = await openDisk({ directory: dataDir, disableUring });
    const clock = new RealClock();
    const logger = new ConsoleLogger({ threshold: "warn", sink: log, clock });
    const world = { disk, clock, random: new RealRandom(), logger, crc: disk.crc32c };
    return await Walrus.openIn(world, { ...options, bootId: bootId() });
  }

  /**
   * Opens it in a given world. It owns the disk from then on.
   *
   * @internal
   */
  static async openIn(
    world: Required<Omit<LogStoreWorld, "crc">> & LogStoreWorld,
    options: WalrusOptions & LogStoreOptions & { trimEveryBytes?: number } = {},
  ): Promise<Walrus> {
    const { fsync: durability = "each", persistEvery = 1, bootId = "", limits } = options;
    const { trimEveryBytes = TRIM_EVERY_BYTES } = options;
    const { disk, logger } = world;
    try {
      const mayUseReserve = (_log: string, isControl: boolean) => isControl;
      const store = await openLogStore(world, {
        durability,
        bootId,
        // Tiny stores, which tests have, have no room for a reserve.
        ...(limits === undefined
          ? { reserve: { bytes: RESERVE_BYTES, mayUseReserve } }
          : { limits }),
      });
      return new Walrus(disk, store, { logger, persistEvery, trimEveryBytes, ahead: new Map() });
    } catch (error) {
      await disk.close();
      throw error;
    }
  }

  /** Resolves when the store has failed, for example after a failed sync or when its directory was deleted. */
  get failed(): Promise<Error> {
    return this.#store.failed;
  }

  /**
   * Appends one entry. The first append creates the topic. The bytes are copied before the call returns.
   *
   * @param topic Up to 598 bytes of UTF-8.
   * @param payload The entry. A string is stored as UTF-8.
   * @returns The entry's offset, when the entry is as durable as `fsync` says.
   * @throws {IllFormedTextError} The topic or the string has half of a surrogate pair in it.
   * @throws {DiskFullError} Nothing was lost. Try again when there is room.
   * @throws {StoreFailedError} A sync failed earlier. Close and open it again.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * const offsets = await Promise.all(["a", "b"].map((text) => walrus.appendForTopic("log", text)));
   * assert.deepEqual(offsets, [0, 1]);
   * ```
   */
  appendForTopic(topic: string, payload: Uint8Array | string): Promise<number> {
    return this.batchAppendForTopic(topic, [payload]);
  }

  /**
   * Appends all entries or none. Their bytes, and 4 more for each entry, can be 256 MiB at most.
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
  async batchAppendForTopic(
    topic: string,
    payloads: readonly (Uint8Array | string)[],
  ): Promise<number> {
    // A text has elements, too: its characters would become entries.
    if (!Array.isArray(payloads)) throw new TypeError("The payloads of a batch are an array.");
    const batch = new RecordBatchBuilder();
    for (const payload of payloads) batch.add(payloadBytes(payload));
    try {
      // The topic comes last: a refused append must not create one.
      return await this.#topic(topic).append(batch);
    } catch (error) {
      // ⛔ Otherwise a disk that is full of what was read a little at a time would stay so.
      if (error instanceof DiskFullError) {
        await Promise.all([...this.#topics.values()].map((other) => other.trim()));
      }
      throw error;
    }
  }

  /**
   * The next entry of the topic, or `null` if there is none yet.
   *
   * @param topic The topic. One that does not exist has no entries.
   * @param options With `checkpoint` (the default) the read position moves past the entry: durably before it is
   * returned, or every so many entries (`persistEvery`). Without it the position stays.
   * @throws {CorruptionError} The entry is damaged on disk.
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
   * assert.equal(text(await walrus.readNext("log")), "one");
   * assert.equal(text(await walrus.readNext("log")), "two");
   * ```
   */
  async readNext(
    topic: string,
    { checkpoint = true }: { checkpoint?: boolean } = {},
  ): Promise<Uint8Array | null> {
    return (await this.#read(topic, { maxBytes: null, checkpoint }))[0] ?? null;
  }

  /**
   * The next entries of the topic, in order: at least one if there is one, even if it exceeds `maxBytes`. There may be more
   * that would fit, so call it until it returns none.
   *
   * @param topic The topic.
   * @param options `maxBytes`: the most bytes, with 4 more for each entry (default 1 MiB).
   * `checkpoint`: see `readNext`.
   * @throws {CorruptionError}
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two", "three"]);
   * assert.equal((await walrus.batchReadForTopic("log", { maxBytes: 14 })).length, 2);
   * assert.equal((await walrus.batchReadForTopic("log")).length, 1);
   * ```
   */
  batchReadForTopic(
    topic: string,
    { maxBytes = READ_BYTES, checkpoint = true }: { maxBytes?: number; checkpoint?: boolean } = {},
  ): Promise<Uint8Array[]> {
    return this.#read(topic, { maxBytes, checkpoint });
  }

  /**
   * Entries from an offset on. Does not move the read position. At least one if there is one.
   *
   * @param topic The topic.
   * @param offset Of the first entry. Entries before the read position may be deleted already.
   * @param options `maxBytes`: see `batchReadForTopic`.
   * @throws {OutOfRangeError} The entry was deleted, or the offset is not a whole number.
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
    { maxBytes = READ_BYTES }: { maxBytes?: number } = {},
  ): Promise<TopicEntry[]> {
    this.#mustBeOpen();
    if (!Number.isSafeInteger(offset) || offset < 0) {
      throw new OutOfRangeError(`An offset is a whole number from 0 on, not ${offset}.`);
    }
    return await this.#topics.get(topic)?.readFrom(offset, maxBytes) ?? [];
  }

  /**
   * All entries from an offset on, and then new ones as they arrive, until you leave the loop or the signal aborts. Does
   * not move the read position.
   *
   * @param topic The topic. It is created if it does not exist.
   * @param options `from`: the first offset (default: the read position). `signal`: ends the iteration.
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
    { from, signal }: { from?: number; signal?: AbortSignal } = {},
  ): AsyncGenerator<TopicEntry, void, undefined> {
    return untilReturned((ending) => {
      const signals = [ending.signal, ...signal ? [signal] : []];
      return this.#follow(topic, { from, signal: AbortSignal.any(signals) });
    });
  }

  async *#follow(
    name: string,
    { from, signal }: { from: number | undefined; signal: AbortSignal },
  ): AsyncGenerator<TopicEntry, void, undefined> {
    const topic = this.#topic(name);
    const wake = () => topic.wake();
    signal.addEventListener("abort", wake);
    try {
      let offset = from ?? await topic.next();
      while (!signal.aborted && this.#closing === null) {
        // ⛔ Before the read, which may miss an entry that comes during it.
        const { grown } = topic;
        const entries = await this.readFrom(name, offset);
        for (const entry of entries) {
          if (signal.aborted) return;
          yield entry;
          offset = entry.offset + 1;
        }
        if (entries.length === 0) await grown;
      }
    } finally {
      signal.removeEventListener("abort", wake);
    }
  }

  /**
   * The number of entries that were appended to the topic so far, including consumed ones. This is also the offset
   * of the next one.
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
    return this.#topics.get(topic)?.log.endOffset ?? 0;
  }

  /**
   * The {@link topicEntryCount} of all topics.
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
    return new Map([...this.#topics].map(([name, { log }]) => [name, log.endOffset]));
  }

  /**
   * Payload bytes of the topic that are still stored.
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
    return this.#topics.get(topic)?.log.payloadBytes ?? 0;
  }

  /**
   * The offset of the entry that `readNext` returns next.
   *
   * @example
   * ```ts
   * import { Walrus } from "@walrus/walrus";
   * import assert from "node:assert/strict";
   *
   * await using walrus = await Walrus.open({ dataDir: await Deno.makeTempDir() });
   * await walrus.batchAppendForTopic("log", ["one", "two"]);
   * await walrus.readNext("log");
   * assert.equal(await walrus.topicReadOffset("log"), 1);
   * ```
   */
  async topicReadOffset(topic: string): Promise<number> {
    return await this.#topics.get(topic)?.next() ?? 0;
  }

  /** Makes everything appended so far durable, whatever `fsync` says. */
  async sync(): Promise<void> {
    this.#mustBeOpen();
    await Promise.all(this.#store.list().map((log) => log.sync()));
  }

  /**
   * Makes appends and read positions durable, frees space, and releases the directory.
   * @throws {StoreFailedError | DiskError} The disk failed. Entries that were appended without a sync may be lost.
   */
  close(): Promise<void> {
    return this.#closing ??= this.#close();
  }

  /** The same as {@link close}. */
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
      await this.#store.close().finally(() => this.#disk.close());
    }
    // A background sync may have failed when no call was waiting. Report it now.
    if (this.#store.failure !== null) throw this.#store.failure;
  }

  async #read(
    topic: string,
    options: { maxBytes: number | null; checkpoint: boolean },
  ): Promise<Uint8Array[]> {
    this.#mustBeOpen();
    return await this.#topics.get(topic)?.read(options) ?? [];
  }

  #topic(name: string): Topic {
    this.#mustBeOpen();
    let topic = this.#topics.get(name);
    if (topic === undefined) {
      topic = new Topic(this.#store.create(logNameOf(name)), this.#host);
      this.#topics.set(name, topic);
    }
    return topic;
  }

  #mustBeOpen(): void {
    if (this.#closing !== null) throw new LogClosedError("This Walrus is closed.");
  }
}

/** The longest time between two syncs that a timer can wait for. */
const FSYNC_MS_MAX = 2 ** 31 - 1;

/** Checks the options: a misspelt value must not mean "no sync". @throws {RangeError} */
function checkOptions({ dataDir, fsync = "each", persistEvery = 1 }: WalrusOptions): void {
  if (dataDir === "" || dataDir?.isWellFormed() === false) {
    throw new RangeError(`dataDir is the path of a directory, not ${JSON.stringify(dataDir)}.`);
  }
  if (!isWhole(persistEvery, Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`persistEvery is a whole number from 1 on, not ${persistEvery}.`);
  }
  if (fsync !== "each" && fsync !== "none" && !isWhole(fsync?.ms, FSYNC_MS_MAX)) {
    throw new RangeError(
      `fsync is "each", "none" or { ms } with a whole number from 1 to ${FSYNC_MS_MAX}, ` +
        `not ${JSON.stringify(fsync)}.`,
    );
  }
}

function isWhole(value: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= 1 && value <= max;
}
