/**
 * Hooks that poll the API while the browser tab is visible.
 *
 * A page keeps its data when a refresh fails, so each poller reports that failure to
 * {@link useStaleness}, and the shell shows it. Data that the user may no longer read is discarded.
 *
 * @module
 */

import { createContext } from "preact";
import {
  useCallback,
  useContext,
  useEffect,
  useLayoutEffect,
  useReducer,
  useRef,
  useState,
} from "preact/hooks";
import { Backoff } from "../../world/backoff.ts";
import { asRequestError, request, type RequestError } from "./request.ts";

/** Backoff after failed requests. */
const BACKOFF = new Backoff({ minMs: 1000, maxMs: 10_000 });
/** Timeout of a polled request. It limits how long a node that hangs can look healthy. */
export const POLL_TIMEOUT_MS = 15_000;

/** The error of a failed refresh, and the time of the last successful one. */
export interface Staleness {
  readonly error: RequestError;
  readonly updatedAt: Date;
}

/**
 * Collects the failures of all pollers. It dispatches `change` when {@link stale} changes, and
 * `refused` when the node refuses a poll, because the login or its ACLs may have changed.
 */
export class PollStatus extends EventTarget {
  readonly pollers: Set<{ refresh(): Promise<void> }> = new Set();
  /** Has an entry for each running poller whose data is old. */
  readonly stale: Map<object, Staleness> = new Map();

  /** Polls all data again, and then dispatches `revised`. See {@link useRevision}. */
  async revise(): Promise<void> {
    await Promise.all([...this.pollers].map((poller) => poller.refresh()));
    this.dispatchEvent(new Event("revised"));
  }
}

/** The status that all pollers share. */
export const PollStatusContext = createContext(new PollStatus());

/** Returns the first failed refresh of any data on the page, or `null` if all data is current. */
export function useStaleness(): Staleness | null {
  useEventCount("change");
  return useContext(PollStatusContext).stale.values().next().value ?? null;
}

/**
 * Returns a number that changes when a node has refused an outdated change, and the page has the
 * current data. A confirmation then shows that data, and can be confirmed again.
 */
export function useRevision(): number {
  return useEventCount("revised");
}

function useEventCount(type: string): number {
  const status = useContext(PollStatusContext);
  const [count, update] = useReducer<number, unknown>((count) => count + 1, 0);
  useLayoutEffect(() => {
    status.addEventListener(type, update);
    return () => status.removeEventListener(type, update);
  }, [status]);
  return count;
}

/** The latest result of a polled request. */
export interface Polled<T> {
  /** `null` before the first response, after a refusal, or if there is no value. */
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
      const value = await request<T>(path, { signal, timeoutMs: POLL_TIMEOUT_MS });
      if (!signal.aborted) setState({ path, value, error: null });
    } catch (cause) {
      if (signal.aborted) return;
      const error = asRequestError(cause);
      setState((last) => ({
        path,
        value: last.path !== path || error.isRefusal ? null : last.value,
        error,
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
  const status = useContext(PollStatusContext);
  const polling = useRef<Polling | null>(null);
  useEffect(() => {
    polling.current = new Polling((signal) => latest.current(signal), { everyMs, status });
    return () => polling.current?.stop();
  }, [key, everyMs]);
  return useCallback(async () => await polling.current?.refresh(), []);
}

class Polling {
  readonly #read: (signal: AbortSignal) => Promise<void>;
  readonly #everyMs: number;
  readonly #status: PollStatus;
  readonly #stopped = new AbortController();
  #timer = 0;
  #failures = 0;
  /** Time of the last successful read, or `null` while the caller has no data. */
  #updatedAt: Date | null = null;
  #reading: Promise<unknown> | null = null;

  constructor(
    read: (signal: AbortSignal) => Promise<void>,
    { everyMs, status }: { everyMs: number; status: PollStatus },
  ) {
    this.#read = read;
    this.#everyMs = everyMs;
    this.#status = status;
    status.pollers.add(this);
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
      .then(() => this.#onRead(null), (error) => this.#onRead(asRequestError(error)))
      .finally(() => {
        this.#reading = null;
        if (this.#stopped.signal.aborted) return;
        const waitMs = this.#failures === 0 ? this.#everyMs : BACKOFF.ceilingMs(this.#failures);
        this.#timer = Number(globalThis.setTimeout(() => this.#readNow(), waitMs));
      });
  }

  #onRead(error: RequestError | null): void {
    if (this.#stopped.signal.aborted) return;
    this.#failures = error === null ? 0 : this.#failures + 1;
    if (error === null) this.#updatedAt = new Date();
    else if (error.isRefusal) {
      this.#updatedAt = null;
      this.#status.dispatchEvent(new Event("refused"));
    }
    this.#report(error && this.#updatedAt && { error, updatedAt: this.#updatedAt });
  }

  #report(staleness: Staleness | null): void {
    if (staleness !== null) this.#status.stale.set(this, staleness);
    else if (!this.#status.stale.delete(this)) return;
    this.#status.dispatchEvent(new Event("change"));
  }

  stop(): void {
    this.#stopped.abort();
    this.#status.pollers.delete(this);
    this.#report(null);
    globalThis.clearTimeout(this.#timer);
  }
}
