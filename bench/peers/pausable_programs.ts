/**
 * Lets clusters with background work alternate on one host. Between its turns, a cluster's processes and clocks are
 * both stopped. It therefore observes one continuous load: no node is suspected, and the backup gets no idle time to
 * catch up.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { pause } from "../../tests/cluster/mod.ts";

const SOURCE = fileURLToPath(new URL("./stopped_clock.c", import.meta.url));
/** Initial clock offset. If the clocks were behind, every wait with an absolute deadline would return immediately. */
const AHEAD_MS = 3_600_000;
/** Maximum time for a signal to take effect. */
const SIGNAL_MS = 10;

/** A set of processes that share one clock offset. */
export class PausablePrograms implements Disposable {
  /** Environment variables with which each process must start. */
  readonly environment: Record<string, string>;
  /** The ids of the processes. The caller adds them. */
  readonly pids: number[] = [];
  readonly #folder = Deno.makeTempDirSync({ prefix: "walrus-clock-" });
  readonly #file = Deno.createSync(`${this.#folder}/ahead`);
  #aheadMs = AHEAD_MS;
  #pausedMs = 0;

  constructor() {
    const library = `${this.#folder}/stopped_clock.so`;
    const args = ["-O2", "-Wall", "-Wextra", "-shared", "-fPIC", "-o", library, SOURCE, "-ldl"];
    const { success } = new Deno.Command("cc", { args, stderr: "inherit" }).outputSync();
    if (!success) throw new Error(`Failed to compile ${SOURCE}.`);
    this.environment = { LD_PRELOAD: library, WALRUS_CLOCK_AHEAD: `${this.#folder}/ahead` };
    this.#setClocks();
  }

  async pause(): Promise<void> {
    for (const pid of this.pids) Deno.kill(pid, "SIGSTOP");
    await pause(SIGNAL_MS);
    this.#pausedMs = performance.now();
  }

  /** Resumes the processes. Call it once after each {@link pause}. */
  resume(): void {
    this.#aheadMs -= performance.now() - this.#pausedMs;
    if (this.#aheadMs < 0) throw new Error(`The total pause time exceeds ${AHEAD_MS} ms.`);
    this.#setClocks();
    for (const pid of this.pids) Deno.kill(pid, "SIGCONT");
  }

  [Symbol.dispose](): void {
    this.#file.close();
    Deno.removeSync(this.#folder, { recursive: true });
  }

  #setClocks(): void {
    const aheadNs = BigInt64Array.of(BigInt(Math.round(1e6 * this.#aheadMs)));
    this.#file.seekSync(0, Deno.SeekMode.Start);
    this.#file.writeSync(new Uint8Array(aheadNs.buffer));
  }
}
