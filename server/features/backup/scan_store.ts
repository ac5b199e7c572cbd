/**
 * The bucket as the sweep and the verification read it. Each may list millions of objects, and has hours for that.
 *
 * - **Rate limit.** At full speed, the garbage of the pages would add hundreds of MiB to the node.
 * - **Retry budget.** A scan that fails begins again. Without retries, one of 25,000 requests would rarely end if one
 *   request in 10,000 fails. Successful reads earn the retries, so a short scan or a dead bucket still fails at once.
 *
 * ⛔ Rule 12. Only reads are repeated: a deletion needs a check for conflicts right before it is sent.
 *
 * @module
 */

import { isObjectStoreError, type ObjectStore, sleep } from "../../../world/mod.ts";
import type { FolderContext } from "./backup_calls.ts";

/** Ten million objects take 33 minutes. */
const OBJECTS_PER_SECOND = 5000;
/** A shorter pause is added to the next one, in milliseconds. */
const PAUSE_MS_MIN = 100;
/** This number of successful reads earns one retry. */
const READS_PER_RETRY = 100;
/** Maximum number of retries that a scan saves up. */
const RETRIES_MAX = 20;
/** The backoff before a retry, in backup cycles. */
const BACKOFF_CYCLES = 1 / 4;

/** Maximum number of requests in flight. */
export const SCAN_LIMIT = { concurrency: 8 };

type ScanContext = Pick<FolderContext, "clock" | "everyMs" | "store">;

/** The rate limit and the retry budget of one job. */
export class ScanStore {
  /** Use it in place of the context's store. */
  readonly store: ObjectStore;
  readonly #context: ScanContext;
  readonly #signal: AbortSignal;
  /** Successful reads that no retry has used up. */
  #credit = 0;
  /** When the rate limit allows the next page. */
  #nextPageMs = -Infinity;

  constructor(context: ScanContext, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
    const { clock, store } = context;
    this.store = {
      ...store,
      head: (name) => this.#read(() => store.head(name)),
      get: (name, range) => this.#read(() => store.get(name, range)),
      list: async (prefix, options) => {
        // Before the request: a page that waits would reach the old generation.
        const pauseMs = this.#nextPageMs - clock.nowMs();
        if (pauseMs >= PAUSE_MS_MIN) await sleep(clock, pauseMs, signal);
        const beganMs = clock.nowMs(), page = await this.#read(() => store.list(prefix, options));
        const costMs = 1000 * page.objects.length / OBJECTS_PER_SECOND;
        this.#nextPageMs = Math.max(this.#nextPageMs, beganMs) + costMs;
        return page;
      },
    };
  }

  /** A scan begins, with no retries. */
  begin(): void {
    this.#credit = 0;
  }

  async #read<T>(request: () => Promise<T>): Promise<T> {
    const { clock, everyMs } = this.#context;
    for (;;) {
      try {
        const result = await request();
        this.#credit = Math.min(this.#credit + 1, RETRIES_MAX * READS_PER_RETRY);
        return result;
      } catch (error) {
        if (!isObjectStoreError(error, "unavailable") || this.#credit < READS_PER_RETRY) {
          throw error;
        }
        this.#credit -= READS_PER_RETRY;
        await sleep(clock, BACKOFF_CYCLES * everyMs, this.#signal);
      }
    }
  }
}
