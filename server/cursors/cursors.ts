/**
 * Reads the log of named cursors at any node, as clients do with any topic. So cursors are as durable and available as
 * messages (spec/DECISIONS.md, 30). Only the coordinator of groups moves them (groups/coordinator.ts). The node that leads the
 * log shortens it.
 *
 * @module
 */

import { errorCodeOf, REQUEST_TIMEOUT_MS } from "../common/mod.ts";
import { packed } from "../coordination/mod.ts";
import { MessageReader } from "../messages/mod.ts";
import { firstOffsetOf, type Metadata, type PartitionInfo, segmentAt } from "../metadata/mod.ts";
import { appendTo, routeEnd, routeFetch, type Routes } from "../partitions/mod.ts";
import { type CommitNote, CursorTable, type PartitionIdentity } from "./cursor_table.ts";

/** The topic that keeps them. No client can use this name. */
export const CURSORS_TOPIC = "$cursors";
/** The topic of cursors isn't compacted while it has fewer entries. Tests use a lower number. */
const COPIED_MOVES_MIN = 1000;
const COPY_BATCH_BYTES = 256 * 1024;
/** Bytes of one read. Clients wait while its moves are decoded, 40 ms for a megabyte. */
const READ_BYTES = 128 * 1024;

/** The position of one cursor. */
export interface CursorPlace {
  /** Offset of the next entry to read. Trimmed entries are skipped. */
  offset: number;
  /** The offset of its last move, even if entries were trimmed since. */
  savedOffset: number;
  /** The id of its topic. */
  topicId: string;
}

/** A position as it was committed, whatever was trimmed since. */
export interface CommittedPosition {
  readonly offset: number;
  /** `null`: a text client has moved it. */
  readonly note: CommitNote | null;
}

/** What they are made from. */
export interface CursorsParts {
  routes: Routes;
  metadata: Metadata;
  /** Replaces {@link COPIED_MOVES_MIN}, for tests. */
  copiedMovesMin?: number | undefined;
}

/** One per node. */
export class Cursors {
  readonly #parts: CursorsParts;
  /** As of the last {@link refresh}. */
  readonly table: CursorTable = new CursorTable();
  /** The current refresh, and the next one, which hasn't begun. */
  #refreshing: Promise<void> = Promise.resolve();
  #nextRefresh: Promise<void> | null = null;
  #isCopying = false;
  /** The first offset of the topic of cursors when the table last dropped what was trimmed. */
  #droppedBefore = 0;
  /**
   * The last segment of that topic that may have lost moves which were read here. Other moves have taken their
   * offsets.
   */
  #lastLossy = 0;

  constructor(parts: CursorsParts) {
    this.#parts = parts;
  }

  /**
   * The offsets of the partition's cursors, by name, as of the last {@link refresh}. Trimmed entries are skipped. There may
   * be 300,000.
   */
  of(partition: PartitionInfo): Map<string, number> {
    const first = firstOffsetOf(partition);
    const cursors = [...this.table.cursorsOf(partition)].sort(([a], [b]) => a < b ? -1 : 1);
    return new Map(cursors.map(([name, offset]) => [name, Math.max(offset, first)]));
  }

  /**
   * One cursor. `null` if it never moved.
   *
   * @throws {UnknownTopicError | TopicRecreatedError | UnavailableError}
   */
  async find(
    partition: string,
    cursor: string,
    topicId: string | null,
  ): Promise<CursorPlace | null> {
    const { routes } = this.#parts;
    const info = await routes.mustFindPartition(partition, topicId);
    await this.refresh();
    const savedOffset = this.table.placeOf(info, cursor)?.offset;
    if (savedOffset === undefined) return null;
    const offset = Math.max(savedOffset, firstOffsetOf(info));
    return { offset, savedOffset, topicId: routes.topicIds.of(info.topic) };
  }

  /**
   * The positions of one cursor in several partitions; `null`: in all that it has moved in. Partitions where it never
   * moved are missing in the result.
   */
  async positionsOf(
    cursor: string,
    partitions: readonly string[] | null,
  ): Promise<Map<string, CommittedPosition>> {
    await this.refresh();
    const found = new Map<string, CommittedPosition>();
    for (const name of partitions ?? this.table.partitions) {
      const known = this.#parts.routes.partitionNow(name);
      const position = known && this.table.placeOf(known, cursor);
      if (position !== undefined) found.set(name, position);
    }
    return found;
  }

  /** Reads all moves that were committed before the call. Calls at the same time share a refresh. */
  refresh(): Promise<void> {
    this.#nextRefresh ??= this.#refreshing.catch(() => {}).then(() => {
      this.#nextRefresh = null;
      return this.#refreshing = this.#readNewMoves();
    });
    return this.#nextRefresh;
  }

  async #readNewMoves(): Promise<void> {
    const table = this.table;
    let end = await this.#endOfMoves();
    this.#maybeReload();
    while (table.end < end) {
      const first = firstOffsetOf(await this.#parts.routes.mustFindPartition(CURSORS_TOPIC));
      if (table.end < first) {
        table.restart(first);
        // ⛔ The trimmed moves have copies, which may stand after the end that was read before.
        end = await this.#endOfMoves();
      }
      const from = table.end;
      await this.#readSome(end).catch((error) => {
        // The entries were trimmed meanwhile. Those that are left have all positions.
        if (errorCodeOf(error) !== "offsetOutOfRange") throw error;
      });
      if (table.end > from) continue;
      // A recovery may have lost entries: then the topic ends before the end that was read above.
      end = await this.#endOfMoves();
      this.#maybeReload();
    }
    this.#maybeDrop();
  }

  #maybeReload(): void {
    const topic = this.#parts.routes.partitionNow(CURSORS_TOPIC);
    const lossy = topic?.segments.findLast((segment) => segment.mayHaveLost)?.number ?? 0;
    if (lossy <= this.#lastLossy) return;
    this.#lastLossy = lossy;
    this.table.restart(firstOffsetOf(topic!));
  }

  /** After a trim, removes from memory what only the trimmed entries said. */
  #maybeDrop(): void {
    const topic = this.#parts.routes.partitionNow(CURSORS_TOPIC);
    const first = topic === undefined ? 0 : firstOffsetOf(topic);
    if (first === this.#droppedBefore) return;
    this.#droppedBefore = first;
    this.table.drop({ first, isDeleted: (partition) => this.#isDeleted(partition) });
  }

  /** ⛔ Only if this is certain: a topic whose cursors already move may be missing in this node's metadata. */
  #isDeleted({ name, bornSegment }: PartitionIdentity): boolean {
    return this.#parts.metadata.state.bornSegmentOf(name) > bornSegment;
  }

  async #endOfMoves(): Promise<number> {
    try {
      return await routeEnd(this.#parts.routes, CURSORS_TOPIC);
    } catch (error) {
      if (errorCodeOf(error) === "unknownTopic") return 0; // no cursor has moved yet
      throw error;
    }
  }

  async #readSome(end: number): Promise<void> {
    const table = this.table;
    const spec = { offset: table.end, count: end - table.end, maxBytes: READ_BYTES };
    const entries = await routeFetch(this.#parts.routes, CURSORS_TOPIC, spec);
    const reader = new MessageReader({ firstOffset: spec.offset, ...entries }, spec);
    while (reader.next()) table.read(reader.bytes.subarray(reader.start, reader.end));
    entries.release?.();
  }

  /**
   * Called regularly. If this node leads the topic of cursors, and most of its entries are outdated, copies all
   * positions to its end, and trims what is before them. If that fails, the next call tries again.
   */
  async compact(): Promise<void> {
    const { routes } = this.#parts;
    const topic = routes.partitionNow(CURSORS_TOPIC);
    if (topic === undefined || this.#isCopying || !routes.segments.led(CURSORS_TOPIC)) return;
    if (topic.segments.length === 1) return;
    this.#isCopying = true;
    try {
      await this.refresh();
      await this.#maybeCopy();
    } finally {
      this.#isCopying = false;
    }
  }

  async #maybeCopy(): Promise<void> {
    const { copiedMovesMin = COPIED_MOVES_MIN, metadata, routes } = this.#parts;
    const first = firstOffsetOf(routes.partitionNow(CURSORS_TOPIC)!);
    const isDeleted = (partition: PartitionIdentity) => this.#isDeleted(partition);
    const { end, restarts } = this.table;
    if (end - first < Math.max(copiedMovesMin, 2 * this.table.keptCount(isDeleted))) return;
    for (const some of inBatches(this.table.copies({ first, isDeleted }))) {
      await appendTo(routes, CURSORS_TOPIC, packed(some));
      // ⛔ The rest of the positions may not be in memory now.
      if (this.table.restarts !== restarts) return;
    }
    // ⛔ Trim only what was read before the copies were made. Later moves are in no copy.
    const topic = routes.partitionNow(CURSORS_TOPIC)!;
    const firstSegment = segmentAt(topic, end).number;
    if (firstSegment === topic.segments[0]!.number) return;
    const trim = {
      kind: "trimPartition" as const,
      partition: CURSORS_TOPIC,
      firstSegment,
      firstOffset: 0,
    };
    await metadata.propose(trim, { timeoutMs: REQUEST_TIMEOUT_MS });
  }
}

/** ⛔ A long entry comes alone: with others, that of a large group would be longer than an append can be. */
export function* inBatches(entries: Iterable<Uint8Array>): Iterable<Uint8Array[]> {
  let batch: Uint8Array[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (bytes > 0 && bytes + entry.length > COPY_BATCH_BYTES) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(entry);
    bytes += entry.length;
  }
  if (batch.length > 0) yield batch;
}
