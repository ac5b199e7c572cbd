/**
 * Rows that measure the cost of transactions.
 *
 * @module
 */

import { connectKafka } from "../../../tests/cluster/mod.ts";
import { cpuTimeUsOf } from "../../../tests/process_usage.ts";
import { inTurn } from "../comparison.ts";
import { metered, named, type Row } from "../row.ts";
import { leaderPort, withTopic } from "../topics.ts";
import { coordinatorPort, runSmallLoad } from "./small_transactions.ts";

const PRODUCERS = 100;
const RATES_PARTITIONS = 4;
const COORDINATOR_CORES = "coordinator CPU cores per 10,000 transactions/s";

const rateOf = (mode: string) => named(mode, "messages/s");

/**
 * The producer sends a constant value, so it leaves more CPU to the server than Kafka's performance
 * tool does.
 */
export const transactions: Row = {
  title:
    "Java producer with and without a commit every 100 ms, and consumer at each isolation level",
  peers: ["kafka"],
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
      keep(named(mode, "µs per message"), us / count!);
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

/** The coordinator's process also hosts a replica of the messages. */
export const smallTransactions: Row = {
  title: "100 producers with one message per transaction",
  peers: ["walrus-3", "kafka"],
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
        valueBytes: 100,
        onStart: () => beforeUs = cpuTimeUsOf(coordinator),
      });
      keep("transactions/s", timesMs.length / seconds);
      keep("p99 ms", p99Of(timesMs));
      keep(COORDINATOR_CORES, (cpuTimeUsOf(coordinator) - beforeUs) / timesMs.length / 100);
    }),
};

function p99Of(sorted: Float64Array): number {
  return sorted[Math.floor(0.99 * sorted.length)]!;
}
