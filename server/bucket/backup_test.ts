import assert from "node:assert/strict";
import { SimClock } from "../../tests/sim/world/mod.ts";
import { Backup, type BackupParts } from "./backup.ts";
import { callerOf } from "./backup_calls.ts";
import type { ObjectPlan } from "./object_builder.ts";

const MB = 1e6;

/** Has a node read 1,000 records of 1 MB at this pace, while clients append so fast. Returns its rate. All are MB/s. */
async function rateOf({ appended, asked }: { appended: number; asked: number }): Promise<number> {
  const clock = new SimClock();
  const locate = (from: number) => Promise.resolve({ to: from + 1, lengthBytes: MB });
  const backup = new Backup({
    ...{ clock, nodeId: 1, nodeEpoch: crypto.randomUUID(), folder: "c" },
    logs: { get: () => ({ endPosition: 1000, damage: [], locate }) },
    buildObject: ({ steps }: ObjectPlan) => Array.fromAsync(steps),
    meter: { peakBytesPerSecond: appended * MB },
  } as unknown as BackupParts);
  const peers = { call: (_: number, __: number, body: Uint8Array) => backup.handler(body, null!) };
  const id = { partition: "t", bornSegment: 1, segment: 1, baseOffset: 0, generation: 0 };
  const startMs = clock.nowMs();
  await clock.settle(
    callerOf({ clock, nodeId: 2, peers } as never, null!)(1, "upload", {
      ...{ object: { kind: "piece" }, ranges: [{ ...id, from: 0, to: 1000 }], isDry: true },
      pace: { key: "", bytesPerSecond: asked * MB },
    }),
  );
  return Math.round(1e6 / (clock.nowMs() - startMs));
}

Deno.test("Backup reads as fast as it is asked to, up to 100 MB/s or twice what clients append", async () => {
  assert.equal(await rateOf({ asked: 20, appended: 0 }), 20);
  assert.equal(await rateOf({ asked: 500, appended: 30 }), 100);
  assert.equal(await rateOf({ asked: 500, appended: 80 }), 160);
});
