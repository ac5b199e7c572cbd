/** Loops of awaited calls must let timers fire. The tests count calls, and measure no time. */

import assert from "node:assert/strict";
import { withMethods } from "../../tests/helpers/storage/mod.ts";
import { inFolder } from "../../tests/helpers/world/mod.ts";
import { type Disk, silentLogger, TURN_MS } from "../../world/mod.ts";
import { RealClock, RealRandom } from "../../world/real/mod.ts";
import { openDisk } from "../disk/mod.ts";
import { Walrus } from "./walrus.ts";

/** Each step takes at least a turn's time, so a timer is overdue after a few of them. */
const STEPS = 40;
const STEPS_PER_TIMER_MAX = 6;

/** Runs the steps, and returns the most that passed without a timer. */
async function longestRunOf(step: (index: number) => Promise<unknown>): Promise<number> {
  let run = 0;
  let longest = 0;
  const timer = setInterval(() => run = 0, 1);
  for (let index = 0; index < STEPS; index++) {
    await step(index);
    const endMs = performance.now() + TURN_MS;
    while (performance.now() < endMs);
    run++;
    longest = Math.max(longest, run);
  }
  clearInterval(timer);
  return longest;
}

for (const disableUring of [false, true]) {
  const backend = disableUring ? "plain files" : "the default backend";

  Deno.test(`Timers fire during a loop of appends, reads or commits on ${backend}`, () =>
    inFolder(async (dataDir) => {
      await using log = await Walrus.open({ dataDir, disableUring, fsync: "none" });
      const entries = log.entries("t");
      const steps: Record<string, (index: number) => Promise<unknown>> = {
        appendForTopic: () => log.appendForTopic("t", "x"),
        batchAppendForTopic: () => log.batchAppendForTopic("t", ["x", "y"]),
        readFrom: (index) => log.readFrom("t", index),
        entries: () => entries.next(),
        commit: (index) => log.commit("t", index),
        readNext: () => log.readNext("t", { checkpoint: true }),
        "readNext of an empty topic": () => log.readNext("empty", { checkpoint: true }),
      };
      for (const [name, step] of Object.entries(steps)) {
        const longest = await longestRunOf(step);
        assert(longest <= STEPS_PER_TIMER_MAX, `${longest} calls of ${name} without a timer`);
      }
    }));

  Deno.test(`The periodic fsync runs during a loop of appends on ${backend}`, () =>
    inFolder(async (directory) => {
      const disk = await openDisk({ directory, disableNativeIo: disableUring });
      let syncs = 0;
      const commit: Disk["commit"] = (writes, files) => {
        syncs += files.length;
        return disk.commit(writes, files);
      };
      const world = { clock: new RealClock(), random: new RealRandom(), logger: silentLogger };
      await using log = await Walrus.openIn(
        { ...world, disk: withMethods(disk, { commit }) },
        { fsync: { ms: 10 } },
      );
      await log.appendForTopic("t", "first");
      syncs = 0;
      await longestRunOf(() => log.appendForTopic("t", "x"));
      assert(syncs >= 3, `${syncs} syncs`);
    }));
}
