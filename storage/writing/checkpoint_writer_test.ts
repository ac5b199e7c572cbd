import assert from "node:assert/strict";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { CHECKPOINT_NAMES, decodeCheckpoint } from "../layout/mod.ts";
import {
  batchOf,
  crc32cByTables as crc,
  DiskFullError,
  LogClosedError,
  type LogStore,
} from "../mod.ts";
import { newDrive, open as openStore } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";

/** With these limits the journal uses several extents between two checkpoints. */
const LIMITS = {
  ...TINY_LIMITS,
  checkpointEveryBytes: 2 ** 30,
  extentBytesMax: 4096,
  extentWriteBytesMin: 12_000,
};

/** Opens the store in a new process. */
function open(drive: SimDrive): Promise<LogStore> {
  return openStore(drive, { limits: LIMITS });
}

/** The sequence numbers of the two checkpoints. */
function sequencesOf(drive: SimDrive): number[] {
  return CHECKPOINT_NAMES.map((name) =>
    decodeCheckpoint(drive.copyFile(name), { name, crc })!.sequence
  );
}

/**
 * A store with one log whose entries are all in the journal, and one whose entries are all in its
 * extents.
 */
class TestStore {
  private constructor(readonly drive: SimDrive, readonly store: LogStore) {}

  static async begin(drive: SimDrive): Promise<TestStore> {
    const store = await open(drive);
    for (const name of ["log", "other"]) if (store.get(name) === undefined) store.create(name);
    return new TestStore(drive, store);
  }

  async append(count: number): Promise<void> {
    const batch = batchOf(new Uint8Array(200).fill(7));
    for (let i = 0; i < count; i++) await this.store.get("log")!.append(batch);
  }

  /** Appends until the given number of checkpoints has been written. */
  async untilCheckpoints(count: number): Promise<void> {
    for (let before = sequencesOf(this.drive).join(); count > 0;) {
      await this.append(1);
      await new Promise((resolve) => setTimeout(resolve, 0));
      const now = sequencesOf(this.drive).join();
      if (now !== before) count--;
      before = now;
    }
  }

  /**
   * Overwrites all free space, and then corrupts the newest checkpoint. With `isFull`, a process
   * first runs out of space while starting its journal epoch.
   */
  async mustOpenFromOlder({ isFull = false } = {}): Promise<void> {
    const { drive, store } = this;
    const sequences = sequencesOf(drive);
    await this.append(30);
    const large = batchOf(new Uint8Array(LIMITS.extentWriteBytesMin).fill(8));
    for (let i = 0; i < 8; i++) await store.get("other")!.append(large);
    assert.deepEqual(sequencesOf(drive), sequences, "no other checkpoint was due");
    const end = store.get("log")!.endPosition;
    const [a, b] = sequences as [number, number];
    const [newer, older] = a > b ? CHECKPOINT_NAMES : CHECKPOINT_NAMES.toReversed();
    if (isFull) {
      // There is space to rewrite the newest checkpoint, but not for a new one.
      drive.fail({ op: "write", code: "NoSpace", file: newer!, after: 1, times: 100 });
      drive.fail({ op: "write", code: "NoSpace", file: older!, times: 100 });
      await open(drive);
      assert(drive.clearFaults() === 2 && drive.failures > 0, "no journal epoch has begun");
    }
    drive.kill();
    drive.flipBit(newer!, 20, 3);
    const again = await open(drive);
    assert.equal(again.get("log")!.endPosition, end);
    assert.equal(again.get("other")!.endPosition, 8);
    assert.deepEqual(again.recovery.torn, []);
    for (let position = 0; position < end;) {
      position += (await again.get("log")!.read(position, { maxBytes: 10_000 })).count;
    }
  }
}

Deno.test("A store opens from the older checkpoint after an intermediate checkpoint failed", async () => {
  for (const failures of [1, 2, 3]) {
    const drive = newDrive();
    const running = await TestStore.begin(drive);
    await running.untilCheckpoints(3);
    for (const file of CHECKPOINT_NAMES) {
      drive.fail({ op: "write", code: "NoSpace", file, times: failures });
    }
    for (let i = 0; i < 1000 && drive.failures < failures; i++) await running.append(1);
    assert.equal(drive.failures, failures);
    drive.clearFaults();
    await running.untilCheckpoints(1);
    await running.mustOpenFromOlder();
  }
});

Deno.test("A store opens from an epoch's first checkpoint when the copied journal spans several extents", async () => {
  const drive = newDrive();
  const first = await TestStore.begin(drive);
  await first.untilCheckpoints(1);
  await first.append(50);
  const second = await TestStore.begin(drive);
  await second.untilCheckpoints(1);
  await second.mustOpenFromOlder();
});

Deno.test("A store opens from the older checkpoint after a process had no space to start an epoch", async () => {
  const drive = newDrive();
  const running = await TestStore.begin(drive);
  await running.untilCheckpoints(2);
  await running.mustOpenFromOlder({ isFull: true });
});

Deno.test("The id of a log that was created while a checkpoint was queued or encoded is never reused", async () => {
  let survivors = 0;
  for (let turns = 0; turns < 120; turns++) {
    const drive = newDrive();
    const store = await openStore(drive, { limits: { ...LIMITS, checkpointLogsPerStep: 1 } });
    const entry = batchOf(new Uint8Array(20));
    await store.create("first").append(entry);
    // A failed write starts a new journal epoch, with two new checkpoints.
    drive.fail({ op: "write", code: "NoSpace" });
    const refused = assert.rejects(store.get("first")!.append(entry));
    for (let turn = 0; turn < turns; turn++) await undefined;
    store.create("late");
    await refused;
    const second = await open(drive);
    if (second.get("late") !== undefined) survivors++;
    await second.create("other").append(entry);
    const third = await open(drive);
    assert.equal(third.get("other")?.endPosition, 1, `after ${turns} turns`);
    assert.equal(third.get("late") === undefined, second.get("late") === undefined);
  }
  assert(survivors > 0);
});

Deno.test("A store opens after a log was truncated and trimmed while a full disk started a journal epoch", async () => {
  for (let turns = 0; turns < 120; turns += 4) {
    const drive = newDrive();
    const store = await open(drive);
    const [log, other] = [store.create("log"), store.create("other")];
    const entry = batchOf(new Uint8Array(300));
    for (let index = 0; index < 60; index++) await log.append(entry);
    await other.append(entry);
    const cut = log.truncateTail(50);
    for (let turn = 0; turn < turns; turn++) await undefined;
    // The two new checkpoints may contain the truncation and the trim before the journal does.
    drive.fail({ op: "write", code: "NoSpace" });
    await Promise.allSettled([other.append(entry), cut, log.trimHead(30)]);
    const again = await open(drive);
    assert.equal(again.get("log")!.startPosition, 30, `after ${turns} turns`);
    assert.equal(again.get("other")!.startPosition, 0);
  }
});

Deno.test("A store survives the deletion of a log whose append waits for a new journal epoch", async () => {
  let rejections = 0;
  for (let turns = 1; turns < 100; turns += 3) {
    const drive = newDrive();
    const store = await open(drive);
    const log = store.create("log");
    const entry = batchOf(new Uint8Array(20));
    await log.append(entry);
    drive.fail({ op: "write", code: "NoSpace", times: 100 });
    await assert.rejects(log.append(entry), DiskFullError);
    drive.clearFaults();
    // This append goes to the log's extents, which lack the journaled record before it.
    const appended = log.append(batchOf(new Uint8Array(LIMITS.extentWriteBytesMin)))
      .catch((error) => error);
    for (let turn = 0; turn < turns; turn++) await undefined;
    await store.delete("log");
    if (await appended instanceof LogClosedError) rejections++;
    else assert.equal(await appended, 1);
    await store.create("other").append(entry);
    assert.deepEqual((await open(drive)).list().map(({ name }) => name), ["other"]);
  }
  assert(rejections > 0);
});
