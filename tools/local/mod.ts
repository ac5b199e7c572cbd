/**
 * Runs nodes as local subprocesses, for `deno task cluster`, the demo and tests.
 *
 * @module
 */

export { findFreePorts, mustBeFree } from "./free_ports.ts";
export { LOCAL_NODES, LocalCluster, type LocalClusterOptions } from "./local_cluster.ts";
export {
  launchOptions,
  LocalNode,
  type LocalNodeOptions,
  type NodeExit,
  type NodeNamespace,
} from "./local_node.ts";
