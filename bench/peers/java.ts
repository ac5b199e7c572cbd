/**
 * Runs a Java program that uses the Kafka clients. One process serves all rounds, so JIT
 * compilation happens only once.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";
import type { Server } from "./wire/server.ts";
import type { Tools } from "./wire/servers.ts";

/** A program that responds to each input line with a line of numbers. */
export interface Java extends AsyncDisposable {
  readonly pid: number;
  /** Sends one line with the server's address and these arguments. */
  ask(server: Server, ...words: (string | number)[]): Promise<number[]>;
}

/** Starts a program from its source file. @param isPinned Whether it runs only on CPU 0. */
export function startJava(source: URL, { kafka, isPinned }: Tools & { isPinned: boolean }): Java {
  const args = ["-Xmx2g", "-XX:+UseParallelGC", "-cp", `${kafka}/*`, fileURLToPath(source)];
  const stdio = { stdin: "piped", stdout: "piped", stderr: "inherit" } as const;
  const [command, ...prefix] = isPinned ? ["taskset", "-c", "0", "java"] : ["java"];
  const java = new Deno.Command(command, { args: [...prefix, ...args], ...stdio }).spawn();
  const [input, responses] = [
    java.stdin.getWriter(),
    readLines(java.stdout)[Symbol.asyncIterator](),
  ];
  return {
    pid: java.pid,
    async ask({ ports }, ...words) {
      const line = `127.0.0.1:${ports[0]} ${words.join(" ")}`;
      await input.write(new TextEncoder().encode(`${line}\n`));
      const { done, value } = await responses.next();
      const numbers = done ? [NaN] : new TextDecoder().decode(value).split(" ").map(Number);
      if (numbers.some(Number.isNaN)) {
        throw new Error(`The Java program failed on the input ${line}`);
      }
      return numbers;
    },
    async [Symbol.asyncDispose]() {
      await input.close().catch(() => {}); // the process may have exited
      await java.status;
    },
  };
}
