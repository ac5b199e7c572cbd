/**
 * The periodic scan that expires groups or transactional ids.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import { APPEND_BATCH_MESSAGES } from "./offset_writer.ts";

/** Pause between scans, in milliseconds per entry. It keeps their share of the CPU below 1%. */
const PAUSE_MS_PER_ENTRY = 1;

/** One scan. */
export interface SweepRun<Entry> {
  readonly entries: { readonly size: number; values(): Iterable<Entry> };
  /** If this has changed since the last scan, or with `isUrgent`, the scan runs without a pause. */
  readonly retentionMs: number;
  readonly isUrgent?: boolean;
  /** Returns the entry's name if it has expired, and otherwise `null`. */
  readonly select: (entry: Entry) => string | null;
  /**
   * Deletes a batch. ⛔ It must check each entry again, because the entry may have been used since.
   */
  readonly expire: (names: string[]) => Promise<void>;
}

/** Paces the scans of one coordinator. */
export class Sweep {
  readonly #clock: Clock;
  #last = { endMs: -Infinity, retentionMs: 0 };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Scans all entries, unless the last scan is too recent. */
  async maybeRun<Entry>(run: SweepRun<Entry>): Promise<void> {
    const { entries, expire, isUrgent, retentionMs, select } = run;
    const clock = this.#clock;
    const isDue = clock.nowMs() - this.#last.endMs >= entries.size * PAUSE_MS_PER_ENTRY;
    if (!isDue && !isUrgent && retentionMs === this.#last.retentionMs) return;
    const names: string[] = [];
    await clock.scheduler.forEach(entries.values(), (entry) => {
      const name = select(entry);
      if (name !== null && names.push(name) === APPEND_BATCH_MESSAGES) {
        return expire(names.splice(0));
      }
    });
    await expire(names);
    this.#last = { endMs: clock.nowMs(), retentionMs };
  }
}
