/**
 * Rows that use the Kafka protocol and one partition. The peer is Kafka, which acknowledges before
 * it syncs.
 *
 * @module
 */

import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { encodeBatch } from "../../../tests/helpers/records/mod.ts";
import { MEMORY, MESSAGE_BYTES, metered, type Row } from "../row.ts";
import { createTopic, fill } from "../topics.ts";

const TOPIC = "batches";
/** Number of messages in a 64 KiB batch of the Kafka producer. */
const BATCH_MESSAGES = 89;
/**
 * Messages that a consumer reads per second of a turn. It is equal for all servers, because the
 * join time is fixed.
 */
const READ_MESSAGES_PER_SECOND = 600_000;
/**
 * Number of consecutive consumers per turn. With only one, a single JVM pause would dominate the
 * round.
 */
const CONSUMERS = 3;
const TOOLS = new URL("./Tools.java", import.meta.url);

/** `kafka-producer-perf-test.sh`. */
export const producer: Row = {
  title: "Java producer, batches of 64 KiB, messages of 726 B",
  peers: ["kafka"],
  java: TOOLS,
  compared: ["messages/s", "µs per message"],
  goals: { "messages/s ÷ kafka": ["≥", 1] },
  prepare: ({ server }) => createTopic(server, { name: TOPIC, partitions: 1 }),
  async load(turn) {
    const { counts, java, keep, server } = turn;
    const count = counts.of(TOPIC);
    const ask = () => java.ask(server, TOPIC, "produce", count, MESSAGE_BYTES);
    const { mib, result: [perSecond, p99Ms], us } = await metered(turn, ask);
    counts.note(TOPIC, perSecond!);
    keep("messages/s", perSecond!);
    keep("p99 ms", p99Ms!);
    keep("µs per message", us / count);
    keep(MEMORY, mib);
  },
};

/**
 * `kafka-consumer-perf-test.sh`. The messages are in the page cache, unless the server has evicted
 * them.
 */
export const consumer: Row = {
  title: "Java consumer, from the earliest offset, in a new group without a rebalance delay",
  peers: ["kafka"],
  java: TOOLS,
  compared: ["messages/s", "messages/s after joining"],
  goals: { "messages/s ÷ kafka": ["≥", 1.2] },
  async prepare({ seconds, server }) {
    await createTopic(server, { name: TOPIC, partitions: 1 });
    const value = crypto.getRandomValues(new Uint8Array(MESSAGE_BYTES));
    const message = { timestampMs: Date.now(), key: null, value, headers: [] };
    const all = Array.from({ length: BATCH_MESSAGES }, (_, offset) => ({ ...message, offset }));
    const count = Math.ceil(seconds * READ_MESSAGES_PER_SECOND / BATCH_MESSAGES);
    await fill(server, TOPIC, Array(count).fill(encodeBatch(all, { leaderEpoch: -1, crc32c })));
  },
  async load(turn) {
    const { java, keep, seconds, server } = turn;
    const count = Math.ceil(seconds * READ_MESSAGES_PER_SECOND);
    let allSeconds = 0;
    let joinedSeconds = 0;
    const { mib, us } = await metered(turn, async () => {
      for (let done = 0; done < CONSUMERS; done++) {
        const [perSecond, afterJoining, read] = await java.ask(server, TOPIC, "consume", count);
        if (read! < count) throw new Error(`The consumer got ${read} of ${count} messages.`);
        allSeconds += count / perSecond!;
        joinedSeconds += count / afterJoining!;
      }
    });
    keep("messages/s", CONSUMERS * count / allSeconds);
    keep("messages/s after joining", CONSUMERS * count / joinedSeconds);
    keep("µs per message", us / (CONSUMERS * count));
    keep(MEMORY, mib);
  },
};
