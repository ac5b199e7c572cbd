/**
 * Wires cluster management: membership, repair, balancing and periodic checks.
 *
 * @module
 */

import { maybeRaiseOffsetsFactor, UsableNodes } from "../../broker/mod.ts";
import {
  findPeers,
  Housekeeping,
  LaggingNodes,
  LeaderBalancer,
  LocalCatchUp,
  Membership,
  Repair,
  Scrub,
  SecretRotation,
} from "../../cluster/mod.ts";
import { membersOf } from "../../common/mod.ts";
import type { Feature, Features } from "../../features/mod.ts";
import { findEndOffsets } from "../../controller/mod.ts";
import { segmentWith } from "../../replication/mod.ts";
import { type Base, readOnlyOf } from "./base.ts";
import type { LivenessLayer } from "./liveness.ts";
import type { ReplicationLayer } from "./replication.ts";
import type { RoutingLayer } from "./routing.ts";

/** The components that {@link wireCluster} creates. */
export interface ClusterLayer {
  readonly catchUp: LocalCatchUp;
  readonly housekeeping: Housekeeping;
  readonly laggingNodes: LaggingNodes;
  readonly membership: Membership;
  readonly repair: Repair;
  readonly scrub: Scrub;
  readonly secretRotation: SecretRotation;
  readonly usableNodes: UsableNodes;
}

interface ClusterDeps extends LivenessLayer, ReplicationLayer, RoutingLayer {
  readonly later: () => { features: Features };
}

/** Creates the components. It doesn't start them. */
export function wireCluster(base: Base, deps: ClusterDeps): ClusterLayer {
  const { config, machine, metadata, peers, settings, world } = base;
  const { bucket, health, later, link, liveness, placer, routes, segments, volumes } = deps;
  const readOnly = readOnlyOf(base);
  const topology = () => placer.topology();
  const availableNodes = () => liveness.availableNodes();
  const balanceAfterMs = settings.get("balanceAfterMs");
  // Repair uses `isLive`, not `availableNodes`. A stopping node accepts no new replicas, but may be
  // the only source.
  const repair = new Repair({
    ...base,
    link,
    topology,
    absentMs: (node) => liveness.absentMs(node),
    moves: {
      availableNodes,
      moveBytesPerSecond: (node) => settings.get("moveBytesPerSecond", node),
      everyMs: config.monitorCheckMs,
      bounds: { afterMs: balanceAfterMs, ...config.bounds?.rebalance },
    },
    hasBucket: bucket !== undefined,
  });
  const scrub = new Scrub({
    ...base,
    bytesPerSecond: config.scrubBytesPerSecond === "auto" ? undefined : config.scrubBytesPerSecond,
    isSoleReplica: (target) => segmentWith(machine.state, target)?.replicas.length === 1,
    onCorruption: (target) => segments.damaged(target),
    onReadError: (log, options) => health.disk.readFailed(log, options),
  });
  const membership = new Membership({
    ...base,
    silentMs: (node) => liveness.silentMs(node),
    findPeers: () => findPeers(peers, membersOf(config)),
  });
  const usableNodes = new UsableNodes(base);
  const offsets = () => later().features.groups.calls.committedOffsets;
  const catchUp = new LocalCatchUp({
    ...base,
    offsets,
    replicas: segments.replicas,
    registered: () => membership.registered(),
    findEndOffsets: (partitions) => findEndOffsets(routes, partitions),
  });
  const laggingNodes = new LaggingNodes({
    ...base,
    offsets,
    segments,
    local: catchUp,
    onLagging: (node, partition) => segments.leaderSegment(partition)?.probeIfIdle(node),
  });
  const secretRotation = new SecretRotation(base);
  const housekeeping = new Housekeeping({
    ...base,
    segments,
    liveness,
    placer,
    volumes,
    clock: world.clock,
    everyMs: config.monitorCheckMs,
    balancer: new LeaderBalancer({ ...readOnly, liveness, topology, afterMs: balanceAfterMs }),
    replicateOffsets: () =>
      maybeRaiseOffsetsFactor(metadata, {
        nodeId: config.nodeId,
        replicationFactor: settings.internalReplicationFactor,
      }),
    expireOffsets: async () => {
      for (const feature of Object.values<Feature>(later().features)) await feature.expire?.();
    },
  });
  return {
    catchUp,
    housekeeping,
    laggingNodes,
    membership,
    repair,
    scrub,
    secretRotation,
    usableNodes,
  };
}
