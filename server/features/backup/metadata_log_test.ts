import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { creation, sealing } from "../../../tests/helpers/metadata/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { encodeCommand, encodeSnapshot, MetadataMachine } from "../../metadata/mod.ts";
import type { BackupContext } from "./backup_calls.ts";
import { MetadataLog } from "./metadata_log.ts";
import { encodeSnapshotObject } from "./restore_point.ts";

/**
 * Snapshots 1,000 partitions. The last one gets a new segment at each of the given number of
 * yields.
 */
async function pausesOfSnapshot(commands: number): Promise<number> {
  const machine = new MetadataMachine();
  const { state } = machine;
  const partitions = Array(1000).fill({ leader: 1, replicas: [1] });
  machine.apply(1, encodeCommand(creation([1], { partitions })));
  const partition = [...state.partitions.keys()].at(-1)!;
  let pauses = 0;
  const next = () => {
    if (++pauses <= commands) {
      assert.deepEqual(
        machine.apply(1 + pauses, encodeCommand({ ...sealing(pauses, 1), partition })),
        { ok: true },
      );
    }
    return Promise.resolve();
  };
  const scheduler = Object.assign(new SimClock().scheduler, { next });
  const context = { clock: { scheduler }, machine, metadata: { state } };
  const log = new MetadataLog(fake<BackupContext>(context));
  const before = encodeSnapshot(state);
  const snapshot = await log.begin(0);
  assert.equal(snapshot.index, 1);
  assert.deepEqual(snapshot.object, encodeSnapshotObject(before));
  assert.equal(log.commandsSince(snapshot).length, Math.min(commands, pauses));
  return pauses;
}

Deno.test("MetadataLog.begin() yields, and takes a consistent snapshot despite concurrent changes", async () => {
  const pauses = await pausesOfSnapshot(0);
  assert.ok(pauses > 4);
  assert.equal(await pausesOfSnapshot(Infinity), pauses);
});
