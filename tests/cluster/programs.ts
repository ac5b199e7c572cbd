/**
 * Runs Kafka clients as child processes. `tests/conformance/kafka/install.sh python java` installs
 * them.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";

/** The directory of the installed clients. */
export const INSTALLED: string = Deno.env.get("CACHE") ??
  `${Deno.env.get("HOME")}/.cache/walrus-checks`;
/** A Python interpreter with librdkafka. */
export const PYTHON = `${INSTALLED}/venv/bin/python`;
/** The class path of the Java client. */
export const KAFKA_JARS = `${INSTALLED}/kafka/libs/*`;

/** A client in a child process. */
export interface Program {
  /** Resolves when the process has exited and all its output is read. */
  readonly ended: Promise<Deno.CommandStatus>;
  /** Sends a signal, and resolves when the process has exited. */
  kill(signal: Deno.Signal): Promise<void>;
}

/** Returns the reason to skip a test that needs this client, or `null` if it is installed. */
export function whyNoClient(client: "python" | "java"): Promise<string | null> {
  return Deno.stat(`${INSTALLED}/${client === "python" ? "venv/ok" : "kafka/downloaded"}`)
    .then(() => null, () => "tests/conformance/kafka/install.sh was not run");
}

/** Returns the path of a file in `tests/conformance/kafka/clients/`. */
export function clientSource(name: string): string {
  return fileURLToPath(new URL(`../conformance/kafka/clients/${name}`, import.meta.url));
}

/** Starts a program. `onLine` receives each output line, split into tokens. */
export function startProgram(
  [command, ...args]: readonly string[],
  onLine: (words: string[]) => void,
): Program & { readonly pid: number } {
  const child = new Deno.Command(command!, { args, stdout: "piped" }).spawn();
  const reading = (async () => {
    const decoder = new TextDecoder();
    for await (const line of readLines(child.stdout)) onLine(decoder.decode(line).split(" "));
  })();
  const ended = reading.then(() => child.status);
  return {
    pid: child.pid,
    ended,
    kill: async (signal) => {
      try {
        child.kill(signal);
      } catch {
        // The process has already exited.
      }
      await ended;
    },
  };
}
