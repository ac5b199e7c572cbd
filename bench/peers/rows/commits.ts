/**
 * The row that measures the cost of offset commits.
 *
 * @module
 */

import { connectKafka } from "../../../tests/cluster/mod.ts";
import { metered, named, type Row, type Turn } from "../row.ts";
import { withTopic } from "../topics.ts";
import { coordinatorPort } from "./small_transactions.ts";

const CLIENTS = 100;
const GROUPS = 1000;
const PARTITIONS = 10;

/** Runs on a single node, which is the coordinator of all groups. */
export const commits: Row = {
  title: "100 clients that commit 1 or 10 offsets, for 1,000 groups",
  load: (turn) =>
    withTopic(turn.server, { partitions: PARTITIONS }, async (topic) => {
      for (const offsets of [1, PARTITIONS]) {
        const { result: count, us } = await metered(turn, () => commit(turn, topic, offsets));
        turn.keep(named(`batch of ${offsets}`, "commits/s"), count / turn.seconds);
        turn.keep(named(`batch of ${offsets}`, "µs per commit"), us / count);
      }
    }),
};

/** Commits until the deadline, and returns the number of commits. */
async function commit({ seconds, server }: Turn, topic: string, offsets: number): Promise<number> {
  const endMs = performance.now() + seconds * 1000;
  let count = 0;
  await Promise.all(Array.from({ length: CLIENTS }, async () => {
    const kafka = await connectKafka(server.ports[0]!);
    await coordinatorPort(kafka, "any");
    while (performance.now() < endMs) {
      count++;
      const partitions = Array.from({ length: offsets }, (_, partitionIndex) => (
        { partitionIndex, committedOffset: count, committedMetadata: "" }
      ));
      const groupId = `group-${Math.floor(Math.random() * GROUPS)}`;
      const request = { groupId, memberId: "", topics: [{ name: topic, partitions }] };
      const { errorCode } = (await kafka.ask("OffsetCommit", 7, request)).topics[0]!.partitions[0]!;
      if (errorCode !== 0) throw new Error(`A commit failed with error code ${errorCode}.`);
    }
    kafka.close();
  }));
  return count;
}
