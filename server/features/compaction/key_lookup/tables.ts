/**
 * Answers what the newest message of a key is in a compacted topic. The first question reads the topic, and later ones only
 * what is new, and the batch that has the message. The keys are in this node's memory, and the values are not.
 *
 * @module
 */

import type { Clock, Random } from "../../../../world/mod.ts";
import {
  bisect,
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
import { type Found, KeyScan, stampOf, type Table } from "./table.ts";
import { TableCache, TableTooLargeError } from "./table_cache.ts";
import { TableWatch } from "./table_watch.ts";

/** Partitions of a table that are read at the same time. */
const READS_MAX = 16;
/** How long a question waits while the table is read, milliseconds. The reading goes on after that. */
const READING_MS_MAX = 10_000;

/**
 * The header of a tombstone that repeats a deletion in another partition. Its value is the partition of the original. A copy
 * deletes the key in its own partition only: it must not hide what was written after the original, whatever the clocks say.
 */
export const TOMBSTONE_COPY_HEADER = "__tombstone.copy.of";

/** What tables are made from. */
export interface TablesParts {
  routes: Routes;
  watermarkWatcher: Pick<WatermarkWatcher, "isClosed" | "waitForAny">;
  clock: Clock;
  random: Random;
  /** Memory for all tables, in bytes. Default: the share `tables` of the node's memory. */
  keyBytesMax?: number | undefined;
}

/** The newest message of a key. */
export interface TableRow {
  readonly partition: number;
  readonly message: Message;
}

/** A restore has lost messages within these offsets of a partition. */
export interface TableLoss extends OffsetRange {
  readonly partition: number;
}

/** What a table has for a key. */
export interface KeyLookupResult {
  /** `null`: there is no such key, or it is deleted. */
  readonly row: TableRow | null;
  /** Changes with each message of the key. */
  readonly stamp: string;
  /** The losses that may contain a newer message of the key. */
  readonly losses: readonly TableLoss[];
  /** Partitions with a value that only another partition's tombstone hides. It is back when compaction removes that. */
  readonly shadowedIn: readonly number[];
}

/** Who asks. `authorizedBroker()` names the caller. */
interface Asker {
  /** The table counts toward this user's share. Default: nobody's. */
  readonly owner?: string;
}

/** Which keys to list. */
export interface KeySelection extends Asker {
  /** A part of the key. */
  readonly search: Uint8Array;
  /** Only keys behind this one, in the order of their bytes. */
  readonly after: Uint8Array | null;
  readonly count: number;
  /** The page ends when its values have so many bytes. */
  readonly bytesMax: number;
}

/** Some rows of a table, in the order of their keys. */
export interface TablePage {
  readonly rows: readonly TableRow[];
  /** `after` of the next page; `null`: there is none. */
  readonly next: Uint8Array | null;
  /** If there are any, keys may be missing, and values may be stale. */
  readonly losses: readonly TableLoss[];
  /** Whether the topic has keys that are too long for a table. They are left out. */
  readonly hasLongKeys: boolean;
}

/** One per node. All answers know every message that was acknowledged before the question. */
export class Tables {
  readonly #parts: TablesParts;
  readonly #cache: TableCache;
  /** By topic name, while somebody waits. */
  readonly #watches: Map<string, TableWatch> = new Map();

  constructor(parts: TablesParts) {
    const { clock, keyBytesMax, routes: { memory } } = this.#parts = parts;
    this.#cache = new TableCache(clock, keyBytesMax ?? memory.bytesOf("tables"));
    memory.observe("tables", () => this.#cache.usedBytes);
  }

  /**
   * Looks for a key in all partitions, since clients spread keys differently. If several have it, the newest time counts.
   *
   * @throws {RejectedError} if the topic isn't compacted, has too many keys, or the key is too long.
   * @throws {UnavailableError} while it is still being read.
   */
  async newest(
    topic: string,
    key: Uint8Array,
    { owner = "" }: Asker = {},
  ): Promise<KeyLookupResult> {
    if (key.length > TABLE_KEY_BYTES_MAX) {
      throw new RejectedError(
        `a table has keys of at most ${TABLE_KEY_BYTES_MAX} bytes, not ${key.length}: read the topic's messages`,
      );
    }
    const table = await this.#current(topic, [owner]);
    return await this.#answer(table, key, new KeyScan(this.#parts.clock.turns));
  }

  /** Resolves when the key has another message than when it had this stamp, or after `waitMs`, or by the signal. */
  async changed(
    topic: string,
    key: Uint8Array,
    { owner: user = "", signal, stamp, waitMs }: Asker & {
      stamp: string;
      waitMs: number;
      signal: AbortSignal;
    },
  ): Promise<void> {
    const { clock } = this.#parts;
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = clock.after(waitMs, resolve);
    try {
      const table = await this.#current(topic, [user]), { version } = table;
      const places = await new KeyScan(clock.turns).placesOf(table, key);
      if (stampOf(places) !== stamp) return;
      await this.#watchOf(topic).wait({ key, user, places, signal, timeout }, { table, version });
    } finally {
      timer.cancel();
    }
  }

  #watchOf(topic: string): TableWatch {
    const watch = this.#watches.get(topic) ?? new TableWatch({
      watermarkWatcher: this.#parts.watermarkWatcher,
      turns: this.#parts.clock.turns,
      current: (users) => this.#current(topic, users),
      onIdle: () => this.#watches.delete(topic),
    });
    this.#watches.set(topic, watch);
    return watch;
  }

  /**
   * For each key, the partitions in which it has a value, or may get one from an open transaction. If the table's keys don't
   * fit into memory, these are all partitions. `null`: the topic is not compacted, or has only one partition.
   *
   * @throws {UnavailableError} while the topic is still being read.
   */
  async partitionsWith(
    name: string,
    keys: readonly Uint8Array[],
    { owner = "" }: Asker = {},
  ): Promise<(readonly number[])[] | null> {
    const { clock, routes } = this.#parts;
    if (!isCompacted((await routes.mustFindPartition(name)).topic)) return null;
    await routes.refresh(`${name} may have more partitions than this node knows`);
    const all = [...(await routes.mustFindPartition(name)).topic.partitions.keys()];
    if (all.length === 1) return null;
    const table = await this.#current(name, [owner]).catch((error) => {
      if (error instanceof TableTooLargeError) return null;
      throw error;
    });
    if (table?.refusal !== null) return keys.map(() => all);
    const { indexes } = table, found: number[][] = [], scan = new KeyScan(clock.turns);
    for (const key of keys) {
      const partitions: number[] = [];
      for (const [partition, index] of indexes.entries()) {
        if (index.mayHaveValue(key)) partitions.push(partition);
        const turn = scan.count(key);
        if (turn !== undefined) await turn;
      }
      found.push(partitions);
    }
    return found;
  }

  /** Lists keys with their values. It looks at all keys in memory, and reads only the messages of the page. */
  async page(topic: string, selection: KeySelection): Promise<TablePage> {
    const table = await this.#current(topic, [selection.owner ?? ""]);
    const scan = new KeyScan(this.#parts.clock.turns);
    const keys = await firstKeys(table, selection, scan);
    const rows: TableRow[] = [];
    let bytes = 0, done = 0;
    for (; done < Math.min(keys.length, selection.count) && bytes < selection.bytesMax; done++) {
      const { row } = await this.#answer(table, keys[done]!, scan);
      if (row === null) continue;
      rows.push(row);
      bytes += sizeOf(row.message);
    }
    const next = done < keys.length ? keys[done - 1]! : null;
    const hasLongKeys = table.indexes.some((index) => index.hasLongKeys);
    return { rows, next, losses: this.#lossesOf(table), hasLongKeys };
  }

  async #answer(table: Table, key: Uint8Array, scan: KeyScan): Promise<KeyLookupResult> {
    const places = await scan.placesOf(table, key);
    const newest = await newestOf(places);
    if (newest !== null && "gone" in newest) {
      // ⛔ Compaction may have removed it for a newer one. Until that is read, others must not take the key for deleted.
      const current = await this.#current(table.name, table.users);
      if (current === table) newest.gone.index.forget(key, newest.gone.place);
      return await this.#answer(current, key, scan);
    }
    const row = newest?.message.value ? newest : null;
    const losses = this.#lossesOf(table).filter(({ end, partition }) =>
      !places.some((found) => found.partition === partition && found.place.offset >= end)
    );
    const hidden = row === null ? places.filter(({ place }) => !place.isTombstone) : [];
    return {
      row,
      stamp: stampOf(places),
      losses,
      shadowedIn: hidden.map(({ partition }) => partition),
    };
  }

  /** Without those that were trimmed since: the table has nothing from before them. */
  #lossesOf({ indexes }: Table): TableLoss[] {
    const losses: TableLoss[] = [];
    for (let partition = 0; partition < indexes.length; partition++) {
      const { lost, partition: name } = indexes[partition]!;
      const known = lost && this.#parts.routes.partitionNow(name);
      if (known && lost.end > logStartOffsetOf(known)) losses.push({ partition, ...lost });
    }
    return losses;
  }

  /** The topic's table, with all that is committed now. */
  async #current(name: string, users: Iterable<string>): Promise<Table> {
    const { clock, routes } = this.#parts;
    const { topic } = await routes.mustFindPartition(name);
    if (!isCompacted(topic)) {
      throw new RejectedError(`${name} is no table: set its cleanup.policy to compact`);
    }
    const table = this.#cache.ask({ name, topicId: routes.topicIds.of(topic) }, users);
    if (table.refusal !== null) throw table.refusal.error;
    // A reading that has begun before this question may have missed a message.
    table.nextReading ??= table.reading.catch(() => {}).then(() => {
      table.nextReading = null;
      return table.reading = this.#read(table);
    });
    if (await withLimit(clock, READING_MS_MAX, table.nextReading)) return table;
    throw new UnavailableError(`this node still reads the keys of ${name}`);
  }

  async #read(table: Table): Promise<void> {
    const { clock: { turns }, random, routes } = this.#parts;
    const { indexes, name, topicId } = table;
    const { partitions } = (await routes.mustFindPartition(name, topicId)).topic;
    for (const { name: partition } of partitions.slice(indexes.length)) {
      const index = new KeyIndex(routes, { partition, topicId, seed: random.nextU32(), turns });
      this.#cache.mustGrow(table, index.usedBytes);
      indexes.push(index);
    }
    await forEachConcurrently(indexes, async (index) => {
      if (turns.isTimeUp) await turns.nextAfter(indexes.length);
      const generationOf = () => routes.partitionNow(index.partition)?.compaction.generation;
      // ⛔ Again if compaction has begun a log meanwhile: it may have removed a value whose successor is behind this end.
      let generation: number | undefined = -1;
      while (generation !== generationOf()) {
        generation = generationOf();
        // Not until nothing is new: a busy partition always has more.
        const committed = await findWatermarks(routes, index.partition);
        const end = lastStableOffsetOf(committed),
          isUncompacted = () => generation === generationOf();
        while (index.next < end) await this.#grow(table, index, () => index.readOn());
        while (index.end < committed.highWatermark && isUncompacted()) {
          await this.#grow(table, index, () => index.readUnstable(isUncompacted));
        }
      }
    }, { concurrency: READS_MAX });
  }

  /** Does one read of an index, and accounts for its memory. */
  async #grow(table: Table, index: KeyIndex, read: () => Promise<void>): Promise<void> {
    const bytesBefore = index.usedBytes;
    try {
      await read();
    } finally {
      table.version++;
      this.#cache.mustGrow(table, index.usedBytes - bytesBefore);
    }
  }
}

/** Reads the newest of a key's messages. `gone`: the message at this place was removed. */
async function newestOf(places: readonly Found[]): Promise<TableRow | { gone: Found } | null> {
  if (places.length === 1 && places[0]!.place.isTombstone) return null;
  let newest: { found: Found; timestampMs: number; message: Message | null } | null = null;
  for (const found of places) {
    let message = await found.index.messageAt(found.place.offset);
    if (message === null) return { gone: found };
    const { timestampMs } = message, isNewer = timestampMs >= (newest?.timestampMs ?? -1);
    const isCandidate: boolean = isNewer && !isTombstoneCopy(message);
    // No request keeps a long message while it reads another one.
    if (!isCandidate || (found !== places.at(-1) && sizeOf(message) > UNHELD_BYTES_MAX)) {
      message = null;
    }
    if (isCandidate) newest = { found, timestampMs, message };
  }
  if (newest === null) return null;
  const { found } = newest,
    message = newest.message ?? await found.index.messageAt(found.place.offset);
  return message === null ? { gone: found } : { partition: found.partition, message };
}

/** The keys of a page, and one more if there is one. */
async function firstKeys(
  { indexes }: Table,
  { after, count, search }: KeySelection,
  scan: KeyScan,
): Promise<Uint8Array[]> {
  const first: Uint8Array[] = [], part = new LinearSearch(search);
  for (const index of indexes) {
    for (const [key, stored] of index.entries()) {
      const turn = scan.count(key);
      if (turn !== undefined) await turn;
      if (stored < 0 || (first.length > count && compare(key, first.at(-1)!) >= 0)) continue;
      if ((after !== null && compare(key, after) <= 0) || !part.isIn(key)) continue;
      const at = lowerBound(first, key);
      if (at < first.length && compare(first[at]!, key) === 0) continue;
      first.splice(at, 0, key.slice());
      if (first.length > count + 1) first.pop();
    }
  }
  return first;
}

/** The place of the first of the sorted keys that is not less than `key`. */
function lowerBound(sorted: readonly Uint8Array[], key: Uint8Array): number {
  return bisect(sorted.length, (at) => compare(sorted[at]!, key) < 0);
}

function isTombstoneCopy({ headers, value }: Message): boolean {
  return value === null && headers.some(({ name }) => name === TOMBSTONE_COPY_HEADER);
}

/** Bytes of a message's key, value and headers. */
export function sizeOf({ headers, key, value }: Message): number {
  const headerBytes = headers.reduce((sum, h) => sum + h.name.length + (h.value?.length ?? 0), 0);
  return (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}

function compare(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return a[i]! - b[i]!;
  return a.length - b.length;
}
