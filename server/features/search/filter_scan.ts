/**
 * Applies a filter to the messages of one read without blocking the event loop.
 *
 * A small message is filtered synchronously. A large message is filtered over several event loop
 * turns, and only one request at a time may do so (rule KL7 in docs/internals/compaction.md).
 *
 * @module
 */

import { type Scheduler, TURN_MS } from "../../../world/mod.ts";
import {
  type DecompressionBudget,
  type MessageReader,
  UNHELD_BYTES_MAX,
} from "../../records/mod.ts";
import type { MessageFilter, Verdict } from "./message_filter.ts";
import { Prefilter } from "./prefilter.ts";

/** Cost of searching a message, relative to decompressing it. */
const FILTER_COST = 4;
/** Maximum filtering time per read, in milliseconds. */
const SCAN_MS_MAX = 8;
/**
 * Each read decompresses its first batch again. It may filter for this multiple of that time, or
 * for one turn.
 */
const SCAN_TO_OPEN_RATIO = 4;
/** Number of bytes filtered between two clock checks. */
const BYTES_PER_CHECK = 16 * 1024;
/** Minimum time charged for one filter step, in milliseconds. */
const STEP_MS_MIN = 0.25;

/**
 * Applies a filter to the messages of one read, within a time limit. Call `close` after the read.
 */
export class FilterScan {
  /** Whether the read should stop and return the messages found so far. */
  isOver = false;
  readonly #filter: MessageFilter;
  readonly #prefilter: Prefilter | null;
  readonly #scheduler: Scheduler;
  readonly #decompression: DecompressionBudget;
  readonly #createdMs: number;
  #startMs: number | null = null;
  #uncheckedBytes = 0;
  #holdsLock = false;

  constructor(
    filter: MessageFilter,
    { decompression, prefilter, scheduler }: {
      scheduler: Scheduler;
      decompression: DecompressionBudget;
      prefilter?: RegExp | null;
    },
  ) {
    this.#prefilter = prefilter ? new Prefilter(prefilter) : null;
    this.#filter = filter;
    this.#scheduler = scheduler;
    this.#decompression = decompression;
    this.#createdMs = decompression.nowMs();
  }

  /**
   * Call before `matches`. If it returns a promise, drop the batch, await the promise, and reopen
   * the batch.
   */
  maybeHold(sizeBytes: number): Promise<void> | undefined {
    if (sizeBytes <= UNHELD_BYTES_MAX || this.#holdsLock) return undefined;
    this.#holdsLock = true;
    return this.#decompression.hold();
  }

  /** Whether the reader's current message matches the filter. */
  matches(reader: MessageReader): Verdict | Promise<Verdict> {
    const { sizeBytes } = reader;
    if (
      sizeBytes <= UNHELD_BYTES_MAX &&
      this.#prefilter?.mayMatch(reader.bytes, reader.fieldsStart, reader.fieldsEnd) === false
    ) return false;
    const steps = this.#filter(reader.message());
    if (sizeBytes > UNHELD_BYTES_MAX) return this.#inTurns(steps);
    this.#startMs ??= this.#decompression.nowMs();
    let step = steps.next();
    while (!step.done) step = steps.next();
    this.#decompression.spend(FILTER_COST * sizeBytes, 0);
    this.#uncheckedBytes += sizeBytes;
    if (this.#uncheckedBytes >= BYTES_PER_CHECK) {
      this.#uncheckedBytes = 0;
      const scanMs = Math.max(TURN_MS, SCAN_TO_OPEN_RATIO * (this.#startMs - this.#createdMs));
      this.isOver = this.#decompression.nowMs() - this.#startMs >= Math.min(scanMs, SCAN_MS_MAX);
      if (this.isOver) this.#decompression.spendSince(this.#startMs);
    }
    return step.value;
  }

  close(): void {
    if (this.#holdsLock) this.#decompression.endHold();
  }

  async #inTurns(steps: ReturnType<MessageFilter>): Promise<Verdict> {
    const scheduler = this.#scheduler;
    this.isOver = true;
    for (;;) {
      if (scheduler.isTimeUp || scheduler.isSpent("request")) await scheduler.next("request");
      const step = steps.next();
      if (step.done) return step.value;
      scheduler.spend("request", STEP_MS_MIN);
    }
  }
}
