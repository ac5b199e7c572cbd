/**
 * Routes for the nodes, and for an overview of the cluster.
 *
 * @module
 */

import { createRoute, z } from "@hono/zod-openapi";
import type { Broker } from "../../broker/mod.ts";
import {
  backupLine,
  type ClusterOverview,
  type NodeStatus,
  OLD_TRANSACTION_MS,
  problemsOf,
  RESTORED_NOTE,
  tieredStorageLines,
  transactionProblems,
  verificationLines,
} from "../../reports/mod.ts";
import { HttpError, problemOf } from "./problems.ts";
import { type App, contentOf, jsonOf, newApp, PROBLEMS } from "./routes.ts";
import type { NodeReport } from "../../common/mod.ts";
import { count, integer, page, pageOf, PageQuery, time } from "./schemas.ts";

/** Nodes are listed by their ids, and pages compare texts. */
const ID_DIGITS = 10;

/** A node of the cluster. What only the node itself knows is null while it doesn't answer. */
export const Node = z.object({
  id: count,
  address: z.string().describe("Where clients reach it"),
  raftAddress: z.string().describe("Where other nodes reach it"),
  zone: z.string().nullable().describe("Its rack or data centre"),
  machine: z.string().nullable().describe("The machine that it runs on"),
  role: z.enum(["leader", "voter", "learner", "none"]).describe("In the metadata's Raft group"),
  isLive: z.boolean(),
  isDraining: z.boolean().describe("It is being removed"),
  isDeclaredLost: z.boolean().describe("An operator has said that it never returns"),
  leads: count.describe("Open segments that it leads"),
  holds: count.describe("Segments of which it has a replica"),
  version: z.string().nullable(),
  isDiskFull: z.boolean().nullable(),
  storageFailure: z.string().nullable().describe("Why its storage has failed"),
  storedBytes: count.nullable().describe("Size of its data files"),
  appended: z.object({ messages: count, bytes: count }).nullable()
    .describe("Committed since its start in segments that it leads: two looks give the rate"),
  lastHour: z.object({
    secondsAgo: z.array(count),
    messages: z.array(count),
    bytes: z.array(count),
    commitP99Ms: z.array(z.number()),
  }).nullable().describe("`appended` and `commitMs` as they were, the oldest values first"),
  commitMs: z.object({ p50: z.number(), p99: z.number() }).nullable()
    .describe("How long the last commits took, milliseconds"),
  replicationLag: count.nullable()
    .describe("Messages that its followers still lack, where they lack most"),
  connections: count.nullable(),
}).openapi("Node");
export type Node = z.infer<typeof Node>;

/** All nodes. */
export const NodePage = z.object({ nodes: z.array(Node), ...page })
  .openapi("NodePage");
export type NodePage = z.infer<typeof NodePage>;

/** A segment in the overview. */
export const SegmentLocation = z.object({
  number: count,
  state: z.enum(["open", "sealing", "sealed"]),
  leader: count,
  replicas: z.array(count),
  messages: count.nullable(),
}).openapi("SegmentLocation");
export type SegmentLocation = z.infer<typeof SegmentLocation>;

/** Something that needs attention. */
export const ClusterProblem = z.object({
  text: z.string().describe("What is wrong"),
  advice: z.string().describe("What to do about it"),
  severity: z.enum(["error", "warning", "note"]),
}).openapi("ClusterProblem");
export type ClusterProblem = z.infer<typeof ClusterProblem>;

/** A background job of one node. */
export const BackgroundJob = z.object({
  node: count,
  name: z.string(),
  state: z.enum(["ok", "failing", "stalled"]).describe("Transient failures leave it ok"),
  lastSuccess: time.nullable().describe("Null: none since the node's start"),
  lastError: z.object({ time, text: z.string() }).nullable(),
}).openapi("BackgroundJob");
export type BackgroundJob = z.infer<typeof BackgroundJob>;

/** An overview of the cluster. */
export const Cluster = z.object({
  id: z.string(),
  time,
  servedBy: count,
  nodes: z.array(Node),
  expectedNodes: count.describe("The most nodes that it has had, unless an operator has set it"),
  topicCount: count,
  partitionCount: count,
  segmentCount: count,
  problems: z.array(ClusterProblem),
  backgroundJobs: z.array(BackgroundJob).describe("Of all nodes that answer"),
  backup: z.string().nullable().describe("With a bucket: where it is, and how far behind"),
  tieredStorage: z.array(z.string()).describe(
    "With a bucket: when it was verified, what the cluster needs of it, in words",
  ),
  segments: z.array(z.object({
    topic: z.string(),
    partition: count,
    segments: z.array(SegmentLocation),
  })).describe("The newest segments of the partitions that changed last, the oldest first"),
}).openapi("Cluster");
export type Cluster = z.infer<typeof Cluster>;

/** The node that answers. */
export const LocalNode = z.object({
  id: count,
  clusterId: z.string(),
  version: z.string(),
  backend: z.string().describe("How it writes to its disk: `io_uring` or `file`"),
  durability: z.string().describe("Default fsync policy of topics"),
  raftLeader: count.nullable(),
  nodeCount: count,
  storageFailure: z.string().nullable().describe("Why its storage has failed"),
}).openapi("LocalNode");
export type LocalNode = z.infer<typeof LocalNode>;

/** How many nodes the cluster should have. */
export const ExpectedNodes = z.object({ count: z.int().min(1).max(2 ** 31 - 1) }).strict()
  .openapi("ExpectedNodes");
export type ExpectedNodes = z.infer<typeof ExpectedNodes>;

/** The node in a path. */
const NodePath = z.object({
  id: integer(1, 2 ** 31 - 1).openapi({ example: 1 }),
});

const tags = ["Cluster"];
const path = "/v1/nodes/{id}";

const getCluster = createRoute({
  tags,
  method: "get",
  path: "/v1/cluster",
  summary: "An overview of the cluster",
  responses: { 200: jsonOf(Cluster, "Its nodes, newest segments and problems"), ...PROBLEMS },
});

const expectNodes = createRoute({
  tags,
  method: "put",
  path: "/v1/cluster/expected-nodes",
  summary: "Set the expected number of nodes",
  description: "With fewer nodes, segments count as under-replicated. " +
    "The number grows when nodes join. Lower it after you have removed nodes on purpose.",
  request: { body: { required: true, ...contentOf(ExpectedNodes) } },
  responses: { 204: { description: "It is set" }, ...PROBLEMS },
});

const getLocalNode = createRoute({
  tags,
  method: "get",
  path: "/v1/node",
  summary: "Describe the node that answers",
  responses: { 200: jsonOf(LocalNode, "The node. It asks no other node"), ...PROBLEMS },
});

const listNodes = createRoute({
  tags,
  method: "get",
  path: "/v1/nodes",
  summary: "List nodes",
  request: { query: PageQuery },
  responses: { 200: jsonOf(NodePage, "A page"), ...PROBLEMS },
});

const getNode = createRoute({
  tags,
  method: "get",
  path,
  summary: "Describe a node",
  request: { params: NodePath },
  responses: { 200: jsonOf(Node, "The node"), ...PROBLEMS },
});

const removeNode = createRoute({
  tags,
  method: "delete",
  path,
  summary: "Remove a node from the cluster",
  description: "Other nodes take over what it has, then it leaves. " +
    "With `acceptLoss` a node that never returns is given up, and with it what only it may have.",
  request: {
    params: NodePath,
    query: z.object({ acceptLoss: z.enum(["true", "false"]).default("false") }),
  },
  responses: { 202: jsonOf(Node, "It has begun to leave"), ...PROBLEMS },
});

/** The result of `POST /v1/cluster/secret-rotations`. */
export const SecretRotation = z.object({
  generation: count.describe("Number of rotations since the cluster began"),
  unreachableNodes: z.array(count).describe("They get the new secret when they next connect"),
}).openapi("SecretRotation");

/** See {@link SecretRotation}. */
export type SecretRotation = z.infer<typeof SecretRotation>;

const rotateSecret = createRoute({
  tags,
  method: "post",
  path: "/v1/cluster/secret-rotations",
  summary: "Replace the nodes' secret",
  description: "Earlier join tokens, and the disks of removed nodes, give no access afterwards. " +
    "No connection is interrupted. The removal of a node does this by itself.",
  responses: { 200: jsonOf(SecretRotation, "It is replaced"), ...PROBLEMS },
});

/** The result of `POST /v1/backup/folders`. */
export const BackupFolder = z.object({
  folder: z.string().describe("The folder of the bucket that the backup is written to from now on"),
  previousFolder: z.string().describe("Keep it for as long as `GET /v1/cluster` names it"),
}).openapi("BackupFolder");

/** See {@link BackupFolder}. */
export type BackupFolder = z.infer<typeof BackupFolder>;

const createBackupFolder = createRoute({
  tags,
  method: "post",
  path: "/v1/backup/folders",
  summary: "Move the backup to a new folder",
  description: "Declares this cluster the real one after a conflict with a copy of its machines. " +
    "The old folder is closed, and its segments are copied.",
  responses: { 202: jsonOf(BackupFolder, "The move has begun"), ...PROBLEMS },
});

/** Makes the routes. */
export function nodeRoutes(): App {
  const app = newApp();
  app.openapi(getCluster, async (context) => {
    const broker = context.var.access.broker();
    const { clock, listener } = context.env.session.client;
    const [asked, overview, { statuses, nodes }] = await Promise.all([
      broker.status(),
      broker.overview(),
      lookAt(broker, listener),
    ]);
    const { partitions, recent, segments, topics, troubled, unhealthyCount, urgentCount } =
      overview;
    const problems = problemsOf({
      asked,
      statuses: statuses.values(),
      nodes,
      partitions: troubled,
      misplaced: overview.misplaced,
      expectedNodes: overview.expectedNodes,
      notBackedUp: overview.notBackedUp,
    });
    problems.push(...await oldTransactions(broker, statuses.values()));
    if (overview.isRestored) problems.push(RESTORED_NOTE);
    const hidden = unhealthyCount - troubled.length;
    if (hidden > 0) {
      const text = `${hidden} more partitions have problems`;
      problems.push({
        severity: urgentCount > troubled.length ? "warning" : "note",
        text,
        advice: "Solve those that are named first: most have the same cause",
      });
    }
    return context.json({
      id: asked.clusterId,
      time: new Date(clock.wallMs()).toISOString(),
      servedBy: asked.id,
      expectedNodes: overview.expectedNodes,
      nodes: nodes.map((node) => nodeOf(node, statuses.get(node.id))),
      topicCount: topics,
      partitionCount: partitions,
      segmentCount: segments,
      problems,
      backup: backupLine([...statuses.values()]),
      backgroundJobs: [...statuses.values()].sort((a, b) => a.id - b.id).flatMap(jobsOf),
      tieredStorage: [
        ...verificationLines([...statuses.values()]),
        ...tieredStorageLines(asked.tieredStorage),
      ],
      segments: recent.map(segmentsOf),
    }, 200);
  });
  app.openapi(expectNodes, async (context) => {
    await context.var.access.broker().expectNodes(context.req.valid("json").count);
    return context.body(null, 204);
  });
  app.openapi(getLocalNode, async (context) => {
    return context.json(LocalNode.parse(await context.var.access.broker().status()), 200);
  });
  app.openapi(listNodes, async (context) => {
    const { listener } = context.env.session.client;
    const { statuses, nodes } = await lookAt(context.var.access.broker(), listener);
    const page = pageOf(
      nodes,
      ({ id }) => `${id}`.padStart(ID_DIGITS, "0"),
      context.req.valid("query"),
    );
    const items = page.items.map((node) => nodeOf(node, statuses.get(node.id)));
    return context.json({ ...page.place, nodes: items }, 200);
  });
  app.openapi(getNode, async (context) => {
    const { listener } = context.env.session.client;
    const { id } = context.req.valid("param");
    return context.json(await findNode(context.var.access.broker(), { id, listener }), 200);
  });
  app.openapi(removeNode, async (context) => {
    const broker = context.var.access.broker();
    const { listener } = context.env.session.client;
    const { id } = context.req.valid("param");
    await findNode(broker, { id, listener });
    const acceptLoss = context.req.valid("query").acceptLoss === "true";
    await broker.removeNode(id, { acceptLoss });
    return context.json(await findNode(broker, { id, listener }), 202);
  });
  app.openapi(rotateSecret, async (context) => {
    return context.json(await context.var.access.broker().rotateSecret(), 200);
  });
  app.openapi(createBackupFolder, async (context) => {
    return context.json(await context.var.access.broker().moveBackup(), 202);
  });
  return app;
}

/** The coordinator is only asked if there is one: the overview is needed most when that doesn't answer. */
async function oldTransactions(
  broker: Broker,
  statuses: Iterable<NodeStatus>,
): Promise<ClusterProblem[]> {
  const old = [...statuses].flatMap((each) => each.openTransactions)
    .find(({ openMs }) => openMs >= OLD_TRANSACTION_MS);
  if (old === undefined) return [];
  return await broker.openTransactions().then(transactionProblems, (error) => [{
    severity: "warning",
    text: `readers of ${old.partition} wait for a transaction of producer ${old.producerId}`,
    advice: `Its coordinator can't say more (${problemOf(error).detail})`,
  }]);
}

interface Look {
  nodes: readonly NodeReport[];
  statuses: ReadonlyMap<number, NodeStatus>;
}

async function lookAt(broker: Broker, listener: number): Promise<Look> {
  const [nodes, statuses] = await Promise.all([broker.nodes(listener), broker.allStatuses()]);
  return { nodes, statuses: new Map(statuses.map((one) => [one.id, one])) };
}

async function findNode(
  broker: Broker,
  { id, listener }: { id: number; listener: number },
): Promise<Node> {
  const { statuses, nodes } = await lookAt(broker, listener);
  const node = nodes.find((node) => node.id === id);
  if (node === undefined) throw new HttpError(404, "unknownNode", `there is no node ${id}`);
  return nodeOf(node, statuses.get(id));
}

function nodeOf(node: NodeReport, status: NodeStatus | undefined): Node {
  const appends = status?.appends;
  return {
    ...node,
    version: status?.version ?? null,
    isDiskFull: status?.isDiskFull ?? null,
    storageFailure: status?.storageFailure ?? null,
    storedBytes: status?.storedBytes ?? null,
    appended: appends ? { messages: appends.entries, bytes: appends.bytes } : null,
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
    segments: segments.map(({ count, isSealing, leader, number, replicas }) => ({
      number,
      leader,
      replicas: [...replicas],
      messages: count,
      state: count !== null ? "sealed" : isSealing ? "sealing" : "open",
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
