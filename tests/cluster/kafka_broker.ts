/**
 * Configures and starts Kafka brokers, for tests and benchmarks.
 *
 * @module
 */

import { runProgram, type ServerProcess, startServer } from "../processes.ts";
import type { Certificates } from "./certificates.ts";

/** These options favor a fast start over throughput. */
export const JVM = ["-Xmx700m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/** Formats the KRaft storage of the broker with this properties file. */
export async function formatKafka(
  file: string,
  { clusterId, jars }: { clusterId: string; jars: string },
): Promise<void> {
  const format = ["kafka.tools.StorageTool", "format", "-t", clusterId, "-c", file];
  await runProgram("java", [...JVM, "-cp", `${jars}/*`, ...format]);
}

/** Starts a broker, or the class `main`, with a properties file. Waits until it listens. */
export function startKafka(
  file: string,
  options: { jars: string; port: number; jvm?: readonly string[]; main?: string },
): Promise<ServerProcess> {
  const { jars, jvm = JVM, main = "kafka.Kafka", port } = options;
  return startServer(["java", ...jvm, "-cp", `${jars}/*`, main, file], port);
}

/** Returns the lines of `server.properties` for one broker, except for `log.dirs`. */
export function kafkaProperties({ id, port, controllerPorts, tls }: {
  id: number;
  port: number;
  controllerPorts: readonly number[];
  tls: Certificates | undefined;
}): string[] {
  const nodes = controllerPorts.length;
  const majority = Math.floor(nodes / 2) + 1;
  const pem = (path: string) => Deno.readTextFileSync(path).replaceAll("\n", "\\n");
  return [
    "process.roles=broker,controller",
    `node.id=${id}`,
    `controller.quorum.voters=${controllerPorts.map((port, id) => `${id}@127.0.0.1:${port}`)}`,
    `listeners=BROKER://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPorts[id]}`,
    `listener.security.protocol.map=BROKER:${tls ? "SSL" : "PLAINTEXT"},CONTROLLER:PLAINTEXT`,
    "inter.broker.listener.name=BROKER",
    "controller.listener.names=CONTROLLER",
    `default.replication.factor=${nodes}`,
    `min.insync.replicas=${majority}`,
    `offsets.topic.replication.factor=${nodes}`,
    `transaction.state.log.replication.factor=${nodes}`,
    `transaction.state.log.min.isr=${majority}`,
    `share.coordinator.state.topic.replication.factor=${nodes}`,
    `share.coordinator.state.topic.min.isr=${majority}`,
    "group.initial.rebalance.delay.ms=0",
    ...tls === undefined ? [] : [
      "ssl.keystore.type=PEM",
      `ssl.keystore.key=${pem(tls.key)}`,
      `ssl.keystore.certificate.chain=${pem(tls.certificate)}`,
      "ssl.truststore.type=PEM",
      `ssl.truststore.location=${tls.authority}`,
    ],
  ];
}
