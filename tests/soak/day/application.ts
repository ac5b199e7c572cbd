/**
 * Runs the producer and the consumer of one Kafka client, each in a driver process.
 *
 * A driver's arguments are `CLIENT produce|consume BOOTSTRAP CA_FILE PASSWORD TOPIC…`. The client's
 * name is also its user and its group. A driver sets only these, the start offset and a logger. All
 * other settings are defaults.
 *
 * | Stream            | Line                                               |
 * | ----------------- | -------------------------------------------------- |
 * | producer's input  | `TOPIC KEY NUMBER`                                 |
 * | producer's output | `acked TOPIC NUMBER`, `failed TOPIC NUMBER REASON` |
 * | consumer's output | `consumed TOPIC NUMBER PARTITION OFFSET`           |
 * |                   | `uncommitted TOPIC NUMBER`, if it can't commit     |
 * |                   | `joined`, before it repeats those messages         |
 *
 * Any other output is the client's log.
 *
 * @module
 */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { pause } from "../../cluster/mod.ts";
import { PASSWORD } from "../deployment.ts";
import { type Client, commandOf, isWarning } from "./clients.ts";
import type { Findings, Reporter } from "./findings.ts";
import { keyOf, TopicHistory } from "./topic_history.ts";

const VALUE_BYTES = 200;
const RESTART_MS = 2000;
/**
 * Platformatic's JoinGroup times out after 30 seconds, while the group waits 60 seconds for the
 * crashed member. So an earlier restart crashes again, forever, also on Kafka.
 */
const PLATFORMATIC_RESTART_MS = 62_000;
/** A producer with this much unread input gets no more messages. */
const INPUT_BYTES_MAX = 1024 * 1024;

/** The topics of each client. */
export const TOPICS = {
  events: { partitions: 3, policy: "delete" },
  single: { partitions: 1, policy: "delete" },
  table: { partitions: 1, policy: "compact" },
} as const;

/** The bootstrap addresses of a cluster, and the path of its CA certificate. */
export interface Endpoint {
  readonly addresses: string;
  readonly authority: string;
}

/**
 * Owns the two drivers of a client, and the histories of its topics. Restarts a driver that exits.
 */
export class Application {
  readonly client: Client;
  readonly topics: readonly TopicHistory[];
  readonly #findings: Findings;
  readonly #report: Reporter;
  readonly #drivers: Map<string, ChildProcessWithoutNullStreams> = new Map();
  #isStopped = false;

  constructor(client: Client, findings: Findings) {
    this.client = client;
    this.#findings = findings;
    this.#report = findings.reporterOf(client);
    this.topics = Object.entries(TOPICS).map(([name, { policy }]) =>
      new TopicHistory(`${client}-${name}`, {
        isCompacted: policy === "compact",
        report: this.#report,
        onDelivery: (delivery) =>
          findings.record({ type: "delivery", timeMs: Date.now(), client, ...delivery }),
      })
    );
  }

  start(endpoint: Endpoint): void {
    for (const role of ["produce", "consume"]) {
      this.#findings.attempt(this.client, () => this.#supervise(role, endpoint));
    }
  }

  /** Sends one message. */
  send(topic: TopicHistory): void {
    const { stdin } = this.#drivers.get("produce")!;
    if (!stdin.writable || stdin.writableLength > INPUT_BYTES_MAX) return;
    const number = topic.send();
    stdin.write(`${topic.name} ${keyOf(number)} ${`${number}`.padStart(VALUE_BYTES, "0")}\n`);
  }

  stop(): void {
    this.#isStopped = true;
    for (const driver of this.#drivers.values()) driver.kill("SIGKILL");
  }

  async #supervise(role: string, { addresses, authority }: Endpoint): Promise<void> {
    const [program, ...args] = commandOf(this.client, this.#findings.folder);
    args.push(
      this.client,
      role,
      addresses,
      authority,
      PASSWORD,
      ...this.topics.map(({ name }) => name),
    );
    while (!this.#isStopped) {
      const driver = spawn(program!, args);
      this.#drivers.set(role, driver);
      // A write fails only after an exit, which is reported below.
      driver.stdin.on("error", () => {});
      for (const input of [driver.stdout, driver.stderr]) {
        createInterface({ input }).on("line", (line) => this.#onLine(role, line));
      }
      const [code, signal] = await once(driver, "close");
      if (this.#isStopped) return;
      this.#report("exit", `${role}: status ${signal ?? code}`);
      await pause(this.client === "platformatic" ? PLATFORMATIC_RESTART_MS : RESTART_MS);
    }
  }

  #onLine(role: string, line: string): void {
    if (this.#isStopped) return;
    if (line === "joined") return this.topics.forEach((topic) => topic.onJoined());
    const [event, name, value, ...rest] = line.split(" ");
    const topic = this.topics.find((topic) => topic.name === name);
    const number = Number(value);
    if (topic && event === "acked") return topic.onAcked(number);
    if (topic && event === "uncommitted") return topic.onUncommitted(number);
    if (topic && event === "failed") return topic.onFailed(number, rest.join(" "));
    if (topic && event === "consumed") {
      return topic.onConsumed({ number, partition: Number(rest[0]), offset: Number(rest[1]) });
    }
    this.#findings.log(this.client, `${role}: ${line}`);
    if (isWarning(this.client, line)) this.#report("client log", `${role}: ${line}`);
  }
}
