/**
 * Determines the outcomes of transactions for `walrus dump`, from the markers on one disk.
 *
 * @module
 */

import { GAP_PRODUCER_ID } from "../../server/common/mod.ts";
import {
  decodeBatchHeader,
  isAbortMarker,
  isTransactionalBatch,
  producerIdOf,
} from "../../server/records/mod.ts";
import { decodeStep, parseSegmentLogName } from "../../server/replication/segment/mod.ts";
import type { VerifyReport, VisitedEntry } from "../../storage/mod.ts";

/**
 * Returns a key for the producer and partition of a transactional batch or marker, or `null` for
 * other records.
 */
export function producerOf(
  log: string,
  { bytes, end, isBatch, isBlank, start }: VisitedEntry,
): string | null {
  const isTransactional = (isBatch || isBlank) && start < end && isTransactionalBatch(bytes, start);
  return isTransactional
    ? `${producerIdOf(bytes, start)} ${parseSegmentLogName(log)?.partition ?? log}`
    : null;
}

interface Marker {
  readonly index: number;
  readonly isAbort: boolean;
  /** The last partition offset that the marker's control record hides, or -1. */
  readonly lastHiddenOffset: number;
}

/**
 * Determines for `walrus dump` whether each transactional batch was committed or aborted. The dump
 * reads the same records twice: first to collect the commit and abort markers, then to print.
 *
 * The producer's next marker decides a batch. If records are missing between the two, the batch is
 * undecided, because its own marker may be among the missing ones.
 */
export class Outcomes {
  /** Transaction markers by {@link producerOf} key. The second pass removes them from the end. */
  readonly #markers: Map<string, Marker[]> = new Map();
  /**
   * The indexes of the records that follow missing ones. The second pass removes them from the end.
   */
  readonly #gaps: number[] = [];
  /** The offset and the index after the last visited record of each log. */
  readonly #ends: Map<string, { offset: number; index: number }> = new Map();
  #index = 0;
  /** See {@link Marker}. From the latest control record. */
  #lastHiddenOffset = -1;

  /**
   * Called in the dump's first pass for each control record (a log record with internal state).
   * After data loss, the one before a commit marker may list offsets that stay aborted despite the
   * commit. This saves the last of those offsets, or -1, for that marker.
   */
  visitControl(payload: Uint8Array): void {
    this.#lastHiddenOffset = decodeStep(payload)?.aborts?.ranges.at(-1)?.last ?? -1;
  }

  /** Records markers and missing offsets. Called for each record in the first pass. */
  visit(log: string, offset: number, entry: VisitedEntry): void {
    const index = this.#index++;
    const producer = entry.isBlank ? producerOf(log, entry) : null;
    const isGapRecord = entry.isBlank &&
      (producer === null || producerIdOf(entry.bytes, entry.start) === GAP_PRODUCER_ID);
    if (isGapRecord || offset !== (this.#ends.get(log)?.offset ?? 0)) this.#gaps.push(index);
    this.#ends.set(log, { offset: offset + entry.positions, index: index + 1 });
    if (producer === null) return;
    const markers = this.#markers.get(producer) ?? [];
    this.#markers.set(producer, markers);
    markers.push({
      index,
      isAbort: isAbortMarker(entry.bytes, entry.start),
      lastHiddenOffset: this.#lastHiddenOffset,
    });
  }

  /** Records missing segments and missing ends of segments, and prepares the second pass. */
  finishFirstPass({ bad, logs }: VerifyReport): void {
    const torn = new Set(bad.filter(({ kind }) => kind === "torn").map(({ log }) => log));
    let index = 0;
    let previous = 0;
    for (const { endOffset, name } of logs) {
      const segment = parseSegmentLogName(name)?.segment ?? 0;
      if (segment !== previous + 1) this.#gaps.push(index);
      previous = segment;
      const end = this.#ends.get(name) ?? { offset: 0, index };
      index = end.index;
      if (end.offset < endOffset || torn.has(name)) this.#gaps.push(index);
    }
    this.#gaps.sort((a, b) => b - a);
    for (const markers of this.#markers.values()) markers.reverse();
    this.#index = 0;
  }

  /** Returns the outcome of a record. Called for each record in the second pass. */
  of(log: string, entry: VisitedEntry): "aborted" | "committed" | "undecided" {
    const index = this.#index++;
    const producer = producerOf(log, entry);
    if (producer === null) return "committed";
    const markers = this.#markers.get(producer);
    if (entry.isBlank) {
      markers?.pop();
      return "committed";
    }
    const marker = markers?.at(-1);
    const nextGap = () => this.#gaps.at(-1) ?? Infinity;
    while (nextGap() <= index) this.#gaps.pop();
    if (marker === undefined || nextGap() <= marker.index) return "undecided";
    if (marker.isAbort) return "aborted";
    const { baseOffset } = decodeBatchHeader(entry.bytes.subarray(entry.start, entry.end));
    return baseOffset <= marker.lastHiddenOffset ? "undecided" : "committed";
  }
}
