/**
 * `deno task benchmarks library-topics [--megabytes N] [--rounds N] [--dir D] [VERSION…]`: the
 * library's rate, disk space and memory without fsync, for 1 to 100,000 topics.
 *
 * Ten writers append entries of 1,000 bytes to the topics in turn. Each VERSION is a commit or a
 * source directory, and takes turns with this version. Each turn is a new process. The table has
 * the medians.
 *
 * @module
 */

import { fileURLToPath, pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { statSync } from "node:fs";
import type * as Library from "../../storage/library/mod.ts";
import { runProgram } from "../../tests/processes.ts";
import { print } from "../../world/real/mod.ts";
import { median } from "../peers/wire/median.ts";
import { findSource } from "../peers/wire/tools.ts";

const TOPIC_COUNTS: readonly number[] = [1, 10, 1000, 100_000];
const COLUMNS: readonly string[] = [
  "appends/s",
  "peak disk MB",
  "closed disk MB",
  "peak RSS MB",
  "closed RSS MB",
];
const WRITERS = 10;
const ENTRY_BYTES = 1000;
const SAMPLE_MS = 20;

const { positionals, values } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    megabytes: { type: "string", default: "200" },
    rounds: { type: "string", default: "3" },
    dir: { type: "string", default: ".cache/bench" },
    /** Set in the process of a turn, whose only VERSION is a source directory. */
    topics: { type: "string" },
  },
});

/** Returns the values of {@link COLUMNS}. */
async function runTurn(source: string, topicCount: number): Promise<number[]> {
  const { Walrus }: typeof Library = await import(pathToFileURL(`${source}/mod.ts`).href);
  const dataDir = await Deno.makeTempDir({ dir: values.dir });
  const peak = { disk: 0, rss: 0 };
  const sample = (): typeof peak => {
    let disk = 0;
    for (const { name } of Deno.readDirSync(dataDir)) {
      disk += 512 * (statSync(`${dataDir}/${name}`, { throwIfNoEntry: false })?.blocks ?? 0) / 1e6;
    }
    const rss = Deno.memoryUsage().rss / 1e6;
    Object.assign(peak, { disk: Math.max(peak.disk, disk), rss: Math.max(peak.rss, rss) });
    return { disk, rss };
  };
  const timer = setInterval(sample, SAMPLE_MS);
  try {
    const walrus = await Walrus.open({ dataDir, fsync: "none" });
    const count = Number(values.megabytes) * 1e6 / ENTRY_BYTES;
    const payload = new Uint8Array(ENTRY_BYTES);
    const startMs = performance.now();
    let started = 0;
    await Promise.all(Array.from({ length: WRITERS }, async () => {
      while (started < count) await walrus.appendForTopic(`t${started++ % topicCount}`, payload);
    }));
    const rate = count / (performance.now() - startMs) * 1000;
    await walrus.close();
    const closed = sample();
    return [rate, peak.disk, closed.disk, peak.rss, closed.rss];
  } finally {
    clearInterval(timer);
    await Deno.remove(dataDir, { recursive: true });
  }
}

async function compare(): Promise<void> {
  await Deno.mkdir(values.dir, { recursive: true });
  const sources = new Map([["this version", fileURLToPath(new URL("../..", import.meta.url))]]);
  for (const version of positionals) sources.set(version, await findSource(version));
  const program = ["run", "-A", fileURLToPath(import.meta.url), `--dir=${values.dir}`];
  print(["topics", "version", ...COLUMNS].join("\t"));
  for (const topics of TOPIC_COUNTS) {
    const turns = new Map<string, number[][]>([...sources.keys()].map((name) => [name, []]));
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const [name, source] of sources) {
        const args = [...program, `--megabytes=${values.megabytes}`, `--topics=${topics}`, source];
        turns.get(name)!.push(JSON.parse(await runProgram(Deno.execPath(), args)));
      }
    }
    for (const [name, rows] of turns) {
      const medians = COLUMNS.map((_, at) => Math.round(median(rows.map((row) => row[at]!))));
      print([topics, name, ...medians].join("\t"));
    }
  }
}

if (values.topics === undefined) await compare();
else print(JSON.stringify(await runTurn(positionals[0]!, Number(values.topics))));
