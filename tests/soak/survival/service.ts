/**
 * An application that consumes the scenario's messages.
 *
 * @module
 */

import { type Program, startProgram, STOP_TIMEOUT_MS } from "../../cluster/mod.ts";

const INSTANCES = 2;

/** Owns the processes of one application, and records what they process. */
export class Service {
  readonly name: string;
  /** The ids of the processed messages. */
  readonly seen: Set<number> = new Set();
  /** The observations since the last {@link Service.resetObservations}. */
  repeats = 0;
  log: string[] = [];
  findings: string[] = [];
  readonly #command: readonly string[];
  readonly #running: Set<Program> = new Set();

  constructor(name: string, command: readonly string[]) {
    this.name = name;
    this.#command = ["sh", "-c", 'exec "$@" 2>&1', "sh", ...command];
  }

  resetObservations(): void {
    this.repeats = 0;
    this.log = [];
    this.findings = [];
  }

  onProcessed(id: number): void {
    if (this.seen.has(id)) this.repeats++;
    this.seen.add(id);
  }

  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** Starts the missing instances. */
  start(): void {
    while (this.#running.size < INSTANCES) {
      const program = startProgram(this.#command, (words) => {
        if (words[0] === "done") this.onProcessed(Number(words[1]));
        else this.log.push(words.join(" "));
      });
      this.#running.add(program);
      program.ended.then(() => this.#running.delete(program) && this.findings.push("ended"));
    }
  }

  /** Stops the oldest `count` instances. */
  async stop(signal: Deno.Signal, count = INSTANCES): Promise<void> {
    await Promise.all(
      [...this.#running].slice(0, count).map(async (program) => {
        this.#running.delete(program);
        const timer = setTimeout(() => {
          this.findings.push("didn't stop");
          program.kill("SIGKILL");
        }, STOP_TIMEOUT_MS);
        await program.kill(signal);
        clearTimeout(timer);
      }),
    );
  }
}
