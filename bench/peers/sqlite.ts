/**
 * `deno task benchmarks compare-sqlite [--seconds N] [--rounds N] [--dir D]`: compares the library
 * with SQLite, for a program that waits until each entry of 200 bytes is durable. The two take
 * turns, each in a new directory and after a warm-up. The results are the medians of the rounds,
 * and their ranges.
 *
 * SQLite uses a write-ahead log and `synchronous=FULL`. It runs in `python3`, which usually links
 * the system's SQLite. Deno's `node:sqlite` would be a weaker peer: it calls `fsync` instead of
 * `fdatasync`, so its commits also store the file's modification time.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { Walrus } from "../../storage/library/mod.ts";
import { runProgram } from "../../tests/processes.ts";
import { divide, measureInTurns, show } from "./comparison.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    seconds: { type: "string", default: "1" },
    rounds: { type: "string", default: "5" },
    dir: { type: "string", default: ".cache/bench" },
  },
});

const SQLITE_INSERTS = fileURLToPath(new URL("sqlite_inserts.py", import.meta.url));
const PAYLOAD = crypto.getRandomValues(new Uint8Array(200));

async function appendRate(walrus: Walrus): Promise<number> {
  const startMs = performance.now();
  const endMs = startMs + 1000 * Number(values.seconds);
  let count = 0;
  for (; performance.now() < endMs; count++) await walrus.appendForTopic("topic", PAYLOAD);
  return 1000 * count / (performance.now() - startMs);
}

async function measureWalrus(dataDir: string): Promise<number> {
  await using walrus = await Walrus.open({ dataDir });
  // The first run is the warm-up.
  await appendRate(walrus);
  return await appendRate(walrus);
}

async function measureSqlite(directory: string): Promise<number> {
  const args = [SQLITE_INSERTS, directory, values.seconds, `${PAYLOAD.length}`];
  return Number(await runProgram("python3", args));
}

async function inNewDirectory(measure: (directory: string) => Promise<number>): Promise<number> {
  await Deno.mkdir(values.dir, { recursive: true });
  const directory = await Deno.makeTempDir({ dir: values.dir });
  try {
    return await measure(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

const [appends, inserts] = await measureInTurns(
  [() => inNewDirectory(measureWalrus), () => inNewDirectory(measureSqlite)],
  Number(values.rounds),
);
show("Walrus, appends/s", appends!);
show("SQLite, inserts/s", inserts!);
show("Walrus ÷ SQLite", divide(appends, inserts)!);
