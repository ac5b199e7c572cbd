/**
 * Controls V8's garbage collector and glibc's allocator. V8's flags for this work only on the runtime's command line, so
 * this uses V8's reaction to large buffers. Nobody touches those buffers, so they take only addresses.
 *
 * @module
 */

import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { openLibc } from "../world/real/mod.ts";

const MIB = 1024 * 1024;
/** V8 starts to mark when the heap and the buffers have grown by at most this multiple of the heap, and these bytes. */
const MARKING_GROWTH = { factor: 4, bytes: 256 * MIB } as const;
/** A ballast of this part of the heap and the buffers causes no long pause, also while V8 marks. */
const SAFE_GROWTH = 0.4;
/** Above about this multiple of the heap's limit, V8 marks in one pause. In a container, that limit may be low. */
const HEAP_LIMITS_MAX = 1.4;
/** V8 collects the young generation at the next allocation of a buffer when young buffers have this size, in bytes. */
const YOUNG_BYTES = 64 * MIB;
/** A buffer of this size is outside V8's heap, in bytes. */
const EXTERNAL_BYTES = 1024;
/** Parameters of `mallopt(3)`. */
const M_TRIM_THRESHOLD = -1, M_MMAP_THRESHOLD = -3;
/** Above the size of ordinary reads and requests, in bytes. */
const MAPPED_BYTES_MIN = 2 * MIB;
/** Free memory that glibc keeps at the end of an arena, in bytes. */
const KEPT_BYTES_MAX = 8 * MIB;
/** A collection counts as ended after this time, in milliseconds. V8 may not have started it. */
const COLLECTION_MS_MAX = 2000;

/** Starts collections and tracks their end. `serve` creates it, and the watches of memory and old garbage share it. */
export class GarbageCollector {
  #collectAll: (() => void) | undefined;
  /** One of them is always garbage, and shows the end of a collection. They wait here to reach the old generation. */
  readonly #sentinels = [{}, {}, {}];
  readonly #ends = new FinalizationRegistry<null>(() => {
    this.#isNearLimit ||= this.#begunMs === null;
    this.#begunMs = null;
    this.#dropSentinel();
  });
  /** When the present collection began; `null`: there is none. */
  #begunMs: number | null = null;
  /** Whether V8 collects by itself. Then its limit is near, and it may be marking at any time. */
  #isNearLimit = false;

  constructor() {
    this.#dropSentinel();
  }

  /** Whether a collection of {@link begin} is in progress. */
  get isCollecting(): boolean {
    return this.#begunMs !== null && performance.now() - this.#begunMs < COLLECTION_MS_MAX;
  }

  /** Frees the buffers that have died young. It takes some milliseconds, whatever the size of the heap. */
  collectYoung(): void {
    if (!this.isCollecting) withBallast(YOUNG_BYTES, () => new ArrayBuffer(EXTERNAL_BYTES));
  }

  /** Collects the young generation if it holds more. V8 grows it to 64 MiB, but unused pages aren't resident. */
  limitYoung(bytesMax: number): void {
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space");
    if ((young?.space_used_size ?? 0) > bytesMax) this.collectYoung();
  }

  /** Starts a collection of the whole heap. V8 marks in short steps, for about 1 ms per MiB of the heap in all. */
  begin(): void {
    if (this.isCollecting) return;
    // The last ballast was too small to start a collection.
    if (this.#begunMs !== null) this.#isNearLimit = false;
    this.#begunMs = performance.now();
    const { external, heapTotal, heapUsed } = Deno.memoryUsage();
    const headroomBytes = HEAP_LIMITS_MAX * getHeapStatistics().heap_size_limit - heapTotal -
      external;
    const neededBytes = this.#isNearLimit
      ? SAFE_GROWTH * (heapUsed + external)
      : MARKING_GROWTH.factor * heapUsed + MARKING_GROWTH.bytes;
    withBallast(Math.max(0, Math.floor(Math.min(neededBytes, headroomBytes))), () => {});
  }

  /** Collects all garbage at once. It stops the node for about 2 ms per MiB of the heap. */
  collectAll(): void {
    if (this.#collectAll === undefined) {
      // The flag applies only to contexts that are created afterwards.
      setFlagsFromString("--expose-gc");
      this.#collectAll = runInNewContext("gc") as () => void;
    }
    this.#collectAll();
    trimMalloc();
  }

  #dropSentinel(): void {
    this.#ends.register(this.#sentinels.shift()!, null);
    this.#sentinels.push({});
  }
}

/** glibc keeps the memory of the buffers that were collected, unless it is asked to give it back. */
export function trimMalloc(): void {
  const libc = openLibc({ malloc_trim: { parameters: ["usize"], result: "i32" } });
  libc?.symbols.malloc_trim(0n);
  libc?.close();
}

/** From now on, glibc returns large buffers to the system when they are freed. Each new one then costs page faults. */
export function unmapLargeBuffers(): void {
  const libc = openLibc({ mallopt: { parameters: ["i32", "i32"], result: "i32" } });
  libc?.symbols.mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
  libc?.symbols.mallopt(M_TRIM_THRESHOLD, KEPT_BYTES_MAX);
  libc?.close();
}

/**
 * ⛔ The ballast is freed at once, and a large one is not used during a collection. When V8 is far above its limit while it marks, it
 * finishes in one long pause.
 */
function withBallast(bytes: number, work: () => void): void {
  try {
    const ballast = new ArrayBuffer(bytes);
    work();
    ballast.transfer(0);
  } catch {
    // The process has a limit for addresses. V8 collects when it would have anyway.
  }
}
