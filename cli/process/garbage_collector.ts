/**
 * Controls V8's garbage collector and glibc's allocator. V8's GC flags work only on the runtime's
 * command line, so this module triggers collections by allocating a large buffer (a *ballast*). V8
 * counts the ballast as memory pressure, and starts to collect. The ballast is never read or
 * written, so it uses no physical memory.
 *
 * @module
 */

import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { openLibc } from "../../world/real/mod.ts";

const MIB = 1024 * 1024;
/**
 * V8 starts marking, at the latest, when heap and buffers have grown by `factor` times the heap
 * plus `bytes`.
 */
const MARKING_GROWTH = { factor: 4, bytes: 256 * MIB } as const;
/**
 * Size of the unused buffer (*ballast*) that is allocated to trigger a collection, as a fraction of
 * the memory in heap and buffers. It applies when V8 may already be collecting incrementally. A
 * larger buffer could then make V8 finish in one long pause.
 */
const SAFE_BALLAST_RATIO = 0.4;
/**
 * Above about this multiple of the heap limit, V8 marks in a single pause. The limit can be low in
 * a container.
 */
const HEAP_LIMIT_RATIO_MAX = 1.4;
/**
 * When young buffers reach this total size, the next buffer allocation triggers a young collection.
 */
const YOUNG_BYTES = 64 * MIB;
/** A buffer size that is large enough to be allocated outside the V8 heap. */
const EXTERNAL_BYTES = 1024;
/** Parameters of `mallopt(3)`. */
const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
/** The mmap threshold. It exceeds the size of typical reads and requests. */
const MMAP_THRESHOLD_BYTES = 2 * MIB;
/** The trim threshold: free memory that glibc retains at the top of an arena. */
const TRIM_THRESHOLD_BYTES = 8 * MIB;
/** Time after which a requested collection is considered finished. V8 may never have started it. */
const COLLECTION_MS_MAX = 2000;

/** Triggers collections and detects their end. `serve` creates it for `watchMemory`. */
export class GarbageCollector {
  #collectAll: (() => void) | undefined;
  /**
   * Objects that detect the end of a whole-heap collection, which V8 doesn't report. One at a time
   * is dropped, and its finalizer signals the end. The others wait here until V8 has moved them to
   * the old generation, where a young-generation collection can't finalize them.
   */
  readonly #sentinels = [{}, {}, {}];
  readonly #finalizers = new FinalizationRegistry<null>(() => {
    this.#isNearLimit ||= this.#startedMs === null;
    this.#startedMs = null;
    this.#dropSentinel();
  });
  /** Start time of the current collection, or `null` if there is none. */
  #startedMs: number | null = null;
  /**
   * Whether V8 has started a collection on its own. If so, the heap is near its limit, and marking
   * may be active.
   */
  #isNearLimit = false;

  constructor() {
    this.#dropSentinel();
  }

  /** Whether a collection started by {@link begin} is in progress. */
  get isCollecting(): boolean {
    return this.#startedMs !== null && performance.now() - this.#startedMs < COLLECTION_MS_MAX;
  }

  /** Frees short-lived buffers. Takes a few milliseconds, regardless of the heap size. */
  collectYoung(): void {
    if (!this.isCollecting) withBallast(YOUNG_BYTES, () => new ArrayBuffer(EXTERNAL_BYTES));
  }

  /**
   * Collects the young generation if it uses more than `bytesMax`. V8 reserves up to 64 MiB for
   * this generation. Collecting early leaves most of those pages unused, so they take no physical
   * memory.
   */
  limitYoung(bytesMax: number): void {
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
    if ((young?.space_used_size ?? 0) > bytesMax) this.collectYoung();
  }

  /**
   * Starts an incremental collection of the entire heap. Marking takes about 1 ms per MiB of heap
   * in total.
   */
  begin(): void {
    if (this.isCollecting) return;
    // The previous ballast was too small to trigger a collection.
    if (this.#startedMs !== null) this.#isNearLimit = false;
    this.#startedMs = performance.now();
    const { external, heapTotal, heapUsed } = Deno.memoryUsage();
    const headroomBytes = HEAP_LIMIT_RATIO_MAX * getHeapStatistics().heap_size_limit - heapTotal -
      external;
    const neededBytes = this.#isNearLimit
      ? SAFE_BALLAST_RATIO * (heapUsed + external)
      : MARKING_GROWTH.factor * heapUsed + MARKING_GROWTH.bytes;
    withBallast(Math.max(0, Math.floor(Math.min(neededBytes, headroomBytes))), () => {});
  }

  /** Runs a full stop-the-world collection. It pauses the node for about 2 ms per MiB of heap. */
  collectAll(): void {
    this.#collectAll ??= exposeCollector();
    this.#collectAll();
    trimMalloc();
  }

  #dropSentinel(): void {
    this.#finalizers.register(this.#sentinels.shift()!, null);
    this.#sentinels.push({});
  }
}

/** Returns a function that runs a full stop-the-world collection. */
export function exposeCollector(): () => void {
  // The flag applies only to contexts that are created afterwards.
  setFlagsFromString("--expose-gc");
  return runInNewContext("gc");
}

/**
 * Returns free memory to the operating system. Otherwise glibc retains the memory of collected
 * buffers.
 */
export function trimMalloc(): void {
  const libc = openLibc({ malloc_trim: { parameters: ["usize"], result: "i32" } });
  libc?.symbols.malloc_trim(0n);
  libc?.close();
}

/**
 * Makes glibc unmap large buffers when they are freed. Each new large buffer then incurs page
 * faults.
 */
export function unmapLargeBuffers(): void {
  const libc = openLibc({ mallopt: { parameters: ["i32", "i32"], result: "i32" } });
  libc?.symbols.mallopt(M_MMAP_THRESHOLD, MMAP_THRESHOLD_BYTES);
  libc?.symbols.mallopt(M_TRIM_THRESHOLD, TRIM_THRESHOLD_BYTES);
  libc?.close();
}

/**
 * Runs `work` while holding an unused buffer of `bytes`, which V8 counts as memory pressure. Don't
 * pass a large size while an incremental collection is running. V8 would be far above its memory
 * limit, and would finish the collection in one long pause.
 */
function withBallast(bytes: number, work: () => void): void {
  try {
    const ballast = new ArrayBuffer(bytes);
    work();
    ballast.transfer(0);
  } catch {
    // The address space is limited (RLIMIT_AS). V8 falls back to its own schedule.
  }
}
