/**
 * Three clients log in to Kafka and to Walrus with the same keystores. Each topic has an ACL for
 * exactly one principal, so a write that both servers allow proves that they derive the same
 * principal.
 *
 * A driver takes `FOLDER ATTEMPT…`, where an attempt is `ADDRESS PROTOCOL KEYSTORE TOPIC`. For
 * each, it writes to all partitions, and prints `allowed`, `denied` or the error. Its last producer
 * repeats this until it is killed.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import { ownerAccessOf } from "../../../cli/common/mod.ts";
import { WalrusClient } from "../../../client/mod.ts";
import { findFreePorts } from "../../../tools/local/mod.ts";
import { type Certificates, makeCertificates } from "../../cluster/certificates.ts";
import { clientSource, PYTHON, startProgram, until, withCluster } from "../../cluster/mod.ts";
import { LONG_TIMEOUT } from "../../helpers/client/mod.ts";
import { usersBy } from "../../helpers/users.ts";
import { inFolder, skippable, whyNotInstalled } from "../../helpers/world/mod.ts";
import { JVM } from "../../cluster/kafka_broker.ts";
import { KafkaCluster } from "../mirror/kafka_cluster.ts";
import { KEYSTORES, makeKeystores } from "./keystores.ts";

/** The expected result of each attempt. `SASL_SSL` logs in as alice. */
const EXPECTED = Object.entries({
  "SSL stranger plain": "denied",
  "SSL commas plain": "denied",
  "SASL_SSL plain alice": "allowed",
  "SASL_SSL plain plain": "denied",
  ...Object.fromEntries(KEYSTORES.map((name) => [`SSL ${name} ${name}`, "allowed"])),
});
/** Number of writes to all partitions that show that a producer still works. */
const ROUNDS = 10;
const read = Deno.readTextFileSync;

interface Site {
  readonly folder: string;
  readonly jars: string;
  readonly goDriver: string;
  readonly node: Certificates;
  readonly clientAuthority: string;
}

/**
 * Creates the ACLs, and checks all attempts. The last producers must then survive `disturb` without
 * an error.
 */
async function checkClients(
  { folder, goDriver, jars }: Site,
  { disturb, sasl, ssl }: { ssl: string; sasl: string; disturb?: () => Promise<void> },
): Promise<void> {
  const java = [...JVM, "-cp", `${jars}/*`, clientSource("Certificates.java")];
  await runProgram("java", [...java, "prepare", folder, ssl, ...KEYSTORES]);
  const attempts = EXPECTED.map(([each]) => `${each.startsWith("SASL") ? sasl : ssl} ${each}`);
  await using stack = new AsyncDisposableStack();
  const drivers = Object.entries({
    java: ["java", ...java],
    librdkafka: [PYTHON, clientSource("certificates.py")],
    "franz-go": [goDriver],
  }).map(([name, command]) => {
    const lines: string[] = [];
    const onLine = (words: string[]) => lines.push(words.join(" "));
    const program = startProgram([...command, folder, ...attempts], onLine);
    stack.defer(() => program.kill("SIGKILL"));
    let count = 0;
    const checkUntil = async (end: number) => {
      for (; count < end; count++) {
        const [attempt, result] = EXPECTED[count] ?? ["a later write", "allowed"];
        await until(`${name}: ${attempt}`, () => lines.length > count);
        assert.equal(lines[count], result, `${name}: ${attempt}: ${lines[count]}`);
      }
    };
    return { lines, checkUntil };
  });
  for (const { checkUntil } of drivers) await checkUntil(EXPECTED.length);
  if (disturb === undefined) return;
  await disturb();
  for (const { checkUntil, lines } of drivers) await checkUntil(lines.length + ROUNDS);
}

async function checkKafka(site: Site): Promise<void> {
  const [ssl, sasl] = findFreePorts(2).map((port) => `127.0.0.1:${port}`) as [string, string];
  const keystore = `${site.folder}/node.pem`;
  await Deno.writeTextFile(keystore, read(site.node.key) + read(site.node.certificate));
  await using kafka = new KafkaCluster(site.jars, 1);
  await kafka.start((lines) => [
    ...lines.map((line) =>
      line.replace(/^listeners=/, `$&SSL://${ssl},SASL://${sasl},`)
        .replace("protocol.map=", "$&SSL:SSL,SASL:SASL_SSL,")
    ),
    "ssl.keystore.type=PEM",
    `ssl.keystore.location=${keystore}`,
    "ssl.truststore.type=PEM",
    `ssl.truststore.location=${site.clientAuthority}`,
    "ssl.client.auth=required",
    "listener.name.sasl.ssl.client.auth=required",
    "sasl.enabled.mechanisms=SCRAM-SHA-256",
    "listener.name.sasl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    // The broker is anonymous on its internal listeners.
    "super.users=User:CN=admin;User:ANONYMOUS",
  ]);
  await checkClients(site, { ssl, sasl });
}

async function checkWalrus(site: Site): Promise<void> {
  const { clientAuthority, folder, node } = site;
  const trusted = `${folder}/trusted.crt`;
  const unrelated = await makeCertificates(await Deno.makeTempDir({ dir: folder }));
  await Deno.writeTextFile(trusted, read(unrelated.authority) + read(clientAuthority));
  await Deno.writeTextFile(`${folder}/password`, "cluster-password");
  await withCluster({
    WALRUS_CLUSTER_PASSWORD_FILE: `${folder}/password`,
    WALRUS_TLS_CERT: node.certificate,
    WALRUS_TLS_KEY: node.key,
    WALRUS_TLS_CA: node.authority,
    WALRUS_TLS_CLIENT_CA: trusted,
    WALRUS_TLS_CLIENT_AUTH: "required",
  }, async ({ logOf, nodes }) => {
    const { clientAddress, options } = nodes[0]!;
    await using owner = await WalrusClient.connect(clientAddress, {
      ...LONG_TIMEOUT,
      ...ownerAccessOf(options.dataDir),
    });
    await usersBy(owner).grant("CN=admin", [{ operation: "alter", resource: "cluster", name: "" }]);
    const removeAuthority = async () => {
      await Deno.rename(clientAuthority, trusted);
      for (const { options: { nodeId } } of nodes) {
        const hasReloaded = () => logOf(nodeId).some((line) => /reloaded.*certificates/.test(line));
        await until(`node ${nodeId} has reloaded its CAs`, hasReloaded);
      }
    };
    await checkClients(site, { ssl: clientAddress, sasl: clientAddress, disturb: removeAuthority });
  });
}

Deno.test({
  ...skippable(
    "Java, librdkafka and franz-go get the same principals from their certificates",
    whyNotInstalled("java", "mvn", "go", "python3", "openssl"),
  ),
  fn: (t) =>
    inFolder(async (folder) => {
      const paths = await runProgram("bash", [`${import.meta.dirname}/install.sh`]);
      const [jars, goDriver] = paths.split("\n") as [string, string];
      const node = await makeCertificates(folder);
      const clientAuthority = await makeKeystores(folder);
      const site = { folder, jars, goDriver, node, clientAuthority };
      await t.step("on Kafka", () => checkKafka(site));
      await t.step("on Walrus, also after the removal of another CA", () => checkWalrus(site));
    }),
});
