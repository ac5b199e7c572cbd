/**
 * Measures the time since this node's last confirmed contact with a quorum. Leader leases use it to
 * stop an isolated node early. Safety does not depend on it.
 *
 * When a network partition heals, a node receives messages from the leader before it has the
 * entries that were committed in the meantime. Contact therefore counts only after the node has
 * applied those entries.
 *
 * @module
 */

import type { RaftCore } from "./core.ts";
import { isFromLeader, type Message } from "./messages.ts";

/** Options of {@link QuorumContact}. */
export interface QuorumContactOptions {
  /**
   * After a longer gap in contact (ms), this node may have missed committed entries, even within
   * one term.
   */
  contactGapMsMax: number;
  /**
   * Resolves when this node has applied everything that was committed before the call. Rejects
   * after `timeoutMs`.
   */
  catchUp: (timeoutMs: number) => Promise<unknown>;
}

/**
 * Timeout for applying the missed committed entries after contact with the quorum has resumed, in
 * milliseconds. The node regains its lease (its permission to append to segments) only after that.
 * The timeout is much longer than `contactGapMsMax`, the silence that counts as lost contact. With
 * a shorter one, a node on a congested or distant link might time out on every attempt.
 */
const CATCH_UP_MS = 5000;

/**
 * Tracks quorum contact for `RaftNode`, which reports every message and every step of the core to
 * it.
 */
export class QuorumContact {
  readonly #options: QuorumContactOptions;
  /** Time of the last contact at which this node was caught up. */
  #contactMs = -Infinity;
  /** Time of the last contact, caught up or not. */
  #lastContactMs = -Infinity;
  /** Number of times contact was lost: gaps longer than `contactGapMsMax`, and term changes. */
  #contactLosses = 0;
  #isCaughtUp = false;
  #isCatchingUp = false;
  /** When each unconfirmed heartbeat round was sent. */
  #rounds: { round: number; sentMs: number }[] = [];
  #leadTerm = 0;
  /** The term of the last contact. */
  #term = 0;

  constructor(options: QuorumContactOptions) {
    this.#options = options;
  }

  /** Called after the core has handled a message. */
  onMessage(core: RaftCore, message: Message, nowMs: number): void {
    if (core.role !== "follower" || core.leader !== message.from || core.term !== message.term) {
      return;
    }
    if (isFromLeader(message)) this.#recordContact(nowMs, core.term);
  }

  /** Called after the core has done any work. `nowMs` is the time before that work. */
  onProgress(core: RaftCore, nowMs: number): void {
    if (core.role !== "leader") {
      if (this.#rounds.length > 0) this.#rounds = [];
      return;
    }
    const { round, quorumRound, term } = core.state;
    if (this.#leadTerm !== term) {
      // A majority has just voted for this node.
      this.#leadTerm = term;
      this.#recordContact(nowMs, term);
      this.#rounds = [];
    }
    if (round > (this.#rounds[this.#rounds.length - 1]?.round ?? quorumRound)) {
      this.#rounds.push({ round, sentMs: nowMs });
    }
    // Measure from when the round was sent, because a reply may have been delayed.
    while (this.#rounds.length > 0 && this.#rounds[0]!.round <= quorumRound) {
      this.#recordContact(this.#rounds.shift()!.sentMs, term);
    }
  }

  ageMs(core: RaftCore, nowMs: number): number {
    return isSoleLeader(core) ? 0 : nowMs - this.#contactMs;
  }

  /**
   * Records contact with the quorum at `atMs`. After a long silence or a change of term, the
   * contact counts only once this node has applied the committed entries that it missed.
   *
   * A new term matters even without a long silence, because an election can start without a timeout
   * (`RaftNode.onLeaderDown`). Within 100 ms, the other nodes may have elected a leader and taken
   * over this node's segments.
   */
  #recordContact(atMs: number, term: number): void {
    if (term !== this.#term || atMs - this.#lastContactMs > this.#options.contactGapMsMax) {
      this.#term = term;
      this.#contactLosses++;
      this.#isCaughtUp = false;
    }
    this.#lastContactMs = Math.max(this.#lastContactMs, atMs);
    if (this.#isCaughtUp) this.#contactMs = this.#lastContactMs;
    else if (!this.#isCatchingUp) this.#catchUp();
  }

  async #catchUp(): Promise<void> {
    this.#isCatchingUp = true;
    const contactLosses = this.#contactLosses;
    const isDone = await this.#options.catchUp(CATCH_UP_MS).then(() => true, () => false);
    this.#isCatchingUp = false;
    // On failure, the next message triggers a retry.
    if (!isDone || contactLosses !== this.#contactLosses) return;
    this.#isCaughtUp = true;
    this.#contactMs = this.#lastContactMs;
  }
}

/** Whether this node is the leader and the only voter. */
export function isSoleLeader(core: RaftCore): boolean {
  const { config, id } = core.state;
  return core.role === "leader" && config.votersOutgoing.length === 0 &&
    config.voters.length === 1 && config.voters[0] === id;
}
