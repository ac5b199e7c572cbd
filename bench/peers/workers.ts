/**
 * `deno task benchmarks compare-workers`: runs the same share consumers against Apache Kafka and
 * Walrus, and prints how many valid (non-poison) messages they process on each. The consumers
 * crash, throw, stop or are slow (`tests/conformance/kafka/workers.sh`). Exits with 0 if all valid
 * messages are processed on Walrus. Requires Java and Maven.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import { fileURLToPath } from "node:url";
import { kafka, type ServerKind, walrus } from "./wire/servers.ts";
import { findTools } from "./wire/tools.ts";

const SCRIPT = fileURLToPath(new URL("../../tests/conformance/kafka/workers.sh", import.meta.url));
/**
 * Idle time after which a worker exits, in milliseconds. A crashed member is removed within 6 s.
 */
const IDLE_MS = 30_000;

const { missing, tools } = await findTools(new Set(["kafka"]));
if (missing.size > 0) throw new Error(`Kafka is not available: ${missing.get("kafka")}`);

/** Returns whether all valid messages were processed. */
async function runAgainst(name: string, kind: ServerKind): Promise<boolean> {
  const server = await kind.start({ folder: await Deno.makeTempDir(), tools });
  try {
    console.log(`${name} ${server.version}`);
    const args = [SCRIPT, `127.0.0.1:${server.ports[0]}`, ...Deno.args];
    const script = new Deno.Command("bash", { args, env: { IDLE_MS: `${IDLE_MS}` } }).spawn();
    return (await script.status).success;
  } finally {
    await server.stop();
  }
}

const isComplete = await runAgainst("Walrus", walrus());
const settings = [
  "group.share.min.record.lock.duration.ms=1000",
  "group.share.min.session.timeout.ms=6000",
  "group.share.min.heartbeat.interval.ms=1000",
  "share.coordinator.state.topic.num.partitions=1",
  "offsets.topic.num.partitions=1",
];
await runAgainst("Kafka", kafka({ settings }));
Deno.exit(isComplete ? 0 : 1);
