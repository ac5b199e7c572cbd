/**
 * Routes for nodes and for the cluster overview.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import {
  type ClusterOverview,
  type NodeStatus,
  problemsOf,
  RESTORED_NOTE,
  segmentStateOf,
  singleReplicaProblems,
} from "../../../reports/mod.ts";
import { HttpError, problemOf } from "../common/problems.ts";
import { jsonOf, noContent, type Route, route, type RouteCall } from "../common/routes.ts";
import { withRunbook } from "../../../common/mod.ts";
import { count, integer, page, pageOf, PageQuery, time, UNSTABLE } from "../common/schemas.ts";
import { backupLine, tieredStorageLines, verificationLines } from "../../../features/backup/mod.ts";
import { OLD_TRANSACTION_MS, transactionProblems } from "../../../features/transactions/mod.ts";
import { NodeReport } from "../../../reports/node_report_schema.ts";

/** Width to which node ids are zero-padded, because pagination compares strings. */
const ID_DIGITS = 10;

/** A node of the cluster. Fields that the node itself reports are null while it is unreachable. */
export const Node = z.object({
  ...NodeReport.shape,
  isDiskFull: z.boolean().nullable(),
  storageFailure: z.string().nullable().describe("The storage error, if storage has failed"),
  uptimeMs: count.nullable(),
  disk: z.object({ totalBytes: count, freeBytes: count }).nullable()
    .describe("The data volume. Reusable space in data files counts as free"),
  memory: z.object({ residentBytes: count, budgetBytes: count }).nullable(),
  storedBytes: count.nullable().describe("Size of the node's data files"),
  appended: z.object({ messageCount: count, bytes: count }).nullable()
    .describe("Counters of the data committed as leader since the node started"),
  lastHour: z.object({
    secondsAgo: z.array(count),
    messages: z.array(count),
    bytes: z.array(count),
    commitP99Ms: z.array(z.number()),
  }).nullable().describe("History of `appended` and `commitMs`, oldest first").openapi(UNSTABLE),
  commitMs: z.object({ p50: z.number(), p99: z.number() }).nullable()
    .describe("Recent commit latency, in milliseconds"),
  replicationLag: count.nullable()
    .describe("Maximum follower lag of the segments that the node leads, in messages"),
  connections: count.nullable(),
}).openapi("Node");
export type Node = z.infer<typeof Node>;

/** A page of nodes. */
export const NodePage = z.object({ nodes: z.array(Node), ...page })
  .openapi("NodePage");
export type NodePage = z.infer<typeof NodePage>;

/** A segment in the overview. */
export const SegmentLocation = z.object({
  number: count,
  state: z.enum(["open", "sealing", "sealed"]),
  leader: count,
  replicas: z.array(count),
  messageCount: count.nullable(),
}).openapi("SegmentLocation");
export type SegmentLocation = z.infer<typeof SegmentLocation>;

/** A condition that needs an operator's attention. */
export const ClusterProblem = z.object({
  text: z.string().describe("Description of the problem"),
  advice: z.string().describe("Recommended action"),
  severity: z.enum(["error", "warning", "note"]),
  runbook: z.string().optional().describe("The page below `docs/operating/` that helps").openapi(
    UNSTABLE,
  ),
  isPending: z.boolean().optional().describe("Whether the state is still being determined"),
}).openapi("ClusterProblem");
export type ClusterProblem = z.infer<typeof ClusterProblem>;

/** A background job of one node. */
export const BackgroundJob = z.object({
  node: count,
  name: z.string(),
  state: z.enum(["ok", "failing", "stalled"]).describe("Remains `ok` after transient failures"),
  lastSuccess: time.nullable().describe("null if the job has not succeeded since the node started"),
  lastError: z.object({ time, text: z.string() }).nullable(),
}).openapi("BackgroundJob");
export type BackgroundJob = z.infer<typeof BackgroundJob>;

/** An overview of the cluster. */
export const Cluster = z.object({
  id: z.string(),
  time,
  servedBy: count,
  nodes: z.array(Node),
  expectedNodes: count.describe("Expected cluster size. Default: the largest size so far"),
  metadataVersion: count.describe(
    "Decides which formats are written. Finalizing an upgrade raises it",
  ),
  topicCount: count,
  partitionCount: count,
  singleReplicaPartitions: count.describe("Partitions whose open segment has only one replica"),
  segmentCount: count,
  problems: z.array(ClusterProblem),
  backgroundJobs: z.array(BackgroundJob).describe("Background jobs of all reachable nodes"),
  repairs: z.object({
    segments: count.describe("Under-replicated segments"),
    partitionCount: count,
    partitions: z.array(z.string()).describe("The first of their partitions"),
  }).openapi(UNSTABLE),
  moves: z.object({ running: count, planned: count })
    .describe("Sealed segments that are moving between nodes").openapi(UNSTABLE),
  backup: z.string().nullable().describe("Backup location and lag, if a bucket is configured")
    .openapi(UNSTABLE),
  tieredStorage: z.array(z.string()).describe(
    "Human-readable verification and tiered storage status, if a bucket is configured",
  ).openapi(UNSTABLE),
  segments: z.array(z.object({
    topic: z.string(),
    partition: count,
    segments: z.array(SegmentLocation),
  })).describe("The latest segments of the most recently changed partitions, oldest first").openapi(
    UNSTABLE,
  ),
}).openapi("Cluster");
export type Cluster = z.infer<typeof Cluster>;

/** The node that serves the request. */
export const LocalNode = z.object({
  id: count,
  clusterId: z.string(),
  version: z.string(),
  backend: z.string().describe("Disk I/O backend: `io_uring` or `file`"),
  fsync: z.string().describe("Default fsync policy of topics"),
  raftLeader: count.nullable(),
  nodeCount: count,
  storageFailure: z.string().nullable().describe("The storage error, if storage has failed"),
}).openapi("LocalNode");
export type LocalNode = z.infer<typeof LocalNode>;

/** The expected cluster size. */
export const ExpectedNodes = z.object({ count: z.int().min(1).max(2 ** 31 - 1) }).strict()
  .openapi("ExpectedNodes");
export type ExpectedNodes = z.infer<typeof ExpectedNodes>;

/** The node's path parameter. */
const NodePath = z.object({
  id: integer(1, 2 ** 31 - 1).openapi({ example: 1 }),
});

/** A node's part of a bug report. */
const Diagnostics = z.object({
  process: z.record(z.string(), z.unknown()).describe("Runtime, host and startup options"),
  settings: z.record(z.string(), z.string()),
  metrics: z.array(z.string()).describe("The first samples of each metric"),
  log: z.array(z.string()).describe("The latest log lines, oldest first"),
}).openapi("Diagnostics");

/** The result of `POST /v1/cluster/secret-rotations`. */
export const SecretRotation = z.object({
  generation: count.describe("Number of rotations since the cluster was created"),
  unreachableNodes: z.array(count).describe("Nodes that receive the secret when they reconnect"),
}).openapi("SecretRotation");

/** See {@link SecretRotation}. */
export type SecretRotation = z.infer<typeof SecretRotation>;

/** The result of `POST /v1/cluster/finalize-upgrade`. */
export const FinalizedUpgrade = z.object({
  previousMetadataVersion: count,
  metadataVersion: count.describe("Equals the previous version if there was nothing to finalize"),
}).openapi("FinalizedUpgrade");

/** See {@link FinalizedUpgrade}. */
export type FinalizedUpgrade = z.infer<typeof FinalizedUpgrade>;

/** The result of `POST /v1/backup/prefixes`. */
export const BackupPrefix = z.object({
  prefix: z.string().describe("The bucket prefix that the backup is now written to"),
  previousPrefix: z.string().describe("The old prefix. Keep it while `GET /v1/cluster` lists it"),
}).openapi("BackupPrefix");

/** See {@link BackupPrefix}. */
export type BackupPrefix = z.infer<typeof BackupPrefix>;

/** The node and cluster routes. */
export const NODE_ROUTES: readonly Route[] = [
  route("GET /v1/cluster", {
    id: "describeCluster",
    summary: "Get an overview of the cluster",
    response: jsonOf(Cluster, "Nodes, latest segments and problems"),
  }, describeCluster),

  route("PUT /v1/cluster/expected-nodes", {
    id: "setExpectedNodes",
    summary: "Set the expected number of nodes",
    description: "With fewer nodes, segments count as under-replicated. " +
      "The number increases when nodes join. Lower it after permanently removing nodes.",
    json: ExpectedNodes,
    response: noContent("The number was set"),
  }, ({ broker, json }) => broker.expectNodes(json.count)),

  route("GET /v1/node", {
    id: "describeThisNode",
    summary: "Describe this node",
    response: jsonOf(LocalNode, "The node's local view"),
  }, async ({ broker }) => LocalNode.parse(await broker.status())),

  route("GET /v1/nodes", {
    id: "listNodes",
    summary: "List nodes",
    query: PageQuery,
    response: jsonOf(NodePage, "A page"),
  }, async (call) => {
    const { nodes } = await describeNodes(call);
    const { items, paging } = pageOf(
      nodes,
      ({ id }) => `${id}`.padStart(ID_DIGITS, "0"),
      call.query,
    );
    return { ...paging, nodes: items };
  }),

  route("GET /v1/nodes/{id}", {
    id: "describeNode",
    summary: "Describe a node",
    params: NodePath,
    response: jsonOf(Node, "The node"),
  }, (call) => findNode(call, call.params.id)),

  route("GET /v1/nodes/{id}/diagnostics", {
    id: "getDiagnostics",
    summary: "Get a node's settings, metrics and recent log",
    description: "For `walrus cli bug-report`. Requires the `alter` ACL on the cluster.",
    isUnstable: true,
    params: NodePath,
    response: jsonOf(Diagnostics, "The diagnostics, without secrets"),
  }, async (call) => await call.broker.diagnostics((await findNode(call, call.params.id)).id)),

  route("DELETE /v1/nodes/{id}", {
    id: "removeNode",
    summary: "Remove a node from the cluster",
    description: "Moves the node's replicas to other nodes, then removes it. " +
      "`acceptLoss` declares a failed node lost, along with any data that has no other replica.",
    params: NodePath,
    query: z.object({ acceptLoss: z.enum(["true", "false"]).default("false") }),
    response: jsonOf(Node, "The removal has started", 202),
  }, async (call) => {
    const { broker, params: { id }, query } = call;
    await findNode(call, id);
    await broker.removeNode(id, { acceptLoss: query.acceptLoss === "true" });
    return await findNode(call, id);
  }),

  route("POST /v1/cluster/secret-rotations", {
    id: "rotateSecret",
    summary: "Rotate the cluster secret",
    description: "Invalidates earlier join tokens and the secret on the disks of removed nodes. " +
      "No connection is interrupted. Removing a node rotates the secret automatically.",
    response: jsonOf(SecretRotation, "The secret was rotated"),
  }, ({ broker }) => broker.rotateSecret()),

  route("POST /v1/cluster/finalize-upgrade", {
    id: "finalizeUpgrade",
    summary: "Finalize an upgrade",
    description: "Enables the formats of the new release. A rollback is no longer possible. " +
      "Rejected unless all nodes are upgraded and running.",
    response: jsonOf(FinalizedUpgrade, "The cluster uses the newest metadata version"),
  }, ({ broker }) => broker.finalizeUpgrade()),

  route("POST /v1/backup/prefixes", {
    id: "moveBackup",
    summary: "Move the backup to a new prefix",
    description: "Use it if a clone of this cluster writes to the same backup. " +
      "This cluster stops writing to the old prefix, and copies its segments to the new one.",
    response: jsonOf(BackupPrefix, "The move has started", 202),
  }, ({ broker }) => broker.moveBackup()),
];

async function describeCluster(call: RouteCall): Promise<Cluster> {
  const { broker, session: { client: { clock } } } = call;
  const [local, overview, { statuses, nodes }] = await Promise.all([
    broker.status(),
    broker.overview(),
    describeNodes(call),
  ]);
  const { partitions, recent, segments, topics, unhealthy: { underReplicated } } = overview;
  const problems = problemsOf({ ...overview, queriedNode: local, statuses, nodes });
  problems.push(
    ...withRunbook(
      "runbooks/consumers.md#long-running-transaction",
      await oldTransactions(call, statuses),
    ),
  );
  if (overview.isRestored) problems.push(RESTORED_NOTE);
  // This note may be permanent. It comes last, because the console's header shows only the first
  // problem.
  problems.push(...singleReplicaProblems(overview.unhealthy, nodes.length));
  return {
    id: local.clusterId,
    time: new Date(clock.wallMs()).toISOString(),
    servedBy: local.id,
    expectedNodes: overview.expectedNodes,
    metadataVersion: overview.metadataVersion,
    nodes,
    topicCount: topics,
    partitionCount: partitions,
    singleReplicaPartitions: overview.unhealthy.unreplicated.partitions,
    segmentCount: segments,
    problems,
    repairs: {
      segments: underReplicated.segments,
      partitionCount: underReplicated.partitions,
      partitions: underReplicated.names,
    },
    moves: {
      running: statuses.reduce((sum, { rebalance }) => sum + rebalance.running, 0),
      planned: statuses.reduce((sum, { rebalance }) => sum + rebalance.planned, 0),
    },
    backup: backupLine(statuses),
    backgroundJobs: statuses.toSorted((a, b) => a.id - b.id).flatMap(jobsOf),
    tieredStorage: [
      ...verificationLines(statuses),
      ...tieredStorageLines(local.tieredStorage),
    ],
    segments: recent.map(segmentsOf),
  };
}

/** Reports long-running transactions. */
async function oldTransactions(
  { broker }: RouteCall,
  statuses: readonly NodeStatus[],
): Promise<ClusterProblem[]> {
  const old = statuses.flatMap((each) => each.openTransactions)
    .find(({ openMs }) => openMs >= OLD_TRANSACTION_MS);
  const report = broker.transactionsToCheck({ isBlocking: old !== undefined });
  return await report.then(transactionProblems, (error) => [{
    severity: "warning",
    text: old === undefined
      ? "a transaction holds a group's offsets"
      : `consumers of ${old.partition} are blocked by a transaction of producer ${old.producerId}`,
    advice: `Failed to get details from the transaction coordinator (${problemOf(error).detail})`,
  }]);
}

/** Returns all nodes, and the statuses of those that responded. */
async function describeNodes({ broker, session: { client: { listener } } }: RouteCall) {
  const [reports, statuses] = await Promise.all([broker.nodes(listener), broker.allStatuses()]);
  const nodes = reports.map((node) => nodeOf(node, statuses.find(({ id }) => id === node.id)));
  return { nodes, statuses };
}

async function findNode(call: RouteCall, id: number): Promise<Node> {
  const node = (await describeNodes(call)).nodes.find((node) => node.id === id);
  if (node === undefined) throw new HttpError(404, "unknownNode", `node ${id} not found`);
  return node;
}

function nodeOf(node: NodeReport, status: NodeStatus | undefined): Node {
  const appends = status?.appends;
  return {
    ...node,
    isDiskFull: status?.isDiskFull ?? null,
    storageFailure: status?.storageFailure ?? null,
    uptimeMs: status?.uptimeMs ?? null,
    disk: status?.disk ?? null,
    memory: status?.memory ?? null,
    storedBytes: status?.storedBytes ?? null,
    appended: appends ? { messageCount: appends.entries, bytes: appends.bytes } : null,
    lastHour: appends?.history ?? null,
    commitMs: appends?.commitMs ?? null,
    replicationLag: status?.replicationLag ?? null,
    connections: status?.limits.find(({ limit }) => limit === "connections")?.used ?? null,
  };
}

function segmentsOf(
  { partition, segments }: ClusterOverview["recent"][number],
): Cluster["segments"][number] {
  return {
    topic: partition.topic.name,
    partition: partition.index,
    segments: segments.map((segment) => ({
      number: segment.number,
      leader: segment.leader,
      replicas: [...segment.replicas],
      messageCount: segment.count,
      state: segmentStateOf(segment),
    })),
  };
}

function jobsOf({ id, jobs }: NodeStatus): BackgroundJob[] {
  const timeOf = (ms: number) => new Date(ms).toISOString();
  return jobs.map((job) => ({
    node: id,
    name: job.name,
    state: job.state,
    lastSuccess: job.lastSuccessMs === null ? null : timeOf(job.lastSuccessMs),
    lastError: job.lastError === null
      ? null
      : { time: timeOf(job.lastErrorMs!), text: job.lastError },
  }));
}
