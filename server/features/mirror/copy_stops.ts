/**
 * Decides whether the copy of a partition may continue after the source has lost records (rule MR4
 * in docs/internals/mirror.md). The decision is a {@link MirrorStop} in metadata, so it survives a
 * change of leader.
 *
 * @module
 */

import { FIRST_COPY_CODE, type MirrorStop, type PartitionInfo } from "../../metadata/mod.ts";
import type { MirrorContext } from "./context.ts";

/**
 * How the copy of a partition reacts when the source has lost records.
 *
 * | state | a loss in the source | ends when |
 * | ----- | -------------------- | --------- |
 * | `running` | stops the copy | |
 * | `stopped` | has stopped the copy | an operator runs `mirror skip` or `mirror recopy` |
 * | `skipping` | is skipped if it has the cause that the operator accepted | the copy has caught up |
 * | `firstCopy` | is skipped if it is a deletion of the oldest records | the copy has caught up |
 */
export type StopState = "running" | "stopped" | "skipping" | "firstCopy";

/**
 * The state in which a new copy skips records that the source has deleted, without an operator. A
 * new copy starts at the source's oldest records. The source's retention deletes exactly those
 * next, so such a loss is expected.
 */
const FIRST_COPY = {
  cause: "deleted",
  text: FIRST_COPY_CODE,
  isSkipping: true,
} as const;

/** The parts of a `PartitionCopy` that {@link CopyStops} uses. */
export interface StoppableCopy {
  readonly info: PartitionInfo;
  readonly segment: { readonly highWatermark: number };
  fail(error: string): void;
}

/**
 * Owns the {@link StopState} of one partition, and proposes its changes. `PartitionCopy` calls it.
 */
export class CopyStops {
  readonly #context: MirrorContext;
  readonly #copy: StoppableCopy;
  /** ⛔ MR4. A stop that is not in metadata yet. It already applies. */
  #unsaved: MirrorStop | null = null;
  /**
   * A copy may have permission to skip records that the source has lost. That permission ends when
   * the copy has committed this offset. It is the source's end at the time when the copy caught up,
   * and `Infinity` until then.
   */
  #skipEndOffset = Infinity;
  #isProposing = false;

  constructor(context: MirrorContext, copy: StoppableCopy) {
    this.#context = context;
    this.#copy = copy;
  }

  /** The cause and description of the state, unless it is `running`. */
  get current(): MirrorStop | undefined {
    const { index, topic } = this.#copy.info;
    return this.#unsaved ?? topic.mirror?.stops.find((stop) => stop.index === index);
  }

  get state(): StopState {
    const { current } = this;
    if (current === undefined) return "running";
    if (!current.isSkipping) return "stopped";
    return current.text === FIRST_COPY_CODE ? "firstCopy" : "skipping";
  }

  /** Whether metadata lacks a new stop, or the end of a skip. */
  get needsSave(): boolean {
    return this.#unsaved !== null || this.#isSkipComplete;
  }

  /**
   * Whether the copy is allowed to skip records that the source has lost, but has now caught up.
   * ⛔ That permission must then end at once, not at the next fetch. Otherwise records that the
   * source loses in between would be skipped without an operator's consent (rule MR4 in
   * docs/internals/mirror.md).
   */
  get #isSkipComplete(): boolean {
    return this.#skipEndOffset < Infinity &&
      this.#copy.segment.highWatermark >= this.#skipEndOffset && this.#isSkipping;
  }

  get #isSkipping(): boolean {
    return this.current?.isSkipping === true;
  }

  /** Proposes the change that {@link needsSave} reports. It never rejects. */
  save(): Promise<void> {
    return this.#propose(this.#unsaved);
  }

  /** Called when a new partition finds a backlog in the source. */
  maybeBeginFirstCopy(): void {
    if (this.state === "running") this.#unsaved = { ...FIRST_COPY, index: this.#copy.info.index };
  }

  /**
   * Ends a skip that has caught up. `isAtEnd` is whether the copy has reached the source's
   * `lastStableOffset`.
   */
  onFetched({ isAtEnd, lastStableOffset }: { isAtEnd: boolean; lastStableOffset: number }): void {
    if (!this.#isSkipping) this.#skipEndOffset = Infinity;
    else if (isAtEnd && this.#skipEndOffset === Infinity) this.#skipEndOffset = lastStableOffset;
    if (this.#isSkipComplete) void this.#propose(null);
  }

  /**
   * ⛔ MR4. Stops the copy, unless losses with this cause are being skipped. `text` describes the
   * loss.
   */
  onLoss(cause: MirrorStop["cause"], text: string): "skip" | "stop" {
    const { current: stop, state } = this;
    if (state === "stopped") return "stop";
    const { logger } = this.#context;
    const { index, name: partition } = this.#copy.info;
    const fields = { partition, reason: text };
    this.#skipEndOffset = Infinity;
    if (stop?.cause === cause) {
      logger.log(state === "firstCopy" ? "info" : "debug", "mirror skipped records", fields);
      return "skip";
    }
    logger.log("warn", "mirror stopped a partition", fields);
    this.#unsaved = { index, cause, text, isSkipping: false };
    void this.#propose(this.#unsaved);
    return "stop";
  }

  /** Stores a stop in metadata. `null` removes it. */
  async #propose(stop: MirrorStop | null): Promise<void> {
    const { index, topic: { mirror, name: topic }, topicEpoch } = this.#copy.info;
    if (this.#isProposing || mirror === undefined) return;
    this.#isProposing = true;
    try {
      await this.#context.metadata.propose({
        kind: "stopCopy",
        mirror: mirror.name,
        topic,
        topicEpoch,
        index,
        stop,
      });
      if (this.#unsaved === stop) this.#unsaved = null;
    } catch (error) {
      this.#copy.fail((error as Error).message);
    } finally {
      this.#isProposing = false;
    }
  }
}
