/**
 * Tracks the nodes that have announced a shutdown, or a full or stalled disk. They are assigned no
 * new segments.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { NodeInfo } from "../../metadata/mod.ts";

/** Sent in place of a node epoch: the node is available again. */
export const NO_NODE_EPOCH = "";

/**
 * The announcements received from peers. Each applies to one node epoch, so a restarted node is
 * available.
 */
export class UnavailableNodes {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #graceMs: number;
  readonly #announced: Map<number, { nodeEpoch: string; sinceMs: number }> = new Map();

  /** @param graceMs Time that an unavailable node has to transfer leadership before a failover. */
  constructor(clock: Pick<Clock, "nowMs">, graceMs: number) {
    this.#clock = clock;
    this.#graceMs = graceMs;
  }

  /**
   * Records a node's announcement that it is unavailable. It applies only to the process with this
   * node epoch, so it ends with a restart. {@link NO_NODE_EPOCH} announces that the node is
   * available again. Duplicate announcements have no effect.
   */
  record(nodeId: number, nodeEpoch: string): void {
    if (nodeEpoch === NO_NODE_EPOCH) {
      this.#announced.delete(nodeId);
      return;
    }
    if (this.#announced.get(nodeId)?.nodeEpoch === nodeEpoch) return;
    this.#announced.set(nodeId, { nodeEpoch, sinceMs: this.#clock.nowMs() });
  }

  /** Whether the node is unavailable in its registered node epoch. */
  has(node: NodeInfo): boolean {
    return this.#announced.get(node.id)?.nodeEpoch === node.nodeEpoch;
  }

  /** Whether no node is unavailable, which is the common case. */
  get isEmpty(): boolean {
    return this.#announced.size === 0;
  }

  /**
   * Returns the time at which the node's segments fail over even if it is live, or Infinity if it
   * is available.
   */
  failoverAtMs(node: NodeInfo | undefined): number {
    return node && this.has(node)
      ? this.#announced.get(node.id)!.sinceMs + this.#graceMs
      : Infinity;
  }
}
