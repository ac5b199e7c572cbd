/**
 * Reads segment records from a backup: from the segment's own object if it exists, otherwise from
 * *tail objects*, which hold the chunks that were uploaded while segments were open.
 *
 * Thousands of segments can share a tail object, so many segments are read in one pass over the
 * objects.
 *
 * ⛔ An object counts as lost only if it is missing or fails its checksum twice. Any other error
 * fails the read, so that a brief outage cannot cause a hole.
 *
 * Segment objects are verified against their SHA-256 if metadata has it (rule U3 in
 * docs/internals/backup.md).
 *
 * @module
 */

import { type RecordBatch, RecordReader } from "../../../storage/mod.ts";
import {
  isObjectStoreError,
  listObjects,
  MalformedError,
  type ObjectStore,
} from "../../../world/mod.ts";
import {
  type Block,
  DigestMismatchError,
  type ObjectSource,
  readBlocks,
  readSegmentIndex,
  readTailIndex,
} from "./data_object.ts";
import { type Folded, manifestObjectOf, readRange } from "./manifest.ts";
import { parseTailName, type SegmentId, segmentIdOf, segmentObjectName } from "./names.ts";
import { forEachConcurrently, segmentSubject } from "../../common/mod.ts";
import type { RangeSegments } from "../../replication/mod.ts";
import { type Span, TailChunks } from "./tail_chunks.ts";

/** Maximum size of a request that spans several blocks, in bytes. */
const REQUEST_BYTES = 4 * 1024 * 1024;
/** Maximum number of concurrent requests. */
const REQUESTS_MAX = 32;
export const REQUEST_LIMIT = { concurrency: REQUESTS_MAX };
/** Number of large segments that are read concurrently. They share {@link REQUESTS_MAX}. */
const SEGMENT_BATCH_SIZE = 4;
/** Approximate number of chunks whose reads are planned in one batch. */
const SPAN_BATCH_SIZE = 100_000;

/** A range of a segment to read, between two positions. */
export interface Wanted {
  readonly id: SegmentId;
  /** See `SegmentInfo.stored`. */
  readonly stored: string | null;
  /** See `SegmentInfo.sha256`. */
  readonly sha256: string | null;
  /**
   * The next position to read. If it is less than `end` after a read, the backup lacks the record
   * at this position.
   */
  position: number;
  readonly end: number;
}

/** Adjacent records, with their start position and offset in the segment. */
export interface PlacedRecords extends RecordBatch {
  readonly firstPosition: number;
  readonly firstOffset: number;
}

/** Receives the records of each segment in order. It takes ownership of the bytes. */
export type RecordSink<W> = (wanted: W, records: PlacedRecords) => void | Promise<void>;

/** Whether a restore may need a segment's records from position `from` onward. */
export type IsNeeded = (chunk: { partition: string; segment: number }, from: number) => boolean;

/** The bucket and the prefix to read from. */
export interface BackupSource extends ObjectSource {
  readonly store: Pick<ObjectStore, "get" | "list" | "url">;
  /** The backup prefix. */
  readonly clusterId: string;
}

/** Listed objects, by name. */
export type Listing = Map<string, { isArchived: boolean }>;

/** A block to read, and the range that needs it. */
export interface Part<W> {
  readonly wanted: W;
  readonly object: string;
  readonly block: Block;
}

/**
 * Reads records for one restore. Owns the index of tail chunks, and tracks the unusable objects.
 */
export class BackupRecords {
  /** Objects that are corrupt, or that were listed but are missing. */
  readonly lostObjects: Set<string> = new Set();
  readonly #backup: BackupSource;
  readonly #tails: readonly string[];
  readonly #isNeeded: IsNeeded;
  /** The tail objects, in write order. */
  readonly #objects: string[] = [];
  /** The tail chunks of each segment, by {@link segmentSubject}. */
  readonly #chunks: Map<string, TailChunks> = new Map();
  /**
   * Objects in an archive storage class, such as Glacier, which can't be read at once. Such an
   * object fails a read only if no other object has its records.
   */
  readonly #archived: Map<string, unknown> = new Map();
  /**
   * ⛔ U3. Objects that were tampered with. Tail objects are no fallback, because they have no
   * digest.
   */
  readonly #tampered: Set<string> = new Set();
  /**
   * Ranges whose manifests are lost, by {@link segmentSubject}. The object of their first segment
   * cannot be verified.
   */
  readonly #lostRanges: Set<string> = new Set();
  /**
   * Number of tail listings so far, and the number of unusable objects when the last one started.
   */
  #tailListings = { times: 0, lost: 0 };

  /** @param options.tails Names of tail objects that may not appear in listings yet. */
  constructor(
    backup: BackupSource,
    { isNeeded, tails }: { tails: readonly string[]; isNeeded: IsNeeded },
  ) {
    this.#backup = backup;
    this.#tails = tails;
    this.#isNeeded = isNeeded;
  }

  /** Reads each range up to its first gap. @throws {ObjectStoreError} or any error from `sink`. */
  async read<W extends Wanted>(all: readonly W[], sink: RecordSink<W>): Promise<void> {
    const unread = () => all.filter(({ end, position }) => position < end);
    for (;;) {
      const largeReads: (() => Promise<void>)[] = [];
      await forEachConcurrently(unread(), async (wanted) => {
        const reads = await this.objectParts(wanted);
        const read = () => this.#executeReads(reads, sink, REQUESTS_MAX / SEGMENT_BATCH_SIZE);
        if (requestsFor(reads).length > 1) largeReads.push(read);
        else await read();
      }, REQUEST_LIMIT);
      await forEachConcurrently(largeReads, (read) => read(), { concurrency: SEGMENT_BATCH_SIZE });
      const rest = unread().filter((wanted) => this.#mayUseTails(wanted));
      if (rest.length === 0) break;
      if (this.#tailListings.times === 0) await this.#listTails();
      await this.#readTails(rest, sink);
      // List again, because the cluster may still be running, and its sweep moves chunks between
      // objects.
      const { lost, times } = this.#tailListings;
      if (unread().length === 0 || (times > 1 && lost === this.#unusableCount)) break;
      await this.#listTails();
    }
    for (const wanted of unread()) this.#throwIfArchived(wanted);
  }

  /**
   * Reads all available records of one segment, skipping gaps. Returns whether the segment was
   * complete.
   */
  async readAroundGaps<W extends Wanted>(wanted: W, sink: RecordSink<W>): Promise<boolean> {
    for (let isComplete = true;; isComplete = false) {
      await this.read([wanted], sink);
      if (wanted.position >= wanted.end) return isComplete;
      const chunks = this.#chunksOf(wanted.id);
      const next = chunks.rows(this.#isUsable).find((row) => chunks.fromOf(row) > wanted.position);
      wanted.position = next === undefined ? wanted.end : chunks.fromOf(next);
    }
  }

  /**
   * Returns the blocks of a range in the tail objects. They may overlap.
   * @throws {ObjectStoreError} e.g. if archived.
   */
  async tailParts(wanted: Wanted): Promise<Part<Wanted>[]> {
    if (this.#mayUseTails(wanted)) await this.#listTails();
    this.#throwIfArchived(wanted);
    const chunks = this.#chunksOf(wanted.id);
    return await this.#planTailReads([{
      wanted,
      spans: chunks.rows(this.#isUsable).map((row) => chunks.spanOf(row)),
    }]);
  }

  #mayUseTails(wanted: Wanted): boolean {
    return wanted.id.generation === 0 &&
      !this.#objectsOf(wanted).some((name) => this.#tampered.has(name));
  }

  /**
   * Reads a folded range's manifest. Returns `null` if it is lost.
   * @throws {ObjectStoreError} e.g. if archived.
   */
  async readRange(folded: Folded): Promise<RangeSegments | null> {
    const prefixes = [...new Set([folded.range.stored!, this.#backup.clusterId])];
    const names = prefixes.map((prefix) => manifestObjectOf(folded, prefix).name);
    for (const [at, prefix] of prefixes.entries()) {
      const read = () => readRange(this.#backup, folded, prefix);
      const listed = await this.#unlessLost(names[at]!, read, { allowMissing: true });
      if (listed !== null) return listed;
    }
    for (const name of names) if (this.#archived.has(name)) throw this.#archived.get(name);
    this.lostObjects.add(names[0]!);
    this.#lostRanges.add(segmentSubject(segmentIdOf(folded.partition, folded.range)));
    return null;
  }

  /**
   * Whether this is the first segment of a range for which {@link readRange} has returned `null`.
   */
  isLostRange(id: SegmentId): boolean {
    return this.#lostRanges.has(segmentSubject(id));
  }

  /**
   * Returns the ranges that the backup does not fully contain, judging by `listed` and the tail
   * indexes.
   */
  async findMissing<W extends Wanted>(all: readonly W[], listed: Listing): Promise<W[]> {
    const missing: W[] = [];
    const isReadable = (name: string) =>
      listed.get(name)?.isArchived === false && !this.lostObjects.has(name);
    if (this.#tailListings.times === 0) await this.#listTails();
    await forEachConcurrently(all, async (wanted) => {
      if (this.#objectsOf(wanted).some(isReadable)) return;
      const chunks = this.#chunksOf(wanted.id);
      const last = chunks.cover(wanted, this.#isUsable).at(-1);
      if ((last === undefined ? 0 : chunks.toOf(last)) >= wanted.end) return;
      if ((await this.objectParts(wanted)).length > 0) return;
      this.#throwIfArchived(wanted);
      missing.push(wanted);
    }, REQUEST_LIMIT);
    return missing;
  }

  get #unusableCount(): number {
    return this.lostObjects.size + this.#archived.size;
  }

  #throwIfArchived(wanted: Wanted): void {
    const own = this.#objectsOf(wanted).find((name) => this.#archived.has(name));
    // The content of an archived tail object is unknown, so it may include the missing records.
    const isInTails = wanted.stored === null && wanted.id.generation === 0;
    const name = own ?? (isInTails ? this.#archived.keys().find(parseTailName) : undefined);
    if (name !== undefined) throw this.#archived.get(name);
  }

  #objectsOf({ id, stored }: Wanted): string[] {
    if (this.isLostRange(id)) return [];
    const prefixes = new Set([stored ?? this.#backup.clusterId, this.#backup.clusterId]);
    return [...prefixes].map((prefix) => segmentObjectName(prefix, id));
  }

  /** Returns the blocks of a range in the segment's object, or none if that object is lost. */
  async objectParts<W extends Wanted>(wanted: W): Promise<Part<W>[]> {
    for (const object of this.#objectsOf(wanted)) {
      const read = () => readSegmentIndex(this.#backup, { name: object, sha256: wanted.sha256 });
      const index = await this.#unlessLost(object, read, { allowMissing: true });
      if (index !== null) return partsOf(wanted, object, index.blocks);
    }
    return [];
  }

  /**
   * Reads the tail objects in batches, because planning all reads at once would use gigabytes of
   * memory.
   */
  async #readTails<W extends Wanted>(all: readonly W[], sink: RecordSink<W>): Promise<void> {
    const covers = all.map((wanted) => {
      const chunks = this.#chunksOf(wanted.id);
      return { wanted, chunks, rows: chunks.cover(wanted, this.#isUsable).reverse() };
    });
    const count = covers.reduce((sum, { rows }) => sum + rows.length, 0);
    const { length } = this.#objects;
    const step = Math.ceil(length * SPAN_BATCH_SIZE / count);
    for (let first = 0; first < length; first += step) {
      const next = covers.map(({ chunks, rows, wanted }) => {
        const spans: Span[] = [];
        while (rows.length > 0 && chunks.rankOf(rows.at(-1)!) < first + step) {
          spans.push(chunks.spanOf(rows.pop()!));
        }
        return { wanted, spans };
      });
      await this.#executeReads(await this.#planTailReads(next), sink, REQUESTS_MAX);
    }
  }

  /**
   * Returns the blocks to read, in object order where that preserves the order within each segment.
   */
  async #planTailReads<W extends Wanted>(all: { wanted: W; spans: Span[] }[]): Promise<Part<W>[]> {
    const indexes = new Map<number, readonly Block[]>();
    const singleChunks = all.flatMap(({ spans }) => spans).filter(({ block }) => block === null);
    await forEachConcurrently(singleChunks, async ({ rank }) => {
      const object = this.#objects[rank]!;
      const blocks = await this.#unlessLost(object, () => readTailIndex(this.#backup, object));
      indexes.set(rank, blocks ?? []);
    }, REQUEST_LIMIT);
    const reads = all.flatMap(({ spans, wanted }) => {
      let order = 0;
      return spans.flatMap(({ block, rank }) => {
        order = rank >= order ? rank : Math.floor(order) + 0.5;
        const blocks = block === null ? indexes.get(rank)! : [block];
        return partsOf(wanted, this.#objects[rank]!, blocks).map((item) => ({ ...item, order }));
      });
    });
    return reads.sort((a, b) => a.order - b.order || (a.order % 1 ? 0 : a.block.at - b.block.at));
  }

  #chunksOf(id: SegmentId): TailChunks {
    const hasNone = id.generation > 0 || this.isLostRange(id);
    return (hasNone ? undefined : this.#chunks.get(segmentSubject(id))) ?? new TailChunks();
  }

  readonly #isUsable = (rank: number): boolean =>
    !this.lostObjects.has(this.#objects[rank]!) && !this.#archived.has(this.#objects[rank]!);

  /** Lists the tail objects, and indexes the new ones. */
  async #listTails(): Promise<void> {
    const { clusterId, store } = this.#backup;
    const indexed = new Set(this.#objects);
    this.#tailListings = { times: this.#tailListings.times + 1, lost: this.#unusableCount };
    const listed = await Array.fromAsync(listObjects(store, `${clusterId}/tail/`));
    listed.sort((a, b) => a.modifiedMs - b.modifiedMs);
    const inList = new Set(listed.map(({ name }) => name));
    const names = new Set([...inList, ...this.#tails]);
    const added = [...names].filter((name) => !indexed.has(name));
    const add = (id: Pick<SegmentId, "partition" | "segment">, span: Span) => {
      if (!this.#isNeeded(id, span.from)) return;
      this.#chunks.getOrInsertComputed(segmentSubject(id), () => new TailChunks()).add(span);
    };
    await forEachConcurrently(added, async (object) => {
      const rank = this.#objects.push(object) - 1;
      const name = parseTailName(object);
      if (name === null) return;
      if (name.kind === "pieces") return add(name.chunk, { ...name.chunk, rank, block: null });
      const read = () => readTailIndex(this.#backup, object);
      // The tail objects of an older restore point may since have been consolidated into others.
      const chunks = await this.#unlessLost(object, read, { allowMissing: !inList.has(object) });
      for (const block of chunks ?? []) {
        add(block, { rank, block, from: block.position, to: block.position + block.count });
      }
    }, REQUEST_LIMIT);
  }

  async #executeReads<W extends Wanted>(
    reads: readonly Part<W>[],
    sink: RecordSink<W>,
    requestsMax: number,
  ): Promise<void> {
    const requests = requestsFor(reads);
    const inFlight: Promise<PlacedRecords[] | null>[] = [];
    for (const [index, request] of requests.entries()) {
      for (const next of requests.slice(index + inFlight.length, index + requestsMax)) {
        const { object } = next[0]!;
        const blocks = next.map(({ block }) => block);
        inFlight.push(this.#unlessLost(object, () => readBlocks(this.#backup, object, blocks)));
        inFlight.at(-1)!.catch(() => {});
      }
      for (const [at, records] of (await inFlight.shift() ?? []).entries()) {
        const { wanted } = request[at]!;
        const next = nextRecords(wanted, records);
        if (next === null) continue;
        wanted.position += next.count;
        await sink(wanted, next);
      }
    }
  }

  async #unlessLost<T>(
    object: string,
    read: () => Promise<T>,
    { allowMissing = false } = {},
  ): Promise<T | null> {
    for (let isRetry = false; !this.lostObjects.has(object); isRetry = true) {
      try {
        return await read();
      } catch (error) {
        if (isObjectStoreError(error, "archived")) {
          this.#archived.set(object, error);
          break;
        }
        const isMissing = isObjectStoreError(error, "missing");
        const isCorrupt = error instanceof MalformedError || isObjectStoreError(error, "invalid");
        if (!isMissing && !isCorrupt) throw error;
        if (isMissing && allowMissing) break;
        if (error instanceof DigestMismatchError) this.#tampered.add(object);
        if (isMissing || isRetry) this.lostObjects.add(object);
      }
    }
    return null;
  }
}

function partsOf<W extends Wanted>(wanted: W, object: string, blocks: readonly Block[]): Part<W>[] {
  return blocks
    .filter(({ count, position }) => position < wanted.end && position + count > wanted.position)
    .map((block) => ({ wanted, object, block }));
}

/** Coalesces nearby blocks of the same object into requests. */
function requestsFor<W>(reads: readonly Part<W>[]): Part<W>[][] {
  const requests: Part<W>[][] = [];
  for (const item of reads) {
    const last = requests.at(-1);
    const { at, lengthBytes } = item.block;
    const fits = last?.[0]?.object === item.object && at > last.at(-1)!.block.at &&
      at + lengthBytes - last[0]!.block.at <= REQUEST_BYTES;
    if (fits) last.push(item);
    else requests.push([item]);
  }
  return requests;
}

/** Returns the block's records that continue the range, or `null` if there are none. */
function nextRecords({ end, position }: Wanted, block: PlacedRecords): PlacedRecords | null {
  if (block.firstPosition === position && position + block.count <= end) return block;
  const reader = new RecordReader(block.bytes);
  let { firstOffset, firstPosition } = block;
  let count = 0;
  let entryCount = 0;
  while (firstPosition < position && reader.next()) {
    firstPosition += reader.positions;
    firstOffset += reader.offsets;
  }
  if (firstPosition !== position) return null;
  const start = reader.end;
  let last = start;
  for (; reader.next() && position + count + reader.positions <= end; last = reader.end) {
    count += reader.positions;
    entryCount += reader.offsets;
  }
  const bytes = block.bytes.subarray(start, last);
  return count === 0 ? null : { bytes, count, entryCount, firstOffset, firstPosition };
}
