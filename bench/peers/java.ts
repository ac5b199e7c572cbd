/**
 * Runs a program with Kafka's clients. It lives for all rounds, so that its code is compiled once.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { readLines } from "../../world/mod.ts";
import type { Server } from "./wire/server.ts";
import type { Tools } from "./wire/servers.ts";

/** A program that answers each line of its input with a line of numbers. */
export interface Java extends AsyncDisposable {
  readonly pid: number;
  /** Sends the server's address and these words. */
  ask(server: Server, ...words: (string | number)[]): Promise<number[]>;
}

/** Starts the program of this source file. */
export function startJava(source: URL, { kafka }: Tools): Java {
  const args = ["-Xmx512m", "-XX:+UseSerialGC", "-cp", `${kafka}/*`, fileURLToPath(source)];
  const stdio = { stdin: "piped", stdout: "piped", stderr: "inherit" } as const;
  const java = new Deno.Command("java", { args, ...stdio }).spawn();
  const [input, answers] = [java.stdin.getWriter(), readLines(java.stdout)[Symbol.asyncIterator]()];
  return {
    pid: java.pid,
    async ask({ ports }, ...words) {
      const line = `127.0.0.1:${ports[0]} ${words.join(" ")}`;
      await input.write(new TextEncoder().encode(`${line}\n`));
      const { done, value } = await answers.next();
      const numbers = done ? [NaN] : new TextDecoder().decode(value).split(" ").map(Number);
      if (numbers.some(Number.isNaN)) throw new Error(`Java has failed at ${line}`);
      return numbers;
    },
    async [Symbol.asyncDispose]() {
      await input.close().catch(() => {}); // it may have failed
      await java.status;
    },
  };
}
