/**
 * A clock that keeps I/O latency low in a process that is busy for long periods.
 *
 * While a task is always ready, Deno polls for I/O only once per 61 event loop iterations (tokio's
 * `event_interval`). On a busy node, that is about 100 ms. Deno polls immediately when no task is
 * ready, so this clock periodically defers its tasks and waits on a loopback socket. A node that
 * polls its sockets itself does not need this (`ffi/reactor.ts`).
 *
 * @module
 */

import { RealClock } from "./clock.ts";

/** Maximum work between two I/O polls, in milliseconds. */
const POLL_INTERVAL_MS = 2;

/** Timeout for the loopback round trip, in milliseconds. It normally takes less than 1 ms. */
const POLL_TIMEOUT_MS = 200;
/** Duration of the fallback to timers after that timeout, in milliseconds. */
const TIMER_FALLBACK_MS = 60_000;

/** Both ends of the loopback connection. */
interface SocketPair {
  near: Deno.TcpConn;
  far: Deno.TcpConn;
}

/** {@link RealClock} for a server. Even under load, `soon` runs its task after pending I/O. */
export class ServerClock extends RealClock {
  readonly #connect: () => Promise<SocketPair>;
  #pair: Promise<SocketPair> | null = null;
  /** Until this time, timers are used instead of the socket. */
  #timersUntilMs = -Infinity;
  readonly #byte = new Uint8Array(1);
  /** Tasks that wait for the current poll. `null` if no poll is running. */
  #deferredTasks: (() => void)[] | null = null;
  /** Time spent working since the last poll, excluding the current event loop iteration. */
  #workedMs = 0;
  /**
   * Start of the current iteration, or `null` while the process may be idle and no time is
   * measured.
   */
  #roundStartMs: number | null = null;
  /** Whether `soon` was called in this iteration. */
  #isBusy = false;

  /** @param connect Replaces the loopback connection in tests. */
  constructor(connect: () => Promise<SocketPair> = connectPair) {
    super();
    this.#connect = connect;
  }

  override soon(task: () => void): void {
    if (this.#deferredTasks !== null) {
      this.#deferredTasks.push(task);
      return;
    }
    this.#isBusy = true;
    const nowMs = this.nowMs();
    if (this.#roundStartMs === null) {
      this.#roundStartMs = nowMs;
      super.soon(this.#endRound);
    }
    if (this.#workedMs + nowMs - this.#roundStartMs < POLL_INTERVAL_MS) return super.soon(task);
    this.#deferredTasks = [task];
    this.#poll();
  }

  /**
   * Adds the iteration's duration to the work time. While this task is scheduled, the process is
   * never idle.
   */
  readonly #endRound = (): void => {
    const nowMs = this.nowMs();
    this.#workedMs += nowMs - this.#roundStartMs!;
    this.#roundStartMs = this.#isBusy ? nowMs : null;
    if (this.#isBusy) super.soon(this.#endRound);
    this.#isBusy = false;
  };

  async #poll(): Promise<void> {
    const hasPolled = this.nowMs() >= this.#timersUntilMs && await this.#pollSocket();
    // A timer also makes the runtime poll, but takes 1 to 2 ms.
    if (!hasPolled) await new Promise<void>((resolve) => this.after(1, resolve));
    const deferredTasks = this.#deferredTasks!;
    this.#deferredTasks = null;
    this.#workedMs = 0;
    for (const task of deferredTasks) super.soon(task);
  }

  /**
   * Sends a byte over the loopback connection and waits for it. Returns false on failure, for
   * example if no file descriptors are left.
   */
  async #pollSocket(): Promise<boolean> {
    const pair = this.#pair ??= this.#connect();
    const roundTrip = pair.then(({ near, far }) =>
      Promise.all([far.read(this.#byte), near.write(this.#byte)])
    ).then(() => true, () => false);
    // A timeout is essential, because all tasks wait for this and a firewall may silently drop
    // loopback traffic.
    const { promise: timeout, resolve } = Promise.withResolvers<null>();
    // The second timer lets a process that was itself busy or paused read the byte before the
    // timeout fires.
    const timer = this.after(POLL_TIMEOUT_MS, () => this.after(1, () => resolve(null)));
    const hasPolled = await Promise.race([roundTrip, timeout]);
    timer.cancel();
    if (hasPolled === null) this.#timersUntilMs = this.nowMs() + TIMER_FALLBACK_MS;
    if (hasPolled) return true;
    this.#pair = null;
    pair.then(({ near, far }) => {
      near.close();
      far.close();
    }).catch(() => {});
    return false;
  }
}

async function connectPair(): Promise<SocketPair> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  try {
    const { port } = listener.addr;
    const near = await Deno.connect({ hostname: "127.0.0.1", port });
    near.setNoDelay(true);
    const far = await listener.accept();
    return { near, far };
  } finally {
    listener.close();
  }
}
