/**
 * Chooses how a node handles its sockets: by the shim's reactor if there is one, else by the runtime.
 *
 * @module
 */

import { NativeNetwork, openShim, Reactor } from "../ffi/mod.ts";
import type { Clock, Network, Scheduler, Timer } from "../world/mod.ts";
import {
  KEEP_ALIVE_MS,
  LazyTimers,
  RealClock,
  ServerClock,
  TcpNetwork,
} from "../world/real/mod.ts";

/** A node's clock and plain TCP. */
export interface Sockets {
  /** `null`: the runtime handles the sockets. */
  reactor: Reactor | null;
  /** The shim that was loaded. */
  shimPath?: string;
  clock: Clock;
  tcp: Network;
  /** Why there is no reactor. */
  reason: string;
}

/** Its `soon` runs a task after the I/O that the reactor finds, however busy the process is. */
class ReactorClock extends RealClock {
  override readonly turns: Scheduler;
  readonly #reactor: Reactor;
  readonly #limits = new LazyTimers(new RealClock());

  constructor(reactor: Reactor) {
    super();
    this.#reactor = reactor;
    this.turns = reactor.scheduler;
  }

  override after(delayMs: number, task: () => void): Timer {
    return this.#limits.after(delayMs, task);
  }

  override soon(task: () => void): void {
    this.#reactor.soon(task);
  }
}

/** @param options `isDisabled`: use the runtime's sockets in any case. */
export async function openSockets({ isDisabled }: { isDisabled: boolean }): Promise<Sockets> {
  const tcp = new TcpNetwork();
  const without = (reason: string) => ({ reactor: null, clock: new ServerClock(), tcp, reason });
  if (isDisabled) return without("it is switched off");
  const opened = await openShim();
  if (!opened.ok) return without(opened.reason);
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
    return without((error as Error).message);
  }
}
