/**
 * Keeps the process, including uncollected garbage, within the memory budget
 * (docs/internals/memory.md).
 *
 * The server's memory limits bound only live data. V8 schedules collections by heap size and frees
 * buffers only during a collection, and glibc retains freed memory. Neither is aware of the budget.
 * So this module monitors the resident size of the process, including worker threads. Near the
 * budget it throttles allocation-heavy work, so that V8 can collect incrementally.
 *
 * A "large step" is a scheduler task that allocates megabytes, such as processing one large
 * message.
 *
 * docs/internals/memory.md lists the thresholds, and follows one example through them.
 *
 * @module
 */

import { type Logger, LogLimiter, type Scheduler, type Throttle } from "../../world/mod.ts";
import { readTextOrNull } from "../../world/real/mod.ts";
import { type GarbageCollector, trimMalloc, unmapLargeBuffers } from "./garbage_collector.ts";

const MIB = 1024 * 1024;
/**
 * The collection types, from cheapest to most expensive. `threshold` and `growth` are fractions of
 * the memory budget. A garbage collection is due when the resident size exceeds `threshold`, and
 * has risen by `growth` from its lowest value since the last collection of that type. Without
 * `growth`, live data above the threshold would cause one useless collection after another.
 */
const COLLECTIONS = {
  /** Collects only the young generation, where most large messages die. */
  young: { threshold: 0.65, growth: 0.025, method: "collectYoung" },
  /** Collects the entire heap incrementally. Follows a young collection that didn't free enough. */
  incremental: { threshold: 0.72, growth: 0.06, method: "begin" },
  /**
   * Collects the entire heap in one pause. Its threshold applies only to memory that the kernel
   * can't evict.
   */
  full: { threshold: 0.94, growth: 0.03, method: "collectAll" },
} as const;
/**
 * Above this fraction of the budget, work that allocates megabytes waits for each collection to
 * finish.
 */
const THROTTLE_THRESHOLD = 0.78;
/**
 * Above this fraction there is no headroom for a large step. Processing a 16 MiB message can use 70
 * MiB.
 */
const NO_HEADROOM_THRESHOLD = 0.89;
/**
 * Shortens the delay between tasks that allocate megabytes to at most `pauseMs`. It applies while
 * the resident size without mapped files is below `threshold`, a fraction of the memory budget. The
 * kernel can then make room for such a task by evicting those files, mostly the runtime's code.
 */
const EVICTION = { threshold: 0.82, pauseMs: 5000 } as const;
/**
 * Growth, as a fraction of the budget, that triggers an incremental collection while there is no
 * headroom.
 */
const NO_HEADROOM_GROWTH = 0.025;
/**
 * A full collection runs once memory has been too short for this long for a task that allocates
 * megabytes. Such tasks are delayed meanwhile. Their longest delay (`LARGE_STEP_PAUSES`) must
 * exceed this time, so that the collection makes room before the next one starts.
 */
const NO_HEADROOM_MS_MAX = 28_000;
/** Delay after a large step, for each memory threshold. The delay ends early if memory is freed. */
const LARGE_STEP_PAUSES = [
  { threshold: NO_HEADROOM_THRESHOLD, pauseMs: 30_000 },
  { threshold: 0.85, pauseMs: 1000 },
  { threshold: THROTTLE_THRESHOLD, pauseMs: 200 },
] as const;
/** Above `THROTTLE_THRESHOLD`, an incremental collection is repeated once after this delay. */
const FOLLOW_UP_MS = 300;
/** Approximate time for which V8 keeps freeing buffers in the background after a collection. */
const SWEEP_MS = 15;
/** The highest measured growth rate of the resident size. */
const PEAK_GROWTH_BYTES_PER_MS = 2 * MIB;
const INTERVAL_MS = { min: 10, max: 2000 } as const;
/** Minimum interval between warnings. */
const WARNING_INTERVAL_MS = 600_000;

/** A collection type in {@link COLLECTIONS}. */
export type Collection = keyof typeof COLLECTIONS;

/** A measurement of the process's memory use. */
export interface MemorySample {
  readonly nowMs: number;
  readonly residentBytes: number;
  /** The file-backed portion of the resident size, which the kernel can evict. */
  readonly fileBytes: number;
  /** Whether an incremental collection is in progress. */
  readonly isCollecting: boolean;
}

/** The action to take after a measurement. */
export interface MemoryAction {
  readonly collection: Collection | null;
  readonly throttle: Throttle;
}

/**
 * Decides from each measurement whether to collect garbage, and whether to pause the work that
 * allocates much. Memory above a threshold may be live data that no collection frees. So each pause
 * has a time limit, and a collection is normally repeated only after further growth. The two
 * exceptions are described at `#fullDeadlineMs` and `#isFollowUpDue`.
 */
export class MemoryPressure {
  readonly #budgetBytes: number;
  /** Lowest resident size since the last collection of each type. */
  readonly #lowestBytes = { young: 0, incremental: 0, full: 0 };
  /** Time until which the last collection is still freeing memory. */
  #sweepEndMs = -Infinity;
  /** Type of the last collection. Cleared by the first measurement after it ends. */
  #lastCollection: Collection | null = null;
  #wasStopped = false;
  /**
   * The time at which to run a full collection, if memory is then still too short for a task that
   * allocates megabytes. `null` while there is enough. `Infinity` once that collection has run, so
   * that it isn't repeated in vain.
   */
  #fullDeadlineMs: number | null = null;
  /**
   * Whether to repeat a collection, because the task that triggered it was still using its memory
   * at the time.
   */
  #isFollowUpDue = false;

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes;
  }

  /** Processes a measurement, and returns the action to take. */
  actionFor(sample: MemorySample): MemoryAction {
    const { isCollecting, nowMs, residentBytes } = sample;
    if (isCollecting) this.#sweepEndMs = nowMs + SWEEP_MS;
    const collection = this.#chooseCollection(sample);
    if (collection !== null) {
      this.#lastCollection = collection;
      this.#lowestBytes[collection] = residentBytes;
      this.#sweepEndMs = nowMs + SWEEP_MS;
    }
    const usageRatio = residentBytes / this.#budgetBytes;
    const isStopped = usageRatio >= THROTTLE_THRESHOLD &&
      nowMs < this.#sweepEndMs;
    this.#wasStopped = isStopped;
    const pauseMs = LARGE_STEP_PAUSES.find(({ threshold }) => usageRatio >= threshold)?.pauseMs ??
      0;
    const afterLargeStepMs = this.#fitsByEviction(sample)
      ? Math.min(pauseMs, EVICTION.pauseMs)
      : pauseMs;
    return { collection, throttle: { isStopped, afterLargeStepMs } };
  }

  /**
   * Returns the delay until the next measurement: the time to reach the lowest threshold at the
   * peak growth rate.
   */
  intervalMs(residentBytes: number): number {
    const freeBytes = COLLECTIONS.young.threshold * this.#budgetBytes - residentBytes;
    return Math.max(
      INTERVAL_MS.min,
      Math.min(INTERVAL_MS.max, freeBytes / PEAK_GROWTH_BYTES_PER_MS),
    );
  }

  #fitsByEviction({ fileBytes, residentBytes }: MemorySample): boolean {
    return residentBytes - fileBytes < EVICTION.threshold * this.#budgetBytes;
  }

  #chooseCollection(sample: MemorySample): Collection | null {
    const { fileBytes, nowMs, residentBytes } = sample;
    const isYoungDue = this.#isDue("young", residentBytes);
    const isIncrementalDue = this.#isDue("incremental", residentBytes);
    const isCritical = residentBytes - fileBytes >= COLLECTIONS.full.threshold * this.#budgetBytes;
    if (this.#isDue("full", residentBytes) && isCritical) return "full";
    const hasHeadroom = residentBytes < NO_HEADROOM_THRESHOLD * this.#budgetBytes ||
      this.#fitsByEviction(sample);
    this.#fullDeadlineMs = hasHeadroom ? null : this.#fullDeadlineMs ?? nowMs + NO_HEADROOM_MS_MAX;
    if (nowMs >= (this.#fullDeadlineMs ?? Infinity)) {
      this.#fullDeadlineMs = Infinity;
      return "full";
    }
    if (nowMs < this.#sweepEndMs) return null;
    const hasYoungEnded = this.#lastCollection === "young";
    this.#lastCollection = null;
    const isThrottling = residentBytes >= THROTTLE_THRESHOLD * this.#budgetBytes;
    if (hasYoungEnded && isIncrementalDue) {
      this.#isFollowUpDue = isThrottling;
      return "incremental";
    }
    if (this.#isFollowUpDue && nowMs - this.#sweepEndMs >= FOLLOW_UP_MS) {
      this.#isFollowUpDue = false;
      if (isThrottling) return "incremental";
    }
    // If work was paused for a collection at the last measurement, start none now, so that the work
    // can run. Otherwise garbage from other work could trigger one collection after another, and
    // the paused work would starve.
    return (isYoungDue || isIncrementalDue) && !this.#wasStopped ? "young" : null;
  }

  #isDue(kind: Collection, residentBytes: number): boolean {
    const { threshold, growth } = COLLECTIONS[kind];
    const lowest = Math.min(this.#lowestBytes[kind], residentBytes);
    this.#lowestBytes[kind] = lowest;
    const hasHeadroom = residentBytes < NO_HEADROOM_THRESHOLD * this.#budgetBytes;
    const growthMin = kind === "incremental" && !hasHeadroom ? NO_HEADROOM_GROWTH : growth;
    return residentBytes >= threshold * this.#budgetBytes &&
      residentBytes - lowest >= growthMin * this.#budgetBytes;
  }
}

/** Monitors memory use until the process exits. The timer doesn't keep the process alive. */
export function watchMemory(
  budgetBytes: number,
  { collector, logger, scheduler }: {
    collector: GarbageCollector;
    logger: Logger;
    scheduler: Scheduler;
  },
): void {
  const pressure = new MemoryPressure(budgetBytes);
  let isUnmapping = false;
  const warnings = new LogLimiter({ intervalMs: WARNING_INTERVAL_MS });
  /** Time of the next `malloc_trim`, or `null` if no collection has run since the last one. */
  let nextTrimMs: number | null = null;
  const measure = () => {
    const nowMs = performance.now();
    if (nextTrimMs !== null && collector.isCollecting) nextTrimMs = nowMs + SWEEP_MS;
    if (nextTrimMs !== null && nowMs >= nextTrimMs) {
      nextTrimMs = null;
      trimMalloc();
    }
    const { rss } = Deno.memoryUsage();
    const fileBytes = rss >= NO_HEADROOM_THRESHOLD * budgetBytes ? readFileBytes() : 0;
    const sample = { nowMs, fileBytes, residentBytes: rss, isCollecting: collector.isCollecting };
    const { collection, throttle } = pressure.actionFor(sample);
    scheduler.throttle(throttle);
    if (collection !== null) {
      if (!isUnmapping) unmapLargeBuffers();
      isUnmapping = true;
      collector[COLLECTIONS[collection].method]();
      nextTrimMs ??= nowMs + SWEEP_MS;
    }
    if (rss - fileBytes > budgetBytes && warnings.admit(nowMs)) {
      logger.log("warn", "memory use exceeds the budget: raise --memory", {
        residentMib: Math.ceil(rss / MIB),
        budgetMib: Math.floor(budgetBytes / MIB),
      });
    }
    const delayMs = nextTrimMs === null ? pressure.intervalMs(rss) : INTERVAL_MS.min;
    Deno.unrefTimer(setTimeout(measure, delayMs));
  };
  measure();
}

/**
 * Returns the resident size of mapped files (mostly the runtime's code) in bytes, or 0 if it is
 * unavailable.
 */
function readFileBytes(): number {
  const status = readTextOrNull("/proc/self/status") ?? "";
  return 1024 * Number(/^RssFile:\s*(\d+) kB$/m.exec(status)?.[1] ?? 0);
}
