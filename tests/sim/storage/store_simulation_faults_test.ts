import { testSeeds } from "../../helpers/world/mod.ts";
import { runSeeds, type SimulationOptions } from "./mod.ts";

async function tryStores(count: number, options: SimulationOptions): Promise<void> {
  await runSeeds(testSeeds(count), options);
}

Deno.test("LogStore upholds its guarantees when syncs fail and processes restart", async () => {
  await tryStores(60, { withFailingDisk: true });
});

Deno.test("LogStore upholds its guarantees on a disk that is sometimes full", async () => {
  await tryStores(60, { withFullDisk: true });
});

Deno.test("LogStore upholds its guarantees when any write may run out of space", async () => {
  const options = { withFullDisk: true, withRefusedWrites: true };
  await tryStores(15, options);
});

Deno.test("LogStore upholds its guarantees when logs are truncated, trimmed and deleted on a full disk", async () => {
  const options = { withRefusedChanges: true, withRefusedWrites: true };
  await tryStores(15, { ...options, withFullDisk: true });
  await tryStores(15, { ...options, withFailingDisk: true });
});

Deno.test("LogStore upholds its guarantees on a full disk with the library's reserve", async () => {
  await tryStores(60, { withFullDisk: true, withRefusedChanges: true, withReserve: true });
});

Deno.test("LogStore upholds its guarantees on a full and failing disk", async () => {
  await tryStores(30, { withFullDisk: true, withFailingDisk: true });
});

Deno.test("LogStore upholds its guarantees when one of its two checkpoints is corrupt", async () => {
  const options = { withCorruptCheckpoint: true };
  await tryStores(15, options);
  await tryStores(30, { ...options, withFullDisk: true });
});

Deno.test("LogStore upholds its guarantees during erasure, and no file contains erased records", async () => {
  await tryStores(45, { withErasure: true, withCorruptCheckpoint: true });
  await tryStores(15, { withErasure: true, withFailingDisk: true });
  await tryStores(15, { withErasure: true, withFullDisk: true, withRefusedChanges: true });
});

Deno.test("LogStore upholds its guarantees with the regression seeds", async () => {
  // When a new epoch failed after it had taken over the journaled frames, they were released twice.
  for (const from of [1002213, 2002726]) {
    await runSeeds([from], { isPlain: true, withFullDisk: true });
  }
  // After a start on a full disk, erasure skipped the journal of the previous process.
  await runSeeds([12], { withErasure: true, withFullDisk: true, withRefusedChanges: true });
  // A rejected frame hid records that were acknowledged after it.
  await runSeeds([100], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The power failed while an epoch started after rejected writes. The journal linked to an extent
  // that was mistaken for the new epoch's. The simulation wrongly assumed that no write was in
  // flight.
  await runSeeds([34002059], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // Records were rejected before their sync completed. The simulation attributed the sync to later
  // records.
  await runSeeds([34008053], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The journal was torn before the disk filled up, and remained torn. The simulation assumed that
  // it was intact.
  await runSeeds([10518860], { isPlain: true, withFullDisk: true });
  await runSeeds([10509825], { isPlain: true, withFullDisk: true, withFailingDisk: true });
  // An epoch that failed to start zeroed the frames that revealed a torn write.
  await runSeeds([34016960], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // A commit cycle without appends was rejected. The simulation wrongly assumed that no write was
  // in flight.
  await runSeeds([70301297], { isPlain: true, withFullDisk: true, withRefusedWrites: true });
  // The journal continued in space that a log had freed in the same cycle. After the crash both
  // owned it.
  await runSeeds([50436896], { isPlain: true, withFailingDisk: true });
  // Checkpoints without a journal had the epoch of the next journal. The store didn't open again.
  await runSeeds([93], { withFullDisk: true, withRefusedWrites: true, withRefusedChanges: true });
  // A checkpoint stored the size of an extent that a rejected cycle had cut, and then restored.
  await runSeeds([7101019], { withFullDisk: true, withReserve: true });
  // The simulation noticed a rejection too late, and created a log in a failed store.
  const withReserve = true;
  await runSeeds([7101605], {
    withFullDisk: true,
    withReserve,
    withErasure: true,
    withSeals: true,
  });
  await runSeeds([7100513], { withFailingDisk: true, withReserve });
  // A truncation never completed. A trim never completed, and blocked all other operations.
  for (const from of [71000022, 72001096]) {
    await runSeeds([from], { isPlain: true, withFullDisk: true, withRefusedChanges: true });
  }
});
