/**
 * Lets clusters take short turns on one machine, although they work in the background, too. Between its turns a cluster is
 * stopped, and so are its clocks. It sees one long load: no node seems dead, and no backup has time to catch up.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { pause } from "../../tests/cluster/mod.ts";

const SOURCE = fileURLToPath(new URL("./stopped_clock.c", import.meta.url));
/** The clocks begin ahead. If they were behind, the kernel would end each wait until a given time at once. */
const AHEAD_MS = 3_600_000;
/** A signal takes effect within so long. */
const SIGNAL_MS = 10;

/** Programs that share their clocks. */
export class PausablePrograms implements Disposable {
  /** Start each program with these variables. */
  readonly environment: Record<string, string>;
  /** Add each program's id. */
  readonly pids: number[] = [];
  readonly #folder = Deno.makeTempDirSync({ prefix: "walrus-clock-" });
  readonly #file = Deno.createSync(`${this.#folder}/ahead`);
  #aheadMs = AHEAD_MS;
  #pausedMs = 0;

  constructor() {
    const library = `${this.#folder}/stopped_clock.so`;
    const args = ["-O2", "-Wall", "-Wextra", "-shared", "-fPIC", "-o", library, SOURCE, "-ldl"];
    const { success } = new Deno.Command("cc", { args, stderr: "inherit" }).outputSync();
    if (!success) throw new Error(`${SOURCE} can't be compiled.`);
    this.environment = { LD_PRELOAD: library, WALRUS_CLOCK_AHEAD: `${this.#folder}/ahead` };
    this.#setClocks();
  }

  async pause(): Promise<void> {
    for (const pid of this.pids) Deno.kill(pid, "SIGSTOP");
    await pause(SIGNAL_MS);
    this.#pausedMs = performance.now();
  }

  /** Call it once after each {@link pause}. */
  resume(): void {
    this.#aheadMs -= performance.now() - this.#pausedMs;
    if (this.#aheadMs < 0) throw new Error(`All pauses together may take ${AHEAD_MS} ms.`);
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
