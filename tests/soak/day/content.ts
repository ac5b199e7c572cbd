/**
 * Reads whole topics with kcat, and compares the standby's copies.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import { PASSWORD } from "../deployment.ts";
import type { Endpoint } from "./application.ts";
import { keyOf, type Stored, type TopicHistory } from "./topic_history.ts";

/** The user that may read all topics. The mirror also uses it. */
export const READER = "reader";
const READ_TIMEOUT = "60s";

/** Returns the librdkafka properties of {@link READER}. */
export function readerProperties({ authority }: Endpoint): string[] {
  return [
    "security.protocol=SASL_SSL",
    "sasl.mechanisms=PLAIN",
    `sasl.username=${READER}`,
    `sasl.password=${PASSWORD}`,
    `ssl.ca.location=${authority}`,
  ];
}

/** Returns all messages of a topic. */
export async function readLog(endpoint: Endpoint, topic: string): Promise<Stored[]> {
  const properties = [...readerProperties(endpoint), "fetch.wait.max.ms=10"].flatMap((
    each,
  ) => ["-X", each]);
  const command = ["kcat", "-Ceq", "-b", endpoint.addresses, "-t", topic, "-f", "%p %o %k %s\n"];
  const text = await runProgram("timeout", [READ_TIMEOUT, ...command, ...properties]);
  return text.split("\n").filter(Boolean).map((line) => {
    const [partition, offset, key, number] = line.split(" ").map(Number);
    assert.equal(key, keyOf(number!), `wrong key at ${partition}/${offset}`);
    return { partition: partition!, offset: offset!, number: number! };
  });
}

/**
 * Asserts that two clusters have the same messages at the same offsets. Each compacts on its own
 * schedule.
 */
export async function assertSameContent(
  topic: TopicHistory,
  endpoints: [Endpoint, Endpoint],
): Promise<void> {
  const [original, copy] = await Promise.all(endpoints.map(async (endpoint) => {
    const log = await readLog(endpoint, topic.name);
    const kept = topic.isCompacted
      ? [...new Map(log.map((each) => [keyOf(each.number), each])).values()]
      : log;
    return new Set(
      kept.map(({ number, offset, partition }) => `${number} at ${partition}/${offset}`),
    );
  }));
  const different = [...original!.symmetricDifference(copy!)];
  assert.ok(
    different.length === 0,
    `${different.length} messages of ${topic.name} differ, first ${different[0]}`,
  );
}
