/**
 * The Kafka clients of the mirror tests. Java administers and fills a cluster. Java, librdkafka and
 * franz-go read it.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import { readLines } from "../../../world/mod.ts";
import { clientSource, PYTHON } from "../../cluster/mod.ts";

/** A Kafka or Walrus cluster. */
export interface Side {
  readonly addresses: string;
}

/** The paths that `install.sh` prints. */
export interface Installation {
  readonly jars: string;
  readonly goReader: string;
}

/** Downloads and builds Kafka and the clients, unless they are cached. */
export async function install(): Promise<Installation> {
  const paths = (await runProgram("bash", [`${import.meta.dirname}/install.sh`])).split("\n");
  return { jars: paths[0]!, goReader: paths[1]! };
}

/** Owns one Java process, which runs one command at a time. */
export class Clients implements AsyncDisposable {
  readonly #goReader: string;
  readonly #java: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: AsyncIterator<Uint8Array>;

  constructor({ goReader, jars }: Installation) {
    const jvm = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", `${jars}/*`];
    const args = [...jvm, clientSource("Mirror.java")];
    this.#goReader = goReader;
    this.#java = new Deno.Command("java", { args, stdin: "piped", stdout: "piped" }).spawn();
    this.#input = this.#java.stdin.getWriter();
    this.#output = readLines(this.#java.stdout)[Symbol.asyncIterator]();
  }

  /**
   * Runs a command of `Mirror.java`, and returns its sorted output.
   * @throws with the Java exception.
   */
  async run({ addresses }: Side, command: string): Promise<string[]> {
    await this.#input.write(new TextEncoder().encode(`${addresses} ${command}\n`));
    for (const lines: string[] = [], decoder = new TextDecoder();;) {
      const { done, value } = await this.#output.next();
      const line = done ? "ERROR Java has exited" : decoder.decode(value);
      if (line.startsWith("ERROR ")) throw new Error(`${command}: ${line}`);
      if (line === "OK") return lines.sort();
      lines.push(line);
    }
  }

  /**
   * Asserts that all clients read the same committed records from both sides. Returns their number.
   */
  async assertSameRecords(
    topics: readonly string[],
    sides: { source: Side; target: Side },
  ): Promise<number> {
    const expected = await this.run(sides.source, `read ${topics}`);
    assertSameLines(await this.run(sides.target, `read ${topics}`), expected, "Java, target");
    const readers = {
      librdkafka: [PYTHON, clientSource("mirror.py")],
      "franz-go": [this.#goReader, `${expected.length}`],
    };
    for (const [client, [program, argument]] of Object.entries(readers)) {
      for (const [side, { addresses }] of Object.entries(sides)) {
        const text = await runProgram(program!, [argument!, addresses, ...topics]);
        assertSameLines(text.split("\n").slice(0, -1).sort(), expected, `${client}, ${side}`);
      }
    }
    return expected.length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close().catch(() => {}); // the process may have exited
    await this.#output.return?.();
    await this.#java.status;
  }
}

/** Reports only the first difference, because the lists are long. */
function assertSameLines(actual: string[], expected: string[], reader: string): void {
  for (let i = 0; i < Math.max(actual.length, expected.length); i++) {
    if (actual[i] !== expected[i]) assert.fail(`${reader}: read ${actual[i]}, not ${expected[i]}`);
  }
}
