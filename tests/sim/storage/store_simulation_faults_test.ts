import { seedsFrom, withinTime } from "../../helpers/world/mod.ts";
import { runSeeds, type SimulationOptions } from "./mod.ts";

/** Simulates stores with these faults for some seconds. At least five stores per second are tried. */
async function tryStores(seconds: number, options: SimulationOptions): Promise<void> {
  const faults = Object.keys(options).join(", ");
  const budget = { what: `simulated stores (${faults})`, atLeast: 5 * seconds, seconds };
  await runSeeds(withinTime(seedsFrom(), budget), options);
}

Deno.test("LogStore keeps its promises when syncs fail and processes restart", async () => {
  await tryStores(4, { withFailingDisk: true });
});

Deno.test("LogStore keeps its promises on a disk that is full at times", async () => {
  await tryStores(4, { withFullDisk: true });
});

Deno.test("LogStore keeps its promises on a disk where any write may find no room", async () => {
  const options = { withFullDisk: true, withRefusedWrites: true };
  await tryStores(1, options);
});

Deno.test("LogStore keeps its promises when logs are cut, trimmed and deleted without room", async () => {
  const options = { withRefusedChanges: true, withRefusedWrites: true };
  await tryStores(1, { ...options, withFullDisk: true });
  await tryStores(1, { ...options, withFailingDisk: true });
});

Deno.test("LogStore keeps its promises on a disk that is full and fails", async () => {
  await tryStores(2, { withFullDisk: true, withFailingDisk: true });
});

Deno.test("LogStore keeps its promises when one of its two checkpoints is corrupt", async () => {
  const options = { withCorruptCheckpoint: true };
  await tryStores(1, options);
  await tryStores(2, { ...options, withFullDisk: true });
});

Deno.test("LogStore keeps its promises while it erases, and no file has what it has erased", async () => {
  await tryStores(3, { withErasure: true, withCorruptCheckpoint: true });
  await tryStores(1, { withErasure: true, withFailingDisk: true });
  await tryStores(1, { withErasure: true, withFullDisk: true, withRefusedChanges: true });
});

Deno.test("LogStore keeps its promises with seeds that failed before", async () => {
  // When a new epoch failed after it had taken over the journaled frames, they were released twice.
  for (const from of [1002213, 2002726]) {
    await runSeeds([from], { isPlain: true, withFullDisk: true });
  }
  // After a start on a full disk, erasure left the journal of the previous process.
  await runSeeds([12], { withErasure: true, withFullDisk: true, withRefusedChanges: true });
  // A refused frame hid records that were acknowledged after it.
  await runSeeds([100], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The power failed while an epoch began after refused writes. The journal had the link to an extent that was
  // taken for the new epoch's. The simulation wrongly took that for a quiet end.
  await runSeeds([34002059], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // Records were refused before their sync was done. The simulation took the sync for one of later records.
  await runSeeds([34008053], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The journal was torn before the disk was full, and still is. The simulation took it for whole.
  await runSeeds([10518860], { isPlain: true, withFullDisk: true });
  await runSeeds([10509825], { isPlain: true, withFullDisk: true, withFailingDisk: true });
  // An epoch that could not begin zeroed the frames that showed a torn place.
  await runSeeds([34016960], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // A cycle without appends was refused. The simulation took that for a quiet end.
  await runSeeds([70301297], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The journal continued in space that a log had freed in the same cycle. After the crash both owned it.
  await runSeeds([50436896], { isPlain: true, withFailingDisk: true });
  // A cut never ended. A trim never ended and blocked everything else.
  for (const from of [71000022, 72001096]) {
    await runSeeds([from], { isPlain: true, withFullDisk: true, withRefusedChanges: true });
  }
});
