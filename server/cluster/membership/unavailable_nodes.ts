/**
 * The nodes that have announced that they stop, or that their disk is full. They get nothing new.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { NodeInfo } from "../../metadata/mod.ts";

/**
 * Longer than a graceful shutdown takes, milliseconds. A node that is still alive then won't hand over what it leads.
 */
const HANDS_OVER_MS = 10_000;

/** Sent in place of a node epoch: the node is available again. */
export const NO_NODE_EPOCH = "";

/** The announcements of other nodes. Each applies to one node epoch: a restarted node is available. */
export class UnavailableNodes {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #announced: Map<number, { nodeEpoch: string; sinceMs: number }> = new Map();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /**
   * The node is unavailable in this node epoch. {@link NO_NODE_EPOCH}: it is available again. Announcements may be
   * repeated.
   */
  note(nodeId: number, nodeEpoch: string): void {
    if (nodeEpoch === NO_NODE_EPOCH) return void this.#announced.delete(nodeId);
    if (this.#announced.get(nodeId)?.nodeEpoch === nodeEpoch) return;
    this.#announced.set(nodeId, { nodeEpoch, sinceMs: this.#clock.nowMs() });
  }

  /** Whether the node is unavailable, in the node epoch that metadata has. */
  has(node: NodeInfo): boolean {
    return this.#announced.get(node.id)?.nodeEpoch === node.nodeEpoch;
  }

  /** Whether there are no unavailable nodes, as is usual. */
  get isEmpty(): boolean {
    return this.#announced.size === 0;
  }

  /** When others take over what the node leads, even if it is alive; Infinity for an available node. */
  failoverAtMs(node: NodeInfo | undefined): number {
    return node && this.has(node)
      ? this.#announced.get(node.id)!.sinceMs + HANDS_OVER_MS
      : Infinity;
  }
}
