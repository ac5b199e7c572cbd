/**
 * Hooks that poll the API while the browser tab is visible.
 *
 * @module
 */

import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { asRequestError, request, type RequestError } from "./request.ts";

/** Backoff after failed requests. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 10_000 });

/** The latest result of a polled request. */
export interface Polled<T> {
  /** `null` before the first response, or if there is no value. */
  readonly value: T | null;
  /** Error of the latest request. If it is set, `value` may be stale. */
  readonly error: RequestError | null;
  /**
   * Polls again. Resolves when a poll that began after the call has ended, or if the tab is hidden.
   */
  refresh(): Promise<void>;
}

/**
 * Requests `path` immediately, and then every `everyMs` while the tab is visible.
 *
 * @param path `null` disables polling.
 */
export function usePolled<T>(path: string | null, everyMs: number): Polled<T> {
  const [state, setState] = useState<Omit<Polled<T>, "refresh"> & { path: string | null }>({
    path,
    value: null,
    error: null,
  });
  const refresh = usePolling(async (signal) => {
    if (path === null) return;
    try {
      const value = await request<T>(path, { signal });
      if (!signal.aborted) setState({ path, value, error: null });
    } catch (error) {
      if (signal.aborted) return;
      const hasPathChanged = (last: { path: string | null }) => last.path !== path;
      setState((last) => ({
        path,
        value: hasPathChanged(last) ? null : last.value,
        error: asRequestError(error),
      }));
      throw error;
    }
  }, { everyMs, key: path });
  // After the path changes, don't return the previous path's value.
  const { error, value } = state.path === path ? state : { error: null, value: null };
  return { error, value, refresh };
}

/**
 * Calls `read` immediately, and then every `everyMs` while the tab is visible, with backoff after
 * failures. Restarts when `key` changes. Returns a function like {@link Polled.refresh}.
 */
export function usePolling(
  read: (signal: AbortSignal) => Promise<void>,
  { everyMs, key }: { everyMs: number; key: string | null },
): () => Promise<void> {
  const latest = useRef(read);
  latest.current = read;
  const polling = useRef<Polling | null>(null);
  useEffect(() => {
    polling.current = new Polling((signal) => latest.current(signal), everyMs);
    return () => polling.current?.stop();
  }, [key, everyMs]);
  return useCallback(async () => await polling.current?.refresh(), []);
}

class Polling {
  readonly #read: (signal: AbortSignal) => Promise<void>;
  readonly #everyMs: number;
  readonly #stopped = new AbortController();
  #timer = 0;
  #failures = 0;
  #reading: Promise<unknown> | null = null;

  constructor(read: (signal: AbortSignal) => Promise<void>, everyMs: number) {
    this.#read = read;
    this.#everyMs = everyMs;
    const { signal } = this.#stopped;
    document.addEventListener("visibilitychange", () => this.#readNow(), { signal });
    this.#readNow();
  }

  async refresh(): Promise<void> {
    // A read in progress may predate the caller's change.
    await this.#reading;
    this.#readNow();
    await this.#reading;
  }

  #readNow(): void {
    globalThis.clearTimeout(this.#timer);
    if (document.hidden || this.#reading !== null || this.#stopped.signal.aborted) return;
    this.#reading = this.#read(this.#stopped.signal)
      .then(() => this.#failures = 0, () => this.#failures++)
      .finally(() => {
        this.#reading = null;
        if (this.#stopped.signal.aborted) return;
        const waitMs = this.#failures === 0 ? this.#everyMs : BACKOFF.ceilingMs(this.#failures);
        this.#timer = Number(globalThis.setTimeout(() => this.#readNow(), waitMs));
      });
  }

  stop(): void {
    this.#stopped.abort();
    globalThis.clearTimeout(this.#timer);
  }
}
