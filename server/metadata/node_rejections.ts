/**
 * The error texts for a node that can't register. Metadata and the join handshake use the same ones.
 *
 * @module
 */

import type { NodeInfo } from "./command.ts";

/** The error text for a node whose id is registered with another data directory. */
export function otherDiskText(known: NodeInfo, incarnation: string): string {
  return `node id ${known.id} belongs to another data directory (incarnation ${known.incarnation}, ` +
    `not ${incarnation}): was the disk wiped? Remove the old node first ` +
    `(walrus cli remove-node ${known.id}), or start this one with a new --node-id`;
}

/** The error text for a removed node, on both sides. */
export function removedText(id: number): string {
  return `node ${id} was removed from the cluster: to have it back, start it with a new data directory and --join`;
}
