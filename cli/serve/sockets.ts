/**
 * Selects a node's socket implementation: the native event loop (`Reactor` in `ffi/`) if it is
 * available, otherwise the runtime's sockets.
 *
 * @module
 */

import { NativeNetwork, openShim, Reactor } from "../../ffi/mod.ts";
import type { Clock, Network, Scheduler, Timer } from "../../world/mod.ts";
import {
  KEEP_ALIVE_MS,
  LazyTimers,
  RealClock,
  ServerClock,
  TcpNetwork,
} from "../../world/real/mod.ts";

/** A node's clock and plaintext TCP network. */
export interface Sockets {
  /** `null` if the runtime handles the sockets. */
  reactor: Reactor | null;
  /** Path of the loaded native shim. */
  shimPath?: string;
  clock: Clock;
  tcp: Network;
  /** The reason why the reactor is unavailable. */
  reason: string;
}

/**
 * A clock whose `soon` runs a task after the reactor's pending I/O, even if the process is busy.
 */
class ReactorClock extends RealClock {
  override readonly scheduler: Scheduler;
  readonly #reactor: Reactor;
  readonly #timers = new LazyTimers(new RealClock());

  constructor(reactor: Reactor) {
    super();
    this.#reactor = reactor;
    this.scheduler = reactor.scheduler;
  }

  override after(delayMs: number, task: () => void): Timer {
    return this.#timers.after(delayMs, task);
  }

  override soon(task: () => void): void {
    this.#reactor.soon(task);
  }
}

/**
 * Opens the reactor, or falls back to the runtime's sockets.
 * @param options `isDisabled` forces the fallback.
 */
export async function openSockets({ isDisabled }: { isDisabled: boolean }): Promise<Sockets> {
  const tcp = new TcpNetwork();
  const fallback = (reason: string) => ({ reactor: null, clock: new ServerClock(), tcp, reason });
  if (isDisabled) return fallback("disabled by configuration");
  const opened = await openShim();
  if (!opened.ok) return fallback(opened.reason);
  const { path } = opened.shim;
  opened.shim.close();
  try {
    const clock = new RealClock();
    const reactor = Reactor.open(path, clock);
    return {
      reactor,
      shimPath: path,
      clock: new ReactorClock(reactor),
      tcp: new NativeNetwork(reactor, { clock, keepAliveMs: KEEP_ALIVE_MS }),
      reason: "",
    };
  } catch (error) {
    return fallback((error as Error).message);
  }
}
