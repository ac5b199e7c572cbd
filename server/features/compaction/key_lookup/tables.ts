/**
 * Looks up the latest message for a key in a compacted topic. The first request reads the whole
 * topic. Later requests read only new data and the batch that contains the message. Keys are held
 * in memory, but values are not.
 *
 * @module
 */

import { bisect, type Clock, type Random } from "../../../../world/mod.ts";
import {
  forEachConcurrently,
  LinearSearch,
  RejectedError,
  UnavailableError,
  withLimit,
} from "../../../common/mod.ts";
import { type Message, UNHELD_BYTES_MAX } from "../../../records/mod.ts";
import { isCompacted, logStartOffsetOf } from "../../../metadata/mod.ts";
import {
  findWatermarks,
  lastStableOffsetOf,
  type OffsetRange,
  type Routes,
  type WatermarkWatcher,
} from "../../../partitions/mod.ts";
import { KeyIndex, TABLE_KEY_BYTES_MAX } from "./key_index.ts";
import { KeyScan } from "./key_scan.ts";
import { type Found, stampOf, type Table } from "./table.ts";
import { TableCache, TableTooLargeError } from "./table_cache.ts";
import { TableWatch } from "./table_watch.ts";

/** Maximum number of a table's partitions that are read concurrently. */
const READS_MAX = 16;
/**
 * Maximum time that a request waits for a table update, in milliseconds. The update continues
 * afterwards.
 */
const UPDATE_WAIT_MS_MAX = 10_000;

/**
 * A deletion is copied to each partition that contains the key. This header marks such a copied
 * tombstone, and its value is the partition of the original tombstone. A copy deletes the key only
 * in its own partition. So it never hides a later write to another partition, whatever the
 * timestamps are.
 */
export const TOMBSTONE_COPY_HEADER = "__tombstone.copy.of";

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
  /**
   * Partitions whose value is shadowed only by another partition's tombstone. It reappears when
   * that is removed.
   */
  readonly shadowedIn: readonly number[];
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
   * Looks up a key in all partitions, because clients use different partitioners. The latest
   * timestamp wins.
   *
   * @throws {RejectedError} if the topic is not compacted or has too many keys, or if the key is
   * too long.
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
   * Returns, for each key, the partitions in which it has a value or may get one from an open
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
    return await this.#lookup(table, key, new KeyScan(this.#deps.clock.scheduler));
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
    const table = await this.#updatedTable(name, [owner]).catch((error) => {
      if (error instanceof TableTooLargeError) return null;
      throw error;
    });
    if (table?.rejection !== null) return keys.map(() => all);
    const { indexes } = table;
    const found: number[][] = [];
    const scan = new KeyScan(clock.scheduler);
    for (const key of keys) {
      const partitions: number[] = [];
      for (const [partition, index] of indexes.entries()) {
        if (index.mayHaveValue(key)) partitions.push(partition);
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
      const { row } = await this.#lookup(table, keys[done]!, scan);
      if (row === null) continue;
      rows.push(row);
      bytes += sizeOf(row.message);
    }
    const next = done < keys.length ? keys[done - 1]! : null;
    const hasLargeKeys = table.indexes.some((index) => index.hasLargeKeys);
    return { rows, next, losses: this.#lossesOf(table), hasLargeKeys };
  }

  async #lookup(table: Table, key: Uint8Array, scan: KeyScan): Promise<KeyLookupResult> {
    const places = await table.locationsOf(key, scan);
    const newest = await newestOf(places);
    if (newest !== null && "gone" in newest) {
      // The indexed message is gone. That doesn't yet mean that the key is deleted, because
      // compaction may have removed the message in favor of a newer one. So update the index before
      // dropping the key.
      const current = await this.#updatedTable(table.name, table.users);
      if (current === table) newest.gone.index.forget(key, newest.gone.place);
      return await this.#lookup(current, key, scan);
    }
    const row = newest?.message.value ? newest : null;
    const losses = this.#lossesOf(table).filter(({ end, partition }) =>
      !places.some((found) => found.partition === partition && found.place.offset >= end)
    );
    const shadowed = row === null ? places.filter(({ place }) => !place.isTombstone) : [];
    return {
      row,
      stamp: stampOf(places),
      losses,
      shadowedIn: shadowed.map(({ partition }) => partition),
    };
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

  /** Returns the topic's table, updated with everything committed so far. */
  async #updatedTable(name: string, users: Iterable<string>): Promise<Table> {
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
 * Reads the newest of a key's messages, given their locations in the partitions. If compaction has
 * removed one of them since it was indexed, returns that location as `gone`.
 */
async function newestOf(places: readonly Found[]): Promise<TableRow | { gone: Found } | null> {
  if (places.length === 1 && places[0]!.place.isTombstone) return null;
  let newest: { found: Found; timestampMs: number; message: Message | null } | null = null;
  for (const found of places) {
    let message = await found.index.messageAt(found.place.offset);
    if (message === null) return { gone: found };
    const { timestampMs } = message;
    const isNewer = timestampMs >= (newest?.timestampMs ?? -1);
    const isCandidate: boolean = isNewer && !isTombstoneCopy(message);
    // Drop a large message while reading the next one, to bound the request's memory.
    if (!isCandidate || (found !== places.at(-1) && sizeOf(message) > UNHELD_BYTES_MAX)) {
      message = null;
    }
    if (isCandidate) newest = { found, timestampMs, message };
  }
  if (newest === null) return null;
  const { found } = newest;
  const message = newest.message ?? await found.index.messageAt(found.place.offset);
  return message === null ? { gone: found } : { partition: found.partition, message };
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
      if (stored < 0 || (first.length > count && compare(key, first.at(-1)!) >= 0)) continue;
      if ((after !== null && compare(key, after) <= 0) || !matcher.isIn(key)) continue;
      const at = bisect(first.length, (at) => compare(first[at]!, key) < 0);
      if (at < first.length && compare(first[at]!, key) === 0) continue;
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

function compare(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return a[i]! - b[i]!;
  return a.length - b.length;
}
