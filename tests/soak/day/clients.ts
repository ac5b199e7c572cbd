/**
 * The clients of the ordinary day: the commands of their drivers, and the formats of their logs.
 *
 * @module
 */

import { clientSource, INSTALLED, PYTHON } from "../../cluster/mod.ts";
import { JVM } from "../../cluster/kafka_broker.ts";

/** Matches each line except the continuation of a stack trace. */
const ANY = /^\S/;
const JAVA = { driver: "java", warning: /^(WARN|ERROR|Exception) / } as const;
const LIBRARIES = {
  "java-classic": JAVA,
  "java-consumer": JAVA,
  "java-streams": JAVA,
  // librdkafka's lines begin with the syslog level.
  "confluent-kafka": { driver: "python", warning: /^(?!%[5-7]\|)\S/ },
  "kcat": {
    driver: "python",
    warning: /^(?!%[5-7]\||% (Reached end|Waiting for group|Group \S+ rebalanced))\S/,
  },
  "kafka-python": { driver: "python", warning: ANY },
  "aiokafka": { driver: "python", warning: ANY },
  "franz-go": { driver: "go", warning: ANY },
  "kafka-go": { driver: "go", warning: ANY },
  // Sarama's log has no levels.
  "sarama": { driver: "go", warning: /\berr|fail|because|unable|panic/i },
  // KafkaJS announces its partitioner before it connects.
  "kafkajs": { driver: "node", warning: /^(?!\{"level":"INFO"|.*switched default partitioner)\S/ },
  "platformatic": { driver: "node", warning: ANY },
  // It doesn't run on Kafka, so all its budgets are zero.
  "typescript": { driver: "deno", warning: ANY },
} as const;

/** The name of a client. */
export type Client = keyof typeof LIBRARIES;
/** All clients. */
export const CLIENTS = Object.keys(LIBRARIES) as Client[];

/** Whether a client uses the Kafka protocol. */
export function isKafkaClient(client: Client): boolean {
  return client !== "typescript";
}

/**
 * Returns the command of a driver that `install.sh` has built. Streams keeps its state in `folder`.
 */
export function commandOf(client: Client, folder: string): string[] {
  return {
    java: [
      "java",
      ...JVM,
      `-Djava.io.tmpdir=${folder}`,
      "-Dorg.slf4j.simpleLogger.showThreadName=false",
      "-Dorg.slf4j.simpleLogger.showShortLogName=true",
      "-cp",
      `${INSTALLED}/day/libs/*:${INSTALLED}/day/classes`,
      "Day",
    ],
    deno: [Deno.execPath(), "run", "-qA", new URL("./typescript_driver.ts", import.meta.url).href],
    python: [PYTHON, clientSource("day.py")],
    go: [`${INSTALLED}/go-day/day`],
    node: ["env", "-C", `${INSTALLED}/node`, "node", clientSource("day.mjs")],
  }[LIBRARIES[client].driver];
}

/** Whether a line of a client's log is a warning or an error. */
export function isWarning(client: Client, line: string): boolean {
  return LIBRARIES[client].warning.test(line);
}
