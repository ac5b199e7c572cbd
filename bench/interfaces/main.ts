/**
 * `deno task benchmarks interfaces [--only REGEX] [--seed TEXT] [--rounds 3] [--record]`: times
 * each feature through each interface that offers it, on one node. It needs Linux.
 *
 * A row runs at a large size and at a tenth of that, with messages of 200 bytes and of 100 KB, and
 * checks its result. The size grows until the feature's fastest way takes a second, so that neither
 * the clock nor a program's start matters. The ways take turns, and a row shows its median. The
 * worst ratios come first. `--only` matches `FEATURE, SHAPE`. The seed is random by default.
 * `--record` measures only the rows of the performance page, and writes them there.
 *
 * @module
 */

// deno-lint-ignore-file no-console

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { WalrusClient } from "../../client/mod.ts";
import { avroRecord, TestRegistry } from "../../tests/helpers/test_registry.ts";
import { inTurn, rounded } from "../peers/comparison.ts";
import { table } from "../peers/report.ts";
import { walrus } from "../peers/wire/servers.ts";
import { findTools } from "../peers/wire/tools.ts";
import { describeBuild, publishTables } from "../published.ts";
import { FEATURES, SCHEMA } from "./features.ts";
import { type Job, type Shape, valuesOf, type Way } from "./job.ts";

const GROWTH = 10;
const MS_PER_TICK = 10;
const RUN_MS_MIN = 1000;
/** Bounds of the size that a run grows to. */
const SCALE_MAX = 5;
const INPUT_BYTES_MAX = 500e6;

/** The interfaces that the performance page shows, by feature and shape. */
const PUBLISHED: Readonly<Record<string, readonly string[]>> = {
  "produce, small": ["client", "CLI", "HTTP"],
  "produce, large": ["client"],
  "consume, small": ["client", "CLI"],
  "consume, large": ["client"],
  "queue, small": ["client"],
  "queue, large": ["client"],
  "transaction, small": ["client"],
};

interface Run {
  readonly wallMs: number;
  readonly serverMs: number;
  /** The CPU time of this process and its ended children. */
  readonly clientMs: number;
  readonly peakMiB: number;
}

const { values: flags } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    record: { type: "boolean" },
    rounds: { type: "string", default: "3" },
    seed: { type: "string", default: crypto.randomUUID().slice(0, 8) },
  },
});
await using outer = new AsyncDisposableStack();
const folder = await Deno.makeTempDir();
outer.defer(() => Deno.remove(folder, { recursive: true }));
const registry = outer.use(new TestRegistry());
// A trace of the garbage collector would mix with the output of the schema sandbox.
const environment = { WALRUS_SCHEMA_REGISTRY: registry.url, DENO_V8_FLAGS: "--no-trace-gc" };
const server = await walrus({ environment }).start({
  folder: await Deno.makeTempDir({ dir: folder }),
  tools: (await findTools(new Set())).tools,
});
outer.defer(() => server.stop());
const address = `127.0.0.1:${server.ports[0]}`;
const client = outer.use(await WalrusClient.connect(address, { timeoutMs: 120_000 }));

function cpuMsOf(pid: number | "self"): number {
  const fields = Deno.readTextFileSync(`/proc/${pid}/stat`).split(") ")[1]!.split(" ");
  return MS_PER_TICK * fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0);
}

async function measure(way: Way, input: Pick<Job, "file" | "values">): Promise<Run> {
  await using stack = new AsyncDisposableStack();
  const topic = crypto.randomUUID();
  const path = await Deno.makeTempDir({ dir: folder });
  stack.defer(() => Deno.remove(path, { recursive: true }));
  stack.defer(() => client.createTopic(topic).then(() => client.deleteTopic(topic)));
  registry.add(`${topic}-value`, avroRecord("Event", SCHEMA));
  let pid = server.pids[0]!;
  const watch = (other: number) => pid = other;
  const work = await way({ ...input, address, client, path, stack, topic, watch });
  // This resets the peak of the resident memory.
  Deno.writeTextFileSync(`/proc/${pid}/clear_refs`, "5");
  const [wallMs, serverMs, clientMs] = [performance.now(), cpuMsOf(pid), cpuMsOf("self")];
  const result = await work();
  const run = {
    wallMs: performance.now() - wallMs,
    serverMs: cpuMsOf(pid) - serverMs,
    clientMs: cpuMsOf("self") - clientMs,
    peakMiB: Number(/VmHWM:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) / 1024,
  };
  assert.equal(typeof result === "number" ? result : await result(), input.values.length);
  return run;
}

/** Returns the median run of each way. */
async function measureAll(
  ways: readonly Way[],
  values: readonly string[],
  rounds = Number(flags.rounds),
): Promise<Run[]> {
  const file = `${folder}/input`;
  await Deno.writeTextFile(file, `${values.join("\n")}\n`);
  const runs = new Map(ways.map((way) => [way, [] as Run[]]));
  for (let round = 0; round < rounds; round++) {
    for (const way of inTurn(ways, round)) {
      runs.get(way)!.push(await measure(way, { file, values }));
    }
  }
  return ways.map((way) => runs.get(way)!.sort((a, b) => a.wallMs - b.wallMs)[rounds >> 1]!);
}

/** Warms the ways up, and returns the messages for their large runs. */
async function calibrate(ways: readonly Way[], shape: Shape, count: number): Promise<string[]> {
  const values = valuesOf(flags.seed, shape, GROWTH * count);
  const fastestMs = Math.min(...(await measureAll(ways, values, 1)).map(({ wallMs }) => wallMs));
  const inputBytes = values.length * values[0]!.length;
  const scale = Math.min(RUN_MS_MIN / fastestMs, SCALE_MAX, INPUT_BYTES_MAX / inputBytes);
  return scale <= 1 ? values : valuesOf(flags.seed, shape, GROWTH * Math.ceil(scale * count));
}

const rows: { ratio: number; cells: string[] }[] = [];
for (const [feature, { counts, ways }] of Object.entries(FEATURES)) {
  for (const [shape, count] of Object.entries(counts) as [Shape, number][]) {
    const name = `${feature}, ${shape}`;
    if (flags.record ? !(name in PUBLISHED) : !name.match(flags.only)) continue;
    const values = await calibrate(Object.values(ways), shape, count);
    const large = await measureAll(Object.values(ways), values);
    const usual = await measureAll(Object.values(ways), values.slice(0, values.length / GROWTH));
    const vias = Object.keys(ways);
    const fastest = large.indexOf(large.toSorted((a, b) => a.wallMs - b.wallMs)[0]!);
    const peer = vias[0]!.startsWith("kcat") ? 0 : fastest;
    for (const [index, { clientMs, peakMiB, serverMs, wallMs }] of large.entries()) {
      if (vias[index]!.startsWith("kcat")) continue;
      if (flags.record && !PUBLISHED[name]!.includes(vias[index]!)) continue;
      const ratio = large[peer]!.wallMs / wallMs;
      const growth = (serverMs + clientMs) / (usual[index]!.serverMs + usual[index]!.clientMs);
      const perMessage = [serverMs, clientMs].map((ms) => 1000 * ms / values.length);
      const numbers = [1000 * values.length / wallMs, ...perMessage, peakMiB, growth].map(rounded);
      const against = index === peer ? "" : `${ratio.toFixed(2)} × ${vias[peer]}`;
      const cells = [name, vias[index]!, against, ...numbers];
      console.error(cells.join(" | "));
      rows.push({ ratio, cells });
    }
  }
}
const text = table([
  ["Feature", "Interface", "Rate", "Per second", "Node, µs", "Client, µs", "Node, MiB", "Growth"],
  ...rows.sort((a, b) => a.ratio - b.ratio).map(({ cells }) => cells),
]);
const conditions = `${await describeBuild()}, seed ${flags.seed}, median of ${flags.rounds}`;
console.log(`${text}\n\n${conditions}`);
if (flags.record) publishTables("interfaces", { tables: [text], conditions });
