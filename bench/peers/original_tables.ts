/**
 * `deno task benchmarks compare-original [--seconds N] [--rounds N] [--dir D] [--other VERSION]
 * [--record]`: repeats the two tables of the original Walrus's README, with our library beside its
 * engine and RocksDB's WAL.
 *
 * Ten writers append entries of 500 to 1,024 bytes, each to its own topic and one at a time. Our
 * library also runs with one writer, as in a plain loop, and with 4,000, as in a server.
 *
 * `--seconds` is a whole number. `--other` adds rows for the library of a commit or source
 * directory, and for our plain-files backend. `--record` writes the tables to the performance page
 * and the README,
 * without those rows.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { runProgram } from "../../tests/processes.ts";
import { print } from "../../world/real/mod.ts";
import { describeBuild, publishTables } from "../published.ts";
import { divide, rounded, summary } from "./comparison.ts";
import type { LibraryTurn } from "./library_appends.ts";
import { buildPeer, runPeer } from "./mod.ts";
import { table } from "./report.ts";
import { median } from "./wire/median.ts";
import { findSource } from "./wire/tools.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "5" },
    dir: { type: "string", default: ".cache/bench" },
    other: { type: "string" },
    record: { type: "boolean", default: false },
  },
});

type Sync = LibraryTurn["sync"];

/** A row of both tables. */
interface Engine {
  /** What a peer reports, once it has run. */
  version?: string;
  readonly name: string;
  readonly writers: number;
  /** The appends per second that the original's README reports. */
  readonly inReadme?: Record<Sync, string>;
  /** The appends per second of each round. */
  readonly rates: Record<Sync, number[]>;
  measure(sync: Sync): Promise<number>;
}

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const LIBRARY_APPENDS = fileURLToPath(new URL("library_appends.ts", import.meta.url));
const SYNCS = ["none", "each"] as const;
const TITLES = { none: "Without fsync", each: "With an fsync for each append" };
const PEER_WRITERS = 10;
const LIBRARY_WRITERS = [1, PEER_WRITERS, 4000];
/** A turn ends after a million entries, about 750 MB, or after `--seconds`. */
const WORK = { count: 1_000_000, secondsMax: Number(values.seconds), directory: values.dir };

function library(name: string, options: Pick<LibraryTurn, "source" | "disableUring">) {
  return (writers: number): Engine => ({
    name,
    writers,
    rates: { none: [], each: [] },
    async measure(sync) {
      const turn: LibraryTurn = { ...WORK, ...options, sync, writers };
      const args = ["run", "-A", "--no-config", LIBRARY_APPENDS, JSON.stringify(turn)];
      return Number(await runProgram(Deno.execPath(), args));
    },
  });
}

async function peer(
  id: "walrus-rust" | "rocksdb",
  row: Pick<Engine, "name" | "inReadme">,
): Promise<Engine> {
  const built = await buildPeer(id);
  if (!built.ok) {
    print(`Failed to build ${id}: ${built.reason}`);
    Deno.exit(1);
  }
  return {
    ...row,
    writers: PEER_WRITERS,
    rates: { none: [], each: [] },
    async measure(this: Engine, sync: Sync) {
      const result = await runPeer(built, { ...WORK, threads: PEER_WRITERS, sync });
      this.version = `${id} ${result.version}`;
      return result.entries / result.seconds;
    },
  };
}

/** Formats one table. Each ratio compares two rows with the same number of writers, by round. */
function tableOf(engines: readonly Engine[], sync: Sync): string {
  return table([
    [TITLES[sync], "Appends/s here", "Walrus ÷ this row", "In the original's README"],
    ...engines.map((engine) => {
      const { inReadme, name, rates, writers } = engine;
      const own = ours.find((row) => row.writers === writers)!;
      return [
        `${name}, ${rounded(writers)} ${writers === 1 ? "writer" : "writers"}`,
        summary(rates[sync]),
        own === engine ? "" : summary(divide(own.rates[sync], rates[sync])!),
        inReadme?.[sync] ?? "",
      ];
    }),
  ]);
}

/** Formats the README's table: the medians with ten writers, and our single writer. */
function headlineOf(engines: readonly Engine[]): string {
  const peers = engines.filter((engine) => !ours.includes(engine));
  const rowOf = (sync: Sync, own: Engine) => [
    `${TITLES[sync]}, ${own.writers === 1 ? "our 1 writer" : `${own.writers} writers`}`,
    `${rounded(median(own.rates[sync]))}/s`,
    ...peers.map(({ rates }) => {
      const ratio = Number(median(divide(own.rates[sync], rates[sync])!).toPrecision(2));
      return `${rounded(median(rates[sync]))}/s (${ratio}×)`;
    }),
  ];
  const [one, ten] = ours;
  return table([
    ["Appends", "Walrus", ...peers.map(({ name }) => name)],
    rowOf("none", ten!),
    rowOf("none", one!),
    rowOf("each", ten!),
  ]);
}

await Deno.mkdir(values.dir, { recursive: true });
const ours = LIBRARY_WRITERS.map(library("Walrus", { source: ROOT, disableUring: false }));
const recorded = [
  ...ours,
  await peer("walrus-rust", {
    name: "The original",
    inReadme: { none: "1,205,762", each: "4,980" },
  }),
  await peer("rocksdb", { name: "RocksDB's WAL", inReadme: { none: "432,821", each: "5,222" } }),
];
const engines = [...recorded];
if (values.other !== undefined) {
  const source = await findSource(values.other);
  engines.push(
    ...LIBRARY_WRITERS.map(library("Other version", { source, disableUring: false })),
    ...[1, PEER_WRITERS].map(library("Plain files", { source: ROOT, disableUring: true })),
  );
}
const build = values.record ? await describeBuild() : "";
for (const sync of SYNCS) {
  // Each round starts with another engine, because a turn may pay for the files that the previous
  // one deleted.
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const turn of engines.keys()) {
      const engine = engines[(round + turn) % engines.length]!;
      engine.rates[sync].push(await engine.measure(sync));
    }
  }
  print(`${tableOf(engines, sync)}\n`);
}
if (values.record) {
  const timing = `${values.rounds} rounds of up to ${values.seconds} s`;
  const conditions = [...recorded.flatMap(({ version }) => version ?? []), build, timing].join(
    ", ",
  );
  publishTables("compare-original", {
    tables: SYNCS.map((sync) => tableOf(recorded, sync)),
    headline: headlineOf(recorded),
    conditions,
  });
}
