/**
 * Runs the programs in spec/KAFKA.md and spec/GUIDES.md, each section with a new node. There is no network: the script's `pip`, `npm` and
 * `go get` find what tests/conformance/kafka/install.sh has installed.
 *
 * It can't install a schema registry. For that guide, `KARAPACE_PYTHON` names a Python that has Karapace and Confluent's
 * client with Avro, and `CONFLUENT_LIBS` a folder with the serializers for Java.
 *
 * @module
 */

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { whyNotInstalled } from "../helpers/world/mod.ts";
import { blocksOf } from "./doc_blocks.ts";
import { type DocRunOptions, runBlocks, whyNoDocs } from "./doc_run.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const INSTALLED = Deno.env.get("CACHE") ?? `${Deno.env.get("HOME")}/.cache/walrus-checks`;
const JAVA = `java -XX:+UseSerialGC -cp "${INSTALLED}/kafka/libs/*" org.apache.kafka.tools`;

/** What a section needs. */
interface Client extends Pick<DocRunOptions, "programs" | "environment"> {
  /** Programs of this machine. */
  tools: readonly string[];
  /** A file that is there when the client is installed. */
  file?: string;
  /** Variables that name what can't be installed. */
  variables?: readonly string[];
}

const go = await goEnvironment();
const GUIDES = `${INSTALLED}/guides`;
const WITH_KAFKA = { KAFKA_HOME: `${GUIDES}/kafka`, JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
/** PostgreSQL refuses to run as root, which the script is in its namespace. */
const AS_NOBODY = `unshare --map-user=65534 ${GUIDES}/postgres`;
const KARAPACE = {
  python3: Deno.env.get("KARAPACE_PYTHON") ?? "",
  pip: "true", // it has the client
};
/** By the title of the section. */
const CLIENTS: Readonly<Record<string, Client>> = {
  kcat: { tools: ["kcat"] },
  HTTP: { tools: ["curl"] },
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
  Java: {
    tools: ["java"],
    file: `${INSTALLED}/kafka/libs`,
    environment: { KAFKA_HOME: `${INSTALLED}/kafka` },
  },
  Python: {
    tools: ["python3"],
    file: `${INSTALLED}/venv/ok`,
    programs: { python3: `${INSTALLED}/venv/bin/python`, pip: `${INSTALLED}/venv/bin/pip` },
  },
  Go: {
    tools: ["go"],
    file: `${go.GOMODCACHE}/cache/download/github.com/twmb/franz-go/pkg/kmsg`,
    environment: go,
  },
  Node: {
    tools: ["node"],
    file: `${INSTALLED}/node/ok`,
    // The comment hides the arguments.
    programs: { npm: `ln -s ${INSTALLED}/node/node_modules . #` },
  },
  "A sink": { tools: ["java", "curl"], file: `${GUIDES}/kafka/ok`, environment: WITH_KAFKA },
  "From PostgreSQL to a table, with Debezium": {
    tools: ["java", "curl", "psql"],
    file: `${GUIDES}/debezium/ok`,
    environment: { ...WITH_KAFKA, DEBEZIUM: `${GUIDES}/debezium/libs` },
    programs: { initdb: `${AS_NOBODY}/initdb`, postgres: `${AS_NOBODY}/postgres` },
  },
  "Kafka Streams": { tools: ["java", "curl"], file: `${GUIDES}/kafka/ok`, environment: WITH_KAFKA },
  "In Python": { tools: ["curl"], variables: ["KARAPACE_PYTHON"], programs: KARAPACE },
  "In Java": {
    tools: ["java", "curl"],
    variables: ["KARAPACE_PYTHON", "CONFLUENT_LIBS"],
    programs: KARAPACE,
  },
};

/** Go's caches, the first of which also replaces the network. */
async function goEnvironment(): Promise<Record<string, string>> {
  if (whyNotInstalled("go") !== null) return {};
  const names = ["GOMODCACHE", "GOCACHE"];
  const { stdout } = await new Deno.Command("go", { args: ["env", ...names] }).output();
  const [modules = "", builds = ""] = new TextDecoder().decode(stdout).split("\n");
  return {
    GOMODCACHE: modules,
    GOCACHE: builds,
    GOPROXY: `file://${modules}/cache/download`,
    GOSUMDB: "off",
  };
}

/** Why this machine can't run a section. `null`: it can. */
async function whyNot({ tools, file, variables = [] }: Client): Promise<string | null> {
  for (const name of variables) if (!Deno.env.get(name)) return `${name} is not set`;
  const missing = whyNotInstalled(...tools);
  if (missing !== null) return missing;
  const isThere = file === undefined || await Deno.stat(file).then(() => true, () => false);
  return isThere ? null : "tests/conformance/kafka/install.sh was not run";
}

const text = await Deno.readTextFile(`${ROOT}spec/KAFKA.md`);
const [start, ...first] = sectionsOf("A first program");
const [orders, ...exactlyOnce] = sectionsOf("Exactly once");
const unable = await whyNoDocs();
for (const section of first) await testSection("The quick start works", start!, section);
for (const section of exactlyOnce) {
  await testSection("Exactly once works", start! + orders, section);
}

const [node, ...guides] = (await Deno.readTextFile(`${ROOT}spec/GUIDES.md`)).split(/^(?=## )/m);
for (const guide of guides) {
  const [shared, ...sections] = guide.split(/^(?=### )/m);
  if (sections.length === 0) await testSection("The guide works", node!, guide);
  for (const section of sections) await testSection("The guide works", node! + shared, section);
}

/** What comes before the first section of a chapter, and then the sections. */
function sectionsOf(chapter: string): string[] {
  return new RegExp(`^## ${chapter}$([^]*?)^## `, "m").exec(text)![1]!.split(/^(?=### )/m);
}

async function testSection(name: string, before: string, section: string): Promise<void> {
  const title = /^###? (.+)/.exec(section)![1]!;
  const client = CLIENTS[title];
  assert.ok(client, `what does the section "${title}" need?`);
  const missing = unable ?? await whyNot(client);
  Deno.test({
    name: `${name}: ${title}${missing === null ? "" : ` (skipped: ${missing})`}`,
    ignore: missing !== null,
    fn: () => runBlocks(blocksOf(before + section), { executable: null, ...client }),
  });
}
