/**
 * Starts a node, after the optional step that precedes the bootstrap of a cluster.
 *
 * @module
 */

import { needsCluster } from "../cluster/membership/identity.ts";
import { BackgroundJobs, checkConfig, membersOf, type NodeConfig } from "../common/mod.ts";
import { RunningNode, type RunningNodeDeps } from "./node.ts";
import { openNodeDirectory, temporaryCredentials } from "./node_directory.ts";
import type { Node, NodeWorld } from "./types.ts";

/**
 * Starts a node on the world's disk. On an empty disk it creates a cluster of one, or joins the
 * cluster at `config.join`. Otherwise it recovers its previous state. Resolves when the node serves
 * clients.
 *
 * @throws {NetworkError} when the node can't listen on an address.
 * @throws {ForeignDirectoryError | DiskError} when the data belongs to another node, or can't be
 * read.
 * @throws {RejectedError} when the cluster rejects the node.
 * @throws {DirectoryRejectedError} when the cluster has removed this data directory's node, or the
 * directory belongs to another cluster.
 * @throws the reason of `signal`, if it aborts the start. The signal has no effect on a running
 * node.
 */
export async function startNode(
  config: NodeConfig,
  world: NodeWorld,
  { signal }: { signal?: AbortSignal } = {},
): Promise<Node> {
  checkConfig(config);
  if (world.beforeBootstrap && config.join === null && await needsCluster(world.disk)) {
    config = await prepareBootstrap(config, world, signal);
  }
  signal?.throwIfAborted();
  const deps = depsOf(config, world);
  const directory = await openNodeDirectory(config, deps);
  const node = new RunningNode(config, { ...deps, credentials: directory });
  if (signal?.aborted) node.abortStart(signal.reason);
  signal?.addEventListener("abort", () => node.abortStart(signal.reason), { once: true });
  try {
    await node.start(directory);
  } catch (error) {
    await node.abandon();
    throw error;
  }
  return node;
}

function depsOf({ nodeId }: NodeConfig, world: NodeWorld): Omit<RunningNodeDeps, "credentials"> {
  const logger = world.logger.child({ node: nodeId });
  return { world, logger, jobs: new BackgroundJobs({ clock: world.clock, logger }) };
}

/**
 * Runs {@link NodeWorld.beforeBootstrap} unless a cluster exists. Returns the configuration to
 * start with.
 */
async function prepareBootstrap(
  config: NodeConfig,
  { ownerListener: _, ...world }: NodeWorld,
  signal: AbortSignal = new AbortController().signal,
): Promise<NodeConfig> {
  const deps = depsOf(config, world);
  const credentials = await temporaryCredentials(config, deps);
  const node = new RunningNode(config, { ...deps, credentials });
  const hasCluster = await node.findClusterOrPrepare(signal);
  if (!hasCluster) return { ...config, bootstrapWaitMs: 0 };
  // ⛔ The node must join, even if the only member that responded stops now.
  const [join, ...otherMembers] = membersOf(config);
  return { ...config, join: join!, otherMembers };
}
