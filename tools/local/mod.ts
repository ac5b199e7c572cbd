/**
 * Nodes as processes of this machine, for the local cluster, the demonstration and tests.
 *
 * @module
 */

export { findFreePorts, mustBeFree } from "./free_ports.ts";
export { LOCAL_NODES, LocalCluster, type LocalClusterOptions } from "./local_cluster.ts";
export {
  howToRun,
  LocalNode,
  type LocalNodeOptions,
  type NodeExit,
  type NodePlace,
} from "./local_node.ts";
