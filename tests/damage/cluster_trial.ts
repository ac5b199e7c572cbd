/**
 * One case of the sweep on three nodes. One node is down while the others acknowledge messages.
 * Those two then stop, one of them is damaged, and all three start one by one. Nothing may be lost,
 * except as docs/concepts/guarantees.md allows. The intact node must then have kept it.
 *
 * @module
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { isStoreFile } from "../../storage/mod.ts";
import type { LocalNode } from "../../tools/local/mod.ts";
import {
  fetchTopic,
  killAll,
  pause,
  registerTopics,
  requestOnce,
  SHORT_FAILURE_TIMEOUT,
  STOP_TIMEOUT_MS,
  until,
  walrus,
  withCluster,
} from "../cluster/mod.ts";
import { damageDirectory, type Files } from "../helpers/storage/disk_damage.ts";
import type { SeededRandom } from "../sim/world/mod.ts";
import { writeDamage } from "./corruptions.ts";

const TOPIC = "orders";
/**
 * Time in which two nodes start and recover a segment without the third, including the wait for it,
 * in milliseconds.
 */
const RECOVERY_MS = 15_000;

/** Runs a case, and describes its faults in `notes`. Returns what happened to the damaged node. */
export async function runClusterTrial(
  random: SeededRandom,
  notes: string[],
): Promise<"unharmed" | "refused" | "kept"> {
  let isRefused = false;
  let isKept = false;
  await withCluster(SHORT_FAILURE_TIMEOUT, async ({ logOf, nodes }) => {
    const [victim, behind, intact] = random.shuffled(nodes) as [LocalNode, LocalNode, LocalNode];
    const { clientPort } = intact.options;
    const { dataDir, nodeId } = victim.options;
    await registerTopics(clientPort, [TOPIC]);
    await behind.kill();
    const bytesMax = random.pick([200, 20_000, 200_000, 200_000]);
    const values = Array.from(
      { length: 2 + random.below(100) },
      (_, number) => `${number}`.padEnd(random.below(bytesMax), "."),
    );
    const copiedAt = random.below(values.length);
    await putAll(clientPort, values.slice(0, copiedAt));
    const older = readStore(dataDir);
    await putAll(clientPort, values.slice(copiedAt));

    const isKilled = random.chance(0.8);
    if (isKilled) await killAll([victim, intact]);
    else {
      await Promise.all([victim, intact].map((node) => node.stop({ timeoutMs: STOP_TIMEOUT_MS })));
    }
    const damage = damageDirectory(readStore(dataDir), { older, random });
    writeDamage(`${dataDir}/${damage.name}`, damage);
    const last = random.pick([intact, intact, behind, victim]);
    notes.push(isKilled ? "killed" : "stopped", `node ${nodeId}: ${damage.description}`);
    notes.push(`node ${behind.options.nodeId} is behind, node ${last.options.nodeId} starts last`);

    for (const node of nodes) if (node !== last) node.start();
    await pause(RECOVERY_MS);
    last.start();
    await victim.ready({ timeoutMs: STOP_TIMEOUT_MS }).catch((error) => {
      if (victim.isRunning) throw error;
    });
    await putAll(clientPort, ["last"]);
    // A retried PUT may be stored twice.
    const read = [...new Set(await fetchTopic(TOPIC, clientPort))];
    isKept = isKilled && last === intact && read.length <= values.length;
    if (isKept) {
      await until(
        "the tail is kept",
        () => logOf(intact.options.nodeId).some((line) => line.includes("beyond a seal")),
      );
      await intact.stop({ timeoutMs: STOP_TIMEOUT_MS });
      const { out } = await walrus([
        "dump",
        TOPIC,
        "--tails",
        "--data-dir",
        intact.options.dataDir,
      ]);
      read.splice(-1, 0, ...new Set(out.trimEnd().split("\n")));
    }
    assert.ok(
      read.join() === [...values, "last"].join(),
      `read ${read.length - 1} of ${values.length} messages`,
    );
    isRefused = !victim.isRunning;
    if (isRefused) assert.match(logOf(nodeId).join("\n"), /nodes remove/);
  });
  if (isKept) return "kept";
  return isRefused ? "refused" : "unharmed";
}

async function putAll(port: number, values: readonly string[]): Promise<void> {
  for (const value of values) {
    await until(
      "a PUT succeeds",
      async () => await requestOnce(port, `PUT ${TOPIC} ${value}`) === "OK",
    );
  }
}

function readStore(dataDir: string): Files {
  const names = readdirSync(dataDir).filter(isStoreFile).sort();
  return new Map(names.map((name) => [name, readFileSync(`${dataDir}/${name}`)]));
}
