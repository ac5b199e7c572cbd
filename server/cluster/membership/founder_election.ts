/**
 * Chooses the one node that bootstraps a cluster, whatever the order of the `--join` lists.
 *
 * A node that is first in its own list is a candidate. Once all listed nodes have reported that
 * they have no cluster, a node votes for the candidate with the lowest id, or else for the lowest
 * id.
 *
 * ⛔ An address may be a load balancer, or a DNS name of several nodes. One response then says
 * nothing about the other nodes behind it. For example, node 1 has a cluster and is down. The new
 * nodes 2 and 3 join through a balancer, which connects each to the other. Both would vote for node
 * 2, which would create a second cluster. A node that is not a candidate therefore votes only if
 * each of its addresses is *direct*:
 *
 * - The responding node advertises that address, or an alias of it (address_alias.ts).
 * - The responding node does not reach this node at an address that this node also lists. Such an
 *   address leads to two nodes.
 * - An alias has never led to another node, or back to this one.
 *
 * A node without a cluster rejects every handshake. It therefore sends its *ballot*, which is its
 * address, candidacy and vote, in the reason of that rejection.
 * These parts follow the reason:
 *
 * | text | present if the sender |
 * | ---- | --------------------- |
 * | ` (it is at ADDRESS)` | (always) |
 * | ` (it reaches you at ADDRESS)` | has a ballot of the caller |
 * | `; it may create one` | is a candidate |
 * | `; it waits for node ID` | has voted |
 *
 * @module
 */

import { type Address, formatAddress, parseAddress } from "../../../world/mod.ts";
import { HandshakeRejectedError, type Hello, NO_CLUSTER, RejectionCode } from "../../rpc/mod.ts";
import { isAlias, type ResolveHost } from "./address_alias.ts";
import { SELF_TEXT } from "./peer_acceptance.ts";

const BALLOT = /^node (\d+) [^;]*(; it may create one)?(?:; it waits for node (\d+))?$/;
const ADVERTISED = / \(it is at (\S+)\)/;
const REACHED_AT = / \(it reaches you at (\S+)\)/;

/** The local node. */
interface Voter {
  readonly nodeId: number;
  readonly isCandidate: boolean;
  /** Returns the advertised Raft address, whose port is known once the node listens. */
  readonly address: () => Address;
}

interface Ballot {
  readonly nodeId: number;
  readonly isCandidate: boolean;
  readonly vote: number | null;
}

/** What this node has learned about one address in `--join`. */
interface Listed {
  /** `null` unless the latest response was a ballot. */
  ballot: Ballot | null;
  /** The advertised address of the node that sent the latest ballot, if known. */
  advertised: string | null;
  /** Whether the address has led to two nodes, or to this one. */
  isShared: boolean;
  /** Why the address was not direct at the latest ballot, or `null` if it was. */
  doubt: string | null;
}

/** Owns the latest ballots of the nodes in `--join`. */
export class FounderElection {
  readonly #self: Voter;
  readonly #listed: ReadonlyMap<Address, Listed>;
  readonly #resolveHost: ResolveHost;

  /** @param options `resolveHost`: by default, no two host names are aliases. */
  constructor(
    self: Voter,
    { addresses, resolveHost = (host) => Promise.resolve([host]) }: {
      addresses: readonly Address[];
      resolveHost?: ResolveHost | undefined;
    },
  ) {
    this.#self = self;
    this.#resolveHost = resolveHost;
    this.#listed = new Map(addresses.map((address) => [
      address,
      { ballot: null, advertised: null, isShared: false, doubt: null },
    ]));
  }

  /** Handles a caller's `hello`. Returns this node's ballot, to be appended to the rejection. */
  onCaller(
    { clusterId, nodeId }: Pick<Hello, "clusterId" | "nodeId">,
  ): string {
    let reachedAt = "";
    for (const [address, listed] of this.#listed) {
      if (clusterId !== NO_CLUSTER || listed.ballot?.nodeId !== nodeId) continue;
      reachedAt = ` (it reaches you at ${formatAddress(address)})`;
    }
    const vote = this.#vote;
    return ` (it is at ${formatAddress(this.#self.address())})${reachedAt}` +
      (this.#self.isCandidate ? "; it may create one" : "") +
      (vote === null ? "" : `; it waits for node ${vote}`);
  }

  /** Records a failed call to one of the addresses. */
  async record(address: Address, error: unknown): Promise<void> {
    const listed = this.#listed.get(address);
    if (listed === undefined) return;
    const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
    listed.isShared ||= rejection?.reason === SELF_TEXT;
    const match = rejection?.code === RejectionCode.noCluster && BALLOT.exec(rejection.reason);
    if (!match) {
      listed.ballot = null;
      return;
    }
    const [text, id, candidacy, vote] = match;
    const nodeId = Number(id);
    if (!this.#self.isCandidate) listed.doubt = await this.#findDoubt(address, { nodeId, text });
    listed.ballot = {
      nodeId,
      isCandidate: candidacy !== undefined,
      vote: vote === undefined ? null : Number(vote),
    };
  }

  /** Returns why `address` may stand for several nodes, or `null` if nothing suggests that. */
  doubtAbout(address: Address): string | null {
    return this.#listed.get(address)?.doubt ?? null;
  }

  /**
   * Whether this node has won the election to bootstrap the cluster. A *candidate*, a node that is
   * first in its own `--join` list, wins if no listed candidate has a lower id. ⛔ A non-candidate
   * wins only if it and all nodes in its list vote for it. One of them may know of an existing
   * cluster at an address that this node doesn't list.
   */
  get isWon(): boolean {
    const { isCandidate, nodeId } = this.#self;
    if (this.#vote !== nodeId) return false;
    return isCandidate || this.#listed.values().every(({ ballot }) => ballot?.vote === nodeId);
  }

  get #vote(): number | null {
    const all: Omit<Ballot, "vote">[] = [this.#self];
    for (const { ballot, doubt } of this.#listed.values()) {
      if (ballot === null || doubt !== null) return null;
      all.push(ballot);
    }
    const candidates = all.filter(({ isCandidate }) => isCandidate);
    return Math.min(...(candidates.length > 0 ? candidates : all).map(({ nodeId }) => nodeId));
  }

  /** Returns why `address` is not direct, given the ballot `text` that it returned. */
  async #findDoubt(
    address: Address,
    { nodeId, text }: { nodeId: number; text: string },
  ): Promise<string | null> {
    const listed = this.#listed.get(address)!;
    const advertised = parseAddress(ADVERTISED.exec(text)?.[1] ?? "");
    if (advertised === undefined) return `node ${nodeId} has not reported its address`;
    const name = formatAddress(advertised);
    listed.isShared ||= listed.advertised !== null && listed.advertised !== name;
    listed.advertised = name;
    const reachedAt = REACHED_AT.exec(text)?.[1];
    if (this.#listed.keys().some((each) => formatAddress(each) === reachedAt)) {
      return `${reachedAt} leads to several nodes`;
    }
    const dialed = formatAddress(address);
    if (dialed === name) return null;
    if (listed.isShared) return `${dialed} leads to several nodes`;
    const options = { advertised, ownHost: this.#self.address().host, resolve: this.#resolveHost };
    if (await isAlias(address, options)) return null;
    return `${dialed} leads to node ${nodeId}, which advertises ${name}`;
  }
}
