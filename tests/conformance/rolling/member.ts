/**
 * Runs `Rolling.java`, `rolling.py` or `rolling.go`. Each consumes the topic `input` until SIGTERM,
 * and exits with a failure if its library reports an error. The arguments are:
 *
 *     BOOTSTRAP GROUP classic|consumer|share eager|cooperative INSTANCE_ID TRANSACTIONAL_ID
 *
 * The ids may be empty. A member with a transactional id is a copier: it writes the position of
 * each record, `PARTITION/OFFSET`, to the topic `GROUP`. The output lines are:
 *
 *     assigned|revoked|lost PARTITION TIME_US
 *     lost generation
 *     interrupted
 *     processed POSITION
 *     aborted REASON
 *
 * Java and librdkafka can be share consumers. These also consume the topic `other`, whose positions
 * are `other/PARTITION/OFFSET`. They report each delivery as processed, and release a record whose
 * value is `poison`. They commit after every second batch, so that acknowledgements are sent in
 * both ShareFetch and ShareAcknowledge requests. They ignore failed acknowledgements.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import {
  clientSource,
  KAFKA_JARS,
  type Program,
  PYTHON,
  startProgram,
  until,
} from "../../cluster/mod.ts";
import { JVM } from "../../cluster/kafka_broker.ts";

/** The command of each client. */
export type Commands = Readonly<Record<"java" | "librdkafka" | "franz-go", readonly string[]>>;

/** A period in which a member owns a partition. All members read the same clock. */
export interface Ownership {
  readonly member: string;
  readonly partition: string;
  readonly startUs: number;
  endUs: number;
}

/** Installs the clients, unless they are cached. */
export async function installMembers(): Promise<Commands> {
  const cache = await runProgram("bash", [`${import.meta.dirname}/install.sh`]);
  return {
    "java": ["java", ...JVM, "-cp", `${KAFKA_JARS}:${cache}/java-rolling`, "Rolling"],
    "librdkafka": [PYTHON, "-u", clientSource("rolling.py")],
    "franz-go": [`${cache}/go-rolling/rolling`],
  };
}

/** Owns one client process, and records its output. */
export class Member {
  readonly processed: string[] = [];
  readonly ownerships: Ownership[] = [];
  /**
   * What the member has lost without a regular revocation, except through an interrupted JoinGroup.
   */
  readonly losses: string[] = [];
  readonly #owned: Map<string, Ownership> = new Map();
  readonly #program: Program;
  /** The number of losses before the last assignment. */
  #earlierLossCount = 0;
  #status: Deno.CommandStatus | null = null;

  constructor(readonly name: string, command: readonly string[]) {
    this.#program = startProgram(command, (words) => this.#handleLine(words));
    this.#program.ended.then((status) => {
      this.#status = status;
    });
  }

  /** Waits until the member processes another record. @throws if it has exited. */
  async untilProgress(): Promise<void> {
    const count = this.processed.length;
    await until(
      `${this.name} processes a record`,
      () => this.processed.length > count || this.#status !== null,
    );
    assert.equal(this.#status, null, `${this.name} has exited`);
  }

  /** Closes the client. @throws if it fails. */
  async stop(): Promise<void> {
    await Promise.all([
      this.#program.kill("SIGTERM"),
      until(`${this.name} exits`, () => this.#status !== null),
    ]);
    assert.ok(this.#status!.success, `${this.name} has failed`);
  }

  kill(): Promise<void> {
    return this.#program.kill("SIGKILL");
  }

  #handleLine(words: string[]): void {
    const [event, subject = "", timeUs] = words;
    if (event === "processed") this.processed.push(subject);
    if (event === "lost") this.losses.push(`${this.name}: ${subject}`);
    if (event === "interrupted") this.losses.length = this.#earlierLossCount;
    if (event === "assigned") this.#acquire(subject, Number(timeUs));
    if (event === "revoked" || event === "lost") this.#release(subject, Number(timeUs));
  }

  #acquire(partition: string, startUs: number): void {
    this.#earlierLossCount = this.losses.length;
    if (this.#owned.has(partition)) return;
    const ownership = { member: this.name, partition, startUs, endUs: Infinity };
    this.#owned.set(partition, ownership);
    this.ownerships.push(ownership);
  }

  #release(partition: string, endUs: number): void {
    const ownership = this.#owned.get(partition);
    if (ownership !== undefined) ownership.endUs = endUs;
    this.#owned.delete(partition);
  }
}
