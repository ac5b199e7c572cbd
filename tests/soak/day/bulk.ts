/**
 * The heavy clients: kcat fills a topic as fast as it can, and later reads it from the start.
 *
 * @module
 */

import assert from "node:assert/strict";
import { runProgram } from "../../processes.ts";
import type { Endpoint } from "./application.ts";
import { readerProperties } from "./content.ts";

/** The user of the heavy clients. */
export const BULK_USER = "bulk";
/** Their topic. */
export const BULK_TOPIC = { name: `${BULK_USER}-import`, partitions: 6 } as const;
const VALUE_BYTES = 1000;
const TIMEOUT = "600s";

function kcat(endpoint: Endpoint): string[] {
  const properties = [...readerProperties(endpoint), `sasl.username=${BULK_USER}`];
  const flags = properties.flatMap((each) => ["-X", each]);
  return ["timeout", TIMEOUT, "kcat", "-b", endpoint.addresses, "-t", BULK_TOPIC.name, ...flags];
}

/** Produces messages with the keys 1 to `count`. @throws {Error} if one is not acknowledged. */
export async function bulkLoad(endpoint: Endpoint, count: number): Promise<void> {
  const script = `seq -f '%.0f:${"x".repeat(VALUE_BYTES)}' ${count} | "$@" -P -K:`;
  await runProgram("sh", ["-c", script, "sh", ...kcat(endpoint)]);
}

/** Reads the whole topic, and asserts that it has each message of {@link bulkLoad}. */
export async function replay(endpoint: Endpoint, count: number): Promise<void> {
  const text = await runProgram("env", [...kcat(endpoint), "-Ceq", "-f", "%k %S\n"]);
  // kcat is not idempotent, so a leader move may duplicate a batch.
  const lines = new Set(text.trim().split("\n"));
  assert.equal(lines.size, count, `the replay has ${lines.size} of ${count} messages`);
  for (let key = 1; key <= count; key++) {
    assert.ok(lines.has(`${key} ${VALUE_BYTES}`), `the replay lacks message ${key}`);
  }
}
