/**
 * Runs a consumer of each tested Kafka client on partition 0 of a topic.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import { readLines } from "../../../world/mod.ts";
import { clientSource, PYTHON, until } from "../../cluster/mod.ts";
import type { Side } from "./clients.ts";

/** A consumer of `compacted.py`. */
export interface ConsumerProgram {
  readonly name: string;
  readonly command: readonly string[];
  readonly options?: Pick<Deno.CommandOptions, "cwd" | "env">;
}

/** Installs the clients, unless they are cached. Java is the first. */
export async function installConsumers(): Promise<ConsumerProgram[]> {
  const cache = await runProgram("bash", [`${import.meta.dirname}/install_consumers.sh`]);
  const java = [
    "java",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-cp",
    `${cache}/kafka/libs/*`,
  ];
  const python = [PYTHON, "-u", clientSource("compacted.py")];
  return [
    { name: "java", command: [...java, clientSource("Compacted.java")] },
    ...["librdkafka", "aiokafka", "kafka-python"].map((name) => ({
      name,
      command: [...python, name],
    })),
    {
      name: "kafka-python-2",
      command: [...python, "kafka-python"],
      options: { env: { PYTHONPATH: `${cache}/kafka-python-2` } },
    },
    ...["franz-go", "kafka-go", "sarama", "sarama-v10"].map((name) => ({
      name,
      command: [`${cache}/go-compacted/compacted`, name],
    })),
    ...["kafkajs", "platformatic"].map((name) => ({
      name,
      command: ["node", clientSource("compacted.mjs"), name],
      options: { cwd: `${cache}/node` },
    })),
  ];
}

/** Owns one consumer process, which starts at offset 0. */
export class Consumer implements AsyncDisposable {
  readonly #name: string;
  readonly #process: Deno.ChildProcess;
  readonly #lines: string[] = [];
  readonly #reading: Promise<void>;
  #status: Deno.CommandStatus | null = null;

  constructor(
    { command, name, options }: ConsumerProgram,
    { follows = false, side, topic }: { side: Side; topic: string; follows?: boolean },
  ) {
    const args = [...command.slice(1), side.addresses, topic, "0"];
    const env = { ...options?.env, ...follows && { FOLLOW: "1" } };
    this.#name = name;
    this.#process = new Deno.Command(command[0]!, { ...options, args, env, stdout: "piped" })
      .spawn();
    this.#reading = this.#read();
  }

  /**
   * Waits until the consumer has reached the end offset. Returns the offset, key and value of each
   * record.
   */
  async readToEnd(): Promise<string[]> {
    await until(`${this.#name} has reached the end`, () => this.#status !== null);
    assert.ok(this.#status!.success, `${this.#name} has failed`);
    return this.#lines;
  }

  /** Waits for these records, and asserts that the consumer has received no others. */
  async assertReceived(expected: readonly string[]): Promise<void> {
    await until(`${this.#name} has all records`, () => this.#lines.length >= expected.length);
    for (const [index, line] of this.#lines.entries()) {
      assert.equal(`${this.#name}: ${line}`, `${this.#name}: ${expected[index]}`);
    }
  }

  async #read(): Promise<void> {
    const decoder = new TextDecoder();
    for await (const line of readLines(this.#process.stdout)) {
      // Some clients don't distinguish an empty value from a tombstone.
      this.#lines.push(decoder.decode(line).replace(/ (null)?$/, ""));
    }
    this.#status = await this.#process.status;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#status === null) this.#process.kill("SIGKILL");
    await this.#reading;
  }
}
