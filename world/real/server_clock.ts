/**
 * The clock of a process that is busy for long periods, but must still handle I/O quickly.
 *
 * While a program always has a task ready, Deno polls for I/O only once in 61 rounds of its event loop
 * (`event_interval` of tokio's runtime). For a busy node, 61 rounds take a tenth of a second. Deno polls immediately
 * when no task is ready, so this clock regularly holds back its tasks and waits for a socket of its own. A node that has
 * a reactor needs no such help (`ffi/reactor.ts`).
 *
 * @module
 */

import { RealClock } from "./clock.ts";

/** How long the process may work between two polls for I/O, milliseconds. */
const WORK_MS = 2;

/** A look at the socket takes less than a millisecond. After so long, something keeps its bytes back, milliseconds. */
const LOOK_MS_MAX = 200;
/** Then the clock uses timers for so long, milliseconds. */
const TIMERS_MS = 60_000;

/** Both ends of a connection within this process. */
interface Pair {
  near: Deno.TcpConn;
  far: Deno.TcpConn;
}

/** {@link RealClock} for a server. However busy it is, `soon` runs its task after the I/O that is waiting. */
export class ServerClock extends RealClock {
  readonly #connect: () => Promise<Pair>;
  #pair: Promise<Pair> | null = null;
  /** Until then the socket isn't used. */
  #timersUntilMs = -Infinity;
  readonly #byte = new Uint8Array(1);
  /** Tasks that wait for the current poll. `null` if no poll is running. */
  #held: (() => void)[] | null = null;
  /** How long the process has worked since the last poll, without the current round of the event loop. */
  #workedMs = 0;
  /** When this round began. `null`: we don't measure, since the process may be idle. */
  #roundStartMs: number | null = null;
  /** `soon` was called in this round. */
  #isBusy = false;

  /** @param connect Replaces the connection within this process, for tests. */
  constructor(connect: () => Promise<Pair> = connectPair) {
    super();
    this.#connect = connect;
  }

  override soon(task: () => void): void {
    if (this.#held !== null) return void this.#held.push(task);
    this.#isBusy = true;
    const nowMs = this.nowMs();
    if (this.#roundStartMs === null) {
      this.#roundStartMs = nowMs;
      super.soon(this.#endRound);
    }
    if (this.#workedMs + nowMs - this.#roundStartMs < WORK_MS) return super.soon(task);
    this.#held = [task];
    this.#look();
  }

  /** While this task is scheduled, the process never waits for I/O. So the whole round counts as work. */
  readonly #endRound = (): void => {
    const nowMs = this.nowMs();
    this.#workedMs += nowMs - this.#roundStartMs!;
    this.#roundStartMs = this.#isBusy ? nowMs : null;
    if (this.#isBusy) super.soon(this.#endRound);
    this.#isBusy = false;
  };

  async #look(): Promise<void> {
    const isSeen = this.nowMs() >= this.#timersUntilMs && await this.#pollSocket();
    // A timer makes the runtime poll as well, but takes a millisecond or two.
    if (!isSeen) await new Promise<void>((resolve) => this.after(1, resolve));
    const held = this.#held!;
    this.#held = null;
    this.#workedMs = 0;
    for (const task of held) super.soon(task);
  }

  /**
   * Sends a byte to this process, and waits for it. Returns false if that failed, for instance because no file
   * descriptors are left.
   */
  async #pollSocket(): Promise<boolean> {
    const pair = this.#pair ??= this.#connect();
    const seen = pair.then(({ near, far }) =>
      Promise.all([far.read(this.#byte), near.write(this.#byte)])
    ).then(() => true, () => false);
    // ⛔ All tasks of the process wait for this. A firewall may drop what comes from this machine, without an error.
    const { promise: late, resolve } = Promise.withResolvers<null>();
    // The second timer is for a process that was itself busy or suspended for so long: it sees the byte before.
    const timer = this.after(LOOK_MS_MAX, () => this.after(1, () => resolve(null)));
    const isSeen = await Promise.race([seen, late]);
    timer.cancel();
    if (isSeen === null) this.#timersUntilMs = this.nowMs() + TIMERS_MS;
    if (isSeen) return true;
    this.#pair = null;
    pair.then(({ near, far }) => {
      near.close();
      far.close();
    }).catch(() => {});
    return false;
  }
}

async function connectPair(): Promise<Pair> {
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
