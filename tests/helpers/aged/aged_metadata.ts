/**
 * Generates the metadata of a cluster with millions of offloaded segments, folded as the server
 * would fold them.
 *
 * All partitions have the same history, and all segments have the same content. A few manifests and
 * one object can therefore represent all of them (`aged_bucket.ts`).
 *
 * @module
 */

import { beginWithSnapshot } from "../../../raft/mod.ts";
import { encodeManifest } from "../../../server/features/backup/mod.ts";
import {
  bootstrapCluster,
  IdentityFile,
  newIdentity,
} from "../../../server/cluster/membership/identity.ts";
import {
  encodeSnapshot,
  foldedRange,
  type FoldedSegment,
  MANIFEST_SEGMENTS_MAX,
  MetadataState,
  offloadedSegment,
  type SegmentInfo,
  summaryOf,
} from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf } from "../../../server/replication/mod.ts";
import { type Crc32c, crc32cByTables, openLogStore } from "../../../storage/mod.ts";
import { type Clock, type Disk, type Random, sha256Of, silentLogger } from "../../../world/mod.ts";
import { creation } from "../metadata/mod.ts";
import { AgedBucket } from "./aged_bucket.ts";
import { RepeatedSegment } from "./repeated_segment.ts";

/** The topic's name. Its partition 3 is `aged/3`. */
export const AGED_TOPIC = "aged";
/** The log start offset of each partition. */
export const AGED_FIRST_OFFSET: number = 2 ** 32 + 1000;

const DAY_MS = 86_400_000;
/** Maximum number of offloaded segments that are not folded yet. */
const UNFOLDED = 3;

/** Options of {@link agedMetadata}. */
export interface AgedOptions {
  readonly clusterId: string;
  /**
   * The current time. Local segments were sealed in the last week, and offloaded segments in the
   * year before.
   */
  readonly wallMs: number;
  readonly partitions: number;
  /** Number of offloaded segments per partition. */
  readonly offloaded: number;
  /** Number of sealed segments per partition that also have local replicas. Default: 0. */
  readonly held?: number;
  /**
   * Returns the replica set of a partition's local and open segments, leader first. Default:
   * node 1.
   */
  readonly replicasOf?: (partition: number) => readonly number[];
  /**
   * Size of a segment, in MiB. Generating the content takes a few seconds per GiB, once.
   * Default: 16.
   */
  readonly segmentMib?: number;
  readonly crc32c?: Crc32c | undefined;
}

/** The result of {@link agedMetadata}. */
export interface Aged {
  /** The metadata, without registered nodes. */
  readonly state: MetadataState;
  readonly bucket: AgedBucket;
  /** Number of messages in each segment. */
  readonly segmentEntries: number;
  /** Yields the logs that this node's log store must contain. */
  logsOf(node: number): Generator<{ name: string; positions: number; bytes: number }>;
}

/** Generates the metadata and the bucket of an aged cluster. */
export function agedMetadata(options: AgedOptions): Aged {
  const { clusterId, crc32c = crc32cByTables, offloaded, replicasOf = () => [1], wallMs } = options;
  const content = new RepeatedSegment({ mib: options.segmentMib ?? 16, crc32c, wallMs });
  const segments = historyOf(options, content);
  const foldedCount = Math.max(0, offloaded - UNFOLDED);
  const manifests: Uint8Array[] = [];
  const entries: FoldedSegment[] = [];
  for (let at = 0; at < foldedCount; at += MANIFEST_SEGMENTS_MAX) {
    const run = segments.slice(at, Math.min(foldedCount, at + MANIFEST_SEGMENTS_MAX));
    const sequence = manifests.push(encodeManifest(run));
    const sha256 = sha256Of(manifests.at(-1)!);
    const object = { prefix: clusterId, sha256, sequence, lastNumber: run.at(-1)!.number };
    entries.push(foldedRange(summaryOf(run), object));
  }
  entries.push(...segments.slice(foldedCount));

  const state = new MetadataState();
  const partitions = Array.from({ length: options.partitions }, (_, index) => {
    const replicas = replicasOf(index);
    return { leader: replicas[0]!, replicas };
  });
  const settings = { "local.retention.ms": `${8 * DAY_MS}` };
  state.apply(creation([1], { topic: AGED_TOPIC, replicationFactor: 3, partitions, settings }), []);
  for (const partition of state.partitions.values()) {
    const open = partition.segments.pop()!;
    const { leader, replicas } = open;
    for (const { abortedFrom: _, ...entry } of entries) {
      partition.segments.push(entry.number > offloaded ? { ...entry, leader, replicas } : entry);
    }
    const baseOffset = AGED_FIRST_OFFSET + segments.length * content.count;
    partition.segments.push({ ...open, number: segments.length + 1, baseOffset });
    partition.cursor = AGED_FIRST_OFFSET;
    if (manifests.length > 0) partition.foldCount = manifests.length;
  }
  const names = [...state.partitions.keys()];
  return {
    state,
    bucket: new AgedBucket({ clusterId, partitions: names, segments, manifests, content }),
    segmentEntries: content.count,
    *logsOf(node) {
      const isHeld = ({ count, replicas }: SegmentInfo) =>
        count !== null && replicas.includes(node);
      for (const { name, segments } of state.partitions.values()) {
        for (const segment of segments.filter(isHeld)) {
          const { bytes, length } = segment;
          yield { name: logNameOf(targetOf(name, segment)), positions: length!, bytes: bytes! };
        }
      }
    },
  };
}

function historyOf(
  { clusterId, held = 0, offloaded, wallMs }: AgedOptions,
  { count, payloadBytes: bytes, sha256 }: RepeatedSegment,
): FoldedSegment[] {
  return Array.from({ length: offloaded + held }, (_, at) => {
    const ageDays = at < offloaded
      ? 8 + 357 * (offloaded - at) / offloaded
      : 7 * (offloaded + held - at) / held;
    const sealedMs = Math.round(wallMs - ageDays * DAY_MS);
    return offloadedSegment({
      number: at + 1,
      generation: 0,
      leader: 1,
      baseOffset: AGED_FIRST_OFFSET + at * count,
      count,
      length: count,
      bytes,
      sealedMs,
      timestampMsMax: sealedMs,
      abortedFrom: null,
      sha256,
    }, clusterId);
  });
}

/**
 * Writes the data directory of node 1 of a new aged cluster, as a restore does. The caller closes
 * the disk.
 */
export async function writeAgedNode(
  world: { disk: Disk; clock: Clock; random: Random },
  options: Omit<AgedOptions, "clusterId" | "wallMs">,
): Promise<Aged & { clusterId: string; snapshotBytes: number }> {
  const { clock, disk, random } = world;
  const identity = newIdentity(1, random);
  bootstrapCluster(identity, random);
  await new IdentityFile(disk, identity).save();
  const clusterId = identity.clusterId!;
  const aged = agedMetadata({ ...options, clusterId, wallMs: Math.round(clock.wallMs()) });
  aged.state.nodes.set(1, {
    id: 1,
    incarnation: identity.incarnation,
    nodeEpoch: "",
    raftHost: "",
    raftPort: 0,
    clientHost: "",
    clientPort: 0,
  });
  const snapshot = encodeSnapshot(aged.state);
  const store = await openLogStore({ ...world, crc: options.crc32c ?? crc32cByTables }, {});
  await beginWithSnapshot(store, { id: 1, snapshot, clock, logger: silentLogger });
  await store.close();
  return { ...aged, clusterId, snapshotBytes: snapshot.length };
}
