/**
 * Keeps cluster membership up to date. Each node registers its addresses and its node epoch, which
 * identifies the current run of its process. The Raft leader also promotes learners that have
 * caught up, and spreads the voters across zones (`placement/voters.ts`). Failed steps are retried.
 *
 * No voter is demoted while another is down, behind or being removed (rule Z4 in
 * docs/internals/placement.md).
 *
 * @module
 */

import { MAX_VOTERS, type RaftNode } from "../../../raft/mod.ts";
import { type Clock, encodeField, type Logger, type Timer } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import { type Metadata, type NodeInfo, nodeInfo } from "../../metadata/mod.ts";
import { chooseVoters, Topology } from "../placement/mod.ts";

/**
 * Retry interval for unfinished steps, in milliseconds. A change of Raft status also triggers a
 * retry.
 */
const CHECK_MS = 200;
/** Maximum lag, in Raft entries, at which a learner counts as caught up. */
const CAUGHT_UP_ENTRIES = 64;
/**
 * Maximum time since the last contact with a live voter, in milliseconds. Idle connections ping
 * every 250 ms.
 */
const LIVE_WITHIN_MS = 1000;
/** Interval at which a node without a Raft leader runs peer discovery, in milliseconds. */
const DISCOVERY_INTERVAL_MS = 2000;
/** Timeout for one proposal or configuration change, in milliseconds. */
const CHANGE_TIMEOUT_MS = 3000;

/** Dependencies of {@link Membership}. */
export interface MembershipDeps {
  raft: RaftNode;
  metadata: Metadata;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  self: NodeInfo;
  /**
   * Returns the time since the last contact with a node, capped at this node's uptime, in
   * milliseconds.
   */
  silentMs: (node: number) => number;
  /** Runs peer discovery. Never rejects. */
  findPeers: () => Promise<void>;
}

/** Registers this node in metadata. On the Raft leader, it also manages the voters. */
export class Membership {
  readonly #deps: MembershipDeps;
  readonly #job: BackgroundJob;
  #timer: Timer | null = null;
  #isBusy = false;
  #isStopped = false;
  #onAnnounced: (() => void)[] = [];
  /** Nodes that were declared lost and have already been logged. */
  #declaredLost: ReadonlySet<number> = new Set();
  #onRegistered: (() => void)[] = [];
  #nextDiscoveryMs: number;

  constructor(deps: MembershipDeps) {
    this.#deps = deps;
    this.#job = deps.jobs.register({
      name: "membership",
      impact: "the node can't register itself or promote a learner",
      advice: "Start the nodes that are down, and check the network between them",
    });
    this.#nextDiscoveryMs = deps.clock.nowMs() + DISCOVERY_INTERVAL_MS;
  }

  start(): void {
    this.nodesChanged();
    this.#check();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Resolves when the local metadata has this node's current addresses and node epoch. */
  announced(): Promise<void> {
    if (this.#isAnnounced()) return Promise.resolve();
    return new Promise((resolve) => this.#onAnnounced.push(resolve));
  }

  /**
   * Resolves when the node epoch of this process is registered in metadata, replacing the node's
   * previous epoch.
   */
  registered(): Promise<void> {
    if (this.#isRegistered()) return Promise.resolve();
    return new Promise((resolve) => this.#onRegistered.push(resolve));
  }

  /**
   * Handles a change to the nodes in metadata. Logs each node that was declared lost, because that
   * is irreversible.
   */
  nodesChanged(): void {
    this.#handleAnnounced();
    const { metadata, logger } = this.#deps;
    const { declaredLost } = metadata.state;
    for (const lostNode of declaredLost.difference(this.#declaredLost)) {
      logger.log(
        "warn",
        "a node was declared lost: STATE lists the segments with possible data loss (may_have_lost)",
        { lostNode },
      );
    }
    this.#declaredLost = new Set(declaredLost);
    // A newer metadata version may store more fields of this node.
    if (!this.#isAnnounced()) this.raftChanged();
    // A node may have moved to another zone.
    else if (this.#hasWrongVoters()) this.#armIfUnfinished();
  }

  /** Handles a change of Raft status by running any pending step. */
  raftChanged(): void {
    if (!this.#isStopped) this.#check();
  }

  async #check(): Promise<void> {
    this.#handleAnnounced();
    this.#armIfUnfinished();
    if (this.#isBusy) return;
    this.#isBusy = true;
    // After a failure, the timer retries the step.
    if (await this.#job.run(() => this.#runNextStep())) this.#handleAnnounced();
    this.#isBusy = false;
  }

  /**
   * Schedules another check if work remains. Steps may fail, and Raft has no event for a learner's
   * progress.
   */
  #armIfUnfinished(): void {
    if (this.#timer !== null || this.#isStopped) return;
    if (this.#isAnnounced() && !this.#hasWrongVoters()) return;
    this.#timer = this.#deps.clock.after(CHECK_MS, () => {
      this.#timer = null;
      this.#check();
    });
  }

  #handleAnnounced(): void {
    if (this.#isRegistered()) {
      for (const resolve of this.#onRegistered.splice(0)) resolve();
    }
    if (this.#onAnnounced.length === 0 || !this.#isAnnounced()) return;
    for (const resolve of this.#onAnnounced.splice(0)) resolve();
  }

  async #runNextStep(): Promise<void> {
    const { raft, metadata, self } = this.#deps;
    if (!this.#isAnnounced()) {
      if (raft.status.leader === null) return this.#maybeFindPeers();
      await metadata.propose({ kind: "registerNode", ...self }, { timeoutMs: CHANGE_TIMEOUT_MS });
    }
    if (raft.isLeader) await this.#changeVoters();
  }

  /** Makes one configuration change toward the target set of voters. */
  async #changeVoters(): Promise<void> {
    const { logger, raft } = this.#deps;
    const { voters } = raft.status.config;
    const { demote, promote } = this.#voterChange((id) => this.#isCaughtUp(id));
    const staying = voters.filter((id) => !demote.includes(id));
    // Z4. Do not demote a live voter while another voter is down or draining. Two votes would be
    // lost at once.
    const isSafe = () =>
      [...staying, ...promote].every((id) => this.#mayVote(id) && this.#isLive(id));
    if (demote.length > 0 && isSafe()) {
      await raft.replaceVoters(
        { promote, demote },
        { timeoutMs: CHANGE_TIMEOUT_MS, isWanted: isSafe },
      );
      return logger.log("info", "changed the voters to spread them across zones", {
        promoted: promote.join(),
        demoted: demote.join(),
      });
    }
    const [learner] = promote;
    if (learner === undefined || voters.length >= MAX_VOTERS) return;
    // The promotion to voter may have to wait, so cancel it if the learner is drained or removed
    // meanwhile. A removed node stops and never votes, so a two-node cluster could never commit
    // again.
    const isWanted = () => this.#mayVote(learner);
    await raft.promote(learner, { timeoutMs: CHANGE_TIMEOUT_MS, isWanted });
    logger.log("info", "promoted a learner to voter", { learner });
  }

  /**
   * Starts peer discovery if it is due. Does not wait for it, because a leader may be elected
   * meanwhile.
   */
  #maybeFindPeers(): void {
    const { clock, findPeers } = this.#deps;
    if (clock.nowMs() < this.#nextDiscoveryMs) return;
    this.#nextDiscoveryMs = clock.nowMs() + DISCOVERY_INTERVAL_MS;
    findPeers();
  }

  #isRegistered(): boolean {
    const { metadata, self } = this.#deps;
    return metadata.state.nodes.get(self.id)?.nodeEpoch === self.nodeEpoch;
  }

  #isAnnounced(): boolean {
    const { metadata: { state }, self } = this.#deps;
    const registered = state.nodes.get(self.id);
    return registered !== undefined && textOf(registered) === textOf(self);
  }

  #hasWrongVoters(): boolean {
    if (!this.#deps.raft.isLeader) return false;
    const { demote, promote } = this.#voterChange(() => true);
    return promote.length + demote.length > 0;
  }

  /**
   * Returns the difference between the current and the target voters. `isReady` selects the
   * eligible learners.
   */
  #voterChange(isReady: (learner: number) => boolean): { promote: number[]; demote: number[] } {
    const { metadata, raft, self } = this.#deps;
    const { learners, voters } = raft.status.config;
    const candidates = [...new Set([self.id, ...voters, ...learners.filter(isReady)])]
      .filter((id) => this.#mayVote(id));
    const wanted = chooseVoters(new Topology(metadata.state.nodes.values()), candidates);
    return {
      promote: learners.filter((id) => wanted.includes(id)),
      demote: voters.filter((id) => this.#mayVote(id) && !wanted.includes(id)),
    };
  }

  /** Whether the node may be a voter. A draining node must not regain its vote. */
  #mayVote(id: number): boolean {
    const { draining, nodes } = this.#deps.metadata.state;
    return nodes.has(id) && !draining.has(id);
  }

  #isCaughtUp(learner: number): boolean {
    const { progress, committed } = this.#deps.raft.status;
    const peer = progress.get(learner);
    // Require recent activity too. The Raft log grows rarely, so a learner that is down may still
    // have every entry. Promoting it would add a voter that can't vote.
    return peer !== undefined && peer.recentlyActive && peer.match > 0 &&
      peer.match + CAUGHT_UP_ENTRIES >= committed;
  }

  /**
   * Whether a node is live and has the committed Raft entries. Contact alone is not enough, because
   * a node with a stalled disk stays in contact but lacks the latest entry.
   */
  #isLive(node: number): boolean {
    const { raft: { status }, self, silentMs } = this.#deps;
    const match = status.progress.get(node)?.match ?? 0;
    return node === self.id || (silentMs(node) < LIVE_WITHIN_MS && match >= status.committed);
  }
}

/** Serializes a node's registration for comparison. */
function textOf(node: NodeInfo): string {
  return String(encodeField(nodeInfo, node));
}
