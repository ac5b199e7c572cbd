/**
 * Records what a node sees of four default clients, each with six behaviors. It takes seven
 * minutes, and writes the input of `server/features/lag/group_verdict_test.ts`. Run `install.sh`
 * first.
 *
 * A consumer's arguments are the address, the name of its topic and group, and the behavior. It
 * takes 200 ms for a message.
 *
 * @module
 */

import { setTimeout as sleep } from "node:timers/promises";
import { WalrusClient } from "../../../client/mod.ts";
import type { GroupDetails } from "../../../server/protocols/http/api.ts";
import {
  clientSource,
  INSTALLED,
  KAFKA_JARS,
  type Program,
  PYTHON,
  startProgram,
} from "../../cluster/mod.ts";
import { startTestNode } from "../../helpers/test_node.ts";

const SAMPLES = 14;
const PARTITIONS = [0, 1, 2];
const BEHAVIORS = ["slow", "batching", "idle", "deploying", "hung", "crashing"];
const CLIENTS: Readonly<Record<string, string[]>> = {
  java: ["java", "-XX:TieredStopAtLevel=1", "-cp", KAFKA_JARS, clientSource("Behaviors.java")],
  librdkafka: [PYTHON, clientSource("behaviors.py")],
  kafkajs: ["env", "-C", `${INSTALLED}/node`, "node", clientSource("behaviors.mjs")],
  walrus: [Deno.execPath(), "run", "-A", clientSource("behaviors.mjs")],
};

/** Runs one consumer, and returns a line for each sample and for each rebalance. */
async function record(
  client: WalrusClient,
  { behavior, library }: { behavior: string; library: string },
): Promise<unknown[][]> {
  const name = `${library}-${behavior}`;
  await client.createTopic(name, { partitions: PARTITIONS.length });
  await client.http(`POST /v1/groups/${name}/reset`, { topic: name, to: "earliest" });
  const hasPoison = behavior === "hung" || behavior === "crashing";
  for (const partition of PARTITIONS) {
    const length = behavior === "idle" || (hasPoison && partition > 0) ? 3 : 3000;
    const values = Array.from({ length }, (_, i) => hasPoison && i === 3 ? "poison" : "order");
    await client.produce(`${name}/${partition}`, values);
  }
  const startMs = Date.now();
  const secondsAt = (atMs: number) => Math.round((atMs - startMs) / 1000);
  const memberIds = new Map<string, number>();
  const lines = new Map<string, unknown[]>();
  let program: Program | null = null;
  for (let sample = 0; sample < SAMPLES; sample++) {
    if (behavior === "deploying" && sample >= 2 && sample < 6) void program?.kill("SIGTERM");
    else if (program === null) {
      program = startProgram([...CLIENTS[library]!, client.address!, name, behavior], () => {});
      void program.ended.then(() => program = null);
    }
    await sleep(30_000);
    const group = await client.http<GroupDetails>(`GET /v1/groups/${name}`);
    for (const { reason, time } of group.rebalances.toReversed()) {
      lines.set(time + reason, [name, secondsAt(Date.parse(time)), reason]);
    }
    const positions = group.offsets.map(({ committedOffset, lag, member }) => {
      const memberNumber = member === null ? "" : memberIds.getOrInsert(member, memberIds.size);
      return `${memberNumber}:${committedOffset}:${lag}`;
    });
    lines.set(`${sample}`, [name, secondsAt(Date.now()), ...positions]);
    // deno-lint-ignore no-console
    for (const { text } of group.causes) console.log(name, secondsAt(Date.now()), text);
  }
  await program?.kill("SIGKILL");
  return [...lines.values()];
}

if (import.meta.main) {
  await using node = await startTestNode();
  await using client = await WalrusClient.connect(node.address, { timeoutMs: 60_000 });
  const recordings = Object.keys(CLIENTS).flatMap((library) =>
    BEHAVIORS.map((behavior) => record(client, { behavior, library }))
  );
  const lines = (await Promise.all(recordings)).flat().map((line) => `${line.join("\t")}\n`);
  await Deno.writeTextFile(new URL("group_recordings.tsv", import.meta.url), lines.join(""));
}
