/**
 * Looks up offsets by timestamp, on any node.
 *
 * Metadata has the largest timestamp of most sealed segments. Within a segment, each log record
 * stores the largest timestamp so far. That value is monotonic, so a binary search finds the first
 * record that reaches the target.
 *
 * @module
 */

import { READ_BYTES_MAX } from "../../common/mod.ts";
import { MessageReader, type StoredRecords } from "../../records/mod.ts";
import {
  isHole,
  isOffloaded,
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../metadata/mod.ts";
import { RecordReader } from "../../../storage/mod.ts";
import { targetOf } from "../../replication/mod.ts";
import { fetchPartition } from "./fetch_partition.ts";
import type { FetchedMessages } from "./fetch_spec.ts";
import { findHighWatermark } from "./leader_reads.ts";
import { segmentsIn } from "./folded_segments.ts";
import type { Routes } from "../routing/routes.ts";

/** The result of a lookup by timestamp. */
export interface TimedOffset {
  readonly offset: number;
  readonly timestampMs: number;
}

const ONE_RECORD = { count: 1, maxBytes: 1 };
const MANY_RECORDS = { count: READ_BYTES_MAX, maxBytes: READ_BYTES_MAX };

/** A range of offsets. */
interface Range {
  start: number;
  /** Exclusive. */
  end: number;
}

/**
 * Finds the first message at or after a timestamp, or the first message with the largest timestamp.
 * Returns `null` if there is no such message.
 *
 * @param options Applies if the message may be in a hole, a range of offsets that a restore could
 * not recover. With `stopsAtHole`, the result is the first offset of the hole. By default, the
 * lookup throws.
 * @throws the errors of `fetchPartition()`.
 */
export async function routeOffsetAt(
  routes: Routes,
  partition: string,
  time: number | "largest",
  { stopsAtHole = false } = {},
): Promise<TimedOffset | null> {
  const firstOffset = () => {
    const info = routes.partitionNow(partition);
    return info && logStartOffsetOf(info);
  };
  for (;;) {
    const before = firstOffset();
    try {
      return await findOffsetAt(routes, partition, { time, stopsAtHole });
    } catch (error) {
      // Retry if the log start offset advanced during the search. The remaining messages may still
      // match.
      if (firstOffset() === before) throw error;
    }
  }
}

async function findOffsetAt(
  routes: Routes,
  partition: string,
  { stopsAtHole, time }: { time: number | "largest"; stopsAtHole: boolean },
): Promise<TimedOffset | null> {
  const timestampMs = time === "largest"
    ? await largestTimestamp(routes, partition)
    : Math.max(0, time); // negative timestamps never match
  if (timestampMs < 0) return null;
  const { info, openEnd, segments } = await segmentsNow(routes, partition);
  const topicId = routes.topicIds.of(info.topic);
  const first = logStartOffsetOf(info);
  const isSkipped = ({ count, timestampMsMax }: SegmentInfo) =>
    count !== null && timestampMsMax >= 0 && timestampMsMax < timestampMs;
  for (const entry of segments.filter((entry) => !isSkipped(entry))) {
    for (
      const segment of await segmentsIn(routes, { partition: info, entry, sinceMs: timestampMs })
    ) {
      const { baseOffset, count } = segment;
      const end = count === null ? openEnd : baseOffset + count;
      if (stopsAtHole && isHole(segment) && end > first) {
        return { offset: Math.max(first, baseOffset), timestampMs };
      }
      const lookup = new TimeLookup(routes, { partition, topicId, timestampMs });
      const found = await lookup.find({ start: Math.max(first, baseOffset), end }, segment);
      if (found !== null) return found;
    }
  }
  return null;
}

/**
 * Returns a copy of the segment list and the matching high watermark. They must be from the same
 * moment. If a seal came in between, the high watermark would lie in a segment that the list lacks.
 * The binary search would then span two segments and miss messages: it relies on the running
 * maximum of the timestamps, which is reset at the start of each segment.
 *
 * The list is copied because retention shifts its elements, which would make the search skip a
 * segment.
 */
async function segmentsNow(
  routes: Routes,
  partition: string,
): Promise<{ info: PartitionInfo; openEnd: number; segments: readonly SegmentInfo[] }> {
  for (;;) {
    const info = await routes.mustFindPartition(partition);
    const open = openSegmentOf(info);
    const openEnd = await findHighWatermark(routes, partition);
    if (openSegmentOf(await routes.mustFindPartition(partition)) === open) {
      return { info, openEnd, segments: [...info.segments] };
    }
  }
}

/** Returns the largest timestamp in a partition, or −1 if no message has one. */
async function largestTimestamp(routes: Routes, partition: string): Promise<number> {
  const { info, openEnd, segments } = await segmentsNow(routes, partition);
  const topicId = routes.topicIds.of(info.topic);
  const lookup = new TimeLookup(routes, { partition, topicId, timestampMs: 0 });
  const first = logStartOffsetOf(info);
  let largestMs = -1;
  for (const entry of segments) {
    const hasTimestamp = entry.timestampMsMax >= 0;
    const expanded = hasTimestamp ? [entry] : await segmentsIn(routes, { partition: info, entry });
    for (const { baseOffset, count, timestampMsMax } of expanded) {
      let ms = count === null ? -1 : timestampMsMax;
      const end = count === null ? openEnd : baseOffset + count;
      // The last record stores the largest timestamp of its segment.
      if (ms < 0 && end > Math.max(first, baseOffset)) {
        ms = (await lookup.recordAt(end - 1)).largestMs;
      }
      largestMs = Math.max(largestMs, ms);
    }
  }
  return largestMs;
}

/** Searches one segment for a timestamp. */
class TimeLookup {
  readonly #routes: Routes;
  readonly #partition: string;
  readonly #topicId: string;
  readonly #timestampMs: number;

  constructor(
    routes: Routes,
    requested: { partition: string; topicId: string; timestampMs: number },
  ) {
    this.#routes = routes;
    this.#partition = requested.partition;
    this.#topicId = requested.topicId;
    this.#timestampMs = requested.timestampMs;
  }

  async find(messages: Range, segment: SegmentInfo): Promise<TimedOffset | null> {
    if (messages.start >= messages.end) return null;
    const candidates = isOffloaded(segment) ? await this.#blockIn(segment) : messages;
    if (candidates === null) return null;
    let start = Math.max(messages.start, candidates.start);
    // Check the last record first. It has the segment's largest timestamp, so one read can rule out
    // the whole segment. That is the usual result if metadata has no timestamp for the segment.
    const last = await this.recordAt(Math.max(start, candidates.end - 1));
    if (last.largestMs < this.#timestampMs) return null;
    for (let end = last.start; start < end;) {
      const record = await this.recordAt(Math.floor((start + end) / 2));
      if (record.largestMs >= this.#timestampMs) end = record.start;
      else start = record.end;
    }
    return await this.#scan({ start, end: messages.end });
  }

  /**
   * Narrows the search with the object's block index. Otherwise each search step would be a request
   * to the bucket.
   */
  async #blockIn(segment: SegmentInfo): Promise<Range | null> {
    const { baseOffset, count } = segment;
    const log = this.#routes.segments.storedLogs?.(targetOf(this.#partition, segment), {
      known: segment,
    });
    // The index of the segment's object in the bucket would narrow the search to one block. If
    // there is no such object to read, search the whole segment. It was compacted or deleted, or is
    // unreadable. If it is unreadable, the search's own reads fail and report the cause.
    if (!log) return { start: baseOffset, end: baseOffset + count! };
    const block = await log.offsetsAt(this.#timestampMs);
    return block && { start: baseOffset + block.start, end: baseOffset + block.end };
  }

  /**
   * Reads the offset range in order, and returns the first message at or after the wanted
   * timestamp, or `null`. The range starts where the binary search ended, so the match is usually
   * in its first record. It is later if the message that the search matched has since been deleted.
   */
  async #scan({ start, end }: Range): Promise<TimedOffset | null> {
    for (let limits = ONE_RECORD; start < end; limits = MANY_RECORDS) {
      const { release, ...records } = await this.#routes.decompression.readInTurn(() =>
        this.#fetch(start, limits)
      );
      const found = await this.#firstIn(records, start).finally(release);
      if (typeof found !== "number") return found;
      start = found;
    }
    return null;
  }

  /** Returns the first matching message, or else the offset at which to continue. */
  async #firstIn(records: StoredRecords, offset: number): Promise<TimedOffset | number> {
    const { decompression } = this.#routes;
    const sinceMs = this.#timestampMs;
    for (;;) {
      const reader = new MessageReader(records, { offset, sinceMs, decompression });
      let first: TimedOffset | null = null;
      while (reader.next()) {
        const { offset, timestampMs } = reader;
        if (timestampMs >= sinceMs) return { offset, timestampMs };
        first ??= { offset, timestampMs: sinceMs };
      }
      if (!reader.isThrottled) return reader.endOffset;
      // The decompression budget is spent, and a batch's header has claimed a matching timestamp
      // that its records don't have. There could be thousands of such batches with megabytes each,
      // so give up and return the first offset read. It is too early, so a consumer that starts
      // there misses nothing.
      if (first !== null) return first;
      offset = reader.endOffset;
      await decompression.next();
    }
  }

  /**
   * Returns the offset range of the record that contains `offset`, and the segment's largest
   * timestamp up to it.
   */
  async recordAt(offset: number): Promise<Range & { largestMs: number }> {
    const { bytes, firstOffset, release } = await this.#fetch(offset, ONE_RECORD);
    const reader = new RecordReader(bytes);
    reader.next();
    const { largestTimestampMs: largestMs, offsets } = reader;
    release?.();
    return { start: firstOffset, end: firstOffset + offsets, largestMs };
  }

  async #fetch(
    offset: number,
    limits: { count: number; maxBytes: number },
  ): Promise<FetchedMessages & { firstOffset: number }> {
    const spec = { offset, ...limits, topicId: this.#topicId, isUncommitted: true };
    const found = await fetchPartition(this.#routes, this.#partition, spec);
    return { ...found, firstOffset: found.firstOffset ?? offset };
  }
}
