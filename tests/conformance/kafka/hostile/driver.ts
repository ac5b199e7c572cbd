/**
 * Runs a driver as a child process. `history.ts` describes the protocol.
 *
 * @module
 */

import { readLines } from "../../../../world/mod.ts";
import type { History } from "./history.ts";

/** Owns one driver process, and feeds its output to a history. */
export class Driver<H extends History> {
  readonly history: H;
  readonly #child: Deno.ChildProcess;
  readonly #stdin: WritableStreamDefaultWriter<Uint8Array>;
  readonly #ended: Promise<void>;
  #exitCode: number | null = null;
  #isKilled = false;

  constructor([program, ...args]: readonly string[], history: H) {
    this.history = history;
    this.#child = new Deno.Command(program!, { args, stdin: "piped", stdout: "piped" }).spawn();
    this.#stdin = this.#child.stdin.getWriter();
    this.#ended = this.#watch();
  }

  /** Returns the violations so far. A driver must not exit by itself. */
  problems(): readonly string[] {
    if (this.#exitCode === null) return this.history.problems();
    return [...this.history.problems(), `exited with code ${this.#exitCode}`];
  }

  /** Lets a consumer report `count` more messages. */
  allow(count: number): void {
    // A write fails only if the process has exited, which `problems()` reports.
    if (count > 0) this.#stdin.write(new Uint8Array(count)).catch(() => {});
  }

  /** Lets a consumer run at full speed. */
  allowAll(): void {
    this.#stdin.close().catch(() => {});
  }

  /** Kills the process, and waits until it has exited. */
  async kill(): Promise<void> {
    if (this.#exitCode === null && !this.#isKilled) this.#child.kill("SIGKILL");
    this.#isKilled = true;
    await this.#ended;
  }

  async #watch(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const line of readLines(this.#child.stdout)) {
      // The kill may cut the last line short.
      if (!this.#isKilled) this.history.onLine(decoder.decode(line));
    }
    const { code } = await this.#child.status;
    if (!this.#isKilled) this.#exitCode = code;
  }
}
