/**
 * Keeps garbage inside the memory budget (spec/DECISIONS.md, 96).
 *
 * The shares bound what is alive. V8 collects by the size of its own heap, frees buffers only then, and glibc keeps
 * what is freed. Neither knows the budget. So this watches the resident size of the whole process, with its worker
 * threads. Near the budget it slows down the work that allocates most, so that V8 can collect without a long pause.
 *
 * @module
 */

import { type Logger, LogLimiter, type Scheduler, type Throttle } from "../world/mod.ts";
import { readTextOrNull } from "../world/real/mod.ts";
import { type GarbageCollector, trimMalloc, unmapLargeBuffers } from "./garbage_collector.ts";

const MIB = 1024 * 1024;
/**
 * The collections, from the cheapest to the last resort. Each is due when the process is above the part `from` of the
 * budget, and has grown by the part `growth` since the last one of its kind.
 */
const COLLECTIONS = {
  /** Only the young generation. Most long messages die there. */
  young: { from: 0.65, growth: 0.025, method: "collectYoung" },
  /** The whole heap, in steps. It follows a young collection that has not freed enough. */
  incremental: { from: 0.72, growth: 0.06, method: "begin" },
  /** The whole heap, while the node stands still. Only memory that the kernel can't evict counts for this one. */
  full: { from: 0.94, growth: 0.03, method: "collectAll" },
} as const;
/** Above this part of the budget, work that allocates megabytes waits for the end of each collection. */
const TIGHT_FROM = 0.78;
/** Above this part there is no room for a large step: one with a message of 16 MiB takes up to 70 MiB. */
const PRESSURE_FROM = 0.89;
/**
 * But a large step fits while the memory that the kernel can't evict is below this part. The kernel may have to evict
 * code for it, so it happens only after this pause, in milliseconds.
 */
const EVICTION = { below: 0.82, pauseMs: 5000 } as const;
/** Without room, this growth makes an incremental collection due. */
const PRESSURE_GROWTH = 0.025;
/**
 * After this time without room, a full collection makes room, in milliseconds: it also shrinks V8's heap. ⛔ It comes
 * before the longest pause below ends. Otherwise a large step would begin at the limit.
 */
const PRESSURE_MS_MAX = 28_000;
/** The pause after a large step, by the part of the budget above which it applies. It ends when memory is free again. */
const LARGE_STEP_PAUSES = [
  { from: PRESSURE_FROM, pauseMs: 30_000 },
  { from: 0.85, pauseMs: 1000 },
  { from: TIGHT_FROM, pauseMs: 200 },
] as const;
/** While memory is tight, an incremental collection is repeated once after this time, in milliseconds. */
const FOLLOW_UP_MS = 300;
/** V8 frees buffers in the background, for about this long after a collection, in milliseconds. */
const SWEEP_MS = 15;
/** The fastest growth that was measured, in bytes per millisecond. */
const BYTES_PER_MS = 2 * MIB;
const INTERVAL_MS = { min: 10, max: 2000 } as const;
/** Minimum time between two warnings, in milliseconds. */
const WARNING_INTERVAL_MS = 600_000;

/** A row of {@link COLLECTIONS}. */
export type Collection = keyof typeof COLLECTIONS;

/** One measurement of the process. */
export interface MemorySample {
  readonly nowMs: number;
  readonly residentBytes: number;
  /** The part of it that is mapped from files, and that the kernel can evict. */
  readonly fileBytes: number;
  /** Whether an incremental collection is in progress. */
  readonly isCollecting: boolean;
}

/** What to do after a measurement. */
export interface Remedy {
  readonly collection: Collection | null;
  readonly throttle: Throttle;
}

/** Decides when to collect. Live data above a threshold must cause neither endless collections nor an endless wait. */
export class MemoryPressure {
  readonly #budgetBytes: number;
  /** The lowest resident size since the last collection of each kind. */
  readonly #lowestBytes = { young: 0, incremental: 0, full: 0 };
  /** Until then the last collection frees memory. */
  #sweepEndMs = -Infinity;
  /** The last collection, until the first measurement after its end. */
  #last: Collection | null = null;
  #wasStopped = false;
  /** When a full collection must make room; `null`: there is room. `Infinity`: one has run, and has not helped. */
  #pressureDueMs: number | null = null;
  /** The step that has caused a collection still uses its memory. So another collection must follow. */
  #isFollowUpDue = false;

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes;
  }

  /** Takes a measurement. */
  remedyFor(sample: MemorySample): Remedy {
    const { isCollecting, nowMs, residentBytes } = sample;
    if (isCollecting) this.#sweepEndMs = nowMs + SWEEP_MS;
    const collection = this.#choose(sample);
    if (collection !== null) {
      this.#last = collection;
      this.#lowestBytes[collection] = residentBytes;
      this.#sweepEndMs = nowMs + SWEEP_MS;
    }
    const part = residentBytes / this.#budgetBytes;
    const isStopped = this.#wasStopped = part >= TIGHT_FROM && nowMs < this.#sweepEndMs;
    const pauseMs = LARGE_STEP_PAUSES.find(({ from }) => part >= from)?.pauseMs ?? 0;
    const afterLargeStepMs = this.#fitsByEviction(sample)
      ? Math.min(pauseMs, EVICTION.pauseMs)
      : pauseMs;
    return { collection, throttle: { isStopped, afterLargeStepMs } };
  }

  /** Time until the next measurement, in milliseconds: before the process can reach the first threshold. */
  intervalMs(residentBytes: number): number {
    const freeBytes = COLLECTIONS.young.from * this.#budgetBytes - residentBytes;
    return Math.max(INTERVAL_MS.min, Math.min(INTERVAL_MS.max, freeBytes / BYTES_PER_MS));
  }

  #fitsByEviction({ fileBytes, residentBytes }: MemorySample): boolean {
    return residentBytes - fileBytes < EVICTION.below * this.#budgetBytes;
  }

  #choose(sample: MemorySample): Collection | null {
    const { fileBytes, nowMs, residentBytes } = sample;
    const isYoungDue = this.#isDue("young", residentBytes);
    const isIncrementalDue = this.#isDue("incremental", residentBytes);
    const isCritical = residentBytes - fileBytes >= COLLECTIONS.full.from * this.#budgetBytes;
    if (this.#isDue("full", residentBytes) && isCritical) return "full";
    const hasCapacity = residentBytes < PRESSURE_FROM * this.#budgetBytes ||
      this.#fitsByEviction(sample);
    this.#pressureDueMs = hasCapacity ? null : this.#pressureDueMs ?? nowMs + PRESSURE_MS_MAX;
    if (nowMs >= (this.#pressureDueMs ?? Infinity)) {
      this.#pressureDueMs = Infinity;
      return "full";
    }
    if (nowMs < this.#sweepEndMs) return null;
    const hasYoungEnded = this.#last === "young";
    this.#last = null;
    const isTight = residentBytes >= TIGHT_FROM * this.#budgetBytes;
    if (hasYoungEnded && isIncrementalDue) {
      this.#isFollowUpDue = isTight;
      return "incremental";
    }
    if (this.#isFollowUpDue && nowMs - this.#sweepEndMs >= FOLLOW_UP_MS) {
      this.#isFollowUpDue = false;
      if (isTight) return "incremental";
    }
    // ⛔ Stopped work gets one interval before the next round. Other garbage could keep it waiting forever.
    return (isYoungDue || isIncrementalDue) && !this.#wasStopped ? "young" : null;
  }

  #isDue(kind: Collection, residentBytes: number): boolean {
    const { from, growth } = COLLECTIONS[kind];
    const lowest = this.#lowestBytes[kind] = Math.min(this.#lowestBytes[kind], residentBytes);
    const hasCapacity = residentBytes < PRESSURE_FROM * this.#budgetBytes;
    const growthMin = kind === "incremental" && !hasCapacity ? PRESSURE_GROWTH : growth;
    return residentBytes >= from * this.#budgetBytes &&
      residentBytes - lowest >= growthMin * this.#budgetBytes;
  }
}

/** Runs until the process ends, and doesn't keep it from ending. */
export function watchMemory(
  budgetBytes: number,
  { collector, logger, turns }: { collector: GarbageCollector; logger: Logger; turns: Scheduler },
): void {
  const pressure = new MemoryPressure(budgetBytes);
  let isUnmapping = false;
  const warnings = new LogLimiter({ intervalMs: WARNING_INTERVAL_MS });
  /** When glibc is trimmed next; `null`: nothing was collected since the last time. */
  let trimMs: number | null = null;
  const measure = () => {
    const nowMs = performance.now();
    if (trimMs !== null && collector.isCollecting) trimMs = nowMs + SWEEP_MS;
    if (trimMs !== null && nowMs >= trimMs) {
      trimMs = null;
      trimMalloc();
    }
    const { rss } = Deno.memoryUsage();
    const fileBytes = rss >= PRESSURE_FROM * budgetBytes ? readFileBytes() : 0;
    const sample = { nowMs, fileBytes, residentBytes: rss, isCollecting: collector.isCollecting };
    const { collection, throttle } = pressure.remedyFor(sample);
    turns.throttle(throttle);
    if (collection !== null) {
      if (!isUnmapping) unmapLargeBuffers();
      isUnmapping = true;
      collector[COLLECTIONS[collection].method]();
      trimMs ??= nowMs + SWEEP_MS;
    }
    if (rss - fileBytes > budgetBytes && warnings.admit(nowMs)) {
      logger.log("warn", "this node uses more memory than its budget: raise --memory", {
        residentMib: Math.ceil(rss / MIB),
        budgetMib: Math.floor(budgetBytes / MIB),
      });
    }
    const delayMs = trimMs === null ? pressure.intervalMs(rss) : INTERVAL_MS.min;
    Deno.unrefTimer(setTimeout(measure, delayMs));
  };
  measure();
}

/** The resident size of mapped files, mostly the runtime's code, in bytes. 0 where the system doesn't report it. */
function readFileBytes(): number {
  const status = readTextOrNull("/proc/self/status") ?? "";
  return 1024 * Number(/^RssFile:\s*(\d+) kB$/m.exec(status)?.[1] ?? 0);
}
