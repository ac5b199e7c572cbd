/**
 * The same applications on three Kafka brokers, through restarts and leader moves. `budgets.ts`
 * uses the results.
 *
 * @module
 */

import { runProgram } from "../../processes.ts";
import { makeCertificates } from "../../cluster/certificates.ts";
import { pause, PYTHON, until } from "../../cluster/mod.ts";
import { KafkaCluster } from "../../conformance/mirror/kafka_cluster.ts";
import { PASSWORD } from "../deployment.ts";
import { type Endpoint, TOPICS } from "./application.ts";
import { isKafkaClient } from "./clients.ts";
import { READER, readerProperties } from "./content.ts";
import { Load } from "./load.ts";
import type { Run } from "./setup.ts";

const BROKERS = 3;
const REST_MS = 10_000;
const CREATE_TOPICS = `
import json, sys
from confluent_kafka.admin import AdminClient, NewTopic
admin = AdminClient(dict(each.split("=") for each in sys.argv[2:]))
topics = [NewTopic(name, count, config={"cleanup.policy": policy}) for name, count, policy in json.loads(sys.argv[1])]
for future in admin.create_topics(topics).values(): future.result()`;
const ELECT_LEADERS = `
import sys
from confluent_kafka import ElectionType
from confluent_kafka.admin import AdminClient
admin = AdminClient(dict(each.split("=") for each in sys.argv[1:]))
assert None in admin.elect_leaders(ElectionType.PREFERRED).result().values(), "no leader moved"`;

/** Restarts one broker after the other, and moves its leaders back, until the time is up. */
export async function runOnKafka(run: Run): Promise<void> {
  const { clients, durationMs, findings, stack } = run;
  const { endpoint, kafka } = await startKafka(run);
  const topics = clients.flatMap((client) =>
    Object.entries(TOPICS).map((
      [name, { partitions, policy }],
    ) => [`${client}-${name}`, partitions, policy])
  );
  const properties = [`bootstrap.servers=${kafka.addresses}`, ...readerProperties(endpoint)];
  await untilInSync(endpoint);
  await runProgram(PYTHON, ["-c", CREATE_TOPICS, JSON.stringify(topics), ...properties]);
  const load = stack.use(new Load(findings));
  await load.start(clients.filter(isKafkaClient), endpoint);
  await pause(REST_MS);
  findings.beginPhase("rolling restarts");
  const endMs = Date.now() + durationMs;
  for (let id = 0; Date.now() < endMs; id = (id + 1) % BROKERS) {
    findings.progress(`  stop of broker ${id}`);
    await findings.during({ cause: "stop" }, async () => {
      await kafka.killBroker(id, "SIGTERM");
      await kafka.startBroker(id);
    });
    await untilInSync(endpoint);
    await pause(REST_MS / 2);
    findings.progress("  leader election");
    const elect = () => runProgram(PYTHON, ["-c", ELECT_LEADERS, ...properties]);
    await findings.attempt("election", () => findings.during({ cause: "move" }, elect));
    await pause(REST_MS);
  }
  await load.finish(endpoint);
}

async function startKafka({ clients, findings, stack }: Run) {
  const library = `${import.meta.dirname}/../../conformance/kafka/lib.sh`;
  const jars = await runProgram("bash", [
    "-c",
    '. "$0" && kafka_server_jars >&2 && echo "$KAFKA_SERVER"',
    library,
  ]);
  const kafka = stack.use(new KafkaCluster(jars.trim(), BROKERS));
  const { authority, certificate, key } = await makeCertificates(findings.folder);
  const pem = (path: string) => Deno.readTextFileSync(path).replaceAll("\n", "\\n");
  const users = [READER, ...clients].map((user) => `user_${user}="${PASSWORD}"`).join(" ");
  await kafka.start((lines) => [
    ...lines.map((line) => line.replace("BROKER:PLAINTEXT", "BROKER:SASL_SSL")),
    // The timeline needs the time of each move.
    "auto.leader.rebalance.enable=false",
    "sasl.enabled.mechanisms=PLAIN",
    "sasl.mechanism.inter.broker.protocol=PLAIN",
    "listener.name.broker.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule " +
    `required username="${READER}" password="${PASSWORD}" ${users};`,
    "ssl.keystore.type=PEM",
    `ssl.keystore.key=${pem(key)}`,
    `ssl.keystore.certificate.chain=${pem(certificate)}`,
    "ssl.truststore.type=PEM",
    `ssl.truststore.location=${authority}`,
  ]);
  return { kafka, endpoint: { addresses: kafka.addresses, authority } };
}

function untilInSync(endpoint: Endpoint): Promise<void> {
  const properties = readerProperties(endpoint).flatMap((each) => ["-X", each]);
  return until("all replicas are in sync", async () => {
    await pause(1000);
    const text = await runProgram("kcat", ["-L", "-b", endpoint.addresses, ...properties]);
    return text.includes(`${BROKERS} brokers`) &&
      text.matchAll(/isrs: ([\d,]*)/g).every(([, ids]) => ids!.split(",").length === BROKERS);
  });
}
