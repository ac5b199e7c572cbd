/**
 * Runs the examples in `KAFKA_PAGES`, each with a new node. An example is a section that `CLIENTS`
 * lists. The text before a page's first example is the setup, which runs before each one.
 *
 * There is no network, so `pip`, `npm` and `go get` use the packages that
 * tests/conformance/kafka/install.sh installed. That script can't install a schema registry. For
 * that guide, set `KARAPACE_PYTHON` to a Python with Karapace and Confluent's Avro client, and
 * `CONFLUENT_LIBS` to a directory with the Java serializers.
 *
 * @module
 */

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { skippable, whyNotInstalled } from "../helpers/world/mod.ts";
import { blocksOf } from "./doc_blocks.ts";
import { type DocRunOptions, runBlocks, whyNoDocs } from "./doc_run.ts";
import { KAFKA_PAGES } from "./sessions.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const INSTALLED = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const JAVA = `java -XX:+UseSerialGC -cp "${INSTALLED}/kafka/libs/*" org.apache.kafka.tools`;

/** Requirements of an example. */
interface Client extends Pick<DocRunOptions, "programs" | "environment"> {
  /** Programs that must be on the `PATH`. */
  tools: readonly string[];
  /** A file that exists if the client is installed. */
  file?: string;
  /** Environment variables that must be set, for dependencies that install.sh doesn't provide. */
  variables?: readonly string[];
}

const go = await goEnvironment();
const GUIDES = `${INSTALLED}/guides`;
const WITH_KAFKA = { KAFKA_HOME: `${GUIDES}/kafka`, JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
/** PostgreSQL refuses to run as root, and the script is root in its namespace. */
const AS_NOBODY = `unshare --map-user=65534 ${GUIDES}/postgres`;
const KARAPACE = {
  python3: Deno.env.get("KARAPACE_PYTHON") ?? "",
  pip: "true", // the client is already installed
};
const JAVA_CLIENT: Client = {
  tools: ["java"],
  file: `${INSTALLED}/kafka/libs`,
  environment: { KAFKA_HOME: `${INSTALLED}/kafka` },
};
const PYTHON_CLIENT: Client = {
  tools: ["python3"],
  file: `${INSTALLED}/venv/ok`,
  programs: { python3: `${INSTALLED}/venv/bin/python`, pip: `${INSTALLED}/venv/bin/pip` },
};
/** The requirements of each example, by section title. */
const CLIENTS: Readonly<Record<string, Client>> = {
  kcat: { tools: ["kcat"] },
  "Kafka's console tools": {
    tools: ["java"],
    file: `${INSTALLED}/kafka/libs`,
    environment: { KAFKA_HOME: `${INSTALLED}/kafka` },
    programs: {
      "kafka-topics.sh": `${JAVA}.TopicCommand`,
      "kafka-console-producer.sh": `${JAVA}.ConsoleProducer`,
      "kafka-console-consumer.sh": `${JAVA}.consumer.ConsoleConsumer`,
    },
  },
  Java: JAVA_CLIENT,
  "Exactly once in Java": JAVA_CLIENT,
  Python: PYTHON_CLIENT,
  "Exactly once in Python": PYTHON_CLIENT,
  Go: {
    tools: ["go"],
    file: `${go.GOMODCACHE}/cache/download/github.com/twmb/franz-go/pkg/kmsg`,
    environment: go,
  },
  "Node.js": {
    tools: ["node"],
    file: `${INSTALLED}/node/ok`,
    // The comment hides the arguments.
    programs: { npm: `ln -s ${INSTALLED}/node/node_modules . #` },
  },
  "Run a sink connector": {
    tools: ["java", "curl"],
    file: `${GUIDES}/kafka/ok`,
    environment: WITH_KAFKA,
  },
  "Capture changes from PostgreSQL": {
    tools: ["java", "curl", "psql"],
    file: `${GUIDES}/debezium/ok`,
    environment: { ...WITH_KAFKA, DEBEZIUM: `${GUIDES}/debezium/libs` },
    programs: { initdb: `${AS_NOBODY}/initdb`, postgres: `${AS_NOBODY}/postgres` },
  },
  "Run Kafka Streams": {
    tools: ["java", "curl"],
    file: `${GUIDES}/kafka/ok`,
    environment: WITH_KAFKA,
  },
  "Use a schema registry": {
    tools: ["java", "curl"],
    variables: ["KARAPACE_PYTHON", "CONFLUENT_LIBS"],
    programs: KARAPACE,
  },
};

/**
 * Returns the variables for Go's caches. The module cache also serves as an offline module proxy.
 */
async function goEnvironment(): Promise<Record<string, string>> {
  if (whyNotInstalled("go") !== null) return {};
  const names = ["GOMODCACHE", "GOCACHE"];
  const { stdout } = await new Deno.Command("go", { args: ["env", ...names] }).output();
  const [modules = "", builds = ""] = new TextDecoder().decode(stdout).split("\n");
  return {
    GOMODCACHE: modules,
    GOCACHE: builds,
    GOPROXY: `file://${INSTALLED}/guides/go,file://${modules}/cache/download`,
    GOSUMDB: "off",
  };
}

/** Returns the reason to skip an example, or `null` if it can run. */
async function whyNot({ tools, file, variables = [] }: Client): Promise<string | null> {
  for (const name of variables) if (!Deno.env.get(name)) return `${name} is not set`;
  const missing = whyNotInstalled(...tools);
  if (missing !== null) return missing;
  const isThere = file === undefined || await Deno.stat(file).then(() => true, () => false);
  return isThere ? null : "tests/conformance/kafka/install.sh was not run";
}

const noDocs = await whyNoDocs();
for (const page of KAFKA_PAGES) {
  const sections = (await Deno.readTextFile(`${ROOT}${page}`)).split(/^(?=## )/m);
  const firstExample = sections.findIndex((section) => titleOf(section) in CLIENTS);
  assert.ok(firstExample > 0, `CLIENTS has no section of ${page}`);
  const setup = sections.slice(0, firstExample).join("");
  for (const section of sections.slice(firstExample)) {
    if (blocksOf(section).length > 0) await testSection(section, { page, setup });
  }
}

function titleOf(section: string): string {
  return /^#+ (.+)/.exec(section)![1]!;
}

async function testSection(
  section: string,
  { page, setup }: { page: string; setup: string },
): Promise<void> {
  const title = titleOf(section);
  const client = CLIENTS[title];
  assert.ok(client, `CLIENTS has no entry for the section "${title}" of ${page}`);
  const missing = noDocs ?? await whyNot(client);
  Deno.test({
    ...skippable(`All commands in ${page} work: ${title}`, missing),
    fn: () => runBlocks(blocksOf(setup + section), { executable: null, ...client }),
  });
}
