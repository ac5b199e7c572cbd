import assert from "node:assert/strict";
import { encodeCommand, encodeSnapshot, openSegmentOf } from "./mod.ts";
import { MetadataMachine } from "./machine.ts";
import { StateCapture } from "./state_capture.ts";
import { creation, registration, sealing, stateAfter } from "../../tests/helpers/metadata/mod.ts";

const CREATE = creation();
const SEAL = sealing(1, 0);

Deno.test("MetadataMachine.isPermanentlyEnded() is true for a sealed segment once the snapshot is on disk", () => {
  const machine = new MetadataMachine();
  machine.apply(1, encodeCommand(CREATE));
  const before = encodeSnapshot(machine.state);
  assert.deepEqual(machine.apply(2, encodeCommand(SEAL)), { ok: true });
  assert.ok(
    !machine.isPermanentlyEnded({ partition: "t", segment: 1 }),
    "the seal may not survive a restart",
  );
  machine.restore(before, 1);
  machine.snapshotIsDurable(1);
  assert.ok(!machine.isPermanentlyEnded({ partition: "t", segment: 1 }));
  machine.apply(2, encodeCommand(SEAL));
  machine.restore(encodeSnapshot(machine.state), 2);
  machine.snapshotIsDurable(1);
  assert.ok(!machine.isPermanentlyEnded({ partition: "t", segment: 1 }), "it is not on disk yet");
  machine.snapshotIsDurable(2);
  assert.ok(machine.isPermanentlyEnded({ partition: "t", segment: 1 }));
  assert.ok(!machine.isPermanentlyEnded({ partition: "t", segment: 2 }), "it is open");
  assert.ok(
    !machine.isPermanentlyEnded({ partition: "u", segment: 1 }),
    "the partition is unknown",
  );
});

Deno.test("MetadataMachine.isPermanentlyEnded() also uses a snapshot that this process wrote", () => {
  const machine = new MetadataMachine();
  machine.apply(1, encodeCommand(CREATE));
  machine.apply(2, encodeCommand(SEAL));
  machine.snapshot();
  machine.apply(3, encodeCommand(sealing(2, 0)));
  const isEnded = (segment: number) => machine.isPermanentlyEnded({ partition: "t", segment });
  assert.deepEqual([isEnded(1), isEnded(2)], [false, false]);
  machine.snapshotIsDurable(2);
  assert.deepEqual([isEnded(1), isEnded(2)], [true, false], "it was taken before the second seal");
});

Deno.test("A snapshot in progress doesn't see that a restarted node is no longer advertised", () => {
  const state = stateAfter([registration(1), registration(2), registration(3), CREATE]);
  const partition = state.partitions.get("t")!;
  Object.assign(openSegmentOf(partition), { replicas: [1, 2, 3] });
  partition.advertisedLeader = 2;
  const capture = new StateCapture(state);
  const restart = registration(2, { nodeEpoch: "restarted" });
  capture.onCommand(restart);
  state.apply(restart, []);
  assert.equal(partition.advertisedLeader, undefined);
  assert.equal(capture.take(partition).advertisedLeader, 2);
});
