/**
 * Reads the log of committed offsets at any node, as clients do with any topic. So cursors are as durable and available as
 * messages (spec/DECISIONS.md, 30). Only the coordinator of groups moves them (`offset_writer.ts`), and the ordinary
 * compaction shortens the log.
 *
 * @module
 */

import { errorCodeOf, type NodeConfig, valueOf } from "../../../common/mod.ts";
import { MessageReader } from "../../../records/mod.ts";
import {
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  segmentAt,
  TOPIC_SETTINGS,
} from "../../../metadata/mod.ts";
import { fetchPartition, findHighWatermark, type Routes } from "../../../partitions/mod.ts";
import { type CommitMetadata, decodeEntry } from "./offset_record.ts";
import { OffsetTable } from "./offset_table.ts";

/** The topic that keeps them. No client can use this name. */
export const INTERNAL_OFFSETS_TOPIC = "$offsets";
/** Bytes of one read. Clients wait while its moves are decoded, 40 ms for a megabyte. */
const READ_BYTES = 128 * 1024;

/** The open segment isn't compacted, and each new coordinator reads it. */
const SEGMENT_BYTES = 2 * 1024 * 1024;
/** Each `Idempotency-Key` and each checkpoint of Flink leaves a tombstone, and a new coordinator reads them, too. */
const TOMBSTONE_MS = 300_000;

/** The settings of that topic. It has about a quarter more than its newest entries, and its open segment. */
export function offsetsTopicSettingsOf(
  { bounds, maxSegmentBytes }: NodeConfig,
): Record<string, string> {
  return {
    "cleanup.policy": "compact",
    "segment.bytes": `${Math.min(SEGMENT_BYTES, maxSegmentBytes)}`,
    "min.cleanable.dirty.ratio": "0.2",
    "delete.retention.ms": `${bounds?.offsetTombstoneMs ?? TOMBSTONE_MS}`,
  };
}

/** A position as it was committed, whatever was trimmed since. */
export interface CommittedGroupOffset {
  readonly offset: number;
  /** `null`: it never expires. It was committed over HTTP, or by an operator. */
  readonly note: CommitMetadata | null;
}

/** What they are made from. */
export interface CursorsParts {
  routes: Routes;
}

/** One per node. */
export class Cursors {
  readonly #parts: CursorsParts;
  /** As of the last {@link refresh}. */
  readonly table: OffsetTable;
  /** The current refresh, and the next one, which hasn't begun. */
  #refreshing: Promise<void> = Promise.resolve();
  #nextRefresh: Promise<void> | null = null;
  /** When the table was empty or complete last, by the node's clock. */
  #completeMs = 0;

  constructor(parts: CursorsParts) {
    this.#parts = parts;
    const { memory } = parts.routes;
    this.table = new OffsetTable(memory.bytesOf("groups"));
    memory.observe("groups", () => this.table.shares.total);
  }

  /**
   * The offsets of the partition's cursors, by name, as of the last {@link refresh}. Trimmed entries are skipped. There may
   * be 300,000.
   */
  of(partition: PartitionInfo): Map<string, number> {
    const first = logStartOffsetOf(partition);
    const cursors = [...this.table.committedOffsetsOf(partition)].sort(([a], [b]) =>
      a < b ? -1 : 1
    );
    return new Map(cursors.map(([name, { offset }]) => [name, Math.max(offset, first)]));
  }

  /**
   * The positions of one cursor in several partitions; `null`: in all that it has moved in. Partitions where it never
   * moved are missing in the result.
   */
  async positionsOf(
    cursor: string,
    partitions: readonly string[] | null,
  ): Promise<Map<string, CommittedGroupOffset>> {
    await this.refresh();
    const found = new Map<string, CommittedGroupOffset>();
    for (const name of partitions ?? this.table.partitions.map(({ name }) => name)) {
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
    const { routes } = this.#parts;
    const startMs = routes.nowMs();
    if (this.table.end === 0) this.#completeMs = startMs;
    let end = await this.#endOfMoves();
    while (this.table.end < end) {
      const from = this.table.end;
      const isCompacted = await this.#readSome(end);
      // ⛔ An entry may be gone because of a later one behind the end that was read above. That is in a sealed segment.
      if (isCompacted) end = Math.max(end, openSegmentOf(this.#topic!).baseOffset);
      // A recovery may have lost entries: then the topic ends before that end.
      else if (this.table.end === from) end = await this.#endOfMoves();
    }
    this.#completeMs = Math.max(this.#completeMs, startMs);
  }

  get #topic(): PartitionInfo | undefined {
    return this.#parts.routes.partitionNow(INTERNAL_OFFSETS_TOPIC);
  }

  #restart(): void {
    this.table.restart();
    this.#completeMs = this.#parts.routes.nowMs();
  }

  /** Also empties the table if it may have entries that were lost. Other moves have taken their offsets. */
  async #endOfMoves(): Promise<number> {
    const end = await findHighWatermark(this.#parts.routes, INTERNAL_OFFSETS_TOPIC).catch(
      (error) => {
        if (errorCodeOf(error) === "unknownTopic") return 0; // no cursor has moved yet
        throw error;
      },
    );
    const segments = this.#topic?.segments ?? [];
    // ⛔ By the next segment's number: a segment that compaction has joined has the number of its first part.
    const afterLoss = segments[segments.findLastIndex(({ mayHaveLost }) => mayHaveLost) + 1];
    if (afterLoss !== segments[0] && afterLoss!.number > this.table.checkedSegment) this.#restart();
    this.table.checkedSegment = segments.at(-1)?.number ?? 0;
    return end;
  }

  /** Returns whether it may have read a compacted log. */
  async #readSome(end: number): Promise<boolean> {
    const { routes } = this.#parts;
    const { table } = this;
    const spec = { offset: table.end, count: end - table.end, maxBytes: READ_BYTES };
    const entries = await fetchPartition(routes, INTERNAL_OFFSETS_TOPIC, spec).catch((error) => {
      if (errorCodeOf(error) === "offsetOutOfRange") return null; // entries were lost
      throw error;
    });
    if (entries === null) return false;
    const topic = this.#topic!;
    const isCompacted = segmentAt(topic, spec.offset).generation > 0;
    const tombstoneMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, topic.topic.settings);
    // ⛔ C7. Otherwise a group that was forgotten meanwhile stays here: its tombstone may be gone, too.
    if (isCompacted && routes.nowMs() - this.#completeMs > tombstoneMs / 2) this.#restart();
    else {
      // The coordinator's own appends may have moved the table on meanwhile.
      const reader = new MessageReader({ firstOffset: spec.offset, ...entries }, {
        offset: table.end,
      });
      while (reader.next()) table.apply(decodeEntry(reader.message()), reader.offset);
      table.end = Math.max(table.end, reader.endOffset);
    }
    entries.release?.();
    return isCompacted;
  }
}
