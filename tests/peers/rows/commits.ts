/**
 * `deno run -A tests/peers/commits.ts rates|size --other DIR [--seconds N] [--rounds N]`: compares the topic of cursors
 * with that of another copy of the source, on one node each, in turns.
 *
 * | | measures |
 * | - | ------ |
 * | `rates` | 100 clients that commit 1 or 10 offsets, and 100 producers with one message in each transaction |
 * | `size` | what a new coordinator would read, while random ones of `--groups` commit `--offsets` offsets each, `--commits` times in all. The first third isn't counted |
 *
 * @module
 */

import { parseArgs } from "node:util";
import { connectKafka, pause } from "../cluster/mod.ts";
import { compare, showRatio, withTopic } from "./comparison.ts";
import { coordinatorPort, runSmallLoad } from "./transactions/small_transactions.ts";
import { processorUs, type Server } from "./wire/server.ts";
import { walrus } from "./wire/servers.ts";
import { findTools } from "./wire/tools.ts";

const { positionals: [what = "rates"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "7" },
    groups: { type: "string", default: "1000" },
    offsets: { type: "string", default: "10" },
    commits: { type: "string", default: "20000" },
    other: { type: "string" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const SECONDS = Number(values.seconds);
const CLIENTS = 100;
/** With `size`: what all clients commit in a second. */
const OFFSETS_PER_SECOND = 5000;
const SIZE_SAMPLES = 60;

/** Commits until the time is up, or `countMax` times, and returns how often. `pauseMs`: after each commit of a client. */
async function commit(
  { ports: [port] }: Server,
  { countMax, groups, offsets, pauseMs = 0, topic }: {
    countMax?: number;
    topic: string;
    groups: number;
    offsets: number;
    pauseMs?: number;
  },
): Promise<number> {
  const endMs = countMax === undefined ? performance.now() + SECONDS * 1000 : Infinity;
  let count = 0;
  await Promise.all(Array.from({ length: CLIENTS }, async () => {
    const kafka = await connectKafka(port!);
    await coordinatorPort(kafka, "any");
    while (performance.now() < endMs && count !== countMax) {
      count++;
      const partitions = Array.from({ length: offsets }, (_, partitionIndex) => (
        { partitionIndex, committedOffset: count, committedMetadata: "" }
      ));
      const groupId = `group-${Math.floor(Math.random() * groups)}`;
      const request = { groupId, memberId: "", topics: [{ name: topic, partitions }] };
      const { errorCode } = (await kafka.ask("OffsetCommit", 7, request)).topics[0]!.partitions[0]!;
      if (errorCode !== 0) throw new Error(`A commit has failed with the error ${errorCode}.`);
      if (pauseMs > 0) await pause(pauseMs);
    }
    kafka.close();
  }));
  return count;
}

const { tools } = await findTools(new Set());
const setup = { dir: values.dir, rounds: what === "size" ? 1 : Number(values.rounds), tools };
const kinds = { Walrus: walrus(), Other: walrus(`${values.other}/main.ts`) };
const samples = await compare(
  setup,
  kinds,
  (server, { keep, number }) =>
    withTopic(server, { partitions: Math.max(10, Number(values.offsets)) }, async (topic) => {
      if (what === "size") {
        const [groups, offsets] = [Number(values.groups), Number(values.offsets)];
        const pauseMs = 1000 * CLIENTS * offsets / OFFSETS_PER_SECOND;
        const countMax = Math.ceil(Number(values.commits) / SIZE_SAMPLES);
        const kafka = await connectKafka(server.ports[0]!);
        for (let i = 0; number > 0 && i < SIZE_SAMPLES; i++) {
          await commit(server, { topic, groups, offsets, pauseMs, countMax });
          if (i < SIZE_SAMPLES / 3) continue;
          const { results } = await kafka.ask("DescribeLogDirs", 2, { topics: null });
          const found = results[0]!.topics.find(({ name }) => name === "__consumer_offsets");
          keep("MB", (found?.partitions[0]?.partitionSize ?? 0) / 1e6);
        }
        return kafka.close();
      }
      const measure = async (name: string, load: () => Promise<number>) => {
        const beforeUs = processorUs(server);
        const count = await load();
        keep(`${name}/s`, count / SECONDS);
        keep(`${name}, server's µs each`, (processorUs(server) - beforeUs) / count);
      };
      for (const offsets of [1, 10]) {
        await measure(
          `commits of ${offsets}`,
          () => commit(server, { topic, groups: 1000, offsets }),
        );
      }
      const small = { topic, port: server.ports[0]!, producers: CLIENTS, seconds: SECONDS };
      await measure(
        "transactions",
        async () =>
          (await runSmallLoad({ ...small, isTransactional: true, valueBytes: 100 })).length,
      );
    }),
);
for (const name of samples.keys().filter((name) => what === "rates" && name.startsWith("Walrus"))) {
  showRatio(samples, [name, name.replace("Walrus", "Other")]);
}
