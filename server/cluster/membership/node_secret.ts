/**
 * This node's copy of the nodes' secret, and the key pair with which it receives the next one. Both are in `node.json`.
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

/** Owns `secret`, `rotation` and `nodeKey` of the identity. Handshakes and `SecretRotation` use it. */
export class NodeSecret implements RotatingSecret {
  /** Called after this node has adopted a new secret. */
  onRotated: () => void = () => {};
  readonly #file: Pick<IdentityFile, "identity" | "save">;
  #isSaved = true;

  constructor(file: Pick<IdentityFile, "identity" | "save">) {
    this.#file = file;
  }

  /** Empty until the node belongs to a cluster. */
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

  /** What this node registers in metadata. */
  get publicKey(): string {
    return publicKeyOf(this.#file.identity.nodeKey.current);
  }

  /** Whether `node.json` has everything that is in memory. */
  get isSaved(): boolean {
    return this.#isSaved;
  }

  retiredKeys(): Uint8Array[] {
    return this.history.earlier.map((secret) => ENCODER.encode(secret));
  }

  /**
   * Uses a committed rotation at once, before it is saved. After a crash the node has its old secret and its private key,
   * and gets the rotation again from its Raft log or in a handshake.
   */
  learn(rotation: Uint8Array): void {
    const { identity } = this.#file, { generation, secret } = this;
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
   * Makes a new key pair at a start, so that an older copy of this directory can't read later rotations.
   *
   * ⛔ Rotations are encrypted for the key in metadata. So that key stays on disk until another one is registered, and a
   * new one is on disk before it is registered.
   */
  async renewKey(random: Random): Promise<void> {
    const { identity } = this.#file, before = identity.nodeKey;
    if (!before.isRegistered) return;
    identity.nodeKey = { current: newKey(random), previous: before.current, isRegistered: false };
    try {
      await this.#file.save();
    } catch (error) {
      identity.nodeKey = before;
      if (!(error instanceof DiskError) || error.code !== "NoSpace") throw error;
    }
  }

  /** Call it when metadata has {@link publicKey}. */
  markRegistered(): void {
    const { identity } = this.#file;
    if (identity.nodeKey.isRegistered) return;
    identity.nodeKey = { ...identity.nodeKey, isRegistered: true };
    this.#isSaved = false;
  }

  /** @throws {DiskError} */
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
