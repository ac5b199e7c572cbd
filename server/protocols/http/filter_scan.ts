/**
 * Runs a filter over the messages of one read, without holding up the node.
 *
 * ⛔ V7. A short message is filtered at once. A long one is filtered in several turns, by one request at a time.
 *
 * @module
 */

import type { Scheduler } from "../../../world/mod.ts";
import {
  type DecompressionBudget,
  type MessageReader,
  UNHELD_BYTES_MAX,
} from "../../records/mod.ts";
import type { MessageFilter } from "./message_filter.ts";

/** Searching a message takes this many times as long as decompressing it. */
const FILTER_COST = 4;
/** A read ends when it has filtered for this long, in milliseconds. Each read decompresses its first batch again. */
const SCAN_MS_MAX = 8;
/** Bytes that are filtered between two looks at the clock. */
const BYTES_PER_CHECK = 16 * 1024;
/** A step of a filter counts for at least this long, in milliseconds. */
const STEP_MS_MIN = 0.25;

/** Applies a filter to the messages of one read, within a time limit. Call `close` after the read. */
export class FilterScan {
  /** Whether the read should end with the messages that it has. */
  isOver = false;
  readonly #filter: MessageFilter;
  readonly #turns: Scheduler;
  readonly #unpacking: DecompressionBudget;
  #startMs: number | null = null;
  #uncheckedBytes = 0;
  #isHolding = false;

  constructor(
    filter: MessageFilter,
    { turns, unpacking }: { turns: Scheduler; unpacking: DecompressionBudget },
  ) {
    this.#filter = filter;
    this.#turns = turns;
    this.#unpacking = unpacking;
  }

  /** Call it before `fits`. If it returns a promise: drop the batch, wait, and open the batch again. */
  maybeHold(sizeBytes: number): Promise<void> | undefined {
    if (sizeBytes <= UNHELD_BYTES_MAX || this.#isHolding) return undefined;
    this.#isHolding = true;
    return this.#unpacking.hold();
  }

  /** Whether the reader's current message is wanted. */
  fits(reader: MessageReader): boolean | Promise<boolean> {
    const { sizeBytes } = reader, steps = this.#filter(reader.message());
    if (sizeBytes > UNHELD_BYTES_MAX) return this.#inTurns(steps);
    this.#startMs ??= this.#unpacking.nowMs();
    let step = steps.next();
    while (!step.done) step = steps.next();
    this.#unpacking.spend(FILTER_COST * sizeBytes, 0);
    if ((this.#uncheckedBytes += sizeBytes) >= BYTES_PER_CHECK) {
      this.#uncheckedBytes = 0;
      this.isOver = this.#unpacking.nowMs() - this.#startMs >= SCAN_MS_MAX;
      if (this.isOver) this.#unpacking.spendSince(this.#startMs);
    }
    return step.value;
  }

  close(): void {
    if (this.#isHolding) this.#unpacking.endHold();
  }

  async #inTurns(steps: ReturnType<MessageFilter>): Promise<boolean> {
    const turns = this.#turns;
    this.isOver = true;
    for (;;) {
      if (turns.isTimeUp || turns.isSpent("request")) await turns.next("request");
      const step = steps.next();
      if (step.done) return step.value;
      turns.spend("request", STEP_MS_MIN);
    }
  }
}
