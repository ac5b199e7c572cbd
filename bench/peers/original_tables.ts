/**
 * `deno task benchmarks compare-original [--seconds N] [--rounds N] [--dir D]`: repeats the two
 * tables of the original Walrus's README, with our library beside its engine and RocksDB's WAL.
 *
 * Ten writers append entries of 500 to 1,024 bytes, each to its own topic and one at a time. Our
 * writers share one thread, so a second row gives our library 4,000 of them, as in a server.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { Walrus } from "../../mod.ts";
import { print } from "../../world/real/mod.ts";
import { buildPeer, runPeer } from "./mod.ts";
import { median } from "./wire/median.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "5" },
    dir: { type: "string", default: ".cache/bench" },
  },
});

type Sync = "none" | "each";
/** Returns the appends per second of one turn. */
type Engine = (sync: Sync) => Promise<number>;

const WRITERS = 10;
/** A turn ends after this many entries, about 750 MB, or after `--seconds`. */
const ENTRIES_MAX = 1_000_000;
const TOPICS = Array.from({ length: WRITERS }, (_, index) => `topic-${index}`);
const PAYLOADS = Array.from(
  { length: 525 },
  (_, index) => crypto.getRandomValues(new Uint8Array(500 + index)),
);

function library(writers: number): Engine {
  return async (fsync) => {
    const dataDir = await Deno.makeTempDir({ dir: values.dir });
    try {
      await using walrus = await Walrus.open({ dataDir, fsync });
      const startMs = performance.now();
      let isOver = false;
      const timer = setTimeout(() => isOver = true, 1000 * Number(values.seconds));
      let entries = 0;
      await Promise.all(Array.from({ length: writers }, async (_, writer) => {
        while (!isOver && entries < ENTRIES_MAX) {
          const payload = PAYLOADS[entries++ % PAYLOADS.length]!;
          await walrus.appendForTopic(TOPICS[writer % WRITERS]!, payload);
        }
      }));
      clearTimeout(timer);
      return entries / (performance.now() - startMs) * 1000;
    } finally {
      await Deno.remove(dataDir, { recursive: true });
    }
  };
}

async function peer(name: "walrus-rust" | "rocksdb"): Promise<Engine> {
  const built = await buildPeer(name);
  if (!built.ok) throw new Error(`failed to build ${name}: ${built.reason}`);
  const work = { threads: WRITERS, count: ENTRIES_MAX, secondsMax: Number(values.seconds) };
  return async (sync) => {
    const { entries, seconds } = await runPeer(built, { ...work, sync, directory: values.dir });
    return entries / seconds;
  };
}

await Deno.mkdir(values.dir, { recursive: true });
const engines = Object.entries({
  "Walrus, 10 writers": library(WRITERS),
  "Walrus, 4,000 writers": library(4000),
  "The original, 10 writers": await peer("walrus-rust"),
  "RocksDB's WAL, 10 writers": await peer("rocksdb"),
});
const format = (rate: number) => Number(rate.toPrecision(3)).toLocaleString("en");
for (const sync of ["none", "each"] as const) {
  const rates = engines.map((): number[] => []);
  // Round 0 warms up. Each round starts with another engine, because a turn may pay for the files
  // that the previous one deleted.
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const turn of engines.keys()) {
      const index = (round + turn) % engines.length;
      const rate = await engines[index]![1](sync);
      if (round > 0) rates[index]!.push(rate);
    }
  }
  print(`Appends per second with fsync "${sync}": median (range)`);
  for (const [index, [name]] of engines.entries()) {
    const [all, width] = [rates[index]!, 28];
    const range = `${format(Math.min(...all))}–${format(Math.max(...all))}`;
    print(`  ${name.padEnd(width)}${format(median(all))} (${range})`);
  }
}
