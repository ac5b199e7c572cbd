/**
 * Rows that tell what transactions cost.
 *
 * @module
 */

import { connectKafka, stateOf } from "../../../tests/cluster/mod.ts";
import { processorUsOf } from "../../../tests/process_usage.ts";
import { inTurn } from "../comparison.ts";
import { metered, named, type Row } from "../row.ts";
import { leaderPort, withTopic } from "../topics.ts";
import { coordinatorPort, runSmallLoad } from "./small_transactions.ts";

const FEATURE = "walrus_transactional_id_evictions_total";
const PRODUCERS = 100;
const RATES_PARTITIONS = 4;
/** With the smallest segments, a rollover comes after 250 such messages. */
const ROLLOVERS = { valueBytes: 4096, segmentBytes: 1024 * 1024 } as const;
const COORDINATOR_CORES = "cores of the coordinator's process for 10,000 a second";

const rateOf = (mode: string) => named(mode, "messages/s");

/** This producer sends the same value again and again, and so leaves more of the machine to the server than Kafka's tool. */
export const transactions: Row = {
  title:
    "Java's producer with and without a commit every 100 ms, its consumer with either isolation",
  peers: ["kafka"],
  feature: FEATURE,
  java: new URL("./Rates.java", import.meta.url),
  compared: [rateOf("idempotent")],
  ratios: {
    "transactional ÷ idempotent": { of: rateOf("transactional"), by: rateOf("idempotent") },
    "committed ÷ uncommitted": { of: rateOf("read_committed"), by: rateOf("read_uncommitted") },
  },
  goals: { "transactional ÷ idempotent": ["≥", 0.8], "committed ÷ uncommitted": ["≥", 0.95] },
  async load(turn) {
    const { java, keep, round, seconds, server } = turn;
    const run = async (topic: string, mode: string, amount: number) => {
      const ask = () => java.ask(server, topic, mode, amount);
      const { result: [count, tookSeconds], us } = await metered(turn, ask);
      keep(rateOf(mode), count! / tookSeconds!);
      keep(named(mode, "µs a message"), us / count!);
      return count!;
    };
    for (const writer of inTurn(["idempotent", "transactional"], round)) {
      await withTopic(server, { partitions: RATES_PARTITIONS }, async (topic) => {
        const count = await run(topic, writer, seconds);
        if (writer === "idempotent") return;
        for (const reader of inTurn(["read_committed", "read_uncommitted"], round)) {
          await run(topic, reader, count);
        }
      });
    }
  },
};

/** The coordinator's process also does a replica's work for the messages. */
export const smallTransactions: Row = {
  title: "100 producers with one message in each transaction",
  peers: ["walrus-3", "kafka"],
  feature: FEATURE,
  compared: ["transactions/s"],
  goals: { [COORDINATOR_CORES]: ["≤", 1] },
  load: ({ keep, seconds, server }) =>
    withTopic(server, { partitions: 1 }, async (topic) => {
      const { pids, ports } = server;
      const kafka = await connectKafka(ports[0]!);
      const coordinator = pids[ports.indexOf(await coordinatorPort(kafka, "any"))]!;
      kafka.close();
      let beforeUs = 0;
      const timesMs = await runSmallLoad({
        topic,
        port: await leaderPort(server, topic),
        producers: PRODUCERS,
        seconds,
        isTransactional: true,
        valueBytes: 100,
        onStart: () => beforeUs = processorUsOf(coordinator),
      });
      keep("transactions/s", timesMs.length / seconds);
      keep("p99 ms", p99Of(timesMs));
      keep(COORDINATOR_CORES, (processorUsOf(coordinator) - beforeUs) / timesMs.length / 100);
    }),
};

/** What it adds that each new leader reads the table of producers. */
export const rollovers: Row = {
  title: "the same on three nodes, with and without rollovers all the time",
  nodes: 3,
  feature: FEATURE,
  async load({ keep, round, seconds, server }) {
    for (const kind of ["plain", "transactions"]) {
      const p99Ms = new Map<string, number>();
      for (const segmentBytes of inTurn([undefined, ROLLOVERS.segmentBytes], round)) {
        const settings = segmentBytes ? { "segment.bytes": `${segmentBytes}` } : {};
        await withTopic(server, { partitions: 1, settings }, async (topic) => {
          const timesMs = await runSmallLoad({
            topic,
            port: server.ports[0]!,
            producers: PRODUCERS,
            seconds,
            isTransactional: kind !== "plain",
            valueBytes: ROLLOVERS.valueBytes,
          });
          const name = segmentBytes ? `${kind} with rollovers` : kind;
          const { current_segment: segments } = await stateOf(server.ports[0]!, topic);
          p99Ms.set(name, p99Of(timesMs));
          keep(rateOf(name), timesMs.length / seconds);
          keep(named(name, "p99 ms"), p99Of(timesMs));
          keep(named(name, "rollovers/s"), (segments - 1) / seconds);
        });
      }
      const addedMs = p99Ms.get(`${kind} with rollovers`)! - p99Ms.get(kind)!;
      keep(named(kind, "what rollovers add to the p99, ms"), addedMs);
    }
  },
};

function p99Of(sorted: Float64Array): number {
  return sorted[Math.floor(0.99 * sorted.length)]!;
}
