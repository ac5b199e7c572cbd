/**
 * The high watermarks that clients have observed. No later response may report a lower one.
 *
 * @module
 */

import { logStartOffsetOf } from "../../../server/metadata/mod.ts";
import type { GroundTruth } from "./ground_truth.ts";
import type { Shape } from "../shape.ts";

/** Dependencies of {@link KnownHighWatermarks}. */
export interface KnownHighWatermarksDeps {
  groundTruth: GroundTruth;
  shape: Shape;
}

/**
 * Tracks the observed high watermarks of one simulation. Clients update it, and check responses
 * against it.
 */
export class KnownHighWatermarks {
  readonly #deps: KnownHighWatermarksDeps;
  /** The highest observed high watermark by topic. */
  readonly #ends = new Map<string, number>();
  /** Topics that were deleted, so that a response may refer to an earlier topic epoch. */
  readonly #unclear = new Set<string>();

  constructor(deps: KnownHighWatermarksDeps) {
    this.#deps = deps;
  }

  /** Records that a client has observed the messages before `end`. */
  note(topic: string, end: number): void {
    this.#ends.set(topic, Math.max(end, this.#ends.get(topic) ?? 0));
  }

  /** Returns the lowest high watermark that the topic's leader may report. */
  endOf(topic: string): number {
    // If the faults exceed what the cluster tolerates, a high watermark can decrease.
    if (this.#deps.shape.exceedsFaultTolerance || this.#unclear.has(topic)) return 0;
    return this.#ends.get(topic) ?? 0;
  }

  /** Returns the log start offset. */
  firstOf(topic: string): number {
    const known = this.#deps.groundTruth.state.partitions.get(topic);
    return known ? logStartOffsetOf(known) : 0;
  }

  /** Returns the actual high watermark. No message at or above it may be read now. */
  highWatermarkOf(topic: string): number {
    return this.#deps.groundTruth.highWatermarkOf(topic);
  }

  /** Call this before the topic is deleted. From then on its offsets are not checked. */
  markUnclear(topic: string): void {
    this.#unclear.add(topic);
  }

  /** Whether a response may refer to a different topic epoch. */
  isUnclear(topic: string): boolean {
    return this.#unclear.has(topic);
  }
}
