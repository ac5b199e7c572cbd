/**
 * Builds a simulated one-year-old cluster in seconds: three nodes in three zones, terabytes of
 * sealed segments on their drives, millions of segments in the bucket, and offsets above 2^32.
 * `tests/helpers/aged/` generates the data.
 *
 * ⚠ The frames of the old replicas are all zeroes, so a read reports them as corrupt. The scrub and
 * replica moves are disabled. Repair copies nothing while each zone has one node, or while all
 * nodes are up. Offloaded segments are readable.
 *
 * @module
 */

import { beginWithSnapshot } from "../../../raft/mod.ts";
import {
  bootstrapCluster,
  IdentityFile,
  newIdentity,
} from "../../../server/cluster/membership/identity.ts";
import { encodeSnapshot } from "../../../server/metadata/mod.ts";
import { crc32cByTables as crc, openLogStore } from "../../../storage/mod.ts";
import { type ObjectStore, silentLogger, sleep } from "../../../world/mod.ts";
import { type Aged, agedMetadata, writeSealedLogsTo } from "../../helpers/aged/mod.ts";
import { type DirectedCluster, directedCluster } from "../directed_cluster.ts";
import { CLIENT_PORT, type Machine, RAFT_PORT } from "../machine.ts";
import { SeededRandom, type SimClock, SimDrive, SparseInode } from "../world/mod.ts";

const MIB = 2 ** 20;
/** The nodes that hold the pre-existing segments. */
export const AGED_NODES: readonly number[] = [1, 2, 3];
const ZONES = ["a", "b", "c"];
/**
 * Latency of a bucket request, in milliseconds. It limits the background work per simulated second.
 */
const BUCKET_LATENCY_MS = 20;

/**
 * Size limits for new files. Each file is fully allocated in memory, and a full-disk test must fill
 * it first.
 */
const SMALL_FILES = {
  fileBytesMin: 2 * MIB,
  fileBytesMax: 2 * MIB,
  extentBytesMax: MIB,
  fileSpareBytes: MIB / 2,
};

/** The size of an aged cluster. */
export interface AgedSize {
  /** Data on each of the three nodes. */
  readonly terabytes: number;
  readonly partitions: number;
  /** Total number of offloaded segments. */
  readonly offloaded: number;
  readonly segmentMib: number;
}

/** See {@link agedCluster}. */
export interface AgedCluster extends DirectedCluster {
  readonly aged: Aged;
  readonly clusterId: string;
  /** Number of offloaded and of local segments per partition. */
  readonly segments: { readonly offloaded: number; readonly held: number };
  /** The object store, with simulated latency. */
  readonly store: ObjectStore;
}

/**
 * Populates the drives and the bucket. Starts no node. Machines 4 and 5 are empty, and in the zones
 * of 1 and 2.
 */
export async function agedCluster(
  seed: string,
  { onLine, ...size }: AgedSize & { onLine?: ((line: string) => void) | undefined },
): Promise<AgedCluster> {
  const cluster = directedCluster(seed, {
    nodes: AGED_NODES.length + 2,
    diskLatencyMs: { min: 0.1, max: 0.1 },
    onLine,
    objectStore: () => store,
  });
  const { clock, machines, shape } = cluster;
  const random = new SeededRandom(`${seed} aged`);
  shape.bucket = { everyMs: 10_000, keepMs: 7 * 86_400_000 };
  for (const machine of machines) configure(machine);

  const founder = newIdentity(1, random);
  bootstrapCluster(founder, random);
  const { partitions, segmentMib } = size;
  const clusterId = founder.clusterId!;
  const segments = {
    offloaded: Math.ceil(size.offloaded / partitions),
    held: Math.ceil(size.terabytes * 1e12 / (segmentMib * MIB) / partitions),
  };
  const aged = agedMetadata({
    clusterId,
    wallMs: clock.wallMs(),
    partitions,
    segmentMib,
    ...segments,
    replicasOf: (partition) => AGED_NODES.map((_, at) => AGED_NODES[(partition + at) % 3]!),
  });
  aged.bucket.wallMs = () => clock.wallMs();
  const store: ObjectStore = withLatency(aged.bucket, clock);

  const old = machines.slice(0, AGED_NODES.length);
  const addresses = old.map(({ host, nodeId: id }) => ({ id, host, port: RAFT_PORT }));
  for (const { drive, host, location, nodeId: id } of old) {
    const identity = {
      ...newIdentity(id, random),
      clusterId,
      secret: founder.secret!,
      isBootstrapNode: id === 1,
      peers: addresses.filter((peer) => peer.id !== id),
    };
    aged.state.nodes.set(id, {
      id,
      incarnation: identity.incarnation,
      nodeEpoch: "",
      zone: location.zone!,
      raftHost: host,
      raftPort: RAFT_PORT,
      clientHost: host,
      clientPort: CLIENT_PORT,
    });
    const disk = drive.mount();
    await clock.settle(new IdentityFile(disk, identity).save().then(() => disk.close()));
  }
  await clock.settle(writeStores(old, { aged, clock, random }));
  return { ...cluster, aged, clusterId, segments, store };
}

/** Replaces the simulation's tiny limits with the production defaults. */
function configure(machine: Machine): void {
  machine.location = { zone: ZONES[(machine.nodeId - 1) % ZONES.length]! };
  machine.settings = {
    replicationFactor: 3,
    maxSegmentEntries: 2 ** 31,
    maxSegmentBytes: 1024 * MIB,
    monitorCheckMs: 10_000,
    repairAfterMs: 60_000,
    memoryBytes: 1024 * MIB,
    scrubBytesPerSecond: 0,
    moveBytesPerSecond: 0,
    bounds: {
      storage: SMALL_FILES,
      reserve: { bytes: 4 * MIB, aheadBytes: { min: 4 * MIB, max: 4 * MIB } },
      bucket: { sampleObjectsMax: 2 },
    },
  };
}

/** All nodes have the same replicas and Raft log, so this writes one log store and copies it. */
async function writeStores(
  machines: readonly Machine[],
  { aged, ...world }: { aged: Aged; clock: SimClock; random: SeededRandom },
): Promise<void> {
  const original = new SimDrive(world);
  const disk = original.mount();
  const store = await openLogStore({ ...world, disk, crc }, { limits: SMALL_FILES });
  await beginWithSnapshot(store, {
    id: 1,
    voters: AGED_NODES,
    snapshot: encodeSnapshot(aged.state),
    clock: world.clock,
    logger: silentLogger,
  });
  await store.close();
  await writeSealedLogsTo({
    ...world,
    disk,
    crc,
    putFile: (name, { footer, offset }) => {
      for (const { drive } of machines) drive.putInode(name, new SparseInode(offset, footer));
    },
  }, aged.logsOf(1));
  for (const name of original.names()) {
    for (const { drive } of machines) drive.putFile(name, original.copyFile(name));
  }
}

function withLatency(base: ObjectStore, clock: SimClock): ObjectStore {
  const late =
    <Args extends unknown[], T>(call: (...args: Args) => Promise<T>) => (...args: Args) =>
      sleep(clock, BUCKET_LATENCY_MS).then(() => call.apply(base, args));
  return {
    url: base.url,
    put: late(base.put),
    get: late(base.get),
    head: late(base.head),
    list: late(base.list),
    prefixes: late(base.prefixes),
    delete: late(base.delete),
    copy: late(base.copy),
    nowMs: late(base.nowMs),
    deleteMany: late(base.deleteMany),
  };
}
