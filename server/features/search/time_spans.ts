/**
 * Remembers the oldest timestamp in the parts of a partition that a search has read.
 *
 * Timestamps may be out of order, so a message from before `until` can be stored at any later
 * offset. The log has an index only for the largest timestamps. The first search with `until`
 * therefore reads the partition to its end. Later ones skip each *span* of offsets whose oldest
 * timestamp is too new.
 *
 * @module
 */

import { bisect } from "../../../world/mod.ts";
import { BoundedMap } from "../../common/mod.ts";

const PARTITIONS_MAX = 1000;
/** Maximum number of spans per partition. Above it, they are merged into larger ones. */
const SPANS_MAX = 256;
const SPAN_BYTES_MIN = 4 * 1024 * 1024;

/** A range of committed offsets. `end` is exclusive. */
export interface TimeSpan {
  start: number;
  end: number;
  oldestMs: number;
  /** Size of its messages. */
  bytes: number;
}

/** The spans of the partitions that a node has searched most recently. */
export class TimeSpanCache {
  readonly #partitions = new BoundedMap<string, TimeSpans>(PARTITIONS_MAX);

  of(
    { partitions, topicId }: { partitions: readonly { leaderEpoch: number }[]; topicId: string },
    index: number,
  ): TimeSpans {
    // ⛔ In a new leader epoch, offsets may have other messages.
    const key = `${topicId}/${index}/${partitions[index]!.leaderEpoch}`;
    const spans = this.#partitions.get(key) ?? new TimeSpans();
    this.#partitions.renew(key, spans);
    return spans;
  }
}

/** The spans of one partition. */
export class TimeSpans {
  /** Ordered and disjoint. */
  #spans: TimeSpan[] = [];
  #spanBytesMax: number;

  constructor(spanBytesMin = SPAN_BYTES_MIN) {
    this.#spanBytesMax = spanBytesMin;
  }

  /** Records a read. Where it overlaps a span, only its part up to the next one counts. */
  add(read: TimeSpan): void {
    const spans = this.#spans;
    const at = bisect(spans.length, (index) => spans[index]!.start <= read.start);
    const start = Math.max(read.start, spans[at - 1]?.end ?? 0);
    const end = Math.min(read.end, spans[at]?.start ?? Infinity);
    if (start >= end) return;
    spans.splice(at, 0, { ...read, start, end });
    this.#merge();
    if (this.#spans.length <= SPANS_MAX) return;
    const bytes = this.#spans.reduce((sum, span) => sum + span.bytes, 0);
    this.#spanBytesMax = Math.max(this.#spanBytesMax, 4 * bytes / SPANS_MAX);
    this.#merge();
    // Spans with gaps between them can't be merged, so evict the first one.
    if (this.#spans.length > SPANS_MAX) this.#spans.shift();
  }

  /** Moves a read position past the spans that have no timestamp before `untilMs`. */
  skip(
    position: number,
    { isBackward, untilMs }: { isBackward: boolean; untilMs: number },
  ): number {
    for (const { end, oldestMs, start } of isBackward ? this.#spans.toReversed() : this.#spans) {
      const offset = isBackward ? position - 1 : position;
      if (start <= offset && offset < end && oldestMs >= untilMs) {
        position = isBackward ? start : end;
      }
    }
    return position;
  }

  #merge(): void {
    const merged: TimeSpan[] = [];
    for (const span of this.#spans) {
      const last = merged.at(-1);
      if (last?.end === span.start && last.bytes + span.bytes <= this.#spanBytesMax) {
        last.end = span.end;
        last.oldestMs = Math.min(last.oldestMs, span.oldestMs);
        last.bytes += span.bytes;
      } else merged.push(span);
    }
    this.#spans = merged;
  }
}
