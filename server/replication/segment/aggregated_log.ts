/**
 * Logs segment events individually, or as a count and one example if there are many. If an event
 * affects thousands of partitions, one log line per partition would cost more than handling the
 * event.
 *
 * @module
 */

import type { Clock, LogFields, Logger, LogLevel, Timer } from "../../../world/mod.ts";
import type { SegmentTarget } from "./segment_name.ts";

/** Maximum number of individual lines per kind and interval. More are aggregated into one line. */
const LINES_MAX = 8;
/** The aggregation interval, in milliseconds. */
const BATCH_INTERVAL_MS = 100;

/** The log messages for one segment and for many. */
export interface AggregatedText {
  level: LogLevel;
  one: string;
  many: string;
}

/** Buffers events by kind for a short interval, and then logs them. */
export class AggregatedLog<Kind extends string> {
  readonly #clock: Pick<Clock, "after">;
  readonly #logger: Logger;
  readonly #texts: Readonly<Record<Kind, AggregatedText>>;
  /** For each kind: the first events, and the total count. */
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

  add(kind: Kind, { partition, segment }: SegmentTarget, fields: LogFields): void {
    const waiting = this.#waiting.get(kind) ?? { events: [], count: 0 };
    this.#waiting.set(kind, waiting);
    if (waiting.count++ < LINES_MAX) waiting.events.push({ partition, segment, ...fields });
    this.#timer ??= this.#clock.after(BATCH_INTERVAL_MS, () => this.flush());
  }

  /** Logs the buffered events immediately. */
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
