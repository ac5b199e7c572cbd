/**
 * Measures how long ago this node certainly had contact with a majority. Leases use it, which make a node stop early if
 * it is cut off. Safety does not depend on it.
 *
 * After a cut, a node hears from the leader before it knows what was decided meanwhile. So its contact counts only
 * after it has applied those decisions.
 *
 * @module
 */

import type { RaftCore } from "./core.ts";
import type { Message } from "./messages.ts";

/** Options of {@link QuorumContact}. */
export interface QuorumContactOptions {
  /** After a longer silence this node may have missed what was decided, even in the same term; milliseconds. */
  silenceMsMax: number;
  /** Resolves when this node has applied everything that was committed before the call. Rejects after `timeoutMs`. */
  catchUp: (timeoutMs: number) => Promise<unknown>;
}

/**
 * Time limit for catching up. It is longer than the silences that matter, since answers may be slow over busy or long
 * links. With a shorter limit such a node might never hold a lease again. A late answer is still valid, unless there
 * was another silence.
 */
const CATCH_UP_MS = 5000;

/** See the top of this file. */
export class QuorumContact {
  readonly #options: QuorumContactOptions;
  /** The last contact that counts. */
  #contactMs = -Infinity;
  /** The last contact. */
  #heardMs = -Infinity;
  /** How many silences were longer than `silenceMsMax`. */
  #silences = 0;
  #knowsAll = false;
  #isCatchingUp = false;
  /** When each unconfirmed heartbeat round was sent. */
  #rounds: { round: number; sentMs: number }[] = [];
  #leadTerm = 0;
  /** The term of the last contact. */
  #term = 0;

  constructor(options: QuorumContactOptions) {
    this.#options = options;
  }

  /** Call this after the core has handled a message. */
  onMessage(core: RaftCore, message: Message, nowMs: number): void {
    if (core.role !== "follower" || core.leader !== message.from || core.term !== message.term) {
      return;
    }
    if (
      message.type === "Heartbeat" || message.type === "AppendRequest" ||
      message.type === "SnapshotChunk"
    ) this.#hear(nowMs, core.term);
  }

  /** Call this after the core has done any work. `nowMs` is the time before that work. */
  onProgress(core: RaftCore, nowMs: number): void {
    if (core.role !== "leader") {
      if (this.#rounds.length > 0) this.#rounds = [];
      return;
    }
    const { round, quorumRound, term } = core.state;
    if (this.#leadTerm !== term) {
      // A majority has just voted for this node.
      this.#leadTerm = term;
      this.#hear(nowMs, term);
      this.#rounds = [];
    }
    if (round > (this.#rounds[this.#rounds.length - 1]?.round ?? quorumRound)) {
      this.#rounds.push({ round, sentMs: nowMs });
    }
    // Count from when the round was sent, since an answer may have been in flight for long.
    while (this.#rounds.length > 0 && this.#rounds[0]!.round <= quorumRound) {
      this.#hear(this.#rounds.shift()!.sentMs, term);
    }
  }

  ageMs(core: RaftCore, nowMs: number): number {
    return isSoleLeader(core) ? 0 : nowMs - this.#contactMs;
  }

  /**
   * ⛔ A new term counts as a silence. An election needs no timeout (`RaftNode.onLeaderDown`), so a cut of a tenth of a
   * second is enough for others to take over what this node leads.
   */
  #hear(atMs: number, term: number): void {
    if (term !== this.#term || atMs - this.#heardMs > this.#options.silenceMsMax) {
      this.#term = term;
      this.#silences++;
      this.#knowsAll = false;
    }
    this.#heardMs = Math.max(this.#heardMs, atMs);
    if (this.#knowsAll) this.#contactMs = this.#heardMs;
    else if (!this.#isCatchingUp) this.#catchUp();
  }

  async #catchUp(): Promise<void> {
    this.#isCatchingUp = true;
    const silences = this.#silences;
    const isDone = await this.#options.catchUp(CATCH_UP_MS).then(() => true, () => false);
    this.#isCatchingUp = false;
    // If this failed, the next message tries again.
    if (!isDone || silences !== this.#silences) return;
    this.#knowsAll = true;
    this.#contactMs = this.#heardMs;
  }
}

/** Whether this node leads and is the only voter. */
export function isSoleLeader(core: RaftCore): boolean {
  const { config, id } = core.state;
  return core.role === "leader" && config.votersOutgoing.length === 0 &&
    config.voters.length === 1 && config.voters[0] === id;
}
