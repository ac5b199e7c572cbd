/**
 * The dependencies that all layers share.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/mod.ts";
import { MEMORY_SCRATCH } from "../../../world/mod.ts";
import { NodeSettings } from "../../broker/mod.ts";
import {
  type AvailabilityAnnouncer,
  ClusterClock,
  type Identity,
  type Liveness,
  type NodeSecret,
  type RollbackDetector,
} from "../../cluster/mod.ts";
import type { ClientWork, Passwords } from "../../common/mod.ts";
import type { BaseContext } from "../../features/contract/mod.ts";
import type { NodeComponents } from "../../features/mod.ts";
import { Metadata, type MetadataState, TopicIds } from "../../metadata/mod.ts";
import type { MetricRegistry } from "../../metrics/mod.ts";
import { RangeCache } from "../../controller/mod.ts";
import type { DecompressionBudget } from "../../records/mod.ts";
import { AppendMeter, FlowControl, type SegmentEvents } from "../../replication/mod.ts";
import type { RpcServer } from "../../rpc/mod.ts";
import type { NodeWorld } from "./node_world.ts";
import type { ClientTable } from "../../reports/mod.ts";

/** The components that the node creates before its services. */
export interface ServicesDeps extends NodeComponents {
  world: NodeWorld;
  identity: Identity;
  secret: NodeSecret;
  passwords: Passwords;
  isOpen: () => boolean;
  /** Whether a shutdown has passed the handover. */
  isRedirecting: () => boolean;
  rpcServer: RpcServer;
  urgent: Set<string>;
  rollbackDetector: RollbackDetector;
  registry: MetricRegistry;
  decompression: DecompressionBudget;
  work: ClientWork;
  clients: ClientTable;
  events?: SegmentEvents | undefined;
}

/**
 * Each component receives these fields, and declares the ones that it uses in its own `…Deps` type.
 */
export interface Base extends ServicesDeps, Omit<BaseContext, "isOpen"> {
  readonly settings: NodeSettings;
  readonly isLost: (node: number) => boolean;
}

/** Returns the dependencies of a component that only reads the metadata state. */
export function readOnlyOf(base: Base): Omit<Base, "metadata"> & { metadata: () => MetadataState } {
  return { ...base, metadata: () => base.metadata.state };
}

/** Creates the cluster's clock, the access to metadata and settings, and the read cache. */
export function wireBase(
  deps: ServicesDeps,
  later: () => { liveness: Liveness; availability: AvailabilityAnnouncer },
): Base {
  const { config, logger, memory, peers, raft, self, store, work, world } = deps;
  const { id: nodeId, nodeEpoch } = self;
  const { random, crc32c = crc32cByTables } = world;
  const clock = new ClusterClock(world.clock, { othersMs: () => peers.wallClocksMs(), logger });
  const metadata = new Metadata({
    ...deps,
    clock,
    topicIds: new TopicIds(deps.identity.clusterId!),
  });
  const settings = new NodeSettings(config, metadata);
  const meter = new AppendMeter(work);
  const cache = new RangeCache(clock, memory.bytesOf("readCache"));
  memory.observe("tailCache", () => store.stats.tailCacheBytes);
  memory.observe("readCache", () => cache.usedBytes);
  return {
    ...deps,
    nodeId,
    nodeEpoch,
    clusterId: deps.identity.clusterId!,
    clock,
    random,
    crc32c,
    scratch: world.scratch ?? MEMORY_SCRATCH,
    metadata,
    settings,
    meter,
    flowControl: new FlowControl({ clock, nodeId, store, work }),
    cache,
    isLive: (node) => later().liveness.isLive(node),
    isLost: (node) => later().liveness.isLost(node),
    rankOf: (node) => later().liveness.rankOf(node),
    isRaftLeader: () => raft.isLeader,
    isDiskFull: () => later().availability.isDiskFull,
    measure: async () => {
      const volume = await world.volume?.() ?? null;
      if (volume === null) return null;
      return { ...volume, freeBytes: volume.freeBytes + Math.max(0, store.unusedBytes) };
    },
  };
}
