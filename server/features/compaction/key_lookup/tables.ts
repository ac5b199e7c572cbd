/**
 * Looks up the latest message for a key in a compacted topic. The first request reads the whole
 * topic. Later requests read only new data and the batch that contains the message. Keys are held
 * in memory, but values are not.
 *
 * @module
 */

import { TOMBSTONE_COPY_HEADER } from "../../../../wire/mod.ts";
import { Buffer } from "node:buffer";
import { bisect, type Clock, type Random } from "../../../../world/mod.ts";
import {
  forEachConcurrently,
  LinearSearch,
  RejectedError,
  UnavailableError,
  withLimit,
} from "../../../common/mod.ts";
import { type Message, UNHELD_BYTES_MAX } from "../../../records/mod.ts";
import {
  appendTimesOf,
  hasAppendTime,
  isCompacted,
  logStartOffsetOf,
} from "../../../metadata/mod.ts";
import {
  findWatermarks,
  lastStableOffsetOf,
  type OffsetRange,
  type Routes,
  type WatermarkWatcher,
} from "../../../controller/mod.ts";
import { KeyIndex, TABLE_KEY_BYTES_MAX } from "./key_index.ts";
import { KeyScan } from "./key_scan.ts";
import { type Found, stampOf, type Table } from "./table.ts";
import { TableCache, TableTooLargeError } from "./table_cache.ts";
import { TableWatch } from "./table_watch.ts";
import { latestOf, newestWriteOf, type Write } from "./write_order.ts";

/** Maximum number of a table's partitions that are read concurrently. */
const READS_MAX = 16;
/**
 * Maximum time that a request waits for a table update, in milliseconds. The update continues
 * afterwards.
 */
const UPDATE_WAIT_MS_MAX = 10_000;

/** Dependencies of {@link Tables}. */
export interface TablesDeps {
  routes: Routes;
  watermarkWatcher: Pick<WatermarkWatcher, "isClosed" | "waitForAny">;
  clock: Clock;
  random: Random;
  /** Memory limit for all tables, in bytes. Default: the `tables` memory pool. */
  keyBytesMax?: number | undefined;
}

/** The latest message for a key. */
export interface TableRow {
  readonly partition: number;
  readonly message: Message;
}

/** An offset range of a partition in which a restore or a salvage has lost messages. */
export interface TableLoss extends OffsetRange {
  readonly partition: number;
}

/** The result of a key lookup. */
export interface KeyLookupResult {
  /** `null` if the key does not exist or is deleted. */
  readonly row: TableRow | null;
  /** A version string that changes with each message for the key. */
  readonly stamp: string;
  /** The lost ranges that may contain a newer message for the key. */
  readonly losses: readonly TableLoss[];
  /** Partitions whose value is hidden only by another partition's tombstone. */
  readonly shadowedIn: readonly number[];
}

/** A key's latest message in one partition. `message` is `null` if it was too large to keep. */
interface Candidate extends Found, Write {
  readonly message: Message | null;
}

/** A {@link KeyLookupResult} that may have several rows. */
interface Resolved extends Omit<KeyLookupResult, "row"> {
  /** The newest message, or one for each partition if their order is unknown. */
  readonly candidates: readonly Candidate[];
}

/** The caller of a lookup. `authorizedBroker()` sets it. */
interface Caller {
  /** The user to whose fair share of memory the table is charged. Default: none. */
  readonly owner?: string;
}

/** Selects the keys of one page. */
export interface KeySelection extends Caller {
  /** A substring that the key must contain. */
  readonly search: Uint8Array;
  /** Only keys after this one in byte order are returned. */
  readonly after: Uint8Array | null;
  readonly count: number;
  /** Message size at which the page ends, in bytes. */
  readonly bytesMax: number;
}

/** One page of a table's rows, in key order. */
export interface TablePage {
  /** A key whose newest message is unknown has a row for each partition with a value. */
  readonly rows: readonly TableRow[];
  /** The `after` value for the next page, or `null` on the last page. */
  readonly next: Uint8Array | null;
  /** Lost offset ranges. If there are any, keys may be missing and values may be stale. */
  readonly losses: readonly TableLoss[];
  /** Whether the topic has keys that are too long to index. They are omitted. */
  readonly hasLargeKeys: boolean;
}

/** Key lookups in compacted topics. */
export interface TableApi {
  /**
   * Looks up a key in all partitions, because clients use different partitioners.
   *
   * @throws {RejectedError} if the topic is not compacted or has too many keys, if the key is too
   * long, or if it is in several partitions and its newest message is unknown (write_order.ts).
   * @throws {UnavailableError} while the key index is being built.
   */
  newest(topic: string, key: Uint8Array, options?: Caller): Promise<KeyLookupResult>;
  /**
   * Resolves when the key's stamp differs from `stamp`, when `waitMs` has elapsed, or when the
   * signal aborts.
   */
  changed(
    topic: string,
    key: Uint8Array,
    options: Caller & {
      stamp: string;
      waitMs: number;
      signal: AbortSignal;
    },
  ): Promise<void>;
  /**
   * Returns, for each key, the partitions in which it has a message or may get one from an open
   * transaction. Returns all partitions if the index does not fit into memory, and `null` for a
   * single-partition or uncompacted topic.
   *
   * @throws {UnavailableError} while the key index is being built.
   */
  partitionsWith(
    name: string,
    keys: readonly Uint8Array[],
    options?: Caller,
  ): Promise<(readonly number[])[] | null>;
  /**
   * Lists keys with their values. Scans all keys in memory, and reads only the messages on the
   * page.
   */
  page(topic: string, selection: KeySelection): Promise<TablePage>;
}

/**
 * Serves the node's key lookups. Each result reflects every message acknowledged before the
 * request.
 */
export class Tables implements TableApi {
  readonly #deps: TablesDeps;
  readonly #cache: TableCache;
  /** The watches that have waiters, by topic name. */
  readonly #watches: Map<string, TableWatch> = new Map();

  constructor(deps: TablesDeps) {
    this.#deps = deps;
    const { clock, keyBytesMax, routes: { memory } } = this.#deps;
    this.#cache = new TableCache(clock, keyBytesMax ?? memory.bytesOf("tables"));
    memory.observe("tables", () => this.#cache.usedBytes);
  }

  async newest(
    topic: string,
    key: Uint8Array,
    { owner = "" }: Caller = {},
  ): Promise<KeyLookupResult> {
    if (key.length > TABLE_KEY_BYTES_MAX) {
      throw new RejectedError(
        `the key has ${key.length} bytes, but key lookup supports at most ${TABLE_KEY_BYTES_MAX}: consume the topic instead`,
      );
    }
    const table = await this.#updatedTable(topic, [owner]);
    const { candidates, ...result } = await this.#lookup(table, key);
    if (candidates.length > 1) {
      const where = candidates.slice(0, 10).map(({ partition }) => partition).join(", ");
      throw new RejectedError(
        `the key is in several partitions of ${topic} (${where}), and their order is unknown: ` +
          "delete the key over HTTP, and write it again. Give all producers one partitioner, " +
          "such as partitioner=murmur2_random for librdkafka",
      );
    }
    const row = candidates[0] === undefined ? null : await rowOf(candidates[0]);
    return row === "gone" ? await this.newest(topic, key, { owner }) : { ...result, row };
  }

  /**
   * Returns the offsets of a partition's tombstones below `before` whose keys have a value in
   * another partition. Compaction must keep them, or those values would reappear. Returns none if
   * the topic has too many keys for lookups.
   */
  async shadowingTombstones(name: string, before: number): Promise<number[]> {
    const { clock, routes } = this.#deps;
    const { index: own, topic } = await routes.mustFindPartition(name);
    if (topic.partitions.length === 1) return [];
    const table = await this.#maybeTable(topic.name, { owner: topic.owner, isPatient: true });
    const { indexes = [] } = table ?? {};
    const offsets: number[] = [];
    const scan = new KeyScan(clock.scheduler);
    for (const [key, offset] of indexes[own]?.tombstones() ?? []) {
      let isShadowing = false;
      for (let at = 0; at < indexes.length && offset < before && !isShadowing; at++) {
        isShadowing = at !== own && indexes[at]!.mayHaveValue(key) &&
          !await indexes[at]!.isRemoved(key);
        const pause = scan.count(key);
        if (pause !== undefined) await pause;
      }
      if (isShadowing) offsets.push(offset);
    }
    return offsets;
  }

  async changed(
    topic: string,
    key: Uint8Array,
    { owner: user = "", signal, stamp, waitMs }: Caller & {
      stamp: string;
      waitMs: number;
      signal: AbortSignal;
    },
  ): Promise<void> {
    const { clock } = this.#deps;
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(waitMs, resolve);
    try {
      const table = await this.#updatedTable(topic, [user]);
      const { version } = table;
      const places = await table.locationsOf(key, new KeyScan(clock.scheduler));
      if (stampOf(places) !== stamp) return;
      await this.#watchOf(topic).wait({ key, user, places, signal, timeout }, { table, version });
    } finally {
      timer.cancel();
    }
  }

  #watchOf(topic: string): TableWatch {
    const watch = this.#watches.get(topic) ?? new TableWatch({
      watermarkWatcher: this.#deps.watermarkWatcher,
      scheduler: this.#deps.clock.scheduler,
      current: (users) => this.#updatedTable(topic, users),
      onIdle: () => this.#watches.delete(topic),
    });
    this.#watches.set(topic, watch);
    return watch;
  }

  async partitionsWith(
    name: string,
    keys: readonly Uint8Array[],
    { owner = "" }: Caller = {},
  ): Promise<(readonly number[])[] | null> {
    const { clock, routes } = this.#deps;
    if (!isCompacted((await routes.mustFindPartition(name)).topic)) return null;
    await routes.refresh(`the local partition count of ${name} may be stale`);
    const all = [...(await routes.mustFindPartition(name)).topic.partitions.keys()];
    if (all.length === 1) return null;
    const table = await this.#maybeTable(name, { owner });
    if (table === null) return keys.map(() => all);
    const { indexes } = table;
    const found: number[][] = [];
    const scan = new KeyScan(clock.scheduler);
    for (const key of keys) {
      const partitions: number[] = [];
      for (const [partition, index] of indexes.entries()) {
        if (index.mayHaveValue(key) || index.locationOf(key)) partitions.push(partition);
        const pause = scan.count(key);
        if (pause !== undefined) await pause;
      }
      found.push(partitions);
    }
    return found;
  }

  async page(topic: string, selection: KeySelection): Promise<TablePage> {
    const table = await this.#updatedTable(topic, [selection.owner ?? ""]);
    const scan = new KeyScan(this.#deps.clock.scheduler);
    const keys = await firstKeys(table, selection, scan);
    const rows: TableRow[] = [];
    let bytes = 0;
    let done = 0;
    for (; done < Math.min(keys.length, selection.count) && bytes < selection.bytesMax; done++) {
      for (const candidate of (await this.#lookup(table, keys[done]!, scan)).candidates) {
        const row = bytes < 2 * selection.bytesMax ? await rowOf(candidate) : null;
        if (row === "gone") return await this.page(topic, selection);
        if (row === null) continue;
        rows.push(row);
        bytes += sizeOf(row.message);
      }
    }
    const next = done < keys.length ? keys[done - 1]! : null;
    const hasLargeKeys = table.indexes.some((index) => index.hasLargeKeys);
    return { rows, next, losses: this.#lossesOf(table), hasLargeKeys };
  }

  async #lookup(
    table: Table,
    key: Uint8Array,
    scan = new KeyScan(this.#deps.clock.scheduler),
  ): Promise<Resolved> {
    const places = await table.locationsOf(key, scan);
    const read = await candidatesAt(places);
    if ("gone" in read) {
      // The indexed message is gone. That doesn't yet mean that the key is deleted, because
      // compaction may have removed the message in favor of a newer one. So update the index before
      // dropping the key.
      const current = await this.#updatedTable(table.name, table.users);
      if (current === table) read.gone.index.forget(key, read.gone.place);
      return await this.#lookup(current, key, scan);
    }
    const newest = read.length < 2 ? read[0] : await this.#newestOf(read, { key, table });
    const losses = this.#lossesOf(table).filter(({ end, partition }) =>
      !places.some((found) => found.partition === partition && found.place.offset >= end)
    );
    const shadowed = newest?.place.isTombstone
      ? read.filter(({ place }) => !place.isTombstone)
      : [];
    return {
      candidates: newest ? [newest] : read,
      stamp: stampOf(places),
      losses,
      shadowedIn: shadowed.map(({ partition }) => partition),
    };
  }

  /** Returns the newest of a key's messages in several partitions, or `null` if it is unknown. */
  async #newestOf(
    candidates: readonly Candidate[],
    { key, table }: { key: Uint8Array; table: Table },
  ): Promise<Candidate | null> {
    const { topic } = await this.#deps.routes.mustFindPartition(table.name, table.topicId);
    const latest = latestOf(candidates);
    if (hasAppendTime(topic.settings)) return latest;
    // A tombstone's copy is written to an old partition on purpose.
    const writes = candidates.map((each) =>
      each.message?.headers.some(({ name }) => name === TOMBSTONE_COPY_HEADER)
        ? each
        : { ...each, appended: appendTimesOf(topic.partitions[each.partition]!, each.place.offset) }
    );
    const newest = newestWriteOf(key, writes, {
      partitions: topic.partitions.length,
      earlierCounts: topic.earlierCounts,
      sample: table.sample(),
    });
    // A client may delete a key that another partitioner has placed. A timestamp can hide a value,
    // but never selects one.
    return newest ?? (latest.place.isTombstone ? latest : null);
  }

  /**
   * Returns the lost ranges, except those below the log start offset, which no longer affect the
   * table.
   */
  #lossesOf({ indexes }: Table): TableLoss[] {
    const losses: TableLoss[] = [];
    for (let partition = 0; partition < indexes.length; partition++) {
      const { lost, partition: name } = indexes[partition]!;
      const info = this.#deps.routes.partitionNow(name);
      for (const range of [lost, info?.lost]) {
        if (info && range && range.end > logStartOffsetOf(info)) {
          losses.push({ partition, ...range });
        }
      }
    }
    return losses;
  }

  /** Like {@link #updatedTable}, but returns `null` if the keys don't fit into memory. */
  async #maybeTable(
    name: string,
    { isPatient = false, owner }: { owner: string; isPatient?: boolean },
  ): Promise<Table | null> {
    const table = await this.#updatedTable(name, [owner], { isPatient }).catch((error) => {
      if (error instanceof TableTooLargeError) return null;
      throw error;
    });
    return table?.rejection === null ? table : null;
  }

  /**
   * Returns the topic's table, updated with everything committed so far. With `isPatient`, it waits
   * for as long as that takes.
   */
  async #updatedTable(
    name: string,
    users: Iterable<string>,
    { isPatient } = { isPatient: false },
  ): Promise<Table> {
    const { clock, routes } = this.#deps;
    const { topic } = await routes.mustFindPartition(name);
    if (!isCompacted(topic)) {
      throw new RejectedError(
        `key lookup needs a compacted topic: set cleanup.policy=compact on ${name}`,
      );
    }
    const table = this.#cache.acquire({ name, topicId: routes.topicIds.of(topic) }, users);
    if (table.rejection !== null) throw table.rejection.error;
    // Wait for the next update, because one that started before this request may miss a message.
    table.nextReading ??= table.reading.catch(() => {}).then(() => {
      table.nextReading = null;
      table.reading = this.#read(table);
      return table.reading;
    });
    if (isPatient) return await table.nextReading.then(() => table);
    if (await withLimit(clock, UPDATE_WAIT_MS_MAX, table.nextReading)) return table;
    throw new UnavailableError(`the key index of ${name} is still being built: retry`);
  }

  async #read(table: Table): Promise<void> {
    const { clock: { scheduler }, random, routes } = this.#deps;
    const { indexes, name, topicId } = table;
    const { partitions } = (await routes.mustFindPartition(name, topicId)).topic;
    for (const { name: partition } of partitions.slice(indexes.length)) {
      const index = new KeyIndex(partition, { routes, topicId, seed: random.nextU32(), scheduler });
      this.#cache.recordGrowth(table, index.usedBytes);
      indexes.push(index);
    }
    await forEachConcurrently(indexes, async (index) => {
      if (scheduler.isTimeUp) await scheduler.nextAfter(indexes.length);
      const generationOf = () => routes.partitionNow(index.partition)?.compaction.generation;
      // Read the partition again if a compaction has started during the read. It may have removed a
      // key's value in favor of a newer one beyond `end`, and the index would have neither.
      let generation: number | undefined = -1;
      while (generation !== generationOf()) {
        generation = generationOf();
        // Read up to a fixed end, because a busy partition always has more data.
        const committed = await findWatermarks(routes, index.partition);
        const end = lastStableOffsetOf(committed);
        const isUncompacted = () => generation === generationOf();
        while (index.next < end) await this.#readAndCharge(table, index, () => index.readStable());
        while (index.end < committed.highWatermark && isUncompacted()) {
          await this.#readAndCharge(table, index, () => index.readUnstable(isUncompacted));
        }
      }
    }, { concurrency: READS_MAX });
  }

  /** Performs one read for an index, and accounts for the added memory. */
  async #readAndCharge(table: Table, index: KeyIndex, read: () => Promise<void>): Promise<void> {
    const bytesBefore = index.usedBytes;
    try {
      await read();
    } finally {
      table.version++;
      this.#cache.recordGrowth(table, index.usedBytes - bytesBefore);
    }
  }
}

/**
 * Reads a key's messages, except copied tombstones. Returns none if no partition has a value. If
 * compaction has removed a message since it was indexed, returns its location as `gone`.
 */
async function candidatesAt(places: readonly Found[]): Promise<Candidate[] | { gone: Found }> {
  if (places.every(({ place }) => place.isTombstone)) return [];
  const candidates: Candidate[] = [];
  let heldBytes = 0;
  for (const found of places) {
    const message = await found.index.messageAt(found.place.offset);
    if (message === null) return { gone: found };
    if (isTombstoneCopy(message)) continue;
    // Drop large messages while reading the next one, to bound the request's memory.
    heldBytes += sizeOf(message);
    const isKept = heldBytes <= UNHELD_BYTES_MAX || found === places.at(-1);
    candidates.push({
      ...found,
      timestampMs: message.timestampMs,
      message: isKept ? message : null,
    });
  }
  return candidates;
}

/** Returns `null` for a tombstone, and `"gone"` if compaction has just removed the message. */
async function rowOf(candidate: Candidate): Promise<TableRow | null | "gone"> {
  const { index, partition, place } = candidate;
  if (place.isTombstone) return null;
  const message = candidate.message ?? await index.messageAt(place.offset);
  return message === null ? "gone" : { partition, message };
}

/** Returns the keys of a page, plus the following key if there is one. */
async function firstKeys(
  { indexes }: Table,
  { after, count, search }: KeySelection,
  scan: KeyScan,
): Promise<Uint8Array[]> {
  const first: Uint8Array[] = [];
  const matcher = new LinearSearch(search);
  for (const index of indexes) {
    for (const [key, stored] of index.entries()) {
      const pause = scan.count(key);
      if (pause !== undefined) await pause;
      if (stored < 0 || (first.length > count && Buffer.compare(key, first.at(-1)!) >= 0)) continue;
      if ((after !== null && Buffer.compare(key, after) <= 0) || !matcher.isIn(key)) continue;
      const at = bisect(first.length, (at) => Buffer.compare(first[at]!, key) < 0);
      if (at < first.length && Buffer.compare(first[at]!, key) === 0) continue;
      first.splice(at, 0, key.slice());
      if (first.length > count + 1) first.pop();
    }
  }
  return first;
}

function isTombstoneCopy({ headers, value }: Message): boolean {
  return value === null && headers.some(({ name }) => name === TOMBSTONE_COPY_HEADER);
}

/** Returns the size of a message's key, value and headers, in bytes. */
export function sizeOf({ headers, key, value }: Message): number {
  const headerBytes = headers.reduce((sum, h) => sum + h.name.length + (h.value?.length ?? 0), 0);
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}
