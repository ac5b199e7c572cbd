/**
 * Wraps the object store for the bucket's garbage collection and verification. These scans may list
 * millions of objects over hours.
 *
 * - **Rate limit.** At full speed, garbage from listing pages would add hundreds of MiB to the
 *   node's memory.
 * - **Retry budget.** A failed scan restarts. Without retries, a scan of 25,000 requests rarely
 *   finishes at an error rate of 1 in 10,000. The number of allowed retries grows with the number
 *   of successful reads, so a short scan or an unreachable bucket still fails fast.
 *
 * ⛔ Only reads are retried. Immediately before each delete, the caller must check that no other
 * cluster uses the prefix (rule 12 in docs/internals/backup.md).
 *
 * @module
 */

import {
  type Clock,
  isObjectStoreError,
  type ObjectStore,
  retry,
  sleep,
} from "../../../world/mod.ts";
import type { PrefixContext } from "./backup_calls.ts";

/** Listing rate limit. Ten million objects take 33 minutes. */
const OBJECTS_PER_SECOND = 5000;
/** Minimum throttling delay, in milliseconds. Shorter delays accumulate. */
const DELAY_MS_MIN = 100;
/** Number of successful reads that earn one retry. */
const READS_PER_RETRY = 100;
/** Maximum number of retries that a scan can accumulate. */
const RETRIES_MAX = 20;
/** The backoff before a retry, in backup cycles. */
const BACKOFF_CYCLES = 1 / 4;

/** Maximum number of requests in flight. */
export const SCAN_LIMIT = { concurrency: 8 };

type ScanContext = Pick<PrefixContext, "everyMs" | "store"> & { clock: Clock };

/** The rate limit, the retry budget and the cost of one job. */
export class ScanStore {
  /** The wrapped store, which replaces the context's store. */
  readonly store: ObjectStore;
  /** Reads and downloaded bytes of the current scan, excluding retries. */
  cost = { requests: 0, bytes: 0 };
  readonly #context: ScanContext;
  readonly #signal: AbortSignal;
  readonly #onRead: (() => void) | undefined;
  /** The retry budget, in successful reads. */
  #credit = 0;
  /** Earliest time at which the rate limit allows the next page. */
  #nextPageMs = -Infinity;

  constructor(context: ScanContext, signal: AbortSignal, onRead?: () => void) {
    this.#context = context;
    this.#signal = signal;
    this.#onRead = onRead;
    const { clock, store } = context;
    this.store = {
      ...store,
      head: (name) => this.#read(() => store.head(name)),
      get: async (name, range) => {
        const result = await this.#read(() => store.get(name, range));
        this.cost.bytes += result.bytes.length;
        return result;
      },
      list: async (prefix, options) => {
        // Wait before the request. A page held during the delay would be promoted to the old
        // generation.
        const delayMs = this.#nextPageMs - clock.nowMs();
        if (delayMs >= DELAY_MS_MIN) await sleep(clock, delayMs, signal);
        const startMs = clock.nowMs();
        const page = await this.#read(() => store.list(prefix, options));
        const costMs = 1000 * page.objects.length / OBJECTS_PER_SECOND;
        this.#nextPageMs = Math.max(this.#nextPageMs, startMs) + costMs;
        return page;
      },
    };
  }

  /** Resets the retry budget and the cost at the start of a scan. */
  begin(): void {
    this.#credit = 0;
    this.cost = { requests: 0, bytes: 0 };
  }

  async #read<T>(request: () => Promise<T>): Promise<T> {
    const { clock, everyMs } = this.#context;
    this.cost.requests++;
    this.#onRead?.();
    const delayMs = (error: unknown) => {
      if (!isObjectStoreError(error, "unavailable") || this.#credit < READS_PER_RETRY) throw error;
      this.#credit -= READS_PER_RETRY;
      return BACKOFF_CYCLES * everyMs;
    };
    const result = await retry(request, { clock, signal: this.#signal, delayMs });
    this.#credit = Math.min(this.#credit + 1, RETRIES_MAX * READS_PER_RETRY);
    return result;
  }
}
