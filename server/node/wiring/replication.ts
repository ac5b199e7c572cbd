/**
 * Wires the leaders and followers of segments, and their failover.
 *
 * @module
 */

import { OncePerTurn } from "../../../world/mod.ts";
import { REQUEST_TIMEOUT_MS } from "../../common/mod.ts";
import { type Bucket, type BucketCode, openBucket } from "../../features/backup/feature.ts";
import type { Features } from "../../features/mod.ts";
import { metadataBytesMax } from "../../metadata/mod.ts";
import { CursorSource, type Routes, type WatermarkWatcher } from "../../controller/mod.ts";
import {
  DiskSpace,
  Failover,
  type Fences,
  LeadershipChecks,
  Leases,
  ProducerBudget,
  recoveryLink,
  type RepairLink,
  ReplicaCalls,
  Replicas,
  Segments,
} from "../../replication/mod.ts";
import { type Base, readOnlyOf } from "./base.ts";
import type { LivenessLayer } from "./liveness.ts";

/** The components that {@link wireReplication} creates. */
export interface ReplicationLayer {
  readonly bucket: Bucket | undefined;
  readonly failover: Failover;
  readonly leadershipChecks: LeadershipChecks;
  readonly leases: Leases;
  readonly link: RepairLink;
  readonly producerBudget: ProducerBudget;
  readonly segments: Segments;
}

interface ReplicationDeps extends LivenessLayer {
  readonly fences: Fences;
  readonly bucketCode: BucketCode | undefined;
  readonly later: () => { features: Features; routes: Routes; watermarkWatcher: WatermarkWatcher };
}

/** Creates the components. It doesn't start them. */
export function wireReplication(base: Base, deps: ReplicationDeps): ReplicationLayer {
  const { clock, config, jobs, machine, memory, nodeId, peers, raft, world } = base;
  const { availability, bucketCode, detector, fences, later, liveness, placer } = deps;
  const quorumContactMs = () => raft.quorumContactMs();
  const isRemoved = () => base.machine.state.removed.has(base.self.incarnation);
  const leases = new Leases({ ...base, isRemoved, quorumContactMs });
  const leadershipChecks = new LeadershipChecks({
    clock,
    isSoleVoter: () => raft.isSoleVoter,
    readIndex: () => raft.readIndex({ timeoutMs: REQUEST_TIMEOUT_MS }),
  });
  const diskSpace = new DiskSpace({ ...base, availability });
  const bucket = bucketCode && openBucket(base, { code: bucketCode, world });
  const { manifests, storedLogs } = bucket?.reads ?? {};
  const calls = new ReplicaCalls({ clock, peers, storedLogs });
  const replicas = new Replicas({
    ...readOnlyOf(base),
    fences,
    diskSpace,
    storedLogs,
    others: calls,
    copyBytesMax: memory.bytesOf("copies"),
    isEnded: (target) => machine.isPermanentlyEnded(target),
    onFenced: (partition, segment) => segments.fenced(partition, segment),
    onUnrepaired: (target) => later().features.salvage.requestPass(target),
    requireSpaceForRewrite: (partition) => later().features.compaction.mustHaveCapacity(partition),
    isDeleteDeferred: (name) => later().features.backup.isDeleteDeferred(name),
  });
  const producerBudget = new ProducerBudget(clock, memory.bytesOf("producers"));
  memory.observe("producers", () => producerBudget.usedBytes);
  const segments: Segments = new Segments(
    {
      ...base,
      producerBudget,
      leases,
      leadershipChecks,
      diskSpace,
      limits: {
        entries: config.maxSegmentEntries,
        textEntries: config.maxTextSegmentEntries,
        bytes: config.maxSegmentBytes,
        metadataBytes: metadataBytesMax(memory.totalBytes),
        messageBytes: config.bounds?.messageBytes,
        producersEveryBytes: config.bounds?.producersEveryBytes,
      },
      link: calls,
      storedLogs,
      manifests,
      salvagedProducers: (target) => later().features.salvage.producersOf(target),
      placeNext: (partition, succession) => placer.placeNext(partition, succession),
      isClusterDiskFull: (replicas) => liveness.isClusterDiskFull(replicas),
      sourceOf: (partition) => new CursorSource(later().routes, partition),
      onReadable: (partition, end, lastStableOffset) => {
        later().watermarkWatcher.onNewData(partition, end, lastStableOffset);
        later().features.queues.leader.onNewData(partition);
      },
      onSealing: (partition) => later().features.queues.leader.handOver(partition),
      beforeTrim: (partition, end) => later().features.queues.leader.beforeTrim(partition, end),
    },
    { replicas, fences, jobs },
  );
  const link = recoveryLink(base, { others: calls, own: replicas });
  const placeMany = new OncePerTurn(clock, () => placer.placeMany());
  const failover = new Failover({
    ...base,
    backedUpEnd: (open) => later().features.backup.forSalvage?.open(open).end(),
    link,
    placeNext: (partition) => placeMany.value(partition),
    mustYield: (node) => node !== nodeId && liveness.mustYield(node),
    failoverMsLeft: (node) => Math.min(detector.msUntilDown(node), liveness.usableMsLeft(node)),
  });
  return { bucket, failover, leadershipChecks, leases, link, producerBudget, segments };
}
