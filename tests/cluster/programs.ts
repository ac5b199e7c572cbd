/**
 * Kafka's clients in processes of their own. `tests/conformance/kafka/install.sh python java` installs them.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";

const INSTALLED = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
/** Has librdkafka. */
export const PYTHON = `${INSTALLED}/venv/bin/python`;
/** The class path of the Java client. */
export const KAFKA_JARS = `${INSTALLED}/kafka/libs/*`;

/** A client in a process of its own. */
export interface Program {
  /** Resolves when it has ended, and all its lines are read. */
  readonly ended: Promise<unknown>;
  /** Resolves when it has ended. */
  kill(signal: Deno.Signal): Promise<void>;
}

/** Why a test with this client is skipped; `null`: it is there. */
export function whyNoClient(client: "python" | "java"): Promise<string | null> {
  return Deno.stat(`${INSTALLED}/${client === "python" ? "venv/ok" : "kafka/downloaded"}`)
    .then(() => null, () => "tests/conformance/kafka/install.sh was not run");
}

/** The path of a file in `tests/conformance/kafka/clients/`. */
export function clientSource(name: string): string {
  return fileURLToPath(new URL(`../conformance/kafka/clients/${name}`, import.meta.url));
}

/** Starts a program. `onLine` gets the words of each line that it prints. */
export function startProgram(
  [command, ...args]: readonly string[],
  onLine: (words: string[]) => void,
): Program & { readonly pid: number } {
  const child = new Deno.Command(command!, { args, stdout: "piped" }).spawn();
  const reading = (async () => {
    const decoder = new TextDecoder();
    for await (const line of readLines(child.stdout)) onLine(decoder.decode(line).split(" "));
  })();
  const ended = Promise.all([reading, child.status]);
  return {
    pid: child.pid,
    ended,
    kill: async (signal) => {
      try {
        child.kill(signal);
      } catch {
        // It has ended.
      }
      await ended;
    },
  };
}
