/**
 * Rows in which the load generator sends small appends, in each server's native protocol.
 *
 * @module
 */

import { runBench } from "../../../cli/bench/bench.ts";
import { RealClock, RealNetwork } from "../../../world/real/mod.ts";
import { PartitionWriters } from "../../scaling/partition_writers.ts";
import { inTurn } from "../comparison.ts";
import { generate, MEMORY, MESSAGE_BYTES, metered, type Row, type Turn } from "../row.ts";
import { leaderPort } from "../topics.ts";
import { KafkaPartitionsProtocol } from "../wire/kafka_protocol.ts";
import { PartitionsProtocol, TOPIC, WalrusProtocol } from "../wire/walrus_protocol.ts";

/** Parameters of the many-partition load. */
const SPREAD = { connections: 64, group: 64, sizeBytes: 100 } as const;

/** Deletes the previous turn's data, because Redis retains it in memory. */
const emptyTopic = ({ protocol, server }: Turn) => protocol.prepare(server.ports[0]!);

/** Closed-loop single appends. The generator shares the CPUs with the servers. */
export const put: Row = {
  title: "single appends of 726 B on 256 connections, with 1 and 16 in flight on each",
  peers: ["redis"],
  compared: ["256 × 1: messages/s", "256 × 16: messages/s"],
  goals: {
    "256 × 1: messages/s ÷ redis": ["≥", 1],
    "256 × 16: messages/s ÷ redis": ["≥", 1.2],
  },
  async load(turn) {
    await emptyTopic(turn);
    for (const group of [1, 16]) {
      const name = `256 × ${group}`;
      await generate(turn, { name, protocol: turn.protocol, connections: 256, group });
    }
  },
};

/**
 * Reads single appends back. It uses `walrus bench`, because the load generator treats `EMPTY` as
 * an error.
 */
export const get: Row = {
  title: "GET of 726 B on 64 connections, with 16 in flight on each",
  async load(turn) {
    const { keep, seconds, server } = turn;
    const port = server.ports[0]!;
    const protocol = new WalrusProtocol(`${TOPIC}-0`);
    await protocol.prepare(port);
    await generate({ ...turn, keep() {} }, { protocol, connections: 256, group: 16 });
    await turn.untilQuiet();
    const { result, us } = await metered(turn, () =>
      runBench({
        kind: "get",
        batch: null,
        addresses: [{ host: "127.0.0.1", port }],
        connections: 64,
        depth: 16,
        sizeBytes: MESSAGE_BYTES,
        seconds,
        warmUpSeconds: 0,
        topics: 1,
        topicPrefix: TOPIC,
        ratePerSecond: null,
        withTails: false,
      }, { clock: new RealClock(), network: new RealNetwork() }));
    keep("messages/s", result.messages_per_second);
    keep("µs per message", us / result.messages);
  },
};

/** Open-loop appends: requests are sent on schedule, regardless of outstanding responses. */
export const latency: Row = {
  title: "single appends of 726 B at a fixed rate, on 64 connections",
  peers: ["redis"],
  isPinned: true,
  compared: ["5,000/s: p99 ms", "20,000/s: p99 ms"],
  goals: { "5,000/s: p99 ms ÷ redis": ["≤", 0.7], "20,000/s: p99 ms ÷ redis": ["≤", 0.7] },
  prepare: emptyTopic,
  async load(turn) {
    const ports = [await leaderPort(turn.server, TOPIC)];
    const plan = { protocol: turn.protocol, ports, connections: 64, group: 1, processor: 0 };
    for (const rate of [5000, 20_000]) {
      await generate(turn, { ...plan, rate, name: `${rate.toLocaleString("en")}/s` });
    }
  },
};

/**
 * Each message goes to a different partition. Connections are spread over the nodes, regardless of
 * leadership.
 */
export function partitionsOn({ nodes, partitions }: { nodes: 1 | 3; partitions: number }): Row {
  const [one, many] = ["one: messages/s", "many: messages/s"];
  const where = nodes === 1 ? "one node" : "three nodes";
  return {
    title: `Produce of 64 batches of 100 B to ${partitions} partitions and to one, on ${where}`,
    nodes,
    ratios: {
      "many ÷ one": { of: many, by: one },
      "many ÷ other's one": { of: many, by: one, at: "other" },
      "one ÷ other's one": { of: one, by: one, at: "other" },
    },
    goals: {
      "many ÷ other's one": ["≥", nodes === 1 ? 0.5 : 0.4],
      "one ÷ other's one": ["≥", 1],
      "many: µs per message": ["≤", nodes === 1 ? 3 : 10],
      [MEMORY]: ["≤", 350],
    },
    async prepare(turn) {
      await emptyTopic(turn);
      await openPartitions(turn, { topic: "many", partitions });
    },
    async load(turn) {
      for (const name of inTurn(["one", "many"], turn.round)) {
        const protocol = name === "one"
          ? new KafkaPartitionsProtocol(TOPIC, { batches: SPREAD.group, partitions: 1 })
          : new KafkaPartitionsProtocol(name, { batches: SPREAD.group, partitions });
        // Messages are flushed from the journal to their partitions in bursts, which a short load
        // could miss.
        const seconds = name === "one" ? turn.seconds : 2 * turn.seconds;
        const { mib } = await generate(turn, { ...SPREAD, group: 1, protocol, name, seconds });
        if (name === "many") turn.keep(MEMORY, mib);
      }
    },
  };
}

/** Returns the partition names of a topic, in the format of `PUT`. */
function partitionsOf(topic: string, length: number): string[] {
  return Array.from({ length }, (_, i) => i === 0 ? topic : `${topic}/${i}`);
}

/** Creates a topic, and waits until each partition has accepted a message. */
async function openPartitions(
  { server: { ports } }: Turn,
  { partitions, topic }: { topic: string; partitions: number },
): Promise<void> {
  await new PartitionsProtocol(topic, partitions).prepare(ports[0]!);
  const writers = await PartitionWriters.connect(ports.map((port) => `127.0.0.1:${port}`), {
    connections: SPREAD.connections,
    partitions: partitionsOf(topic, partitions),
    payload: new Uint8Array(SPREAD.sizeBytes),
  });
  await writers.untilAllAccepted().finally(() => writers.close());
}
