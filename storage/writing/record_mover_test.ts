import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import type { Disk } from "../../world/mod.ts";
import { batchOf, type Log, type LogStore } from "../mod.ts";
import type { LogState } from "./log_state.ts";
import { newDrive, open, payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** A checkpoint is due after a few records, and moves one or two logs per cycle. */
const LIMITS = {
  ...TINY_LIMITS,
  cycleMoveBytesMin: 256,
  cycleMoveBytesMax: 256,
  checkpointEveryJournalBytesMin: 2048,
  checkpointEveryJournalBytes: 2048,
};
/** Busy logs move constantly, each time to a new extent. */
const BUSY_LIMITS = {
  ...LIMITS,
  extentBytesMax: 4096,
  busyLogBytesMin: 256,
  cycleMoveBytesMax: 2048,
  checkpointEveryJournalBytesMin: 4096,
  checkpointEveryJournalBytes: 4096,
};
const NAMES = ["a", "b", "c", "d", "e"];
const ROUNDS = 12;
/** The calls that open the store never hang. */
const CALLS_BEFORE = 8;
/** Number of event loop turns within which all work that is not blocked completes. */
const TURNS = 60;

/**
 * Appends to all logs round-robin, then closes the store. `acknowledged` counts each log's records.
 */
async function appendAndClose(store: LogStore, acknowledged: Map<string, number>): Promise<void> {
  for (const name of NAMES) store.create(name);
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(NAMES.map(async (name) => {
      await store.get(name)!.append(batchOf(payloadOf(name, round)));
      acknowledged.set(name, round + 1);
    }));
  }
  await store.close();
}

function payloadOf(name: string, round: number): Uint8Array {
  return new TextEncoder().encode(`${name} ${round} `.padEnd(100 + round));
}

/** Wraps a disk so that the call with the given number never completes. All other calls proceed. */
function withHangingCall(disk: Disk, call: number, onHung: () => void): Disk {
  let calls = 0;
  const mayHang =
    <Args extends unknown[]>(run: (...args: Args) => Promise<void>) =>
    (...args: Args): Promise<void> => {
      if (calls++ !== call) return run(...args);
      onHung();
      return new Promise(() => {});
    };
  return withMethods(disk, {
    commit: mayHang((writes, syncs) => disk.commit(writes, syncs)),
    write: mayHang((writes) => disk.write(writes)),
    sync: mayHang((files) => disk.sync(files)),
    writeSmall: mayHang((name, bytes) => disk.writeSmall(name, bytes)),
  });
}

const CASES = (["lost", "kept", "subset"] as const).flatMap((mode) => [
  { mode, which: "records that move for a checkpoint", limits: LIMITS },
  { mode, which: "the records of busy logs", limits: BUSY_LIMITS },
]);
for (const { mode, which, limits } of CASES) {
  Deno.test(`LogStore retains ${which}, whichever call hangs before a crash (${mode})`, async () => {
    for (let call = CALLS_BEFORE, isOver = false; !isOver; call++) {
      const drive = newDrive();
      const acknowledged = new Map<string, number>();
      const { promise: hung, resolve: onHung } = Promise.withResolvers<void>();
      const wrap = (disk: Disk) => withHangingCall(disk, call, onHung);
      const store = await open(drive, { limits, wrap });
      const done = appendAndClose(store, acknowledged).then(() => isOver = true);
      await Promise.race([done, hung]);
      for (let turn = 0; turn < TURNS; turn++) await new Promise((next) => setImmediate(next));
      drive.crash(mode);
      const again = await open(drive, { limits });
      for (const [name, count] of acknowledged) {
        const found = await payloadsOf(again.get(name));
        assert(found.length >= count, `log ${name} has its records after call ${call} hung`);
        assert.deepEqual(found, Array.from(found, (_, round) => payloadOf(name, round)));
      }
      await again.close();
    }
  });
}

Deno.test("LogStore continues to move records while a checkpoint's sync hangs", async () => {
  const { promise: over, resolve: release } = Promise.withResolvers<void>();
  const wrap = (disk: Disk) =>
    withMethods(disk, { sync: (files) => over.then(() => disk.sync(files)) });
  // No log is ever busy, or has enough data for a separate write.
  const never = { busyLogBytesMin: Infinity, extentWriteBytesMin: Infinity };
  const limits = { ...LIMITS, ...never, cycleMoveBytesMax: 4096 };
  const store = await open(newDrive(), { limits, wrap });
  const logs = NAMES.map((name) => store.create(name) as Log & LogState);
  for (let round = 0; round < 50; round++) {
    await Promise.all(logs.map((log) => log.append(batchOf(new Uint8Array(100)))));
    const inMemory = logs.reduce((sum, log) => sum + log.journaledOnlyBytes, 0);
    assert(
      inMemory <= 2 * limits.checkpointEveryJournalBytes,
      `${inMemory} bytes in round ${round}`,
    );
  }
  release();
  await store.close();
});
