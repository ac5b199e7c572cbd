/**
 * Reads the offsets topic on any node, like a consumer of an ordinary topic. Committed offsets are
 * therefore as durable and available as messages (docs/internals/groups.md). Only the group
 * coordinator writes to the topic (`offset_writer.ts`), and ordinary compaction bounds its size.
 *
 * ⛔ A node that may have missed a tombstone reads the topic again from its start (rule K2 in
 * docs/internals/groups.md).
 *
 * @module
 */

import { fallbackOn, type NodeConfig, valueOf } from "../../../common/mod.ts";
import { MessageReader } from "../../../records/mod.ts";
import {
  endOfEarlierEpoch,
  leaderEpochOf,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  segmentAt,
  TOPIC_SETTINGS,
} from "../../../metadata/mod.ts";
import { fetchPartition, findHighWatermark, type Routes } from "../../../controller/mod.ts";
import {
  type CommitMetadata,
  decodeOffsetRecord,
  type PartitionIdentity,
} from "./offset_record.ts";
import { OffsetTable, type OffsetTableOptions } from "./offset_table.ts";
import { afterRecopy, ReplacedOffsets, withLeaderEpoch } from "./recopied_offsets.ts";

/** The name of the offsets topic. It is not a valid name for a client's topic. */
export const INTERNAL_OFFSETS_TOPIC = "$offsets";
/**
 * Maximum size of one read, in bytes. Decoding blocks the event loop for about 40 ms per megabyte.
 */
const READ_BYTES = 128 * 1024;

/**
 * Segment size. It is small because the open segment isn't compacted, and every new coordinator
 * reads it.
 */
const SEGMENT_BYTES = 2 * 1024 * 1024;
/**
 * Tombstone retention. It is short because each `Idempotency-Key` and each Flink checkpoint leaves
 * a tombstone.
 */
const TOMBSTONE_MS = 300_000;
/**
 * Size of the topic from which all nodes follow it, in bytes. A smaller topic loads within a
 * second.
 */
const FOLLOWED_BYTES_MIN = 8 * 1024 * 1024;

/**
 * Returns the settings of the offsets topic. They keep it at about 125% of its live records, plus
 * the open segment.
 */
export function offsetsTopicSettingsOf(
  { bounds, maxSegmentBytes }: Pick<NodeConfig, "bounds" | "maxSegmentBytes">,
): Record<string, string> {
  return {
    "cleanup.policy": "compact",
    "segment.bytes": `${Math.min(SEGMENT_BYTES, maxSegmentBytes)}`,
    "min.cleanable.dirty.ratio": "0.2",
    "delete.retention.ms": `${bounds?.offsetTombstoneMs ?? TOMBSTONE_MS}`,
  };
}

/** A committed offset. It may be below the log start offset. */
export interface CommittedGroupOffset {
  readonly offset: number;
  /** `null` if the offset never expires, because it was committed over HTTP or by an operator. */
  readonly commitMetadata: CommitMetadata | null;
}

/**
 * Returns a stored commit as it applies in the partition's current leader epoch.
 *
 * A new epoch can follow a loss of messages, whose offsets are then reused. For example, a group
 * has committed 120, but its epoch ended at 100. Resuming at 120 would skip 20 new messages, so
 * this function returns 100. librdkafka doesn't make this check itself.
 *
 * A commit of the log's start (-2 in Kafka's protocol) is returned as the current log start offset.
 */
export function inCurrentEpoch(
  partition: PartitionInfo,
  stored: CommittedGroupOffset & { readonly partition?: PartitionIdentity },
): CommittedGroupOffset {
  if (stored.commitMetadata?.isEarliest) {
    return { offset: logStartOffsetOf(partition), commitMetadata: stored.commitMetadata };
  }
  if (partition.topic.firstTopicEpoch !== undefined) {
    return afterRecopy(partition, { partition, ...stored });
  }
  const { commitMetadata, offset } = stored;
  const leaderEpoch = leaderEpochOf(partition);
  if (commitMetadata === null || commitMetadata.leaderEpoch >= leaderEpoch) return stored;
  // Clients that track no epoch commit -1 or 0. A topic's first epoch is at least 1.
  if (commitMetadata.leaderEpoch < partition.topicEpoch) return stored;
  const { endOffset } = endOfEarlierEpoch(partition, commitMetadata.leaderEpoch);
  // A client may repeat the fetched epoch in its commits. With the old epoch, each restart would
  // rewind it.
  return {
    offset: Math.min(offset, endOffset),
    commitMetadata: { ...commitMetadata, leaderEpoch },
  };
}

/** The replacement of a damaged segment's log. */
export interface SegmentSwap {
  readonly segment: number;
  readonly oldGeneration: number;
  readonly newGeneration: number;
}

/**
 * Owns the node's offset table and keeps it in sync with the offsets topic. The coordinators and
 * reports read it.
 */
export class CommittedOffsets {
  readonly #routes: Routes;
  readonly #mustAllowReload: () => void;
  /** The state as of the last {@link refresh}. */
  readonly table: OffsetTable;
  /** The refresh in progress. `#nextRefresh` is the one queued behind it. */
  #refreshing: Promise<void> = Promise.resolve();
  #nextRefresh: Promise<void> | null = null;
  /** Local time at which the table was last empty or fully caught up. */
  #caughtUpMs = 0;

  /** The newest generation of any segment when the table was last empty. */
  #loadGeneration = 0;
  /** By segment number, a newer generation that has every intact record of the one at the load. */
  readonly #salvaged: Map<number, number> = new Map();

  /** @param options `mustAllowReload` throws to postpone the reload of a failed table. */
  constructor(
    routes: Routes,
    { mustAllowReload = () => {}, ...options }: OffsetTableOptions & {
      mustAllowReload?: () => void;
    } = {},
  ) {
    this.#mustAllowReload = mustAllowReload;
    this.#routes = routes;
    const { memory } = routes;
    this.table = new OffsetTable({
      ...options,
      groupBytesMax: memory.bytesOf("groups"),
      idBytesMax: memory.bytesOf("transactionalIds"),
    });
    memory.observe("groups", () => this.table.quotas.total);
    memory.observe("transactionalIds", () => this.table.idQuotas.total);
  }

  /**
   * Returns the committed offsets of the active groups in a partition. Offsets below the log start
   * offset are raised to it.
   */
  async of(partition: PartitionInfo): Promise<Map<string, number>> {
    await this.refresh();
    const { groups } = this.table;
    const first = logStartOffsetOf(partition);
    const found = new Map<string, number>();
    await this.#routes.clock.scheduler.forEach(groups.active, (name) => {
      const stored = groups.currentOffsetIn(groups.peek(name), partition);
      if (stored) found.set(name, Math.max(inCurrentEpoch(partition, stored).offset, first));
    });
    return found;
  }

  /**
   * Keeps the table current if the topic is large, so that this node can become the coordinator
   * quickly.
   */
  async maybeFollow(): Promise<void> {
    if (this.#sealedBytesAfter(0) > FOLLOWED_BYTES_MIN || this.table.hasFailed) {
      await this.refresh();
    }
  }

  /** Whether groups would wait noticeably if this node became their coordinator now. */
  get isBehind(): boolean {
    return this.#sealedBytesAfter(this.table.end) > FOLLOWED_BYTES_MIN;
  }

  /**
   * Starts a refresh well before the table {@link isBehind}. {@link maybeFollow} reports a lasting
   * failure.
   */
  maybeLoad(): void {
    const isDue = this.#nextRefresh === null && this.#sealedBytesAfter(0) > FOLLOWED_BYTES_MIN &&
      this.#sealedBytesAfter(this.table.end) > 0;
    if (isDue) this.refresh().catch(() => {});
  }

  /** Returns the size of the sealed segments that end after an offset. */
  #sealedBytesAfter(offset: number): number {
    const segments = this.#topic?.segments ?? [];
    const later = segments.filter((_, at) => (segments[at + 1]?.baseOffset ?? 0) > offset);
    return later.reduce((sum, { bytes }) => sum + (bytes ?? 0), 0);
  }

  /**
   * Returns a group's committed offsets for the given partitions, or for all if `null`. Partitions
   * without a committed offset are omitted.
   */
  async fetchOffsets(
    groupId: string,
    partitions: readonly string[] | null,
  ): Promise<Map<string, CommittedGroupOffset>> {
    await this.refresh();
    const found = new Map<string, CommittedGroupOffset>();
    const all = () =>
      this.table.groups.get(groupId)?.offsets.map(({ partition }) => partition.name) ?? [];
    const { groups } = this.table;
    const group = groups.get(groupId);
    const replaced = new ReplacedOffsets(group);
    for (const name of partitions ?? all()) {
      const partition = this.#routes.partitionNow(name);
      if (partition === undefined) continue;
      const stored = groups.currentOffsetIn(group, partition) ?? replaced.startOf(partition);
      if (stored === undefined) continue;
      const current = inCurrentEpoch(partition, stored);
      found.set(name, partition.topic.mirror ? withLeaderEpoch(partition, current) : current);
    }
    return found;
  }

  /** Reads all records that were committed before the call. Concurrent calls share a refresh. */
  refresh(): Promise<void> {
    this.#nextRefresh ??= this.#refreshing.catch(() => {}).then(() => {
      this.#nextRefresh = null;
      this.#refreshing = this.#catchUp();
      return this.#refreshing;
    });
    return this.#nextRefresh;
  }

  async #catchUp(): Promise<void> {
    const startMs = this.#routes.clock.nowMs();
    if (this.table.end === 0) this.#startLoad();
    let end = await this.#findEnd();
    if (this.table.hasFailed) {
      this.#mustAllowReload();
      this.#clear();
    }
    while (this.table.end < end) {
      const from = this.table.end;
      const isCompacted = await this.#readChunk(end);
      // ⛔ A compacted segment may lack a record because a newer record with the same key lies
      // beyond `end`. Stopping at `end` would miss both. Compaction considers only sealed segments,
      // so it is enough to read on to the start of the open segment.
      if (isCompacted) end = Math.max(end, openSegmentOf(this.#topic!).baseOffset);
      // If a recovery has lost records, the high watermark is now below `end`.
      else if (this.table.end === from) end = await this.#findEnd();
    }
    this.#caughtUpMs = Math.max(this.#caughtUpMs, startMs);
  }

  /** The offset after the last record of the topic that a salvage has given up, or 0. */
  get lostEnd(): number {
    return this.#topic?.lost?.end ?? 0;
  }

  /**
   * Exempts a salvaged log from K2, because a salvage removes no intact tombstone. An earlier
   * compaction still counts.
   */
  expectSalvage({ newGeneration, oldGeneration, segment }: SegmentSwap): void {
    if (!this.#isRewritten(segment, oldGeneration)) this.#salvaged.set(segment, newGeneration);
  }

  /**
   * Whether a segment was compacted after this node began to read the offsets topic into its table.
   * Such a compaction may have removed the tombstone of a key that the table already has. An
   * earlier one can't, and reloading for it would restart a slow load forever.
   */
  #isRewritten(segment: number, generation: number): boolean {
    return generation > this.#loadGeneration && generation !== this.#salvaged.get(segment);
  }

  get #topic(): PartitionInfo | undefined {
    return this.#routes.partitionNow(INTERNAL_OFFSETS_TOPIC);
  }

  #clear(): void {
    this.table.clear();
    this.#startLoad();
  }

  #startLoad(): void {
    this.#salvaged.clear();
    this.#caughtUpMs = this.#routes.clock.nowMs();
    this.#loadGeneration =
      this.#topic?.segments.reduce((max, { generation }) => Math.max(max, generation), 0) ?? 0;
  }

  /**
   * Returns the high watermark. Clears the table if it may contain lost records, whose offsets have
   * been reused.
   */
  async #findEnd(): Promise<number> {
    const end = await findHighWatermark(this.#routes, INTERNAL_OFFSETS_TOPIC)
      .catch(fallbackOn("unknownTopic", 0)); // no offset was committed yet
    // Each possible loss starts a leader epoch, which is the number of the segment after the loss.
    // ⛔ Don't date the loss by the marked segment or its successor. Compaction keeps merging newer
    // segments into the marked one, so the loss would look new after each compaction.
    const segmentAfterLoss = this.#topic?.epochStarts?.at(-1)?.leaderEpoch ?? 0;
    if (segmentAfterLoss > this.table.checkedSegment) this.#clear();
    this.table.checkedSegment = this.#topic?.segments.at(-1)?.number ?? 0;
    return end;
  }

  /**
   * Reads and applies one chunk of the topic. Returns whether it may have come from a compacted
   * segment.
   */
  async #readChunk(end: number): Promise<boolean> {
    const { table } = this;
    const spec = { offset: table.end, count: end - table.end, maxBytes: READ_BYTES };
    const entries = await fetchPartition(this.#routes, INTERNAL_OFFSETS_TOPIC, spec)
      .catch(fallbackOn("offsetOutOfRange", null)); // records were lost
    if (entries === null) return false;
    try {
      return this.#applyChunk(entries, spec);
    } finally {
      entries.release?.();
    }
  }

  #applyChunk(
    entries: Awaited<ReturnType<typeof fetchPartition>>,
    spec: { offset: number },
  ): boolean {
    const { table } = this;
    const topic = this.#topic!;
    const { generation, number } = segmentAt(topic, spec.offset);
    const isCompacted = generation > 0;
    const isRewritten = this.#isRewritten(number, generation);
    const tombstoneMs = valueOf(TOPIC_SETTINGS.deleteRetentionMs, topic.topic.settings);
    // Reload the table if it hasn't caught up for half of a tombstone's lifetime, and this segment
    // was compacted since the load began (rule K2 in docs/internals/groups.md). Compaction may have
    // removed a tombstone that the table never applied, so a deleted group would stay in the table.
    if (isRewritten && this.#routes.clock.nowMs() - this.#caughtUpMs > tombstoneMs / 2) {
      this.#clear();
    } else {
      // The coordinator's own appends may have advanced the table during the fetch.
      const reader = new MessageReader(
        { firstOffset: spec.offset, ...entries },
        { offset: table.end },
      );
      while (reader.next()) {
        const message = reader.message();
        table.apply(decodeOffsetRecord(message), reader.offset, message.timestampMs ?? 0);
      }
      table.end = Math.max(table.end, reader.endOffset);
    }
    return isCompacted;
  }
}
