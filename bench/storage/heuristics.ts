/**
 * `deno task benchmarks heuristics [NAME…] [--seconds N] [--rounds N] [--dir D]`: measures what
 * each heuristic of the write path gains. A row runs one load on two stores in alternating turns.
 * One store has the default limits, and the other has limits that turn the heuristic off. The gain
 * is the first rate divided by the second: the median of the rounds, and their range.
 *
 * Each turn opens a new store, warms it up for `--seconds`, and then measures it for as long. Each
 * append is synced. A NAME selects the rows whose name contains it.
 *
 * @module
 */

import { setImmediate } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { StorageLimits } from "../../storage/layout/mod.ts";
import { print } from "../../world/real/mod.ts";
import { divide, measureInTurns, summary } from "../peers/comparison.ts";
import { table } from "../peers/report.ts";
import { Workbench } from "./mod.ts";

const { values, positionals } = parseArgs({
  args: Deno.args,
  allowPositionals: true,
  options: {
    seconds: { type: "string", default: "0.6" },
    rounds: { type: "string", default: "5" },
    dir: { type: "string", default: ".cache/bench" },
  },
});

/** The number of logs, the appends that each log has in flight, and the size of an append. */
type Load = readonly [logCount: number, inFlight: number, sizeBytes: number];
type Limits = Partial<StorageLimits>;

const ONE_BUSY_LOG: Load = [1, 5, 16_000];
const THREE_BUSY_LOGS: Load = [3, 5, 16_000];
const TWELVE_BUSY_LOGS: Load = [12, 5, 16_000];
const SMALL_APPENDS: Load = [1, 1, 2000];
const JOURNALED_APPENDS: Load = [12, 1, 200];

const ROWS: readonly { name: string; limits: Limits; loads: readonly Load[] }[] = [
  // Both sides are the same, so this row shows the noise.
  { name: "Nothing (control)", limits: {}, loads: [ONE_BUSY_LOG] },
  { name: "Single-log path", limits: { singleLogBytesMin: Infinity }, loads: [ONE_BUSY_LOG] },
  {
    name: "Commit delay",
    limits: { delayedCycleBytesMin: Infinity },
    loads: [ONE_BUSY_LOG, TWELVE_BUSY_LOGS],
  },
  { name: "Journal bypass", limits: { bypassLogBytesMin: Infinity }, loads: [TWELVE_BUSY_LOGS] },
  { name: "Prefilling", limits: { prefillBytesMax: 0 }, loads: [ONE_BUSY_LOG] },
  { name: "Zeroing ahead", limits: { zeroAheadBytes: 0 }, loads: [SMALL_APPENDS] },
  // In the last two rows, one way of writing zeroes also gets the commits of the other way.
  {
    name: "Both, over prefilling alone",
    limits: { zeroAheadBytes: 0, prefillCycleBytesMin: 1, prefillCommitMsMin: 0 },
    loads: [SMALL_APPENDS, JOURNALED_APPENDS],
  },
  {
    name: "Both, over zeroing ahead alone",
    limits: { prefillBytesMax: 0, zeroAheadBytes: 16 << 20 },
    loads: [ONE_BUSY_LOG, THREE_BUSY_LOGS],
  },
];

/**
 * Lets one append arrive per turn of the event loop, as requests from a network do. Otherwise all
 * acknowledged producers would append again before the next commit starts, and the commit delay
 * would have nothing to wait for.
 */
function oneArrivalPerTurn(): () => Promise<void> {
  let last = Promise.resolve();
  return () => {
    last = last.then(() => setImmediate());
    return last;
  };
}

/** Returns the appends per second of a new store. */
async function measureRate([logCount, inFlight, sizeBytes]: Load, limits: Limits): Promise<number> {
  const options = { directory: values.dir, seconds: Number(values.seconds), limits };
  const bench = await Workbench.open({ ...options, disableUring: false, gigabytes: 0 }, "each");
  try {
    const work = {
      logs: bench.logs(logCount),
      inFlight: logCount * inFlight,
      batches: bench.batches(1, sizeBytes),
      untilArrival: oneArrivalPerTurn(),
    };
    await bench.append("warm-up", work);
    const { entries, seconds } = await bench.append("measured", work);
    return entries / seconds;
  } finally {
    await bench.remove();
  }
}

const lines = [["Heuristic", "Logs × in flight × bytes", "Appends/s with", "without", "Gain"]];
for (const { name, limits, loads } of ROWS) {
  if (positionals.length > 0 && !positionals.some((part) => name.includes(part))) continue;
  for (const load of loads) {
    const [on, off] = await measureInTurns(
      [() => measureRate(load, {}), () => measureRate(load, limits)],
      Number(values.rounds),
    );
    lines.push([name, load.join(" × "), summary(on!), summary(off!), summary(divide(on, off)!)]);
  }
}
print(table(lines));
