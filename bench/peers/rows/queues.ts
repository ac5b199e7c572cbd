/**
 * Rows in which 20 workers acquire and accept messages of 726 bytes. Each worker waits until its
 * acknowledgements are confirmed. The messages are produced before the measurement starts.
 *
 * @module
 */

import { cpuTimeUsOf } from "../../../tests/process_usage.ts";
import { metered, type Row } from "../row.ts";
import { createTopic } from "../topics.ts";
import { runProgram } from "../../../tests/processes.ts";

const TOPIC = "jobs";
const PARTITIONS = 4;

/** @param each Number of messages per poll. */
export function sharesBy(each: number): Row {
  return {
    title: `Java share consumers, ${each} messages per poll`,
    peers: ["kafka"],
    java: new URL("./Shares.java", import.meta.url),
    compared: ["messages/s"],
    goals: { "messages/s ÷ kafka": ["≥", 2] },
    prepare: ({ server }) => createTopic(server, { name: TOPIC, partitions: PARTITIONS }),
    async load(turn) {
      const { counts, java, keep, server } = turn;
      const count = counts.of(TOPIC);
      const ask = (step: string) => java.ask(server, TOPIC, each, step, count);
      await ask("fill");
      await runProgram("sync", []); // otherwise Kafka's writeback overlaps with a measurement
      const beforeUs = cpuTimeUsOf(java.pid);
      const { result: [perSecond], us } = await metered(turn, () => ask("work"));
      counts.note(TOPIC, perSecond!);
      keep("messages/s", perSecond!);
      keep("µs per message", us / count);
      keep("Java's µs per message", (cpuTimeUsOf(java.pid) - beforeUs) / count);
    },
  };
}
