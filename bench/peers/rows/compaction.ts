/**
 * The row that tells what a run of compaction takes from appends to other topics.
 *
 * @module
 */

import { WalrusClient } from "../../../client/mod.ts";
import { askHttp, pause, until } from "../../../tests/cluster/mod.ts";
import { inTurn } from "../comparison.ts";
import { generate, type Goal, named, type Row, type Turn } from "../row.ts";
import { anyOf, fill, keyedBatches, withTopic } from "../topics.ts";
import { KafkaDialect } from "../wire/kafka_dialect.ts";
import type { Server } from "../wire/server.ts";
import { WalrusDialect } from "../wire/walrus_dialect.ts";

/** The settings of a topic that is filled first, and compacted later. */
export const BACKLOG = {
  "segment.bytes": `${32 * 1024 * 1024}`,
  "min.cleanable.dirty.ratio": "0.01",
} as const;

/** For each second of a load: enough that the run outlasts all of them. They mostly meet its first pass. */
const BACKLOG_MESSAGES = 1_500_000;
const BACKLOG_KEYS = 200_000;
/** In this time the thread starts, and compiles its code. */
const THREAD_START_MS = 1000;
const FULL = { connections: 256, group: 1 } as const;
/** With this, the node isn't busy. */
const STEADY = { connections: 64, group: 1, rate: 5000 } as const;
const LOADS = [
  { name: "PUT 256 × 1", dialect: new WalrusDialect("put"), ...FULL },
  { name: "Produce 256 × 1", dialect: new KafkaDialect("produce"), ...FULL },
  { name: "PUT 5,000/s", dialect: new WalrusDialect("put"), ...STEADY },
  { name: "Produce 5,000/s", dialect: new KafkaDialect("produce"), ...STEADY },
] as const;

const RATIOS = LOADS.flatMap((load) =>
  ("rate" in load ? ["p99 ms"] : ["messages/s", "p99 ms"]).map((value) => ({
    name: `${named(load.name, value)}, beside ÷ alone`,
    of: named(`${load.name} beside`, value),
    by: named(`${load.name} alone`, value),
    goal: (value === "p99 ms" ? ["≤", 1.3] : ["≥", 0.9]) as Goal,
  }))
);

/** For one node. */
export const compaction: Row = {
  title: "PUT and Produce while another topic is compacted, and while none is",
  feature: "walrus_compactions_total",
  ratios: Object.fromEntries(RATIOS.map((ratio) => [ratio.name, ratio])),
  goals: Object.fromEntries(RATIOS.map(({ goal, name }) => [name, goal])),
  async load(turn) {
    const { round, seconds, server } = turn, scale = Math.max(1, seconds);
    const backlog = [...keyedBatches(BACKLOG_MESSAGES * scale, anyOf(BACKLOG_KEYS * scale))];
    for (const state of inTurn(["alone", "beside"], round)) {
      for (const { dialect } of LOADS) await dialect.prepare(server.ports[0]!);
      await withTopic(server, { partitions: 1, settings: BACKLOG }, async (topic) => {
        await fill(server, topic, backlog);
        if (state === "beside") await beginToCompact(server, topic);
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
    if (state === "alone") continue;
    const { isRunning, readBytes } = await compactionOf(turn.server);
    if (!isRunning) throw new Error("The run has ended before the loads.");
    const tookUs = 1000 * (performance.now() - startMs);
    turn.keep(named(name, "compaction reads, MB/s"), (readBytes - before.readBytes) / tookUs);
  }
}

/** What the node's metrics say of compaction. */
export async function compactionOf(
  { ports: [port] }: Server,
): Promise<{ isRunning: boolean; runs: number; readBytes: number }> {
  const metrics = await askHttp<Record<string, number>>(port!, "GET /v1/metrics");
  return {
    isRunning: metrics["walrus_compactions_in_progress"] === 1,
    runs: metrics["walrus_compactions_total"]!,
    readBytes: metrics["walrus_compaction_read_bytes_total"]!,
  };
}

/** Makes the topic a compacted one, and waits until its first run has begun. */
export async function beginToCompact(server: Server, topic: string): Promise<void> {
  await using client = await WalrusClient.connect(`127.0.0.1:${server.ports[0]}`);
  await client.register(topic, { settings: { "cleanup.policy": "compact" } });
  await until("a run begins", async () => (await compactionOf(server)).isRunning);
}
