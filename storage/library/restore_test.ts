import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { drain, newDrive, open, openWalrusOn } from "../../tests/helpers/storage/mod.ts";
import { TINY_LIMITS } from "../../tests/helpers/storage/tiny_limits.ts";
import type { SimDrive } from "../../tests/sim/world/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { IntakeWriter, LEGACY_INTAKE_ID } from "../layout/mod.ts";
import { INTAKE_LIMITS } from "./intake.ts";
import type { Walrus } from "./walrus.ts";

const OPTIONS = {
  fsync: "none",
  limits: TINY_LIMITS,
  intakeLimits: { ...INTAKE_LIMITS, commitsMin: 1 },
} as const;
const TEXTS = Array.from({ length: 20 }, (_, offset) => `backup ${offset}`);

/** Leaves a killed process's intake, with entries and a read position, and more data files. */
async function crash(drive: SimDrive): Promise<void> {
  const walrus = await openWalrusOn(drive, OPTIONS);
  for (let count = 0; count < 100; count++) await walrus.appendForTopic("big", "x".repeat(2000));
  await walrus.sync();
  while (!drive.lookUp("intake-a")?.copy().some(Boolean) || walrus.topicEntryCount("t") < 40) {
    await walrus.appendForTopic("t", "later");
    await delay(1);
  }
  await walrus.commit("t", 30);
  drive.kill();
}

/** Each brings a log into a state in which its directory has no intake files. */
const BACKUP_STATES: Record<string, (walrus: Walrus, drive: SimDrive) => Promise<unknown>> = {
  "a closed log": (walrus) => walrus.close(),
  "an open log that has recovered an intake": async (walrus, drive) => {
    await walrus.sync();
    await (await openWalrusOn(drive, OPTIONS)).sync();
  },
};

async function backUp(drive: SimDrive, state: string): Promise<Map<string, Uint8Array>> {
  const walrus = await openWalrusOn(drive, OPTIONS);
  for (const text of TEXTS) await walrus.appendForTopic("t", text).then(() => delay(1));
  await BACKUP_STATES[state]!(walrus, drive);
  drive.kill();
  return drive.copyFiles();
}

for (const state of Object.keys(BACKUP_STATES)) {
  for (const target of ["its later state", "another log"]) {
    Deno.test(`Walrus.open() finds only the backup of ${state}, copied over ${target}`, async () => {
      const source = newDrive();
      const backup = await backUp(source, state);
      const drive = target === "another log" ? newDrive() : source;
      await crash(drive);
      const leftovers = drive.names().filter((name) => !backup.has(name)).join();
      assert(leftovers.includes("intake-a") && leftovers.includes("data-"), leftovers);
      for (const [name, bytes] of backup) drive.putFile(name, bytes);
      await (await openWalrusOn(drive, OPTIONS)).close();
      await using restored = await openWalrusOn(drive, OPTIONS);
      assert.deepEqual([...restored.topicEntryCounts()], [["t", TEXTS.length]]);
      assert.deepEqual(await drain(restored, "t"), TEXTS);
    });
  }
}

Deno.test("Walrus.open() takes a read position of 0.8.0's intake only within the entries", async () => {
  for (const [offset, expected] of [[20, []], [21, TEXTS]] as const) {
    const drive = newDrive();
    await backUp(drive, "a closed log");
    await (await open(drive)).setIntakeId(LEGACY_INTAKE_ID);
    drive.kill();
    const writer = new IntakeWriter(1024, { crc: crc32cByTables, id: LEGACY_INTAKE_ID });
    writer.restart(1);
    writer.add("t/t", offset, new Uint8Array(0));
    writer.finishRound();
    drive.putFile("intake-a", writer.bytes);
    await using restored = await openWalrusOn(drive, OPTIONS);
    assert.deepEqual(await drain(restored, "t"), expected);
  }
});
