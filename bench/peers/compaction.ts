/**
 * `deno task benchmarks compaction size|defaults|keys [--rounds N]`: what compaction gives, on
 * one node. Messages have a key of 16 bytes and a value of 100, and come in batches of 16 KiB, as from Java's producer.
 *
 * | | measures |
 * | - | ------ |
 * | `size` | ten million messages with 100,000 keys: what is left, and how long kcat reads it. Segments have 1 MiB |
 * | `defaults` | the same with the default settings |
 * | `keys` | how many keys fit into memory, and what a node takes for a topic with more |
 *
 * @module
 */

import { parseArgs } from "node:util";
import type { TopicState } from "../../client/wire/report_types.ts";
import { KeyMap } from "../../server/features/compaction/mod.ts";
import { askOnce, pause } from "../../tests/cluster/mod.ts";
import { peakBytesOf, residentBytesOf } from "../../tests/process_usage.ts";
import { type Samples, show, showRatio } from "./comparison.ts";
import { BACKLOG, beginToCompact, compactionOf } from "./rows/compaction.ts";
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
/** A node looks for work every ten seconds. */
const QUIET_MS = 11_000;
const POLL_MS = 50;

/** Returns how long that took, seconds. */
async function untilCompacted(server: Server): Promise<number> {
  const startMs = performance.now();
  let busyMs = startMs;
  for (; performance.now() - busyMs < QUIET_MS; await pause(POLL_MS)) {
    if ((await compactionOf(server)).isRunning) busyMs = performance.now();
  }
  return (busyMs - startMs) / 1000;
}

async function storedBytes({ ports: [port] }: Server, topic: string): Promise<number> {
  const { segments }: TopicState = JSON.parse(await askOnce(port!, `STATE ${topic}`));
  return Object.values(segments!).reduce((sum, { bytes }) => sum + bytes!, 0);
}

/** From the start of kcat to its end. Its default settings would make it pause for up to a second. */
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
      show("left ÷ the newest keys and values", [bytes / KEYS / (KEY_BYTES + VALUE_BYTES)]);
      show("the node's folder, MB", [parseInt(await runProgram("du", ["-sB1", folder])) / MB]);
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
      show("the node's memory before, MiB", [residentBytesOf(server.pids[0]!) / MIB]);
      await beginToCompact(server, topic);
      while ((await compactionOf(server)).runs === 0) await pause(POLL_MS);
      show("its most memory in the first run, MiB", [peakBytesOf(server.pids[0]!) / MIB]);
    })
  );
}

const comparisons = { size: () => size(SMALL_SEGMENTS), defaults: () => size({}), keys };
const comparison = new Map(Object.entries(comparisons)).get(what);
if (comparison === undefined) throw new Error(`Choose size, defaults or keys, not ${what}.`);
await comparison();
