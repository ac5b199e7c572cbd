/**
 * Error messages for a node that can't register. Shared by the state machine and the join
 * handshake.
 *
 * @module
 */

import { suggestCommand } from "../../world/mod.ts";
import type { NodeInfo } from "./command.ts";

/** Returns the error message for a node whose id is registered with a different data directory. */
export function otherDiskText(registered: NodeInfo, incarnation: string): string {
  const remove = suggestCommand("walrus cli nodes remove", [registered.id]);
  return `node id ${registered.id} is registered with a different data directory (incarnation ${registered.incarnation}, ` +
    `not ${incarnation}): if the disk was wiped, remove the old node first ` +
    `(${remove}), or start this node with a new --node-id`;
}

/** Returns the error message for a removed node. Both that node and its peers report it. */
export function removedText(id: number): string {
  return `node ${id} was removed from the cluster: to rejoin, start it with a new data directory and --join`;
}
