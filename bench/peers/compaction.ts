/**
 * `deno task benchmarks compaction size|defaults|keys [--rounds N]`: measures the effect of compaction on one node.
 * Messages have a 16-byte key and a 100-byte value, in batches of 16 KiB as from the Java producer.
 *
 * | mode | measures |
 * | ---- | -------- |
 * | `size` | compacted size and kcat's read time for ten million messages with 100,000 keys, in 1 MiB segments |
 * | `defaults` | compacted size and read time with the default settings |
 * | `keys` | how many keys fit in the key map, and the node's memory use for a topic with more keys |
 *
 * @module
 */

import { parseArgs } from "node:util";
import type { TopicState } from "../../client/wire/report_types.ts";
import { KeyMap } from "../../server/features/compaction/mod.ts";
import { pause, requestOnce } from "../../tests/cluster/mod.ts";
import { peakBytesOf, residentBytesOf } from "../../tests/process_usage.ts";
import { type Samples, show, showRatio } from "./comparison.ts";
import { BACKLOG, compactionOf, startCompaction } from "./rows/compaction.ts";
import { anyOf, fill, KEYED_BYTES, keyedBatches, withTopic } from "./topics.ts";
import type { Server } from "./wire/server.ts";
import { walrus } from "./wire/servers.ts";
import { findTools, runProgram } from "./wire/tools.ts";

const { positionals: [what = "size"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "7" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const MB = 1e6;
const MIB = 1024 * 1024;
const { key: KEY_BYTES, value: VALUE_BYTES } = KEYED_BYTES;
const MESSAGES = 10_000_000;
const KEYS = 100_000;
const SMALL_SEGMENTS = { "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01" };
/** The log cleaner checks for work every ten seconds. */
const QUIET_MS = 11_000;
const POLL_MS = 50;

/** Waits for compaction, and returns the elapsed seconds. */
async function untilCompacted(server: Server): Promise<number> {
  const startMs = performance.now();
  let busyMs = startMs;
  for (; performance.now() - busyMs < QUIET_MS; await pause(POLL_MS)) {
    if ((await compactionOf(server)).isRunning) busyMs = performance.now();
  }
  return (busyMs - startMs) / 1000;
}

async function storedBytes({ ports: [port] }: Server, topic: string): Promise<number> {
  const { segments }: TopicState = JSON.parse(await requestOnce(port!, `STATE ${topic}`));
  return Object.values(segments!).reduce((sum, { bytes }) => sum + bytes!, 0);
}

/** Times a complete kcat run. Its default settings would add stalls of up to a second. */
async function readSeconds({ ports: [port] }: Server, topic: string): Promise<number> {
  const args = ["-C", "-q", "-e", "-b", `127.0.0.1:${port}`, "-t", topic, "-p", "0", "-f", ""];
  const startMs = performance.now();
  await runProgram("kcat", [
    ...args,
    "-X",
    "fetch.wait.max.ms=1",
    "-X",
    "queued.min.messages=10000000",
  ]);
  return (performance.now() - startMs) / 1000;
}

/** Calls `work` with a new node. */
async function withNode(work: (server: Server, folder: string) => Promise<void>): Promise<void> {
  await Deno.mkdir(values.dir, { recursive: true });
  const folder = await Deno.realPath(await Deno.makeTempDir({ dir: values.dir }));
  const { tools } = await findTools(new Set());
  const server = await walrus().start({ folder, tools });
  await work(server, folder).finally(() => server.stop());
}

function size(own: Record<string, string>): Promise<void> {
  const settings = { ...own, "cleanup.policy": "compact" };
  return withNode((server, folder) =>
    withTopic(server, { partitions: 1, settings }, async (table) => {
      await fill(server, table, keyedBatches(MESSAGES, anyOf(KEYS)));
      show("seconds after the last write", [await untilCompacted(server)]);
      const bytes = await storedBytes(server, table);
      show("left, MB", [bytes / MB]);
      show("compacted size ÷ size of the latest keys and values", [
        bytes / KEYS / (KEY_BYTES + VALUE_BYTES),
      ]);
      show("data directory, MB", [parseInt(await runProgram("du", ["-sB1", folder])) / MB]);
      await withTopic(server, { partitions: 1, settings: own }, async (whole) => {
        await fill(server, whole, keyedBatches(MESSAGES, anyOf(KEYS)));
        const samples: Samples = new Map([["before", []], ["after", []]]);
        for (let round = 0; round < Number(values.rounds); round++) {
          samples.get("before")!.push(await readSeconds(server, whole));
          samples.get("after")!.push(await readSeconds(server, table));
        }
        for (const [when, all] of samples) show(`seconds to read ${when}`, all);
        showRatio(samples, ["before", "after"]);
      });
    })
  );
}

function keys(): Promise<void> {
  const map = new KeyMap(1), key = new Uint8Array(KEY_BYTES), view = new DataView(key.buffer);
  for (const mib of [128, 256]) {
    for (; map.usedBytes < mib * MIB; map.set(key, 0, KEY_BYTES, 0)) view.setUint32(0, map.size);
    show(`keys in ${mib} MiB`, [map.size]);
  }
  return withNode((server) =>
    withTopic(server, { partitions: 1, settings: BACKLOG }, async (topic) => {
      await fill(server, topic, keyedBatches(MESSAGES, (index) => index));
      show("memory before compaction, MiB", [residentBytesOf(server.pids[0]!) / MIB]);
      await startCompaction(server, topic);
      while ((await compactionOf(server)).runs === 0) await pause(POLL_MS);
      show("peak memory in the first run, MiB", [peakBytesOf(server.pids[0]!) / MIB]);
    })
  );
}

const comparisons = { size: () => size(SMALL_SEGMENTS), defaults: () => size({}), keys };
const comparison = new Map(Object.entries(comparisons)).get(what);
if (comparison === undefined) {
  throw new Error(`Invalid mode ${what}: expected size, defaults or keys.`);
}
await comparison();
