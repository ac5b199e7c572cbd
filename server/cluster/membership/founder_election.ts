/**
 * Chooses the one node that bootstraps a cluster, whatever the order of the `--join` lists. Pure.
 *
 * A node that is first in its own list is a candidate. Once all listed nodes have reported that
 * they have no cluster, a node votes for the candidate with the lowest id, or else for the lowest
 * id.
 *
 * A node without a cluster rejects every handshake. Its ballot is therefore in the reason of that
 * rejection, which older releases only log.
 *
 * @module
 */

import type { Address } from "../../../world/mod.ts";
import { HandshakeRejectedError, RejectionCode } from "../../rpc/mod.ts";

const BALLOT = /^node (\d+) [^;]*(; it may create one)?(?:; it waits for node (\d+))?$/;

interface Ballot {
  readonly nodeId: number;
  readonly isCandidate: boolean;
  readonly vote: number | null;
}

/** Owns the latest ballots of the nodes in `--join`. */
export class FounderElection {
  readonly #self: Omit<Ballot, "vote">;
  readonly #addresses: readonly Address[];
  readonly #ballots: Map<Address, Ballot> = new Map();

  constructor(self: Omit<Ballot, "vote">, addresses: readonly Address[]) {
    this.#self = self;
    this.#addresses = addresses;
  }

  /** This node's ballot, to be appended to its `noCluster` rejections. */
  get ballotText(): string {
    const vote = this.#vote;
    return (this.#self.isCandidate ? "; it may create one" : "") +
      (vote === null ? "" : `; it waits for node ${vote}`);
  }

  /** Records a failed call to one of the addresses. */
  record(address: Address, error: unknown): void {
    const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
    const match = rejection?.code === RejectionCode.noCluster && BALLOT.exec(rejection.reason);
    this.#ballots.delete(address);
    if (!match) return;
    const [, nodeId, candidacy, vote] = match;
    this.#ballots.set(address, {
      nodeId: Number(nodeId),
      isCandidate: candidacy !== undefined,
      vote: vote === undefined ? null : Number(vote),
    });
  }

  /**
   * Whether this node is to bootstrap. ⛔ Unless it is a candidate, it needs every vote: a listed
   * node may know of a cluster that this one doesn't list.
   */
  get isWon(): boolean {
    const { isCandidate, nodeId } = this.#self;
    if (this.#vote !== nodeId) return false;
    return isCandidate || this.#ballots.values().every(({ vote }) => vote === nodeId);
  }

  get #vote(): number | null {
    if (this.#ballots.size < this.#addresses.length) return null;
    const all = [this.#self, ...this.#ballots.values()];
    const candidates = all.filter(({ isCandidate }) => isCandidate);
    return Math.min(...(candidates.length > 0 ? candidates : all).map(({ nodeId }) => nodeId));
  }
}
