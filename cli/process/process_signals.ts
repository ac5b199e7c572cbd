/**
 * Signal handling for a node's process.
 *
 * | signal | effect |
 * | ------ | ------ |
 * | SIGTERM, SIGINT | Starts a graceful shutdown, or cancels startup. A second signal or a timeout forces an exit. |
 * | SIGHUP | Reloads files ({@link ProcessSignals.onReload}). |
 * | SIGUSR1 | None: see debugger_signal.ts. |
 *
 * @module
 */

import { releaseHeldSignals } from "../../ffi/held_signals.ts";
import { EXIT } from "../common/mod.ts";
import { onHangup, unwatchWrapper } from "./wrapper_watch.ts";

/** Set by the launcher if it has blocked signals until this process installs its handlers. */
const SIGNALS_BLOCKED_VARIABLE = "WALRUS_SIGNALS_HELD";

/**
 * Timeout of a graceful shutdown. It is below one minute, after which supervisors kill the process.
 */
const SHUTDOWN_TIMEOUT_MS = 50_000;
/** One Ctrl-C can arrive several times: from the terminal, from npm and from `deno task`. */
const DUPLICATE_SIGNAL_MS = 500;

/** The abort reason when a signal requests a shutdown. The message is the signal name. */
export class StopRequest extends Error {
  override readonly name = "StopRequest";
}

/**
 * Installs the signal handlers on construction. Until the handlers are installed, a signal
 * terminates the process. If the process is PID 1, as in a container, such an early signal either
 * crashes the process or is ignored.
 */
export class ProcessSignals {
  readonly #stop = new AbortController();
  #reload: (() => void) | null = null;
  #isReloadDue = false;
  #stoppedMs = -Infinity;
  #onKill: (reason: string) => void = () => {};

  constructor({ stopMsMax = SHUTDOWN_TIMEOUT_MS }: { stopMsMax?: number } = {}) {
    const isWindows = Deno.build.os === "windows";
    for (const signal of isWindows ? ["SIGINT"] as const : ["SIGINT", "SIGTERM"] as const) {
      Deno.addSignalListener(signal, () => {
        if (performance.now() - this.#stoppedMs < DUPLICATE_SIGNAL_MS) return;
        if (this.#stop.signal.aborted) this.#kill(`received a second signal (${signal})`);
        unwatchWrapper();
        this.#stop.abort(new StopRequest(signal));
        this.#stoppedMs = performance.now();
        const reason = `shutdown timed out after ${stopMsMax / 1000} s; the disk may be stalled`;
        Deno.unrefTimer(setTimeout(() => this.#kill(reason), stopMsMax));
      });
    }
    if (isWindows) return;
    Deno.addSignalListener("SIGHUP", () => {
      onHangup();
      if (this.#reload === null) this.#isReloadDue = true;
      else this.#reload();
    });
    if (Deno.env.get(SIGNALS_BLOCKED_VARIABLE)) releaseHeldSignals();
  }

  /** Aborts with a {@link StopRequest} when a signal requests a shutdown. */
  get stop(): AbortSignal {
    return this.#stop.signal;
  }

  /** Sets the callback that runs before a forced exit. */
  onKill(report: (reason: string) => void): void {
    this.#onKill = report;
  }

  #kill(reason: string): never {
    this.#onKill(reason);
    Deno.exit(EXIT.failure);
  }

  /** Sets the SIGHUP handler. Runs it immediately if a SIGHUP has already been received. */
  onReload(reload: () => void): void {
    this.#reload = reload;
    if (this.#isReloadDue) reload();
  }
}
