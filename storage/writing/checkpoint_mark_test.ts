import assert from "node:assert/strict";
import { payloadsOf, withMethods } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import { SeededRandom, SimClock, SimDrive } from "../../tests/sim/world/mod.ts";
import { type Disk, sleep } from "../../world/mod.ts";
import { batchOf, DiskFullError, type Log, openLogStore } from "../mod.ts";

const KIB = 1024;
/** One data file. Only the first two appends make a checkpoint due, and it encodes slowly. */
const LIMITS = {
  ...TINY_LIMITS,
  fileBytesMin: 512 * KIB,
  fileBytesMax: 512 * KIB,
  extentBytesMax: 64 * KIB,
  batchBytesMax: 1024 * KIB,
  checkpointEveryBytes: 85 * KIB,
  checkpointEveryJournalBytesMin: Infinity,
  checkpointEveryJournalBytes: Infinity,
  checkpointLogsPerStep: 1,
};

function append(log: Log, kib: number): Promise<number> {
  return log.append(batchOf(new Uint8Array(kib * KIB).fill(1)));
}

Deno.test("A checkpoint keeps the end of an extent that a rejected cycle had cut off", async () => {
  const clock = new SimClock();
  const random = new SeededRandom(1);
  const drive = new SimDrive({ clock, random });
  const open = (disk: Disk) =>
    clock.settle(openLogStore({ disk, clock, random }, { limits: LIMITS }));
  const disk = drive.mount();
  const store = await open(withMethods(disk, {
    allocate: (...args) => sleep(clock, 1000).then(() => disk.allocate(...args)),
  }));
  for (let index = 0; index < 20; index++) store.create(`encoded first ${index}`);
  const [log, other] = [store.create("log"), store.create("other")];
  drive.capacityBytes = drive.usedBytes + 64 * KIB;

  // While the checkpoint is encoded, a cycle gives `log` a new extent, and waits for a new file.
  let rejections: Promise<unknown> | undefined;
  store.observeCheckpoints(() => {
    const appends = () => [append(log, 60), append(other, 600)];
    rejections ??= Promise.all(appends().map((each) => assert.rejects(each, DiskFullError)));
  });
  for (const kib of [60, 30]) await clock.settle(append(log, kib));
  await clock.runFor(100);
  assert(rejections !== undefined, "a checkpoint has started");
  await clock.settle(rejections);
  // This record fits into the part that the undo has given back.
  await clock.settle(append(log, 10));

  drive.kill();
  const reopened = await open(drive.mount());
  assert.deepEqual(reopened.recovery.damaged, []);
  const payloads = await clock.settle(payloadsOf(reopened.get("log")));
  assert.deepEqual(payloads.map(({ length }) => length / KIB), [60, 30, 10]);
  await clock.settle(reopened.close());
});
