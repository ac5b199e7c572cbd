import assert from "node:assert/strict";
import { batchOf, crc32cByTables } from "../../../storage/mod.ts";
import { NO_JITTER } from "../../../tests/helpers/no_jitter.ts";
import { silentJobs } from "../../../tests/helpers/silent_jobs.ts";
import { silentLogger } from "../../../world/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import { type Digest, segmentLogName } from "../segment/mod.ts";
import { Fences } from "./fences.ts";
import { Replicas } from "./replicas.ts";
import { creation, sealing, stateAfter } from "../../../tests/helpers/metadata/mod.ts";
import { newDrive, open } from "../../../tests/helpers/storage/mod.ts";
import type { OtherReplicas } from "./replicas_parts.ts";
import { testFlowControl } from "../../../tests/helpers/flow_control.ts";

/** A response usually has up to 1 MiB. A connection with 64 MiB queued is closed. */
const COPIES_MAX = 32;

/** Partitions that each have a sealed segment on nodes 1 and 2. */
function sealedPartitions(partitions: number, count: number): MetadataState {
  return stateAfter(
    Array.from({ length: partitions }, (_, i) => `t${i}`).flatMap((partition) => [
      creation([1, 2], { topic: partition }),
      sealing(1, count, { partition, nextReplicas: [1, 2] }),
    ]),
  );
}

/** Node 2, which copies its missing records with `copy`. */
async function holderOf(state: MetadataState, copy: OtherReplicas["copy"]) {
  const clock = new RealClock();
  const drive = newDrive({ seed: 7 });
  const store = await open(drive, { limits: {} });
  const digests: Map<string, Digest> = new Map();
  const replicas = new Replicas({
    flowControl: testFlowControl(),
    isDeleteDeferred: () => false,
    random: NO_JITTER,
    jobs: silentJobs(clock),
    nodeId: 2,
    store,
    fences: await Fences.open(store),
    metadata: () => state,
    isEnded: () => false,
    others: { copy, digest: (_node, { partition }) => Promise.resolve(digests.get(partition)!) },
    crc32c: crc32cByTables,
    onFenced: () => {},
    diskSpace: { rejectedLocally: async () => {} },
    clock,
    logger: silentLogger,
  });
  for (const partition of state.partitions.values()) replicas.partitionChanged(partition, null);
  const areWhole = () =>
    [...state.partitions.values()].every(({ name, segments }) =>
      store.get(segmentLogName(name, 1))?.durablePosition === segments[0]!.length
    );
  while (!areWhole()) await turn();
  for (const partition of state.partitions.keys()) {
    digests.set(partition, await replicas.digest({ partition, segment: 1 }));
  }
  return { drive, replicas, store };
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 1));

Deno.test("Replicas limits the concurrent chunks when a node catches up", async () => {
  let copies = 0;
  let copiesMax = 0;
  await holderOf(sealedPartitions(200, 1), async (_from, { position }) => {
    copiesMax = Math.max(copiesMax, ++copies);
    await turn();
    copies--;
    return { position, batch: batchOf(new Uint8Array(1)) };
  });
  assert.ok(copiesMax <= COPIES_MAX, `${copiesMax} at a time`);
});

Deno.test("Replicas replaces corrupt replicas one at a time, since each needs twice its space", async () => {
  const state = sealedPartitions(5, 3);
  const entryOf = (partition: string, position: number) =>
    new TextEncoder().encode(`${partition} ${position}`.padEnd(300_000));
  const { drive, replicas, store } = await holderOf(
    state,
    (_from, { partition, position }) =>
      Promise.resolve({ position, batch: batchOf(entryOf(partition, position)) }),
  );
  for (const partition of state.partitions.keys()) {
    for (const file of drive.names()) {
      const text = new TextDecoder("latin1").decode(drive.copyFile(file));
      const at = text.indexOf(`${partition} 1 `);
      if (at >= 0) drive.flipBit(file, at, 4);
    }
    const log = store.get(segmentLogName(partition, 1))!;
    await assert.rejects(log.read(1, { maxBytes: 1 }), { name: "CorruptionError" });
  }
  while (store.list().some(({ damage }) => damage.length > 0)) {
    replicas.repairCorrupt();
    await turn();
    const spares = store.list().filter(({ name }) => name.startsWith("spare/"));
    assert.ok(spares.length <= 1, `${spares.length} at a time`);
  }
});
