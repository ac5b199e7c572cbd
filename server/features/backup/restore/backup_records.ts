/**
 * Reads the records of segments from a backup: from a segment's own object, or else from pieces of tail objects.
 *
 * Thousands of segments share a tail object. So many segments are read together, one object after the other.
 *
 * ⛔ Only an object that is missing, or has a wrong checksum twice, counts as lost. Any other failure ends the read: a short
 * outage must not leave a hole.
 *
 * @module
 */

import { type RecordBatch, RecordReader } from "../../../../storage/mod.ts";
import { isObjectStoreError, listObjects, MalformedError } from "../../../../world/mod.ts";
import {
  type Block,
  DigestMismatchError,
  readBlocks,
  readSegmentIndex,
  readTailIndex,
} from "../data_object.ts";
import { type Folded, manifestObjectOf, readRange } from "../manifest.ts";
import { parseTailName, type SegmentId, segmentObjectName } from "../names.ts";
import { forEachConcurrently } from "../../../common/mod.ts";
import type { RangeSegments } from "../../../replication/mod.ts";
import type { Backup } from "./backup.ts";
import { type Span, TailChunks } from "./tail_chunks.ts";

/** A request ends before the block that would take it beyond this length, bytes. */
const REQUEST_BYTES = 4 * 1024 * 1024;
/** Requests at the same time. */
const REQUESTS_MAX = 32;
export const REQUEST_LIMIT = { concurrency: REQUESTS_MAX };
/** So many long segments share them. */
const SEGMENT_BATCH_SIZE = 4;
/** The reads of about so many pieces are planned together. */
const SPAN_BATCH_SIZE = 100_000;

/** The records of a segment between two positions. */
export interface Wanted {
  readonly id: SegmentId;
  /** See `SegmentInfo.stored`. */
  readonly stored: string | null;
  /** See `SegmentInfo.sha256`. */
  readonly sha256: string | null;
  /** It grows while records are read. If it is less than `end` after that, the backup lacks the record there. */
  position: number;
  readonly end: number;
}

/** Adjacent records, and where they begin in their segment. */
export interface PlacedRecords extends RecordBatch {
  readonly firstPosition: number;
  readonly firstOffset: number;
}

/** Gets the records of each segment in order. It may keep them, and change their bytes. */
export type TakeRecords<W> = (wanted: W, records: PlacedRecords) => void | Promise<void>;

/** Whether a restore may need the records of a segment from this position on. */
export type IsNeeded = (piece: { partition: string; segment: number }, from: number) => boolean;

/** A block that is to be read. */
interface Part<W> {
  readonly wanted: W;
  readonly object: string;
  readonly block: Block;
}

/** One per restore. */
export class BackupRecords {
  /** Objects that are damaged, or were listed and are missing. */
  readonly lostObjects: Set<string> = new Set();
  readonly #backup: Backup;
  readonly #tails: readonly string[];
  readonly #isNeeded: IsNeeded;
  /** The tail objects, in the order in which they were written. */
  readonly #objects: string[] = [];
  /** By {@link keyOf}. */
  readonly #pieces: Map<string, TailChunks> = new Map();
  /** Objects that can't be read at once. They fail a read only if nothing else has their records. */
  readonly #archived: Map<string, unknown> = new Map();
  /** ⛔ U3. Objects that were changed on purpose. Tails don't replace them: they have no digest, and may be forged too. */
  readonly #tampered: Set<string> = new Set();
  /** By {@link keyOf}: the ranges whose manifests are lost. No digest vouches for the object of their first segment. */
  readonly #lostRanges: Set<string> = new Set();
  /** How often the tail was listed, and how many objects were unusable when that began last. */
  #listed = { times: 0, lost: 0 };

  /** @param options.tails Names of tail objects that a list may lack. */
  constructor(
    backup: Backup,
    { isNeeded, tails }: { tails: readonly string[]; isNeeded: IsNeeded },
  ) {
    this.#backup = backup;
    this.#tails = tails;
    this.#isNeeded = isNeeded;
  }

  /** Reads as far as the backup has the records without a gap. @throws {ObjectStoreError} or what `take` throws. */
  async read<W extends Wanted>(all: readonly W[], take: TakeRecords<W>): Promise<void> {
    const unread = () => all.filter(({ end, position }) => position < end);
    for (;;) {
      const long: (() => Promise<void>)[] = [];
      await forEachConcurrently(unread(), async (wanted) => {
        const parts = await this.#partsInObject(wanted);
        const read = () => this.#readParts(parts, take, REQUESTS_MAX / SEGMENT_BATCH_SIZE);
        if (requestsFor(parts).length > 1) long.push(read);
        else await read();
      }, REQUEST_LIMIT);
      await forEachConcurrently(long, (read) => read(), { concurrency: SEGMENT_BATCH_SIZE });
      const rest = unread().filter((wanted) =>
        wanted.id.generation === 0 &&
        !this.#objectsOf(wanted).some((name) => this.#tampered.has(name))
      );
      if (rest.length === 0) break;
      if (this.#listed.times === 0) await this.#listTails();
      await this.#readTails(rest, take);
      // The cluster may still run. Its sweep deletes pieces that it has put into other objects, also during a list.
      const { lost, times } = this.#listed;
      if (unread().length === 0 || (times > 1 && lost === this.#unusable)) break;
      await this.#listTails();
    }
    for (const wanted of unread()) this.#mustNotBeArchived(wanted);
  }

  /** Reads all that the backup has of one segment, also behind gaps. Returns whether there were none. */
  async readAroundGaps<W extends Wanted>(wanted: W, take: TakeRecords<W>): Promise<boolean> {
    for (let isWhole = true;; isWhole = false) {
      await this.read([wanted], take);
      if (wanted.position >= wanted.end) return isWhole;
      const pieces = this.#piecesOf(wanted.id);
      const next = pieces.rows(this.#isUsable).find((row) => pieces.fromOf(row) > wanted.position);
      wanted.position = next === undefined ? wanted.end : pieces.fromOf(next);
    }
  }

  /** Reads the manifest of a folded range; `null`: it is lost. @throws {ObjectStoreError} also if it is archived. */
  async readRange(folded: Folded): Promise<RangeSegments | null> {
    const folders = [...new Set([folded.range.stored!, this.#backup.clusterId])];
    const names = folders.map((folder) => manifestObjectOf(folded, folder).name);
    for (const [at, folder] of folders.entries()) {
      const read = () => readRange(this.#backup, folded, folder);
      const listed = await this.#unlessLost(names[at]!, read, { mayBeMissing: true });
      if (listed !== null) return listed;
    }
    for (const name of names) if (this.#archived.has(name)) throw this.#archived.get(name);
    this.lostObjects.add(names[0]!);
    this.#lostRanges.add(keyOf({ partition: folded.partition.name, segment: folded.range.number }));
    return null;
  }

  /** Whether this is the first segment of a range for which {@link readRange} has returned `null`. */
  isLostRange(id: SegmentId): boolean {
    return this.#lostRanges.has(keyOf(id));
  }

  /** Returns those of which the backup lacks something, by the readable objects in its list and the indexes of the tail. */
  async findMissing<W extends Wanted>(
    all: readonly W[],
    listed: ReadonlySet<string>,
  ): Promise<W[]> {
    const missing: W[] = [];
    if (this.#listed.times === 0) await this.#listTails();
    await forEachConcurrently(all, async (wanted) => {
      if (this.#objectsOf(wanted).some((name) => listed.has(name) && !this.lostObjects.has(name))) {
        return;
      }
      const pieces = this.#piecesOf(wanted.id), last = pieces.cover(wanted, this.#isUsable).at(-1);
      if ((last === undefined ? 0 : pieces.toOf(last)) >= wanted.end) return;
      if ((await this.#partsInObject(wanted)).length > 0) return;
      this.#mustNotBeArchived(wanted);
      missing.push(wanted);
    }, REQUEST_LIMIT);
    return missing;
  }

  get #unusable(): number {
    return this.lostObjects.size + this.#archived.size;
  }

  #mustNotBeArchived(wanted: Wanted): void {
    const own = this.#objectsOf(wanted).find((name) => this.#archived.has(name));
    // Nobody knows what an archived tail object has.
    const isInTails = wanted.stored === null && wanted.id.generation === 0;
    const name = own ?? (isInTails ? this.#archived.keys().find(parseTailName) : undefined);
    if (name !== undefined) throw this.#archived.get(name);
  }

  #objectsOf({ id, stored }: Wanted): string[] {
    if (this.isLostRange(id)) return [];
    const folders = new Set([stored ?? this.#backup.clusterId, this.#backup.clusterId]);
    return [...folders].map((folder) => segmentObjectName(folder, id));
  }

  async #partsInObject<W extends Wanted>(wanted: W): Promise<Part<W>[]> {
    for (const object of this.#objectsOf(wanted)) {
      const read = () => readSegmentIndex(this.#backup, { name: object, sha256: wanted.sha256 });
      const index = await this.#unlessLost(object, read, { mayBeMissing: true });
      if (index !== null) return partsOf(wanted, object, index.blocks);
    }
    return [];
  }

  /** Reads some objects at a time: the parts of all would take gigabytes. */
  async #readTails<W extends Wanted>(all: readonly W[], take: TakeRecords<W>): Promise<void> {
    const covers = all.map((wanted) => {
      const pieces = this.#piecesOf(wanted.id);
      return { wanted, pieces, rows: pieces.cover(wanted, this.#isUsable).reverse() };
    });
    const count = covers.reduce((sum, { rows }) => sum + rows.length, 0);
    const { length } = this.#objects, step = Math.ceil(length * SPAN_BATCH_SIZE / count);
    for (let first = 0; first < length; first += step) {
      const next = covers.map(({ pieces, rows, wanted }) => {
        const spans: Span[] = [];
        while (rows.length > 0 && pieces.rankOf(rows.at(-1)!) < first + step) {
          spans.push(pieces.spanOf(rows.pop()!));
        }
        return { wanted, spans };
      });
      await this.#readParts(await this.#partsIn(next), take, REQUESTS_MAX);
    }
  }

  /** In the order of the objects, as far as that keeps the order of each segment. */
  async #partsIn<W extends Wanted>(all: { wanted: W; spans: Span[] }[]): Promise<Part<W>[]> {
    const indexes = new Map<number, readonly Block[]>();
    const alone = all.flatMap(({ spans }) => spans).filter(({ block }) => block === null);
    await forEachConcurrently(alone, async ({ rank }) => {
      const object = this.#objects[rank]!;
      const blocks = await this.#unlessLost(object, () => readTailIndex(this.#backup, object));
      indexes.set(rank, blocks ?? []);
    }, REQUEST_LIMIT);
    const parts = all.flatMap(({ spans, wanted }) => {
      let turn = 0;
      return spans.flatMap(({ block, rank }) => {
        turn = rank >= turn ? rank : Math.floor(turn) + 0.5;
        const blocks = block === null ? indexes.get(rank)! : [block];
        return partsOf(wanted, this.#objects[rank]!, blocks).map((part) => ({ ...part, turn }));
      });
    });
    return parts.sort((a, b) => a.turn - b.turn || (a.turn % 1 ? 0 : a.block.at - b.block.at));
  }

  #piecesOf(id: SegmentId): TailChunks {
    const hasNone = id.generation > 0 || this.isLostRange(id);
    return (hasNone ? undefined : this.#pieces.get(keyOf(id))) ?? new TailChunks();
  }

  readonly #isUsable = (rank: number): boolean =>
    !this.lostObjects.has(this.#objects[rank]!) && !this.#archived.has(this.#objects[rank]!);

  /** Adds the tail objects that aren't known yet. */
  async #listTails(): Promise<void> {
    const { clusterId, store } = this.#backup, known = new Set(this.#objects);
    this.#listed = { times: this.#listed.times + 1, lost: this.#unusable };
    const listed = await Array.fromAsync(listObjects(store, `${clusterId}/tail/`));
    listed.sort((a, b) => a.modifiedMs - b.modifiedMs);
    const inList = new Set(listed.map(({ name }) => name));
    const names = new Set([...inList, ...this.#tails]);
    const added = [...names].filter((name) => !known.has(name));
    const add = (id: Pick<SegmentId, "partition" | "segment">, span: Span) => {
      if (!this.#isNeeded(id, span.from)) return;
      if (!this.#pieces.has(keyOf(id))) this.#pieces.set(keyOf(id), new TailChunks());
      this.#pieces.get(keyOf(id))!.add(span);
    };
    await forEachConcurrently(added, async (object) => {
      const rank = this.#objects.push(object) - 1, name = parseTailName(object);
      if (name === null) return;
      if (name.kind === "pieces") return add(name.piece, { ...name.piece, rank, block: null });
      const read = () => readTailIndex(this.#backup, object);
      // The tails of an older moment may be in other objects by now.
      const pieces = await this.#unlessLost(object, read, { mayBeMissing: !inList.has(object) });
      for (const block of pieces ?? []) {
        add(block, { rank, block, from: block.position, to: block.position + block.count });
      }
    }, REQUEST_LIMIT);
  }

  async #readParts<W extends Wanted>(
    parts: readonly Part<W>[],
    take: TakeRecords<W>,
    requestsMax: number,
  ): Promise<void> {
    const requests = requestsFor(parts), ahead: Promise<PlacedRecords[] | null>[] = [];
    for (const [index, request] of requests.entries()) {
      for (const next of requests.slice(index + ahead.length, index + requestsMax)) {
        const { object } = next[0]!, blocks = next.map(({ block }) => block);
        ahead.push(this.#unlessLost(object, () => readBlocks(this.#backup, object, blocks)));
        ahead.at(-1)!.catch(() => {});
      }
      for (const [at, records] of (await ahead.shift() ?? []).entries()) {
        const { wanted } = request[at]!, next = nextRecords(wanted, records);
        if (next === null) continue;
        wanted.position += next.count;
        await take(wanted, next);
      }
    }
  }

  async #unlessLost<T>(
    object: string,
    read: () => Promise<T>,
    { mayBeMissing = false } = {},
  ): Promise<T | null> {
    for (let isRepeated = false; !this.lostObjects.has(object); isRepeated = true) {
      try {
        return await read();
      } catch (error) {
        if (isObjectStoreError(error, "archived")) {
          this.#archived.set(object, error);
          break;
        }
        const isMissing = isObjectStoreError(error, "missing");
        const isDamaged = error instanceof MalformedError || isObjectStoreError(error, "invalid");
        if (!isMissing && !isDamaged) throw error;
        if (isMissing && mayBeMissing) break;
        if (error instanceof DigestMismatchError) this.#tampered.add(object);
        if (isMissing || isRepeated) this.lostObjects.add(object);
      }
    }
    return null;
  }
}

/** Numbers of segments are never used twice for a name. */
function keyOf({ partition, segment }: Pick<SegmentId, "partition" | "segment">): string {
  return `${partition} ${segment}`;
}

function partsOf<W extends Wanted>(wanted: W, object: string, blocks: readonly Block[]): Part<W>[] {
  return blocks
    .filter(({ count, position }) => position < wanted.end && position + count > wanted.position)
    .map((block) => ({ wanted, object, block }));
}

/** Joins parts that are near each other in one object. */
function requestsFor<W>(parts: readonly Part<W>[]): Part<W>[][] {
  const requests: Part<W>[][] = [];
  for (const part of parts) {
    const last = requests.at(-1), { at, lengthBytes } = part.block;
    const fits = last?.[0]?.object === part.object && at > last.at(-1)!.block.at &&
      at + lengthBytes - last[0]!.block.at <= REQUEST_BYTES;
    if (fits) last.push(part);
    else requests.push([part]);
  }
  return requests;
}

/** The whole records of a block that are wanted next; `null`: it has none. */
function nextRecords({ end, position }: Wanted, block: PlacedRecords): PlacedRecords | null {
  if (block.firstPosition === position && position + block.count <= end) return block;
  const reader = new RecordReader(block.bytes);
  let { firstOffset, firstPosition } = block, count = 0, entryCount = 0;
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
