/**
 * Logs what happens to segments: a few events one by one, many of them as a number and an example. When something
 * happens to thousands of partitions at the same time, a line for each would cost more than the rest.
 *
 * @module
 */

import type { Clock, LogFields, Logger, LogLevel, Timer } from "../../../world/mod.ts";
import type { SegmentTarget } from "./segment_name.ts";

/** More lines of one kind at a time become one. */
const LINES_MAX = 8;
/** What happens within this time is logged together, milliseconds. */
const BATCH_INTERVAL_MS = 100;

/** A log line for one segment, and for many. */
export interface AggregatedText {
  level: LogLevel;
  one: string;
  many: string;
}

/** Collects what happens for a short time, by kind. */
export class AggregatedLog<Kind extends string> {
  readonly #clock: Pick<Clock, "after">;
  readonly #logger: Logger;
  readonly #texts: Readonly<Record<Kind, AggregatedText>>;
  /** The first events of each kind, and how many there were. */
  readonly #waiting: Map<Kind, { events: LogFields[]; count: number }> = new Map();
  #timer: Timer | null = null;

  constructor(
    { clock, logger }: { clock: Pick<Clock, "after">; logger: Logger },
    texts: Readonly<Record<Kind, AggregatedText>>,
  ) {
    this.#clock = clock;
    this.#logger = logger;
    this.#texts = texts;
  }

  add(kind: Kind, { partition, segment }: SegmentTarget, more: LogFields): void {
    const waiting = this.#waiting.get(kind) ?? { events: [], count: 0 };
    this.#waiting.set(kind, waiting);
    if (waiting.count++ < LINES_MAX) waiting.events.push({ partition, segment, ...more });
    this.#timer ??= this.#clock.after(BATCH_INTERVAL_MS, () => this.flush());
  }

  /** Logs at once what was collected. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = null;
    for (const [kind, { count, events }] of this.#waiting) {
      const { level, many, one } = this.#texts[kind];
      if (count > LINES_MAX) this.#logger.log(level, many, { segments: count, ...events[0] });
      else for (const event of events) this.#logger.log(level, one, event);
    }
    this.#waiting.clear();
  }
}
