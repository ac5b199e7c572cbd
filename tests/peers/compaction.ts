/**
 * `deno run -A tests/peers/compaction.ts size|defaults|load|keys [--seconds N] [--rounds N]`: what compaction gives and costs, on
 * one node. Messages have a key of 16 bytes and a value of 100, and come in batches of 16 KiB, as from Java's producer.
 *
 * | | measures |
 * | - | ------ |
 * | `size` | ten million messages with 100,000 keys: what is left, and how long kcat reads it. Segments have 1 MiB |
 * | `defaults` | the same with the default settings |
 * | `load` | `PUT` and Produce while another topic is compacted, and while none is |
 * | `keys` | how many keys fit into memory, and what a node takes for a topic with more |
 *
 * @module
 */

import { parseArgs } from "node:util";
import type { CompactionReport, TopicState } from "../../client/report_types.ts";
import { WalrusClient } from "../../client/mod.ts";
import { KeyMap } from "../../server/compaction/mod.ts";
import { BatchWriter } from "../../server/messages/mod.ts";
import { crc32cByTables as crc32c } from "../../storage/mod.ts";
import { askOnce, connectKafka, pause } from "../cluster/mod.ts";
import { peakBytesOf, residentBytesOf } from "../process_usage.ts";
import {
  compare,
  inTurn,
  type Keep,
  type Samples,
  show,
  showRatio,
  withTopic,
} from "./comparison.ts";
import { KafkaDialect } from "./wire/kafka_dialect.ts";
import { runLoad } from "./wire/load.ts";
import { processorUs, type Server } from "./wire/server.ts";
import { walrus } from "./wire/servers.ts";
import { findTools, runProgram } from "./wire/tools.ts";
import { WalrusDialect } from "./wire/walrus_dialect.ts";

const { positionals: [what = "size"], values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    /** The length of each load. */
    seconds: { type: "string", default: "1.5" },
    rounds: { type: "string", default: "7" },
    dir: { type: "string", default: ".cache/bench" },
  },
});
const MB = 1e6;
const MIB = 1024 * 1024;
const KEY_BYTES = 16;
const VALUE_BYTES = 100;
const BATCH_MESSAGES = 130;
const BATCHES_IN_FLIGHT = 64;
const MESSAGES = 10_000_000;
const KEYS = 100_000;
const SMALL_SEGMENTS = { "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0.01" };
const BACKLOG = { "segment.bytes": `${32 * MIB}`, "min.cleanable.dirty.ratio": "0.01" };
const LOAD_BYTES = 726;
const WARM_UP_SECONDS = 0.2;
/** A node looks for work every ten seconds. */
const QUIET_MS = 11_000;
const POLL_MS = 50;
/** With the last one, the node isn't busy. */
const LOADS = {
  "256x1": { connections: 256, group: 1 },
  "5,000/s": { connections: 64, group: 1, rate: 5000 },
};

const { tools } = await findTools(new Set(["load"]));
const setup = { dir: values.dir, rounds: Number(values.rounds), tools };

/** Yields batches with `count` messages. `keyOf` gives the number of each one's key. */
function* batchesOf(count: number, keyOf: (index: number) => number): Generator<Uint8Array> {
  const key = new Uint8Array(KEY_BYTES), view = new DataView(key.buffer);
  const value = crypto.getRandomValues(new Uint8Array(VALUE_BYTES));
  for (let first = 0; first < count; first += BATCH_MESSAGES) {
    const writer = new BatchWriter(BATCH_MESSAGES * 2 * VALUE_BYTES), timestampMs = Date.now();
    for (let offset = 0; offset < Math.min(BATCH_MESSAGES, count - first); offset++) {
      view.setUint32(KEY_BYTES - 4, keyOf(first + offset));
      writer.addFields({ offset, timestampMs }, [key, value]);
    }
    yield writer.finish({ leaderEpoch: -1, crc32c });
  }
}

function anyOf(keys: number): () => number {
  return () => Math.floor(Math.random() * keys);
}

async function fill(
  { ports: [port] }: Server,
  name: string,
  batches: Iterable<Uint8Array>,
): Promise<void> {
  const kafka = await connectKafka(port!);
  const inFlight: Promise<void>[] = [];
  for (const records of batches) {
    const topicData = [{ name, partitionData: [{ index: 0, records }] }];
    const answer = kafka.ask("Produce", 9, { acks: -1, timeoutMs: 60_000, topicData });
    inFlight.push(answer.then(({ responses }) => {
      const { errorCode } = responses[0]!.partitionResponses[0]!;
      if (errorCode !== 0) throw new Error(`A batch was refused with the error ${errorCode}.`);
    }));
    if (inFlight.length === BATCHES_IN_FLIGHT) await inFlight.shift();
  }
  await Promise.all(inFlight);
  kafka.close();
}

async function reportOf({ ports: [port] }: Server): Promise<CompactionReport> {
  return JSON.parse(await askOnce(port!, "METRICS")).compaction;
}

/** Returns how long that took, seconds. */
async function untilCompacted(server: Server): Promise<number> {
  const startMs = performance.now();
  let busyMs = startMs;
  for (; performance.now() - busyMs < QUIET_MS; await pause(POLL_MS)) {
    if ((await reportOf(server)).running !== null) busyMs = performance.now();
  }
  return (busyMs - startMs) / 1000;
}

async function beginToCompact(server: Server, topic: string): Promise<void> {
  await using client = await WalrusClient.connect(`127.0.0.1:${server.ports[0]}`);
  await client.register(topic, { cleanupPolicy: "compact" });
  while ((await reportOf(server)).running !== topic) await pause(POLL_MS);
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
  const server = await walrus().start({ folder, tools });
  await work(server, folder).finally(() => server.stop());
}

function size(own: Record<string, string>): Promise<void> {
  const settings = { ...own, "cleanup.policy": "compact" };
  return withNode((server, folder) =>
    withTopic(server, { partitions: 1, settings }, async (table) => {
      await fill(server, table, batchesOf(MESSAGES, anyOf(KEYS)));
      show("seconds after the last write", [await untilCompacted(server)]);
      const bytes = await storedBytes(server, table);
      show("left, MB", [bytes / MB]);
      show("left ÷ the newest keys and values", [bytes / KEYS / (KEY_BYTES + VALUE_BYTES)]);
      show("the node's folder, MB", [parseInt(await runProgram("du", ["-sB1", folder])) / MB]);
      await withTopic(server, { partitions: 1, settings: own }, async (whole) => {
        await fill(server, whole, batchesOf(MESSAGES, anyOf(KEYS)));
        const samples: Samples = new Map([["before", []], ["after", []]]);
        for (let round = 0; round < setup.rounds; round++) {
          samples.get("before")!.push(await readSeconds(server, whole));
          samples.get("after")!.push(await readSeconds(server, table));
        }
        for (const [when, all] of samples) show(`seconds to read ${when}`, all);
        showRatio(samples, ["before", "after"]);
      });
    })
  );
}

async function load(): Promise<void> {
  const seconds = Number(values.seconds);
  // Enough for all loads of a round. They mostly meet the first pass.
  const backlog = [...batchesOf(1_000_000 * seconds, anyOf(200_000 * seconds))];
  const dialects = { PUT: new WalrusDialect("put"), Produce: new KafkaDialect("produce") };
  const names = Object.keys(dialects).flatMap((by) =>
    Object.keys(LOADS).map((of) => `${by} ${of}`)
  );
  const measure = async (server: Server, state: string, keep: Keep) => {
    for (const [by, dialect] of Object.entries(dialects)) {
      for (const [of, plan] of Object.entries(LOADS)) {
        const [before, beforeUs] = [await reportOf(server), processorUs(server)];
        const times = { seconds, warmUpSeconds: WARM_UP_SECONDS };
        const whole = { ...plan, ...times, ports: server.ports, sizeBytes: LOAD_BYTES };
        const { answered, p99Ms, perSecond } = await runLoad(tools.load, dialect, whole);
        const after = await reportOf(server), name = `${by} ${of} ${state}`;
        if (state === "beside" && after.running === null) throw new Error("The run ended early.");
        keep(`${name}, messages/s`, perSecond);
        keep(`${name}, p99 ms`, p99Ms);
        keep(`${name}, node's µs a message`, (processorUs(server) - beforeUs) / answered);
        const readBytes = after.read_bytes - before.read_bytes;
        if (readBytes > 0) {
          keep(`${name}, compaction's MB/s`, readBytes / MB / (seconds + WARM_UP_SECONDS));
        }
      }
    }
  };
  const samples = await compare(setup, { Walrus: walrus() }, async (server, { keep, number }) => {
    for (const state of inTurn(["alone", "beside"], number)) {
      for (const dialect of Object.values(dialects)) await dialect.prepare(server.ports[0]!);
      await withTopic(server, { partitions: 1, settings: BACKLOG }, async (topic) => {
        await fill(server, topic, backlog);
        if (state === "beside") await beginToCompact(server, topic);
        await pause(1000); // the thread starts, and compiles its code
        await measure(server, state, keep);
      });
    }
  });
  for (const name of names) {
    for (const value of ["messages/s", "p99 ms"]) {
      showRatio(samples, [`Walrus: ${name} beside, ${value}`, `Walrus: ${name} alone, ${value}`]);
    }
  }
}

function keys(): Promise<void> {
  const map = new KeyMap(1), key = new Uint8Array(KEY_BYTES), view = new DataView(key.buffer);
  for (const mib of [128, 256]) {
    for (; map.usedBytes < mib * MIB; map.set(key, 0, KEY_BYTES, 0)) view.setUint32(0, map.size);
    show(`keys in ${mib} MiB`, [map.size]);
  }
  return withNode((server) =>
    withTopic(server, { partitions: 1, settings: BACKLOG }, async (topic) => {
      await fill(server, topic, batchesOf(MESSAGES, (index) => index));
      show("the node's memory before, MiB", [residentBytesOf(server.pids[0]!) / MIB]);
      await beginToCompact(server, topic);
      while ((await reportOf(server)).runs === 0) await pause(POLL_MS);
      show("its most memory in the first run, MiB", [peakBytesOf(server.pids[0]!) / MIB]);
    })
  );
}

const comparisons = { size: () => size(SMALL_SEGMENTS), defaults: () => size({}), load, keys };
const comparison = new Map(Object.entries(comparisons)).get(what);
if (comparison === undefined) throw new Error(`Choose size, defaults, load or keys, not ${what}.`);
await comparison();
