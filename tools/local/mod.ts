/**
 * Nodes as processes of this machine, for the local cluster, the demonstration and tests.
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
