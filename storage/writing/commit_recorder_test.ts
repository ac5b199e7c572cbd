import assert from "node:assert/strict";
import { fake } from "../../tests/helpers/fake.ts";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { DIRECT_BLOCK_BYTES, type Disk, sleep } from "../../world/mod.ts";
import { decodeCommitRecord } from "../layout/mod.ts";
import { crc32cByTables } from "../mod.ts";
import { type CommitDurability, CommitRecorder } from "./commit_recorder.ts";

/** A step: a commit, a new journal epoch, or a wait in milliseconds. */
type Step = CommitDurability | "epoch" | number;

/** Runs the steps on a started epoch. Returns how each record was written. A write takes 1 ms. */
async function recordsOf(steps: Step[]): Promise<string[]> {
  const clock = new SimClock();
  const key = { crc: crc32cByTables, salt: 1 };
  const records: string[] = [];
  const disk = fake<Disk>({
    open: (name) => Promise.resolve({ name, sizeBytes: DIRECT_BLOCK_BYTES }),
    writeCached: ({ buffer }) => {
      records.push(decodeCommitRecord(buffer, key)!.mayLag ? "mayLag" : "last");
      return sleep(clock, 1);
    },
    commit: () => {
      records.push(`synced ${records.pop()}`);
      return Promise.resolve();
    },
  });
  const epoch = { number: 0, nextGeneration: 1 };
  const checkpointWriter = { sequence: 0 };
  const recorder = new CommitRecorder(
    { clock, disk, epoch, key },
    {
      journal: { extentsSyncedPosition: 0, laidOut: { position: 0, offset: 0, payload: 0 } },
      lastCommitFile: null,
      checkpointWriter,
      requestCycle: () => {},
    },
  );
  const run = async (step: Step) => {
    if (typeof step === "number") {
      await sleep(clock, step);
      if (recorder.isSyncDue) await recorder.write("written");
    } else if (step === "epoch") {
      epoch.number++;
      await recorder.prepareEpoch();
      checkpointWriter.sequence++;
      await recorder.startEpoch();
      records.length -= 2;
    } else await recorder.write(step);
  };
  for (const step of ["epoch" as const, ...steps]) await clock.settle(run(step));
  return records;
}

const BECOME_BUSY: Step[] = ["synced", "synced"];

Deno.test("CommitRecorder syncs four records for a burst of commits", async () => {
  assert.deepEqual(await recordsOf([...BECOME_BUSY, "synced", "synced", 500, 500, 500]), [
    "synced last",
    "synced mayLag",
    "mayLag",
    "mayLag",
    "synced mayLag",
    "synced last",
  ]);
});

Deno.test("CommitRecorder syncs each record of a store with few commits", async () => {
  const records = await recordsOf(["synced", 600, "synced", "written", "proven", 600]);
  assert.deepEqual(records, ["synced last", "synced last", "last", "synced last"]);
});

Deno.test("CommitRecorder stays busy if an interval ends during an unsynced record", async () => {
  const records = await recordsOf([...BECOME_BUSY, 498.5, "synced", 1]);
  assert.deepEqual(records.slice(2), ["mayLag", "synced mayLag"]);
});

Deno.test("CommitRecorder announces the lag again in a new journal epoch", async () => {
  for (const steps of [BECOME_BUSY, [...BECOME_BUSY, "synced" as const]]) {
    const records = await recordsOf([...steps, "epoch", "synced", "synced"]);
    assert.deepEqual(records.slice(-2), ["synced mayLag", "mayLag"]);
  }
});
