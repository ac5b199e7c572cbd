/**
 * Retries idempotent requests while the cluster is unavailable.
 *
 * @module
 */

import { Backoff } from "../../world/backoff.ts";
import type { Clock } from "../../world/clock.ts";
import { OffsetMismatchError, OutcomeUnknownError } from "../common/errors.ts";
import { isRetriable } from "./http_transport.ts";
import { retry as retryWith } from "../../world/retry.ts";

const BACKOFF: Readonly<Backoff> = new Backoff({ minMs: 50, maxMs: 2000 });

/** Options of {@link retry}. */
export interface RetryOptions {
  readonly clock: Clock;
  /** Maximum time from the first failure to the start of the last attempt. */
  readonly timeoutMs: number | (() => number);
  /** Interrupts the backoff. */
  readonly signal?: AbortSignal;
  /** Default: the errors of an outage. */
  readonly isRetriable?: (error: unknown) => boolean;
  /** Called before each backoff, with the time since the first failure. */
  readonly onRetry?: ((error: Error, failingMs: number) => void) | undefined;
}

/** Calls `send` until it succeeds, fails with a non-retriable error, or times out. */
export function retry<T>(send: () => Promise<T>, options: RetryOptions): Promise<T> {
  const { clock, onRetry, signal, timeoutMs } = options;
  let unknown: OutcomeUnknownError | null = null;
  let sinceMs: number | null = null;
  const delayMs = (error: unknown, failures: number) => {
    // With an idempotency key, no attempt was committed: the node would have recognized the key.
    if (error instanceof OffsetMismatchError) throw error;
    if (error instanceof OutcomeUnknownError) unknown = error;
    const backoffMs = BACKOFF.ceilingMs(failures);
    const failingMs = clock.nowMs() - (sinceMs ??= clock.nowMs());
    // Prefer an earlier unknown outcome. Other errors guarantee only that their own attempt had no
    // effect.
    const mayRetry = (options.isRetriable ?? isRetriable)(error);
    const limitMs = typeof timeoutMs === "number" ? timeoutMs : timeoutMs();
    if (!mayRetry || failingMs + backoffMs > limitMs) throw unknown ?? error;
    onRetry?.(error as Error, failingMs);
    return backoffMs;
  };
  return retryWith(send, { clock, signal, delayMs });
}
