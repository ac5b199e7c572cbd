/**
 * A Kafka cluster whose brokers a test can kill and restart.
 *
 * @module
 */

import { findFreePorts } from "../../../tools/local/mod.ts";
import { formatKafka, kafkaProperties, startKafka } from "../../cluster/kafka_broker.ts";
import type { ServerProcess } from "../../processes.ts";

const CLUSTER_ID = "bWlycm9yLXRlc3Qta2Fma2";
const SETTINGS = [
  "auto.create.topics.enable=false",
  "log.cleaner.backoff.ms=200",
  "log.cleaner.dedupe.buffer.size=8388608",
  "offsets.topic.num.partitions=3",
  "transaction.state.log.num.partitions=3",
  "leader.imbalance.check.interval.seconds=5",
];

/** Owns the processes and the data of the brokers, which are also the controllers. */
export class KafkaCluster implements AsyncDisposable {
  readonly ports: readonly number[];
  readonly #controllerPorts: number[];
  readonly #folder = Deno.makeTempDirSync({ prefix: "walrus-test-kafka-" });
  readonly #jars: string;
  readonly #brokers: ServerProcess[] = [];

  /** @param jars The directory of the broker's jars. */
  constructor(jars: string, brokers: number) {
    this.#controllerPorts = findFreePorts(2 * brokers);
    this.ports = this.#controllerPorts.splice(brokers);
    this.#jars = jars;
  }

  get addresses(): string {
    return this.ports.map((port) => `127.0.0.1:${port}`).join();
  }

  /** Formats and starts all brokers. `configure` may change the lines of their properties files. */
  async start(configure = (lines: string[]) => lines): Promise<void> {
    await Promise.all(this.ports.map((_, id) => this.#format(id, configure)));
    const starts = this.ports.map((_, id) => this.startBroker(id));
    // If one broker fails, disposal must find the others.
    await Promise.allSettled(starts);
    await Promise.all(starts);
  }

  /** Starts a broker, and waits until it accepts connections. Ids begin at 0. */
  async startBroker(id: number): Promise<void> {
    const port = this.ports[id]!;
    this.#brokers[id] = await startKafka(this.#fileOf(id), { jars: this.#jars, port });
  }

  killBroker(id: number, signal: Deno.Signal = "SIGKILL"): Promise<void> {
    return this.#brokers[id]!.kill(signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#brokers.map((_, id) => this.killBroker(id)));
    await Deno.remove(this.#folder, { recursive: true });
  }

  async #format(id: number, configure: (lines: string[]) => string[]): Promise<void> {
    const [port, controllerPorts] = [this.ports[id]!, this.#controllerPorts];
    const lines = kafkaProperties({ id, port, controllerPorts, tls: undefined });
    lines.push(`log.dirs=${this.#folder}/${id}`, ...SETTINGS);
    await Deno.writeTextFile(this.#fileOf(id), configure(lines).join("\n"));
    await formatKafka(this.#fileOf(id), { clusterId: CLUSTER_ID, jars: this.#jars });
  }

  #fileOf(id: number): string {
    return `${this.#folder}/${id}.properties`;
  }
}
