/**
 * Keeps membership up to date. Each node registers its addresses and its node epoch. The Raft leader also promotes
 * learners that have caught up, spreads the voters over zones (`placement/voters.ts`), and raises the metadata format when
 * every node can read it. Failed steps are repeated.
 *
 * @module
 */

import { MAX_VOTERS, type RaftNode } from "../../../raft/mod.ts";
import { type Clock, encodeField, type Logger, type Timer } from "../../../world/mod.ts";
import type { BackgroundJob, BackgroundJobs } from "../../common/mod.ts";
import { type Metadata, METADATA_FORMAT, type NodeInfo, nodeInfo } from "../../metadata/mod.ts";
import { chooseVoters, Topology } from "../placement/mod.ts";

/** How often unfinished steps are repeated, besides at changes of Raft, milliseconds. */
const CHECK_MS = 200;
/** A learner that lacks at most so many entries of the log has caught up. */
const CAUGHT_UP_ENTRIES = 64;
/** The newest metadata format, and since which protocol version nodes can read it. */
const NEWEST_FORMAT = { format: METADATA_FORMAT, sinceVersion: 1 };
/** A node that is being removed doesn't hold up a new format after so much silence, milliseconds. */
const DOWN_AFTER_MS = 5000;
/** A voter that was heard within this time is live, milliseconds. Idle connections ping four times a second. */
const LIVE_WITHIN_MS = 1000;
/** How long a node without a leader waits before it asks for the other nodes' addresses, each time, milliseconds. */
const FIND_EVERY_MS = 2000;
/** Time limit for one proposal or configuration change, milliseconds. */
const CHANGE_TIMEOUT_MS = 3000;

/** What membership needs. */
export interface MembershipParts {
  raft: RaftNode;
  metadata: Metadata;
  jobs: BackgroundJobs;
  clock: Clock;
  logger: Logger;
  self: NodeInfo;
  /** The protocol version of a node, from its handshake; 0 if there was none. */
  versionOf: (node: number) => number;
  /** How long a node has been silent, at most since this one's start, milliseconds. */
  silentMs: (node: number) => number;
  /** Asks for the addresses of the other nodes. Never fails. */
  findPeers: () => Promise<void>;
  /** Default: {@link NEWEST_FORMAT}. */
  newestFormat?: typeof NEWEST_FORMAT;
}

/** One per node. */
export class Membership {
  readonly #parts: MembershipParts;
  readonly #newestFormat: typeof NEWEST_FORMAT;
  readonly #job: BackgroundJob;
  #timer: Timer | null = null;
  #isBusy = false;
  #isStopped = false;
  #announced: (() => void)[] = [];
  /** Given up nodes that were logged. */
  readonly #declaredLost: Set<number> = new Set();
  #registered: (() => void)[] = [];
  #findAtMs: number;

  constructor(parts: MembershipParts) {
    this.#parts = parts;
    this.#job = parts.jobs.register({
      name: "membership",
      impact: "the node can't register itself, promote a learner or finish an upgrade",
      advice: "Start the nodes that are down, and check the network between them",
    });
    this.#newestFormat = parts.newestFormat ?? NEWEST_FORMAT;
    this.#findAtMs = parts.clock.nowMs() + FIND_EVERY_MS;
  }

  start(): void {
    this.nodesChanged();
    this.#check();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Resolves when metadata here has this node's present addresses and node epoch. */
  announced(): Promise<void> {
    if (this.#isAnnounced()) return Promise.resolve();
    return new Promise((resolve) => this.#announced.push(resolve));
  }

  /** Resolves when metadata has this node epoch: then the cluster takes it for the latest one. */
  registered(): Promise<void> {
    if (this.#isRegistered()) return Promise.resolve();
    return new Promise((resolve) => this.#registered.push(resolve));
  }

  /** Call when metadata of nodes has changed. Each node logs those that were given up, since that is final. */
  nodesChanged(): void {
    this.#handleAnnounced();
    const { metadata, logger } = this.#parts;
    const { declaredLost } = metadata.state;
    for (const node of this.#declaredLost) {
      if (!declaredLost.has(node)) this.#declaredLost.delete(node);
    }
    for (const node of declaredLost) {
      if (this.#declaredLost.has(node)) continue;
      this.#declaredLost.add(node);
      logger.log(
        "warn",
        "a node was given up: STATE shows which segments may have lost entries (may_have_lost)",
        {
          given_up: node,
        },
      );
    }
    // A new format may have room for more about this node.
    if (!this.#isAnnounced()) this.raftChanged();
    // A node may be in another zone now.
    else if (this.#hasWrongVoters()) this.#armIfUnfinished();
  }

  /** Call when Raft's status has changed: there may be something to do. */
  raftChanged(): void {
    if (!this.#isStopped) this.#check();
  }

  async #check(): Promise<void> {
    this.#handleAnnounced();
    this.#armIfUnfinished();
    if (this.#isBusy) return;
    this.#isBusy = true;
    try {
      await this.#job.track(this.#act());
      this.#handleAnnounced();
    } catch {
      // The job has the error, and the timer repeats the step.
    } finally {
      this.#isBusy = false;
    }
  }

  /** Steps may fail, and Raft doesn't report the progress of learners: so check again later. */
  #armIfUnfinished(): void {
    if (this.#timer !== null || this.#isStopped) return;
    if (this.#isAnnounced() && !this.#hasWrongVoters() && !this.#hasOldFormat()) return;
    this.#timer = this.#parts.clock.after(CHECK_MS, () => {
      this.#timer = null;
      this.#check();
    });
  }

  #handleAnnounced(): void {
    if (this.#isRegistered()) { for (const resolve of this.#registered.splice(0)) resolve(); }
    if (this.#announced.length === 0 || !this.#isAnnounced() || this.#canRaiseFormat()) return;
    for (const resolve of this.#announced.splice(0)) resolve();
  }

  async #act(): Promise<void> {
    const { raft, metadata, self, logger } = this.#parts;
    if (!this.#isAnnounced()) {
      if (raft.status.leader === null) return this.#maybeFindPeers();
      await metadata.propose({ kind: "registerNode", ...self }, { timeoutMs: CHANGE_TIMEOUT_MS });
    }
    if (this.#canRaiseFormat()) {
      const { format } = this.#newestFormat;
      await metadata.propose({ kind: "raiseFormat", format }, { timeoutMs: CHANGE_TIMEOUT_MS });
      logger.log("info", "all nodes are upgraded: there is no way back to older versions", {
        metadataFormat: format,
      });
    }
    if (raft.isLeader) await this.#changeVoters();
  }

  /** Takes one step towards the voters that the zones need. */
  async #changeVoters(): Promise<void> {
    const { logger, raft } = this.#parts;
    const { voters } = raft.status.config;
    const { demote, promote } = this.#voterChange((id) => this.#isCaughtUp(id));
    const staying = voters.filter((id) => !demote.includes(id));
    // ⛔ Z4. A live voter keeps its vote while another one is down or leaves. Otherwise the majority would shrink twice.
    const isSafe = () =>
      [...staying, ...promote].every((id) => this.#mayVote(id) && this.#isLive(id));
    if (demote.length > 0 && isSafe()) {
      await raft.replaceVoters({ promote, demote }, {
        timeoutMs: CHANGE_TIMEOUT_MS,
        isWanted: isSafe,
      });
      return logger.log("info", "changed the voters, to spread them over zones", {
        promoted: promote.join(),
        demoted: demote.join(),
      });
    }
    const [learner] = promote;
    if (learner === undefined || voters.length >= MAX_VOTERS) return;
    // ⛔ This may have to wait, and the node may be removed meanwhile. It would stop, and its vote would be missing
    // forever: of two nodes, the other one could never commit anything again.
    const isWanted = () => this.#mayVote(learner);
    await raft.promote(learner, { timeoutMs: CHANGE_TIMEOUT_MS, isWanted });
    logger.log("info", "promoted a learner to voter", { learner });
  }

  /** Doesn't wait: a leader may appear meanwhile. */
  #maybeFindPeers(): void {
    const { clock, findPeers } = this.#parts;
    if (clock.nowMs() < this.#findAtMs) return;
    this.#findAtMs = clock.nowMs() + FIND_EVERY_MS;
    findPeers();
  }

  #isRegistered(): boolean {
    const { metadata, self } = this.#parts;
    return metadata.state.nodes.get(self.id)?.nodeEpoch === self.nodeEpoch;
  }

  #isAnnounced(): boolean {
    const { metadata: { state }, self } = this.#parts;
    const known = state.nodes.get(self.id);
    return known !== undefined && textOf(known) === textOf(self);
  }

  #hasOldFormat(): boolean {
    const { metadata, raft } = this.#parts;
    return raft.isLeader && metadata.state.format < this.#newestFormat.format;
  }

  /**
   * ⛔ A node stops if it can't read a command that it must apply. So all nodes must be able to, including absent ones.
   * Exceptions are nodes that are being removed and are silent. Otherwise a node that died before the upgrade could
   * never be given up, since that needs a newer format.
   */
  #canRaiseFormat(): boolean {
    const { metadata, versionOf, silentMs } = this.#parts;
    const { draining, nodes } = metadata.state;
    const isGone = (id: number) => draining.has(id) && silentMs(id) >= DOWN_AFTER_MS;
    return this.#hasOldFormat() && this.#isAnnounced() &&
      [...nodes.keys()].every((id) =>
        versionOf(id) >= this.#newestFormat.sinceVersion || isGone(id)
      );
  }

  #hasWrongVoters(): boolean {
    if (!this.#parts.raft.isLeader) return false;
    const { demote, promote } = this.#voterChange(() => true);
    return promote.length + demote.length > 0;
  }

  /** The difference between the voters and those that should vote. `isReady`: whether a learner may be chosen. */
  #voterChange(isReady: (learner: number) => boolean): { promote: number[]; demote: number[] } {
    const { metadata, raft, self } = this.#parts;
    const { learners, voters } = raft.status.config;
    const candidates = [...new Set([self.id, ...voters, ...learners.filter(isReady)])]
      .filter((id) => this.#mayVote(id));
    const wanted = chooseVoters(new Topology(metadata.state.nodes.values()), candidates);
    return {
      promote: learners.filter((id) => wanted.includes(id)),
      demote: voters.filter((id) => this.#mayVote(id) && !wanted.includes(id)),
    };
  }

  /** A node that is being removed has lost its vote, and must not get it back. */
  #mayVote(id: number): boolean {
    const { draining, nodes } = this.#parts.metadata.state;
    return nodes.has(id) && !draining.has(id);
  }

  #isCaughtUp(learner: number): boolean {
    const { progress, committed } = this.#parts.raft.status;
    const known = progress.get(learner);
    // A dead learner may have caught up, since metadata changes rarely. As a voter it would only be missing.
    return known !== undefined && known.recentlyActive && known.match > 0 &&
      known.match + CAUGHT_UP_ENTRIES >= committed;
  }

  /** A node whose disk hangs is still heard. But it lacks the entry that made the change necessary. */
  #isLive(node: number): boolean {
    const { raft: { status }, self, silentMs } = this.#parts;
    const match = status.progress.get(node)?.match ?? 0;
    return node === self.id || (silentMs(node) < LIVE_WITHIN_MS && match >= status.committed);
  }
}

/** What the cluster knows of a node, to compare it. */
function textOf(node: NodeInfo): string {
  return String(encodeField(nodeInfo, node));
}
