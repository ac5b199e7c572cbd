/**
 * Runs the applications that the switch-over test moves from Kafka to Walrus.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import { type Program, startProgram } from "../../cluster/mod.ts";
import { JVM } from "../../cluster/kafka_broker.ts";

/** Owns one process and its output. Disposal kills the process. */
export class Application implements AsyncDisposable {
  readonly lines: string[] = [];
  readonly #program: Program;

  constructor(command: readonly string[]) {
    this.#program = startProgram(command, (words) => this.lines.push(words.join(" ")));
  }

  /** Returns the JSON events of this name that one of Kafka's verifiable tools has printed. */
  events<Event>(name: string): Event[] {
    return this.lines.filter((line) => line.includes(`"name":"${name}"`)).map((line) =>
      JSON.parse(line)
    );
  }

  /** Waits until the process exits. @throws if it has failed. */
  async finish(): Promise<void> {
    assert.equal((await this.#program.ended).code, 0, this.lines.slice(-10).join("\n"));
  }

  /** Stops the process gracefully. */
  stop(): Promise<void> {
    return this.#program.kill("SIGTERM");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#program.kill("SIGKILL");
  }
}

/**
 * Installs the Java applications, unless they are cached. Returns a function that starts a main
 * class.
 */
export async function installApplications(): Promise<
  (main: string, ...args: string[]) => Application
> {
  const output = await runProgram("bash", [`${import.meta.dirname}/install_applications.sh`]);
  const [tools, StreamsCounter, FlinkCounter] = output.split("\n");
  const classPaths: Record<string, string | undefined> = { StreamsCounter, FlinkCounter };
  return (main, ...args) =>
    new Application(["java", ...JVM, "-cp", classPaths[main] ?? tools!, main, ...args]);
}

/** A Python with Karapace. */
export const KARAPACE_PYTHON: string | undefined = Deno.env.get("KARAPACE_PYTHON");

/** Starts a schema registry that stores its schemas in a cluster. */
export function startKarapace({ addresses }: { addresses: string }, port: number): Application {
  const settings = [
    `BOOTSTRAP_URI=${addresses}`,
    `PORT=${port}`,
    "HOST=127.0.0.1",
    "ADVERTISED_HOSTNAME=127.0.0.1",
    "KARAPACE_REGISTRY=true",
    "LOG_LEVEL=ERROR",
  ].map((setting) => `KARAPACE_${setting}`);
  return new Application(["env", ...settings, KARAPACE_PYTHON!, "-m", "karapace"]);
}
