/**
 * Hands over the lead of Raft from this node to another one.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { TRANSFER_TIMEOUT_MS } from "../../common/mod.ts";
import { nextLeader } from "./leader_balance.ts";

/** How often a node steps down at most because another one refuses it, milliseconds. */
const STEP_DOWN_EVERY_MS = 30_000;

/** What it is made from. */
export interface RaftLeadershipParts {
  nodeId: number;
  raft: Pick<RaftNode, "status" | "transferLeadership">;
  availableNodes: () => number[];
  clock: Pick<Clock, "nowMs">;
}

/** One per node. */
export class RaftLeadership {
  readonly #parts: RaftLeadershipParts;
  #nextStepMs = -Infinity;

  constructor(parts: RaftLeadershipParts) {
    this.#parts = parts;
  }

  /** If this node leads Raft, transfers the lead to another available voter, if there is one. */
  async transfer(): Promise<void> {
    const { availableNodes, nodeId, raft } = this.#parts;
    const { config, role } = raft.status;
    if (role !== "leader") return;
    const next = nextLeader(nodeId, availableNodes().filter((id) => config.voters.includes(id)));
    if (next === nodeId) return;
    await raft.transferLeadership(next, { timeoutMs: TRANSFER_TIMEOUT_MS });
  }

  /**
   * Steps down because another node refuses this one. That node was down, and knows this node's id with another disk.
   * (⛔ It is right to refuse: by its old configuration, this node's vote belongs to another disk.) While this node
   * leads Raft, the other one learns of no newer configuration. But don't step down often: the other one may refuse
   * all nodes until an operator removes it.
   */
  async stepDownIfRejected(): Promise<void> {
    const { clock, raft } = this.#parts;
    const nowMs = clock.nowMs();
    if (raft.status.role !== "leader" || nowMs < this.#nextStepMs) return;
    this.#nextStepMs = nowMs + STEP_DOWN_EVERY_MS;
    await this.transfer();
  }
}
