/**
 * The topic ends that clients have seen. No later response may say that a topic ends earlier.
 *
 * @module
 */

import { logStartOffsetOf } from "../../server/metadata/mod.ts";
import type { GroundTruth } from "./ground_truth.ts";
import type { Shape } from "./shape.ts";

/** What {@link KnownHighWatermarks} uses. */
export interface KnownHighWatermarksParts {
  groundTruth: GroundTruth;
  shape: Shape;
}

/** One per simulation. */
export class KnownHighWatermarks {
  readonly #parts: KnownHighWatermarksParts;
  /** By topic. */
  readonly #ends = new Map<string, number>();
  /** Topics that were deleted: a response may mean an earlier life. */
  readonly #unclear = new Set<string>();

  constructor(parts: KnownHighWatermarksParts) {
    this.#parts = parts;
  }

  /** Notes that a client was told of entries before `end`. */
  note(topic: string, end: number): void {
    this.#ends.set(topic, Math.max(end, this.#ends.get(topic) ?? 0));
  }

  /** The topic's leader must know all entries before this offset. */
  endOf(topic: string): number {
    // With more faults than the cluster survives, a topic can become shorter.
    if (this.#parts.shape.isBeyondPromise || this.#unclear.has(topic)) return 0;
    return this.#ends.get(topic) ?? 0;
  }

  /** The offset of the first entry that was not trimmed. */
  firstOf(topic: string): number {
    const known = this.#parts.groundTruth.state.partitions.get(topic);
    return known ? logStartOffsetOf(known) : 0;
  }

  /** No entry from this offset on may be read now. */
  highWatermarkOf(topic: string): number {
    return this.#parts.groundTruth.highWatermarkOf(topic);
  }

  /** Call this before the topic is deleted. From then on its offsets are not checked. */
  markUnclear(topic: string): void {
    this.#unclear.add(topic);
  }

  /** Whether a response may mean another life of the topic. */
  isUnclear(topic: string): boolean {
    return this.#unclear.has(topic);
  }
}
