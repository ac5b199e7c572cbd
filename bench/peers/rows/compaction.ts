/**
 * The row that measures how a compaction run slows appends to other topics.
 *
 * @module
 */

import { WalrusClient } from "../../../client/mod.ts";
import { pause, requestHttp, until } from "../../../tests/cluster/mod.ts";
import { inTurn } from "../comparison.ts";
import { generate, type Goal, named, type Row, type Turn } from "../row.ts";
import { anyOf, fill, keyedBatches, withTopic } from "../topics.ts";
import { KafkaProtocol } from "../wire/kafka_protocol.ts";
import type { Server } from "../wire/server.ts";
import { WalrusProtocol } from "../wire/walrus_protocol.ts";

/** Settings of a topic that is filled first and compacted later. */
export const BACKLOG = {
  "segment.bytes": `${32 * 1024 * 1024}`,
  "min.cleanable.dirty.ratio": "0.01",
} as const;

/** Data to compact per second of load, so that the run outlasts all loads. They mostly overlap with its first pass. */
const BACKLOG_MESSAGES = 1_500_000;
const BACKLOG_KEYS = 200_000;
/** Time for the cleaner thread to start and finish JIT compilation. */
const THREAD_START_MS = 1000;
const FULL = { connections: 256, group: 1 } as const;
/** A rate that does not saturate the node. */
const STEADY = { connections: 64, group: 1, rate: 5000 } as const;
const LOADS = [
  { name: "PUT 256 × 1", protocol: new WalrusProtocol("put"), ...FULL },
  { name: "Produce 256 × 1", protocol: new KafkaProtocol("produce"), ...FULL },
  { name: "PUT 5,000/s", protocol: new WalrusProtocol("put"), ...STEADY },
  { name: "Produce 5,000/s", protocol: new KafkaProtocol("produce"), ...STEADY },
] as const;

const RATIOS = LOADS.flatMap((load) =>
  ("rate" in load ? ["p99 ms"] : ["messages/s", "p99 ms"]).map((value) => ({
    name: `${named(load.name, value)}, with ÷ without compaction`,
    of: named(`${load.name} with compaction`, value),
    by: named(`${load.name} without compaction`, value),
    goal: (value === "p99 ms" ? ["≤", 1.3] : ["≥", 0.9]) as Goal,
  }))
);

/** Runs on a single node. */
export const compaction: Row = {
  title: "PUT and Produce with and without compaction of another topic",
  feature: "walrus_compactions_total",
  ratios: Object.fromEntries(RATIOS.map((ratio) => [ratio.name, ratio])),
  goals: Object.fromEntries(RATIOS.map(({ goal, name }) => [name, goal])),
  async load(turn) {
    const { round, seconds, server } = turn, scale = Math.max(1, seconds);
    const backlog = [...keyedBatches(BACKLOG_MESSAGES * scale, anyOf(BACKLOG_KEYS * scale))];
    for (const state of inTurn(["without compaction", "with compaction"], round)) {
      for (const { protocol } of LOADS) await protocol.prepare(server.ports[0]!);
      await withTopic(server, { partitions: 1, settings: BACKLOG }, async (topic) => {
        await fill(server, topic, backlog);
        if (state === "with compaction") await startCompaction(server, topic);
        await pause(THREAD_START_MS);
        await runLoads(turn, state);
      });
    }
  },
};

async function runLoads(turn: Turn, state: string): Promise<void> {
  for (const load of LOADS) {
    const name = `${load.name} ${state}`;
    const before = await compactionOf(turn.server), startMs = performance.now();
    await generate(turn, { ...load, name });
    if (state === "without compaction") continue;
    const { isRunning, readBytes } = await compactionOf(turn.server);
    if (!isRunning) throw new Error("Compaction finished before the loads did.");
    const tookUs = 1000 * (performance.now() - startMs);
    turn.keep(named(name, "compaction reads, MB/s"), (readBytes - before.readBytes) / tookUs);
  }
}

/** Returns the node's compaction metrics. */
export async function compactionOf(
  { ports: [port] }: Server,
): Promise<{ isRunning: boolean; runs: number; readBytes: number }> {
  const metrics = await requestHttp<Record<string, number>>(port!, "GET /v1/metrics");
  return {
    isRunning: metrics["walrus_compactions_in_progress"] === 1,
    runs: metrics["walrus_compactions_total"]!,
    readBytes: metrics["walrus_compaction_read_bytes_total"]!,
  };
}

/** Enables compaction for the topic, and waits until the first run has started. */
export async function startCompaction(server: Server, topic: string): Promise<void> {
  await using client = await WalrusClient.connect(`127.0.0.1:${server.ports[0]}`);
  await client.register(topic, { settings: { "cleanup.policy": "compact" } });
  await until("compaction starts", async () => (await compactionOf(server)).isRunning);
}
