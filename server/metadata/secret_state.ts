/**
 * Rotation state of the cluster secret (see `secret_rotation.ts`). Metadata never contains the
 * plaintext. No I/O.
 *
 * @module
 */

import type { CommandOf } from "./command.ts";
import type { Change } from "./outcome.ts";
import type { MetadataState } from "./state.ts";

/** The rotation state of the cluster secret. */
export interface SecretState {
  /** Number of rotations. */
  readonly generation: number;
  /**
   * The encrypted secret of the last rotation (see `sealed_secret.ts`). Empty if it was never
   * rotated.
   */
  readonly rotation: Uint8Array;
  /** Whether a rotation is due because a node was removed after the last one. */
  readonly isDue: boolean;
}

/** The initial state for a new or restored cluster. */
export const FIRST_SECRET: SecretState = {
  generation: 0,
  rotation: new Uint8Array(0),
  isDue: false,
};

/**
 * Applies `rotateSecret`. The first rotation to a generation wins. Returns the rejection reason, or
 * `null`.
 */
export function applyRotation(
  state: Pick<MetadataState, "nodes" | "secret">,
  { generation, recipients, rotation }: CommandOf<"rotateSecret">,
  changes: Change[],
): string | null {
  if (generation <= state.secret.generation) return null;
  // ⛔ The new secret must be encrypted for exactly the current members. An omitted member could
  // never reconnect, and a removed node must not learn the new secret.
  const members = [...state.nodes.values()].map(({ publicKey }) => publicKey);
  const isForMembers = members.join() === recipients.join();
  if (generation !== state.secret.generation + 1 || !isForMembers) {
    return "the cluster's nodes changed during the rotation of the cluster secret: retry";
  }
  state.secret = { generation, rotation: rotation.slice(), isDue: false };
  changes.push({ kind: "secret" });
  return null;
}
