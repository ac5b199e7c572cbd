/**
 * Rows with small appends from the load generator, in each server's own protocol.
 *
 * @module
 */

import { PartitionWriters } from "../../scaling/partition_writers.ts";
import { inTurn } from "../comparison.ts";
import { generate, MEMORY, type Row, type Turn } from "../row.ts";
import { leaderPort } from "../topics.ts";
import { KafkaDialect, KafkaPartitionsDialect } from "../wire/kafka_dialect.ts";
import { PartitionsDialect, TOPIC } from "../wire/walrus_dialect.ts";

/** The load on many partitions. */
export const SPREAD = { connections: 64, group: 64, sizeBytes: 100 } as const;

/** Deletes what the turn before has written: Redis keeps it in memory. */
const emptyTopic = ({ dialect, server }: Turn) => dialect.prepare(server.ports[0]!);

/** A closed loop. The generator shares the processors with the servers. */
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
      await generate(turn, { name, dialect: turn.dialect, connections: 256, group });
    }
  },
};

/** Batches by Kafka's protocol. */
export const append: Row = {
  title: "Produce with 100 messages of 726 B, on 64 connections with 4 in flight on each",
  compared: ["messages/s"],
  goals: { "messages/s": ["≥", 800_000] },
  async load(turn) {
    await emptyTopic(turn);
    await generate(turn, { dialect: new KafkaDialect(TOPIC, 100), connections: 64, group: 4 });
  },
};

/** An open loop: requests are sent whether earlier ones were answered or not. */
export const latency: Row = {
  title: "single appends of 726 B at fixed times, on 64 connections",
  peers: ["redis"],
  isPinned: true,
  compared: ["5,000/s: p99 ms", "20,000/s: p99 ms"],
  goals: { "5,000/s: p99 ms ÷ redis": ["≤", 0.7], "20,000/s: p99 ms ÷ redis": ["≤", 0.7] },
  prepare: emptyTopic,
  async load(turn) {
    const ports = [await leaderPort(turn.server, TOPIC)];
    const plan = { dialect: turn.dialect, ports, connections: 64, group: 1, processor: 0 };
    for (const rate of [5000, 20_000]) {
      await generate(turn, { ...plan, rate, name: `${rate.toLocaleString("en")}/s` });
    }
  },
};

/** Each message goes to another partition. Connections are spread over the nodes, whoever leads their partitions. */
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
      "many: µs a message": ["≤", nodes === 1 ? 3 : 10],
      [MEMORY]: ["≤", 350],
    },
    async prepare(turn) {
      await emptyTopic(turn);
      await openPartitions(turn, { topic: "many", partitions });
    },
    async load(turn) {
      for (const name of inTurn(["one", "many"], turn.round)) {
        const dialect = name === "one"
          ? new KafkaPartitionsDialect(TOPIC, { batches: SPREAD.group, partitions: 1 })
          : new KafkaPartitionsDialect(name, { batches: SPREAD.group, partitions });
        // Messages move from the journal to their partitions in waves, which a short load could miss.
        const seconds = name === "one" ? turn.seconds : 2 * turn.seconds;
        const { mib } = await generate(turn, { ...SPREAD, group: 1, dialect, name, seconds });
        if (name === "many") turn.keep(MEMORY, mib);
      }
    },
  };
}

/** The names of a topic's partitions, as `PUT` takes them. */
export function partitionsOf(topic: string, length: number): string[] {
  return Array.from({ length }, (_, i) => i === 0 ? topic : `${topic}/${i}`);
}

/** Creates a topic, and waits until each partition has taken a message. */
export async function openPartitions(
  { server: { ports } }: Turn,
  { partitions, topic }: { topic: string; partitions: number },
): Promise<void> {
  await new PartitionsDialect(topic, partitions).prepare(ports[0]!);
  const writers = await PartitionWriters.connect(ports.map((port) => `127.0.0.1:${port}`), {
    connections: SPREAD.connections,
    partitions: partitionsOf(topic, partitions),
    payload: new Uint8Array(SPREAD.sizeBytes),
  });
  await writers.untilAllTook().finally(() => writers.close());
}
