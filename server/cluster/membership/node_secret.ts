/**
 * This node's copy of the cluster secret, and the key pair that decrypts the next one. Both are
 * stored in `node.json`.
 *
 * @module
 */

import { DiskError, type Random } from "../../../world/mod.ts";
import type { RotatingSecret } from "../../rpc/mod.ts";
import type { IdentityFile } from "./identity.ts";
import {
  generationOf,
  historyIn,
  newKey,
  openRotation,
  publicKeyOf,
  type SecretHistory,
} from "./sealed_secret.ts";

const NO_HISTORY: SecretHistory = { earlier: [], exposedPasswords: [] };
const ENCODER = new TextEncoder();

/**
 * Owns `secret`, `rotation` and `nodeKey` of the identity. Handshakes and `SecretRotation` use it.
 */
export class NodeSecret implements RotatingSecret {
  /** Called after this node has adopted a new secret. */
  onRotated: () => void = () => {};
  readonly #file: Pick<IdentityFile, "identity" | "save">;
  #isSaved = true;

  constructor(file: Pick<IdentityFile, "identity" | "save">) {
    this.#file = file;
  }

  /** The cluster secret. Empty until the node belongs to a cluster. */
  get secret(): string {
    return this.#file.identity.secret ?? "";
  }

  get rotation(): Uint8Array {
    return Uint8Array.fromBase64(this.#file.identity.rotation ?? "");
  }

  get generation(): number {
    return generationOf(this.rotation);
  }

  get history(): SecretHistory {
    const { rotation, secret } = this;
    return (rotation.length > 0 ? historyIn(rotation, secret) : null) ?? NO_HISTORY;
  }

  /** The public key that this node registers in metadata. */
  get publicKey(): string {
    return publicKeyOf(this.#file.identity.nodeKey.current);
  }

  /** Whether all in-memory changes have been written to `node.json`. */
  get isSaved(): boolean {
    return this.#isSaved;
  }

  retiredKeys(): Uint8Array[] {
    return this.history.earlier.map((secret) => ENCODER.encode(secret));
  }

  /**
   * Switches to the new cluster secret in a committed `rotation`, if it is newer and this node can
   * decrypt it. It takes effect before it is saved. That is safe: after a crash, the node still has
   * its old secret and its private key, and receives the rotation again from its Raft log or in a
   * handshake.
   */
  learn(rotation: Uint8Array): void {
    const { identity } = this.#file;
    const { generation, secret } = this;
    if (secret === "") return;
    const { current, previous } = identity.nodeKey;
    const privateKeys = previous === null ? [current] : [current, previous];
    const next = openRotation(rotation, { generation, secret, privateKeys });
    if (next === null) return;
    identity.secret = next;
    identity.rotation = rotation.toBase64();
    this.#isSaved = false;
    this.onRotated();
  }

  /**
   * Generates a new key pair at startup, so that an old copy of this directory cannot decrypt
   * future cluster secrets. It does nothing if the current key isn't registered in metadata yet, or
   * if the disk is full.
   *
   * ⛔ New secrets are encrypted for the registered key. So that key must stay on disk until another
   * is registered, and a new key must be durable before it is registered.
   */
  async renewKey(random: Random): Promise<void> {
    const { identity } = this.#file;
    const before = identity.nodeKey;
    if (!before.isRegistered) return;
    identity.nodeKey = { current: newKey(random), previous: before.current, isRegistered: false };
    try {
      await this.#file.save();
    } catch (error) {
      identity.nodeKey = before;
      if (!(error instanceof DiskError) || error.code !== "NoSpace") throw error;
    }
  }

  /** Records that {@link publicKey} is registered in metadata. */
  markRegistered(): void {
    const { identity } = this.#file;
    if (identity.nodeKey.isRegistered) return;
    identity.nodeKey = { ...identity.nodeKey, isRegistered: true };
    this.#isSaved = false;
  }

  /** Writes the identity to disk. @throws {DiskError} */
  async save(): Promise<void> {
    this.#isSaved = true;
    try {
      await this.#file.save();
    } catch (error) {
      this.#isSaved = false;
      throw error;
    }
  }
}
