/**
 * Finds or builds the servers that are compared over TCP, in `.cache/peers`. Each is optional.
 *
 * @module
 */

import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { runProgram } from "../../../tests/processes.ts";
import { mustHave } from "../../requirements.ts";
import type { Tools } from "./servers.ts";
import { existsSync } from "node:fs";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));
const CACHE = `${ROOT}.cache/peers`;
const KAFKA_VERSION = "4.4.0";
const SLF4J_VERSION = "1.7.36";

/** How each tool is found or built. */
const FINDERS: Readonly<Record<keyof Tools, () => Promise<string>>> = {
  redis: () => mustHave(["redis"]).then(() => "redis-server"),
  kafka: findKafka,
};

/** The available tools, and the reason why each other one is missing. */
export interface FoundTools {
  tools: Tools;
  missing: Map<keyof Tools, string>;
}

/** Finds the tools, or downloads them with Maven. */
export async function findTools(names: ReadonlySet<keyof Tools>): Promise<FoundTools> {
  await Deno.mkdir(CACHE, { recursive: true });
  const missing = new Map<keyof Tools, string>();
  const tools: Tools = { redis: "", kafka: "" };
  for (const name of names) {
    try {
      tools[name] = await FINDERS[name]();
    } catch (error) {
      missing.set(name, (error as Error).message);
    }
  }
  return { tools, missing };
}

/**
 * Downloads Kafka's published artifacts into one directory, with a Maven project that has only
 * dependencies.
 *
 * @throws if Java or Maven is not installed.
 */
async function findKafka(): Promise<string> {
  const folder = `${CACHE}/kafka-${KAFKA_VERSION}`;
  await mustHave(["java"]);
  if (existsSync(`${folder}/downloaded`)) return folder;
  await mustHave(["maven"]);
  await Deno.mkdir(folder, { recursive: true });
  const dependencies = [
    ["org.apache.kafka", "kafka_2.13", KAFKA_VERSION],
    ["org.apache.kafka", "kafka-tools", KAFKA_VERSION],
    ["org.slf4j", "slf4j-nop", SLF4J_VERSION],
  ].map(([group, artifact, version]) =>
    `<dependency><groupId>${group}</groupId><artifactId>${artifact}</artifactId>` +
    `<version>${version}</version></dependency>`
  );
  const project = `<project><modelVersion>4.0.0</modelVersion><groupId>peer</groupId>` +
    `<artifactId>peer</artifactId><version>1</version><dependencies>` +
    `${dependencies.join("")}</dependencies></project>`;
  await Deno.writeTextFile(`${folder}/pom.xml`, project);
  const goal = ["dependency:copy-dependencies", `-DoutputDirectory=${folder}`];
  await runProgram("mvn", ["-q", "-f", `${folder}/pom.xml`, ...goal]);
  await Deno.writeTextFile(`${folder}/downloaded`, "");
  return folder;
}

/**
 * Returns the source directory of another version. `version` is a directory, or a commit of this
 * repository.
 */
export async function findSource(version: string): Promise<string> {
  if (existsSync(`${version}/main.ts`)) return resolve(version);
  const git = (...args: string[]) => runProgram("git", ["-C", ROOT, ...args]);
  const commit = (await git("rev-parse", "--verify", `${version}^{commit}`)).trim();
  const folder = `${CACHE}/walrus-${commit}`;
  if (existsSync(folder)) return folder;
  await Deno.mkdir(`${folder}.new`, { recursive: true });
  await git("archive", "-o", `${folder}.tar`, commit);
  await runProgram("tar", ["-xf", `${folder}.tar`, "-C", `${folder}.new`]);
  await Deno.remove(`${folder}.tar`);
  await Deno.rename(`${folder}.new`, folder);
  return folder;
}
