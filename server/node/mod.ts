/**
 * The life cycle of a node. `start_node.ts` opens its directory (`node_directory.ts`), `node.ts`
 * joins the cluster, `services.ts` starts the components that `wiring/` creates, and `shutdown.ts`
 * stops them.
 *
 * @module
 */

export { startNode } from "./start_node.ts";
export type { Node, NodeWorld } from "./types.ts";
