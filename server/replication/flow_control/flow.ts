/**
 * The unit of fairness: one client connection in any protocol, or one background copy.
 *
 * @module
 */

import { SMALL_BYTES_MAX } from "./limits.ts";

/** Owns a sender's accounts in the append windows. A connection creates it. */
export class Flow {
  /** Such a flow is never light, because no client waits for it. */
  readonly isBackground: boolean;
  /** The most that one append takes from its share, in bytes. */
  chargedBytesMax = Infinity;
  /** The virtual time up to which it has used its share, by window. */
  readonly finishes: Map<object, number> = new Map();
  /** Whether its last append exceeded its share. */
  isHeavy = false;
  /** Its light appends in flight, in bytes. */
  lightBytes = 0;
  /** When an append that exceeded this flow's share was last admitted. */
  heavyMs = -Infinity;
  /** When an append that exceeded this flow's share was last admitted after waiting in line. */
  slowedMs = -Infinity;
  /**
   * What is known about the client, which decides whether its waiting appends are still stored.
   *
   * - `connected`: the sender may read its responses.
   * - `fireAndForget`: it has used `acks=0`, so its appends are stored even after it hangs up.
   * - `gone`: it has hung up. An append that has waited is dropped.
   * - `dropped`: an append was dropped. ⛔ Later ones fail too, or the log would have them without
   *   their predecessor.
   */
  sender: "connected" | "fireAndForget" | "gone" | "dropped" = "connected";
  #waitingCount = 0;
  #admitted: PromiseWithResolvers<void> | null = null;

  constructor({ isBackground = false }: { isBackground?: boolean } = {}) {
    this.isBackground = isBackground;
  }

  /**
   * Returns the flow that pays for an append of several senders. The append waits like a small one
   * of this flow. As a new flow of its full size, it would wait behind all that have credit.
   */
  standIn(): Flow {
    const flow = new Flow();
    flow.chargedBytesMax = SMALL_BYTES_MAX;
    for (const [window, finish] of this.finishes) flow.finishes.set(window, finish);
    return flow;
  }

  get isWaiting(): boolean {
    return this.#waitingCount > 0;
  }

  get isGone(): boolean {
    return this.sender === "gone" || this.sender === "dropped";
  }

  /** Resolves when no append waits any longer. `null` if none does. */
  get admitted(): Promise<void> | null {
    if (!this.isWaiting) return null;
    this.#admitted ??= Promise.withResolvers();
    return this.#admitted.promise;
  }

  /**
   * Notes that the client has closed its connection. Its appends that still wait for admission are
   * then dropped, unless it has used `acks=0`.
   *
   * ⛔ If they were kept, the client could reconnect and write a newer value for the same key. The
   * new append could be admitted first, and the old one would then overwrite it.
   */
  onHangUp(): void {
    if (this.sender === "connected") this.sender = "gone";
  }

  addWaiting(count: 1 | -1): void {
    this.#waitingCount += count;
    if (this.isWaiting) return;
    this.#admitted?.resolve();
    this.#admitted = null;
  }
}
