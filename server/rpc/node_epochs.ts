/**
 * Node epochs, which let other nodes detect a rolled-back data directory. All functions are pure.
 *
 * Each start of a node has a new node epoch, and metadata stores the last registered one. The
 * epoch's UUID contains a sequence number. In the handshake, a node sends the epochs recorded in
 * its data directory. If the directory was rolled back, the registered epoch is newer than the
 * directory's contents. Peers detect this in one of two ways: the registered sequence number is too
 * high, or it matches but the directory has a different epoch with that number.
 *
 * | hex digits of a node epoch's UUID | |
 * | ----- | ----- |
 * | 8 | sequence number, starting at 1 |
 * | 4 | random |
 * | 1 | UUID version: 8 (custom, RFC 9562), or 4 (random) for an epoch without a number |
 * | 19 | random, except for the variant bits |
 *
 * @module
 */

import { preserveDirectoryAdvice } from "../../storage/mod.ts";

/**
 * The earlier node epochs of a data directory, as stored in `node.json` and sent in the handshake.
 */
export interface PastNodeEpochs {
  /** The last epoch that the node has observed in metadata, or `null` if there is none yet. */
  confirmed: string | null;
  /** Later epochs, each of which may have been registered. */
  pending: string[];
}

/** The initial value for a data directory without recorded epochs. */
export const NO_PAST_NODE_EPOCHS: PastNodeEpochs = { confirmed: null, pending: [] };
/**
 * Maximum number of pending epochs, so that they fit in a handshake. A node epoch (the id of one
 * start) is *pending* until the node has seen it registered in metadata. None may be dropped to
 * make room: if it was in fact registered, the data directory would look rolled back. Further
 * starts instead get an epoch without a sequence number, which the rollback check ignores.
 */
export const PENDING_NODE_EPOCHS_MAX = 40;

const VERSION_AT = 14;

/** Returns the epoch's sequence number, or `null` if it has none. */
export function nodeEpochNumber(nodeEpoch: string): number | null {
  return nodeEpoch[VERSION_AT] === "8" ? Number.parseInt(nodeEpoch.slice(0, 8), 16) : null;
}

/** Creates the next node epoch from a random `uuid`. */
export function nextNodeEpoch(past: PastNodeEpochs, uuid: string): string {
  const recorded = [...past.pending, ...past.confirmed === null ? [] : [past.confirmed]];
  const number = Math.max(0, ...recorded.map((nodeEpoch) => nodeEpochNumber(nodeEpoch) ?? 0)) + 1;
  const digits = number.toString(16).padStart(8, "0");
  return `${digits}${uuid.slice(8, VERSION_AT)}8${uuid.slice(VERSION_AT + 1)}`;
}

/** Adds an epoch before it is sent to other nodes. Returns `null` if too many are pending. */
export function withPending(past: PastNodeEpochs, nodeEpoch: string): PastNodeEpochs | null {
  if (past.pending.length >= PENDING_NODE_EPOCHS_MAX) return null;
  return { ...past, pending: [...past.pending, nodeEpoch] };
}

/**
 * Returns the updated list of this node's starts (node epochs) to store in the data directory, once
 * metadata has registered the start `nodeEpoch`. It becomes the `confirmed` one. Earlier `pending`
 * (not yet seen as registered) epochs are dropped, because their lower sequence numbers show that
 * they are older. If `nodeEpoch` has no sequence number, the last pending epoch is confirmed
 * instead.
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
 * Whether a connecting node's data directory was rolled back to an earlier state. `registered`
 * identifies the last start of that node that local metadata knows. The directory was rolled back
 * if it has no record of that start. There are two exceptions:
 *
 * - `registered` is older than the last start that the directory knows to be registered
 *   (`confirmed`). Local metadata is then merely stale.
 * - `registered` has no sequence number, so it can't be compared.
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

/**
 * Returns the error message for both sides. `seen` is the event that the cluster observed and the
 * directory lacks.
 */
export function rolledBackText(id: number, seen = "a later start of this node"): string {
  return `the data directory of node ${id} was rolled back: the cluster has seen ${seen}. ` +
    preserveDirectoryAdvice(id);
}
