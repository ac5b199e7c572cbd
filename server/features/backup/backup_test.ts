import assert from "node:assert/strict";
import { fake } from "../../../tests/helpers/fake.ts";
import { loopbackPeers } from "../../../tests/helpers/rpc/mod.ts";
import { SimClock } from "../../../tests/sim/world/mod.ts";
import { Backup } from "./backup.ts";
import { BACKUP_RPC, type BackupDeps } from "./backup_calls.ts";
import type { ObjectPlan } from "./object_builder.ts";

const MB = 1e6;

/**
 * Uploads 500 records of 2 MB at the requested rate, while clients append at the given rate.
 * Returns the measured rate, and asserts that it also applied to the last read. All rates are in
 * MB/s.
 */
async function rateOf(
  { appended, requested }: { appended: number; requested: number },
): Promise<number> {
  const clock = new SimClock();
  const locate = (from: number) => Promise.resolve({ to: from + 1, lengthBytes: 2 * MB });
  let spreadMs = 0;
  const backup = new Backup(fake<BackupDeps>({
    clock,
    nodeId: 1,
    self: { id: 1, nodeEpoch: crypto.randomUUID() },
    config: {},
    logs: { get: () => ({ endPosition: 500, damage: [], locate }) },
    buildObject: async ({ steps }: ObjectPlan) => {
      for await (const [step] of steps) if (step && "frames" in step) spreadMs = step.spreadMs!;
    },
    meter: { peakBytesPerSecond: appended * MB },
  }));
  const peers = loopbackPeers(() => backup.endpoints);
  const id = { partition: "t", topicEpoch: 1, segment: 1, baseOffset: 0, generation: 0 };
  const startMs = clock.nowMs();
  await clock.settle(
    BACKUP_RPC.upload.call(peers, 1, {
      object: { kind: "piece" },
      ranges: [{ ...id, from: 0, to: 500 }],
      prefix: "cluster",
      rateLimit: { key: "", bytesPerSecond: requested * MB },
    }),
  );
  const rate = Math.round(1e6 / (clock.nowMs() - startMs));
  assert.equal(Math.round(2000 / spreadMs), rate);
  return rate;
}

Deno.test("Backup reads at the requested rate, up to 100 MB/s or twice the append rate", async () => {
  assert.equal(await rateOf({ requested: 20, appended: 0 }), 20);
  assert.equal(await rateOf({ requested: 500, appended: 30 }), 100);
  assert.equal(await rateOf({ requested: 500, appended: 80 }), 160);
});
