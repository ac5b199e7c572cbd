/**
 * Decides which peers this node accepts, and when a rejection by a peer is final. Pure.
 *
 * @module
 */

import { formatAddress } from "../../../world/mod.ts";
import {
  type Acceptance,
  ClaimKind,
  type Hello,
  NO_CLUSTER,
  type Rejection,
  RejectionCode,
} from "../../rpc/mod.ts";
import { type MetadataState, type NodeInfo, removedText, tooOldText } from "../../metadata/mod.ts";
import { isRolledBackCopy, rolledBackText } from "../../rpc/node_epochs.ts";

/**
 * The error for a node that reaches itself through `--join`. ⛔ The node must not take that as a
 * reason to bootstrap a cluster. The host name in `--join` may resolve to each node in turn, and
 * every node would then create its own cluster.
 */
export const SELF_TEXT =
  "the address belongs to this node: to create a cluster, omit --join, or set " +
  "--raft-advertise-host to the same name";
/** Follows the id of a node without a cluster in a rejection. */
export const NOT_JOINED_TEXT = "has not joined a cluster yet";
const TOKEN_TEXT =
  "run walrus join-token on the host of a member, and give the token to the new node in WALRUS_JOIN_TOKEN";

/** The local state on which {@link admit} decides. */
export interface AcceptanceView {
  nodeId: number;
  incarnation: string;
  /** `null` until this node has created or joined a cluster. */
  clusterId: string | null;
  /** The local metadata, which may be stale. */
  metadata: Pick<MetadataState, "format" | "nodes" | "removed">;
  /** Whether the node has an inbound or outbound connection in its registered node epoch. */
  isConnected: (node: NodeInfo) => boolean;
  /** Whether peers must authenticate with the cluster password. */
  needsPassword: boolean;
  /**
   * Whether any node may join, because the cluster has no users and no password. `null` if not yet
   * known.
   */
  isOpen: boolean | null;
  /**
   * Whether the peer's data directory was reverted to an older copy. That shows in its rollback
   * counter, which was lower at this start than a value that the peer had reported before
   * (rollback_detection/rollback_detector.ts).
   */
  isRolledBack: (hello: Hello) => boolean;
}

/** Decides from a peer's `hello` whether to accept an inbound or outbound connection. */
export function admit(
  view: AcceptanceView,
  hello: Hello,
  side: "incoming" | "outgoing",
): Acceptance {
  const acceptance = admitByIdentity(view, hello, side);
  if ("reject" in acceptance || !hello.isOutdated) return acceptance;
  // Check this last, so that a removed or rolled-back node receives the rejection that stops it.
  return {
    reject:
      `node ${hello.nodeId} has an outdated cluster secret. If this persists, it cannot decrypt the new secret: ` +
      `remove the node, and add it again with a new data directory. Keep the old one`,
  };
}

function admitByIdentity(
  view: AcceptanceView,
  hello: Hello,
  side: "incoming" | "outgoing",
): Acceptance {
  const rejection = side === "outgoing"
    ? rejectionOfWelcome(hello)
    : rejectionOfUnknownNode(view, hello);
  if (rejection !== null) return rejection;
  const isForeign = view.clusterId !== null &&
    ![NO_CLUSTER, view.clusterId].includes(hello.clusterId);
  if (hello.nodeId === view.nodeId && !isForeign) {
    return {
      reject: hello.incarnation === view.incarnation
        ? SELF_TEXT
        : `duplicate node id ${hello.nodeId}: give each node a unique --node-id, and a ` +
          `--raft-advertise-host at which the other nodes can reach it`,
      code: RejectionCode.sameId,
    };
  }
  const isVisit = hello.purpose === "visit";
  if (view.clusterId === null) {
    if (side === "outgoing" && isVisit) return { ok: true };
    return {
      reject: `node ${view.nodeId} ${NOT_JOINED_TEXT}: retry later`,
      code: RejectionCode.noCluster,
    };
  }
  if (hello.clusterId === NO_CLUSTER && isVisit) return { ok: true };
  if (hello.clusterId !== view.clusterId) {
    return {
      reject: hello.clusterId === NO_CLUSTER
        ? `node ${hello.nodeId} ${NOT_JOINED_TEXT}`
        : `node ${hello.nodeId} belongs to cluster ${hello.clusterId}, ` +
          `node ${view.nodeId} to ${view.clusterId}`,
      code: RejectionCode.otherCluster,
    };
  }
  if (view.metadata.removed.has(hello.incarnation)) {
    return { reject: removedText(hello.nodeId), code: RejectionCode.removed };
  }
  const tooOld = tooOldText(hello, view.metadata.format);
  if (tooOld !== null) return { reject: tooOld, code: RejectionCode.tooOld };
  const registered = view.metadata.nodes.get(hello.nodeId);
  if (registered && registered.incarnation !== hello.incarnation) {
    return {
      reject: `node ${hello.nodeId} is registered with a different data directory ` +
        `(incarnation ${registered.incarnation}, not ${hello.incarnation}): check that its data volume is mounted`,
      code: RejectionCode.otherDisk,
    };
  }
  // ⛔ A rolled-back data directory has lost votes, fences and records that the node had
  // acknowledged. The node must not participate in the cluster.
  if (registered && isRolledBackCopy(registered.nodeEpoch, hello)) {
    return { reject: rolledBackText(hello.nodeId), code: RejectionCode.rolledBackCopy };
  }
  // ⛔ A second process with the identity of a connected node runs on a stale copy of its data
  // directory. Registering it would lock out the up-to-date process. (A killed process is no longer
  // connected.)
  if (registered && registered.nodeEpoch !== hello.nodeEpoch && view.isConnected(registered)) {
    return { reject: alreadyRunningText(registered), code: RejectionCode.alreadyRunning };
  }
  // ⛔ The rollback counter also reveals a rolled-back directory, which lacks writes that the node
  // has acknowledged.
  if (view.isRolledBack(hello)) {
    const reject = rolledBackText(hello.nodeId, "writes that it made before the last restart");
    return { reject, code: RejectionCode.rolledBackCopy };
  }
  return { ok: true };
}

/**
 * Checks the response to a handshake that this node began. ⛔ A node that has the cluster's key
 * accepts only a peer that proves that it has the key too. Otherwise a non-member could listen at
 * the address of a stopped node, and pose as that node.
 */
function rejectionOfWelcome({ claim, isAuthenticated, nodeId }: Hello): Acceptance | null {
  if (isAuthenticated || claim.kind === ClaimKind.nothing) return null;
  return { reject: `node ${nodeId} at this address failed to authenticate as a cluster member` };
}

/**
 * ⛔ This is the only place that admits a peer that is unauthenticated or has only a join token.
 * Such a peer can call only the RPCs that `authorizeNonMember()` (rpc/dispatcher.ts) allows.
 */
function rejectionOfUnknownNode(view: AcceptanceView, hello: Hello): Acceptance | null {
  const { claim: { kind }, clusterId, isAuthenticated, nodeId } = hello;
  const isNew = clusterId === NO_CLUSTER && hello.purpose === "visit";
  if (isAuthenticated && (kind !== ClaimKind.token || isNew)) return null;
  if (view.needsPassword || kind === ClaimKind.password) {
    // Without this prefix, the peer would report this node as another cluster (other_clusters.ts).
    const prefix = view.clusterId === null ? `node ${view.nodeId} ${NOT_JOINED_TEXT}; ` : "";
    const reject = prefix + passwordText(view, hello);
    return { reject, isFailedLogin: view.needsPassword && kind === ClaimKind.password };
  }
  // The caller rejects these cases, with reasons that are safe to disclose to a non-member.
  if (view.clusterId === null || (clusterId !== view.clusterId && !isNew)) return null;
  if (!isNew) return { reject: `node ${nodeId} failed to authenticate as a cluster member` };
  if (kind === ClaimKind.token) {
    const why =
      `the join token of node ${nodeId} has expired, or is for another cluster or an earlier cluster secret`;
    return { reject: `${why}: ${TOKEN_TEXT}`, code: RejectionCode.needsToken };
  }
  if (view.isOpen) return null;
  if (view.isOpen === null) {
    return { reject: `node ${view.nodeId} has not yet determined whether the cluster has users` };
  }
  const reject = `this cluster requires logins, so a new node needs a join token: ${TOKEN_TEXT}`;
  return { reject, code: RejectionCode.needsToken };
}

/** Ends each rejection for different cluster passwords. Such a rejection has no code of its own. */
export const PASSWORD_ADVICE = "give both nodes the same --cluster-password-file";

function passwordText({ needsPassword }: AcceptanceView, { claim, nodeId }: Hello): string {
  if (!needsPassword) {
    return `node ${nodeId} has a password, but its peer has none: ${PASSWORD_ADVICE}`;
  }
  const actual = claim.kind === ClaimKind.password ? "a different one" : "none";
  return `the cluster has a password, and node ${nodeId} has ${actual}: ${PASSWORD_ADVICE}`;
}

function alreadyRunningText({ id, raftHost, raftPort }: NodeInfo): string {
  const address = formatAddress({ host: raftHost, port: raftPort });
  return `another process with the id and data directory of node ${id} is running at ${address}: ` +
    `stop one of them, and never start a copy of a node's data directory`;
}

/** The local state on which {@link RejectionTracker} decides. */
export interface RejectionView {
  /** Whether the node has had contact with a Raft majority since startup. */
  hasContactedMajority: boolean;
  /** Whether the node serves clients. */
  isServing: boolean;
  nowMs: number;
}

/**
 * Tracks rejections by peers, and decides when this process or its data directory is permanently
 * rejected. Pure.
 *
 * ⛔ Any program can listen at the address of a node that is down. A rejection is therefore final
 * only if the peer has authenticated as a cluster member, regardless of how many peers send it.
 *
 * - *Removed*, *too old*: final immediately.
 * - *Rolled back*: final immediately. The directory has permanently lost state that the cluster has
 *   observed.
 * - *Already running*: final only after a delay, because the old connection stays open briefly
 *   after a host crash. The directory remains usable.
 * - *Other cluster*: final only for a starting node that has had no contact with a majority. The
 *   node has the wrong data directory. Such a rejection is authenticated only if both clusters have
 *   the same password.
 * - *Other disk*: never final. The peer may not have learned yet that the id was removed and
 *   reassigned to this directory. A node that returns with the old directory is rejected as
 *   *removed*.
 */
export class RejectionTracker {
  /** The latest rejection code of each peer, with the times of its first and last occurrence. */
  readonly #last: Map<number, { code: number; firstMs: number; lastMs: number }> = new Map();
  /**
   * How long a peer must keep rejecting this node as "already running" until the rejection is
   * final. The measurement restarts if two rejections are this far apart. The node reconnects to a
   * rejecting peer sooner than that.
   */
  readonly #finalAfterMs: number;

  /** @param connectionTimeoutMs Time in which a peer detects a dead connection. */
  constructor(connectionTimeoutMs: number) {
    this.#finalAfterMs = 3 * connectionTimeoutMs;
  }

  /**
   * Records a rejection by peer `from`. Returns the reason if the rejection is final, otherwise
   * `null`.
   */
  record(from: number, rejection: Rejection, view: RejectionView): string | null {
    const { code, isAuthenticated, reason } = rejection;
    if (!isAuthenticated) return null;
    const { nowMs } = view;
    const previous = this.#last.get(from);
    const isSame = previous?.code === code && nowMs - previous.lastMs < this.#finalAfterMs;
    const firstMs = isSame ? previous.firstMs : nowMs;
    this.#last.set(from, { code, firstMs, lastMs: nowMs });
    switch (code) {
      case RejectionCode.removed:
      case RejectionCode.tooOld:
      case RejectionCode.rolledBackCopy:
        return reason;
      case RejectionCode.alreadyRunning:
        return nowMs - firstMs >= this.#finalAfterMs ? reason : null;
      case RejectionCode.otherCluster:
        if (view.hasContactedMajority || view.isServing) return null;
        return `${reason}: check that this is the correct data directory`;
      default:
        return null;
    }
  }
}
