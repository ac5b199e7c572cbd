/**
 * The node epochs of a data directory, and how other nodes find out that an older copy of it was restored. Pure.
 *
 * Each start of a node is a node epoch. Metadata has the last one that was registered. The epoch's UUID contains the
 * number of the start, and in the handshake a node sends the epochs that its directory remembers. If the directory is
 * an older copy, the registered epoch came after the copy was made. Then its number is too high, or, when the copy has
 * been started as often, the directory doesn't remember it.
 *
 * | hex digits of a node epoch's UUID | |
 * | ----- | ----- |
 * | 8 | number of the start, from 1 on |
 * | 4 | random |
 * | 1 | 8 (RFC 9562: custom UUID); 4: random, the epoch has no number |
 * | 19 | random, but for the variant |
 *
 * @module
 */

import { preserveDirectoryAdvice } from "../../storage/mod.ts";

/** The earlier node epochs that a data directory remembers, in `node.json` and in the handshake. */
export interface PastNodeEpochs {
  /** The last one that the node has seen in metadata; `null`: none yet. */
  confirmed: string | null;
  /** Later ones. Each of them may have been registered. */
  pending: string[];
}

/** For a new directory, or one from a program without node epochs. */
export const NO_PAST_NODE_EPOCHS: PastNodeEpochs = { confirmed: null, pending: [] };
/**
 * Pending epochs at most, so that they fit into a handshake. ⛔ An epoch that may have been registered is never
 * forgotten: instead, a further start gets no number.
 */
export const PENDING_NODE_EPOCHS_MAX = 40;

const VERSION_AT = 14;

/** The number of the start; `null` if the epoch has none. */
export function nodeEpochNumber(nodeEpoch: string): number | null {
  return nodeEpoch[VERSION_AT] === "8" ? Number.parseInt(nodeEpoch.slice(0, 8), 16) : null;
}

/** Makes the next node epoch. `uuid`: a random one. */
export function nextNodeEpoch(former: PastNodeEpochs, uuid: string): string {
  const known = [...former.pending, ...former.confirmed === null ? [] : [former.confirmed]];
  const number = Math.max(0, ...known.map((nodeEpoch) => nodeEpochNumber(nodeEpoch) ?? 0)) + 1;
  const digits = number.toString(16).padStart(8, "0");
  return `${digits}${uuid.slice(8, VERSION_AT)}8${uuid.slice(VERSION_AT + 1)}`;
}

/** Adds an epoch that other nodes are about to learn of; `null` if too many are pending. */
export function withPending(former: PastNodeEpochs, nodeEpoch: string): PastNodeEpochs | null {
  if (former.pending.length >= PENDING_NODE_EPOCHS_MAX) return null;
  return { ...former, pending: [...former.pending, nodeEpoch] };
}

/**
 * Returns what to remember after `nodeEpoch` was seen in metadata. It is a pending one, or a later one without a
 * number. Earlier epochs are recognized by their numbers from then on.
 */
export function withConfirmed(
  { confirmed, pending }: PastNodeEpochs,
  nodeEpoch: string,
): PastNodeEpochs {
  if (nodeEpochNumber(nodeEpoch) === null) {
    return { confirmed: pending.at(-1) ?? confirmed, pending: [] };
  }
  return { confirmed: nodeEpoch, pending: pending.slice(pending.indexOf(nodeEpoch) + 1) };
}

/**
 * Whether a node has an older copy of its directory. `registered` is its epoch in metadata. The calling node's metadata
 * may be behind, and have an epoch from before those that the directory remembers.
 */
export function isRolledBackCopy(
  registered: string,
  node: { nodeEpoch: string; pastNodeEpochs: PastNodeEpochs },
): boolean {
  const { pastNodeEpochs, nodeEpoch } = node;
  const number = nodeEpochNumber(registered);
  if (number === null || registered === nodeEpoch) return false;
  const { confirmed, pending } = pastNodeEpochs;
  if (registered === confirmed || pending.includes(registered)) return false;
  return confirmed === null || number >= (nodeEpochNumber(confirmed) ?? 0);
}

/** The error text for both sides. `seen`: what the cluster has seen of the directory, and the copy lacks. */
export function rolledBackText(id: number, seen = "a later start of it"): string {
  return `the data directory of node ${id} is an older copy: the cluster has seen ${seen}. ` +
    preserveDirectoryAdvice(id);
}
