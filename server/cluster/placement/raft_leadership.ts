/**
 * Transfers Raft leadership from this node to another voter.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { nextLeader } from "./leader_balance.ts";

/** Default timeout of a transfer, in milliseconds. */
const TRANSFER_TIMEOUT_MS = 1000;
/** Minimum interval between step-downs caused by a peer's rejection, in milliseconds. */
const STEP_DOWN_EVERY_MS = 30_000;

/** Dependencies of {@link RaftLeadership}. */
export interface RaftLeadershipDeps {
  nodeId: number;
  raft: Pick<RaftNode, "resign" | "status" | "transferLeadership">;
  leaderNodes: () => number[];
  clock: Pick<Clock, "nowMs">;
}

/** Transfers Raft leadership on request, and limits the rate of step-downs. */
export class RaftLeadership {
  readonly #deps: RaftLeadershipDeps;
  #nextStepMs = -Infinity;

  constructor(deps: RaftLeadershipDeps) {
    this.#deps = deps;
  }

  /**
   * Transfers leadership to another available voter. Does nothing if there is none or this node is
   * not the leader.
   */
  async transfer(timeoutMs: number = TRANSFER_TIMEOUT_MS): Promise<void> {
    const { leaderNodes, nodeId, raft } = this.#deps;
    const { config, role } = raft.status;
    if (role !== "leader") return;
    const next = nextLeader(nodeId, leaderNodes().filter((id) => config.voters.includes(id)));
    if (next === nodeId) return;
    await raft.transferLeadership(next, { timeoutMs });
  }

  /**
   * Gives up Raft leadership because this node is impaired (its disk or network is slow or faulty).
   * It tries a leadership transfer first. If that fails, because this node can't send its log to
   * the successor, it resigns, so that the others hold an election.
   */
  async yield(): Promise<void> {
    const { leaderNodes, nodeId, raft } = this.#deps;
    const { voters } = raft.status.config;
    const others = leaderNodes().filter((id) => id !== nodeId && voters.includes(id));
    // Without their own majority, the others could only elect this node again.
    await this.transfer().catch(() => 2 * others.length > voters.length && raft.resign());
  }

  /**
   * Transfers Raft leadership, if this node has it, after a peer has rejected this node as having
   * the wrong data directory. That happens if this node's id was removed and reused while the peer
   * was down. The peer still associates the id with the old directory, and accepts no entries from
   * this node. Only another leader can bring it up to date.
   *
   * Transfers are rate-limited, because the peer may reject every node until an operator removes
   * it.
   */
  async stepDownIfRejected(): Promise<void> {
    const { clock, raft } = this.#deps;
    const nowMs = clock.nowMs();
    if (raft.status.role !== "leader" || nowMs < this.#nextStepMs) return;
    this.#nextStepMs = nowMs + STEP_DOWN_EVERY_MS;
    await this.transfer();
  }
}
