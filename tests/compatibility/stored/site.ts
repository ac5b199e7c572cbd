/**
 * Starts simulated clusters from frozen data. Their clock continues from the time of the freeze, so
 * today's date doesn't affect retention, leases or timeouts.
 *
 * @module
 */

import assert from "node:assert/strict";
import { readIdentity } from "../../../server/cluster/membership/identity.ts";
import {
  Backup,
  planDirectoryRestore,
  planInPlace,
  planRestore,
  restore,
  restoreDirectory,
} from "../../../server/features/backup/restore/mod.ts";
import type { MetadataState } from "../../../server/metadata/mod.ts";
import { crc32cByTables as crc32c, StoreRemains } from "../../../storage/mod.ts";
import { drawBucketShape } from "../../sim/bucket/shape.ts";
import { Site } from "../../sim/bucket/site.ts";
import { type DirectedCluster, directedCluster } from "../../sim/directed_cluster.ts";
import { LIGHT_STORAGE, type Shape } from "../../sim/shape.ts";
import { SeededRandom, SimDrive } from "../../sim/world/mod.ts";
import type { Contents } from "./contents.ts";

/** The files of a data directory by name, in hexadecimal, which compresses better than Base64. */
export type Files = Record<string, string>;

/**
 * A stopped cluster. Node 1 was killed, node 2 lost power, and node 3 stopped cleanly before the
 * last write.
 */
export interface FrozenCluster {
  clusterId: string;
  wallMs: number;
  directories: Files[];
  objects: { name: string; hex: string; modifiedMs: number }[];
  /** The data directory of the mirror's source. 0.1.0 has none. */
  mirrorSource?: Files;
  /** The result of `restore --from-dir` for node 1, before its first start. */
  restoredDirectory?: Files;
  /**
   * The required contents after a start from the directories, after a restore, and after a restore
   * years later.
   */
  contents: Record<"opened" | "restored" | "restoredLater", Contents>;
}

/** Returns the files of a drive. */
export function filesOf(drive: SimDrive): Files {
  return Object.fromEntries(drive.names().map((name) => [name, drive.copyFile(name).toHex()]));
}

/** Writes files to a drive. */
export function putFiles(drive: SimDrive, files: Files): void {
  for (const [name, hex] of Object.entries(files)) drive.putFile(name, Uint8Array.fromHex(hex));
}

/**
 * Returns empty machines. Their limits are so low that a few messages use every kind of file and
 * object.
 */
export function newSite(seed: string, nodes: number = 3): Site {
  const shape: Shape = {
    ...drawBucketShape(new SeededRandom("frozen"), "briefBucket"),
    nodes,
    replicationFactor: 3,
    durability: "each",
    clockRates: [1, 1, 1],
    latencyMs: { min: 0.1, max: 0.2 },
    diskLatencyMs: { min: 0.2, max: 1 },
    maxSegmentEntries: 6,
    maxSegmentBytes: 1e6,
    raftSnapshotEntries: 40,
    storage: {
      ...LIGHT_STORAGE,
      checkpointEveryJournalBytesMin: 16_384,
      checkpointEveryJournalBytes: 16_384,
    },
    bucket: { everyMs: 500, keepMs: 60_000 },
    bucketBounds: { pieceBytes: 1000, foldEntriesMin: 2 },
  };
  return new Site({ random: new SeededRandom(seed), shape });
}

/** Starts a second cluster on the site's network. Its only node is `s1`. */
export async function startMirrorSource(
  { clock, network, shape }: Site,
  files: Files = {},
): Promise<DirectedCluster> {
  const source = directedCluster("source", {
    nodes: 1,
    diskLatencyMs: shape.diskLatencyMs,
    beside: { clock, network, hostPrefix: "s" },
  });
  Object.assign(source.shape, { storage: shape.storage, replicationFactor: 1 });
  putFiles(source.machines[0]!.drive, files);
  await source.start();
  return source;
}

function siteWithBucket(
  { objects, wallMs }: FrozenCluster,
  { afterMs, nodes }: { afterMs: number; nodes: number },
): Site {
  const site = newSite("later build", nodes);
  site.clock.jumpWall(wallMs + afterMs - site.clock.wallMs());
  for (const { hex, modifiedMs, name } of objects) {
    site.bucket.objects.set(name, {
      bytes: Uint8Array.fromHex(hex),
      modifiedMs,
      isArchived: false,
    });
  }
  return site;
}

/** Returns machines that have the data directories, and don't run yet. */
export function stoppedCluster(
  frozen: FrozenCluster,
  nodes: number = frozen.directories.length,
): Site {
  const site = siteWithBucket(frozen, { afterMs: 0, nodes });
  site.machines[1]?.crash(); // changes its boot id
  for (const [at, files] of frozen.directories.entries()) putFiles(site.machines[at]!.drive, files);
  return site;
}

/** Starts a node from each data directory. */
export async function openCluster(
  frozen: FrozenCluster,
  directories: Files[] = frozen.directories,
): Promise<Site> {
  const site = stoppedCluster({ ...frozen, directories });
  await site.start();
  return site;
}

/** Options of both kinds of restore. */
export interface RestoreOptions {
  /** Receives the metadata at its stored version, before the restore writes it. */
  onPlan?: (state: MetadataState) => void;
}

/** Returns the result of `restore --from-dir` for node 1. */
export function restoreFirstDirectory(
  frozen: FrozenCluster,
  { onPlan }: RestoreOptions = {},
): Promise<Files> {
  const { clock, machines, random, shape } = stoppedCluster(frozen);
  const source = machines[0]!.drive.mount();
  const target = new SimDrive({ clock, random });
  const run = async () => {
    const store = (await StoreRemains.open({ disk: source, clock, crc: crc32c }))!;
    const identity = await readIdentity(source);
    const plan = await planDirectoryRestore([{ path: "old", store, identity }], {
      clock,
      crc32c,
      isOpen: true,
    });
    onPlan?.(plan.state);
    const world = { disk: target.mount(), clock, random };
    await restoreDirectory(plan, world, { nodeId: 1, limits: shape.storage });
    return filesOf(target);
  };
  return clock.settle(run());
}

/** Restores the bucket to one node, and starts it. */
export async function restoreCluster(
  frozen: FrozenCluster,
  { afterMs = 0, isInPlace = false, onPlan }: RestoreOptions & {
    afterMs?: number;
    isInPlace?: boolean;
  } = {},
): Promise<Site> {
  const site = siteWithBucket(frozen, { afterMs, nodes: 1 });
  const { bucket, clock, random, shape } = site;
  const { drive } = site.machines[0]!;
  const run = async () => {
    const backup = await Backup.open(
      { store: bucket.store(), clock, crc32c },
      { clusterId: frozen.clusterId },
    );
    const plan = await planRestore(backup, {});
    onPlan?.(plan.state);
    const world = { disk: drive.mount(), clock, random, crc32c };
    return await restore(isInPlace ? await planInPlace(plan) : plan, world, {
      nodeId: 1,
      limits: shape.storage,
    });
  };
  assert.deepEqual((await site.settle("the restore ends", run())).holes, []);
  drive.kill();
  await site.start();
  return site;
}
