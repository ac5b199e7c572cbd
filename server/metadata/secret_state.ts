/**
 * The rotations of the nodes' secret (`membership/secret_rotation.ts`). Metadata never has the secret in plain text. Pure.
 *
 * @module
 */

import type { CommandOf } from "./command.ts";
import type { Change } from "./outcome.ts";
import type { MetadataState } from "./state.ts";

/** What metadata knows about the secret. */
export interface SecretState {
  /** Number of rotations. */
  readonly generation: number;
  /** The last one (`membership/sealed_secret.ts`); empty if there was none. */
  readonly rotation: Uint8Array;
  /** Whether a node was removed since. */
  readonly isDue: boolean;
}

/** The state of a new cluster, or of a restored one. */
export const FIRST_SECRET: SecretState = {
  generation: 0,
  rotation: new Uint8Array(0),
  isDue: false,
};

/** Returns why the command is refused, or `null`. Of two rotations to the same generation, the first one counts. */
export function applyRotation(
  state: Pick<MetadataState, "nodes" | "secret">,
  { generation, recipients, rotation }: CommandOf<"rotateSecret">,
  changes: Change[],
): string | null {
  if (generation <= state.secret.generation) return null;
  // ⛔ A member that is left out could never connect again, and a removed node must not be among them.
  const members = [...state.nodes.values()].map(({ publicKey }) => publicKey);
  const isForMembers = members.join() === recipients.join();
  if (generation !== state.secret.generation + 1 || !isForMembers) {
    return "a node has joined, left or restarted during the rotation: try again";
  }
  state.secret = { generation, rotation: rotation.slice(), isDue: false };
  changes.push({ kind: "secret" });
  return null;
}
