/**
 * The status of one node, for `check`, the console and `GET /v1/nodes`. It has details such as
 * error messages and the names of affected partitions. Nodes exchange it by RPC. Each field's type
 * belongs to the component that reports it.
 *
 * Metrics are separate. They are declared in the registry (metrics/mod.ts), and need no field here.
 *
 * @module
 */

import type { RaftNode } from "../../raft/mod.ts";
import type { LogStore } from "../../storage/mod.ts";
import type { Clock } from "../../world/mod.ts";
import {
  type BucketReport,
  type TieredStorageReport,
  tieredStorageReport,
} from "../features/backup/mod.ts";
import {
  type BackgroundJobReport,
  type BackgroundJobs,
  FSYNC_POLICY,
  type NodeConfig,
} from "../common/mod.ts";
import type { CompactionReport } from "../features/compaction/mod.ts";
import type { LaggingNode } from "../cluster/catch_up/mod.ts";
import type { Identity } from "../cluster/membership/identity.ts";
import { hasLogins, type MetadataState } from "../metadata/mod.ts";
import {
  defineMetrics,
  defineRowMetrics,
  gauge,
  type LimitReport,
  type MetricRegistry,
  type Metrics,
} from "../metrics/mod.ts";
import type { QueueRow } from "../features/queues/mod.ts";
import type { Verdict } from "../cluster/health/mod.ts";
import type { RebalanceReport } from "../cluster/repair/mod.ts";
import type { AppendMeter, AppendReport, FlowControl, Segments } from "../replication/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../rpc/mod.ts";
import type { PlacementView } from "./misplaced_segments.ts";
import { type AccessReport, accessReport } from "./security_problems.ts";
import type { DamagedSegment } from "../features/salvage/mod.ts";
import { briefReport, type MirrorReport } from "../features/mirror/mod.ts";
import type { WaitingPartition } from "../features/transactions/mod.ts";

/** The status that a node reports about itself. */
export interface NodeStatus {
  readonly id: number;
  readonly clusterId: string;
  readonly version: string;
  readonly backend: string;
  readonly fsync: string;
  readonly uptimeMs: number;
  readonly raftLeader: number | null;
  readonly nodeCount: number;
  readonly isDiskFull: boolean;
  /**
   * The storage error, or `null`. After a storage failure, the node's view of its peers is stale.
   */
  readonly storageFailure: string | null;
  readonly storedBytes: number;
  /** Absent if it is unknown. */
  readonly disk?: { readonly totalBytes: number; readonly freeBytes: number } | undefined;
  /** Absent if it is unknown. */
  readonly memory?: { readonly residentBytes: number; readonly budgetBytes: number } | undefined;
  readonly appends: AppendReport;
  /** The largest follower lag, in records, among the segments that this node leads. */
  readonly replicationLag: number;
  /** The nodes that are catching up, in this node's view. */
  readonly laggingNodes: readonly LaggingNode[];
  /** Whether the data directory was restored, and the node has had no bucket since. */
  readonly awaitsBucket: boolean;
  /** `null` if the node has no bucket. */
  readonly bucket: BucketReport | null;
  readonly tieredStorage: TieredStorageReport;
  readonly jobs: readonly BackgroundJobReport[];
  readonly rebalance: RebalanceReport;
  readonly compaction: CompactionReport;
  /** The segments without a complete copy. */
  readonly damage: readonly DamagedSegment[];
  /** Number of further such segments, in topics that the caller can't describe. */
  readonly hiddenDamageCount?: number;
  /** Whether the cluster may still repair all of those without an operator. */
  readonly isHiddenDamagePending?: boolean;
  readonly mirrors: readonly MirrorReport[];
  /** The nodes that this node considers impaired, after repeated harm. */
  readonly impaired: readonly { readonly node: number; readonly reason: string }[];
  /** Why this node yields leadership, unless the harm is repeated. */
  readonly yieldReason?: string | undefined;
  /** Whether a read from the disk has failed in the last minute. */
  readonly hasRecentReadError: boolean;
  /** Whether a controlled shutdown has begun. */
  readonly isStopping: boolean;
  /** See `FlowControl.saturatedMs`. */
  readonly saturatedMs: number;
  readonly openTransactions: readonly WaitingPartition[];
  readonly queues: readonly QueueRow[];
  readonly limits: readonly LimitReport[];
  /** Time until the TLS certificate expires. Negative if it has expired, and `null` without TLS. */
  readonly certificateLeftMs: number | null;
  readonly access: AccessReport;
}

/** The sources of a node's status. */
export interface StatusDeps extends Pick<PlacementView, "topology"> {
  config: NodeConfig;
  identity: Identity;
  backend: string;
  raft: RaftNode;
  metadata: () => MetadataState;
  segments: Segments;
  store: LogStore;
  flowControl: Pick<FlowControl, "saturatedMs">;
  meter: AppendMeter;
  registry: MetricRegistry;
  clock: Pick<Clock, "nowMs" | "wallMs">;
  /** The node's start time, by `clock`. */
  startedMs: number;
  isDiskFull: () => boolean;
  jobs: Pick<BackgroundJobs, "report">;
  laggingNodes: () => LaggingNode[];
  rebalance: () => RebalanceReport;
  compaction: () => CompactionReport;
  damage: () => DamagedSegment[];
  mirrors: () => MirrorReport[];
  impaired: () => ReadonlyMap<number, Verdict>;
  hasRecentReadError: () => boolean;
  isStopping: () => boolean;
  bucket: () => BucketReport | null;
  queues: () => Promise<readonly QueueRow[]>;
}

/**
 * Returns this node's status. It awaits only at the end, so the scheduler charges nearly all work
 * to the caller.
 */
export async function nodeStatus(
  deps: StatusDeps,
  openTransactions: readonly WaitingPartition[],
): Promise<NodeStatus> {
  const { identity, store } = deps;
  const state = deps.metadata();
  const nowMs = deps.clock.nowMs();
  const bucket = deps.bucket();
  const expiryMs = deps.config.certificateExpiryMs?.() ?? null;
  const volume = deps.topology().volumeOf(deps.config.nodeId);
  const residentBytes = deps.config.residentBytes?.();
  const budgetBytes = deps.config.memoryBytes;
  const verdict = deps.impaired().get(deps.config.nodeId);
  const status = {
    ...nodeInfo(deps),
    uptimeMs: Math.round(nowMs - deps.startedMs),
    raftLeader: deps.raft.status.leader,
    nodeCount: state.nodes.size,
    isDiskFull: deps.isDiskFull(),
    storageFailure: store.failure?.message ?? null,
    storedBytes: store.stats.fileBytes,
    disk: volume && { totalBytes: volume.sizeBytes, freeBytes: volume.freeBytes },
    memory: residentBytes && budgetBytes ? { residentBytes, budgetBytes } : undefined,
    saturatedMs: deps.flowControl.saturatedMs,
    appends: deps.meter.report(nowMs),
    replicationLag: Math.max(0, ...Object.values(deps.segments.replicationLag)),
    laggingNodes: deps.laggingNodes(),
    awaitsBucket: identity.awaitsBucket === true,
    bucket,
    tieredStorage: tieredStorageReport(state, { backup: bucket, clusterId: identity.clusterId }),
    jobs: deps.jobs.report,
    rebalance: deps.rebalance(),
    compaction: deps.compaction(),
    damage: deps.damage(),
    mirrors: deps.mirrors().map(briefReport),
    impaired: [...deps.impaired()].flatMap(([node, { isRepeated, reason }]) =>
      isRepeated ? { node, reason } : []
    ),
    yieldReason: verdict?.isRepeated ? undefined : verdict?.reason,
    hasRecentReadError: deps.hasRecentReadError(),
    isStopping: deps.isStopping(),
    openTransactions,
    certificateLeftMs: expiryMs === null ? null : expiryMs - deps.clock.wallMs(),
    access: accessReport(state),
  };
  const [queues, limits] = await Promise.all([deps.queues(), deps.registry.limits()]);
  return { ...status, queues, limits };
}

function nodeInfo({ backend, config, identity }: StatusDeps) {
  const { nodeId: id, version } = config;
  const fsync = FSYNC_POLICY.encode(config.durability);
  return { id, clusterId: identity.clusterId!, version, backend, fsync };
}

/** Declares the metrics that describe the node as a whole. */
export function nodeMetrics(deps: StatusDeps): Metrics {
  const { config, metadata } = deps;
  return [
    defineRowMetrics({
      rows: () => [nodeInfo(deps)],
      labels: ["version", "backend", "fsync"],
    }, {
      walrus_node_info: gauge(
        "Always 1. The labels carry the version, the disk backend and the fsync policy.",
        () => 1,
      ),
    }),
    defineMetrics({
      walrus_disk_full: gauge("1 if a recent write failed on a full disk.", deps.isDiskFull),
      walrus_authentication_required: gauge(
        "1 if clients must authenticate. If 0, any client has full access.",
        () => config.passwords?.areNeeded === true || hasLogins(metadata()),
      ),
    }),
  ];
}

const STATUS_RPC = defineService("status", {
  report: rpc<void, NodeStatus>({ timeoutMs: 1000 }),
});

/** Serves this node's status to the other nodes. */
export function serveStatus(report: () => Promise<NodeStatus>): Endpoints {
  return serve(STATUS_RPC, { report });
}

/** Fetches the status of each node, and omits the nodes that don't respond. */
export async function statusesOf(
  peers: Pick<Peers, "call">,
  nodes: readonly number[],
): Promise<NodeStatus[]> {
  const calls = nodes.map((node) => STATUS_RPC.report.call(peers, node, undefined).catch(() => []));
  return (await Promise.all(calls)).flat();
}
