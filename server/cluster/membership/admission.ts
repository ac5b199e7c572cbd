/**
 * Decides which nodes this one accepts, and when a refusal by others is final. Pure.
 *
 * @module
 */

import { formatAddress } from "../../../world/mod.ts";
import {
  type Admission,
  ClaimKind,
  DEAD_AFTER_MS,
  type Hello,
  NO_CLUSTER,
  type Refusal,
  RejectionCode,
} from "../../rpc/mod.ts";
import { type MetadataState, type NodeInfo, removedText } from "../../metadata/mod.ts";
import { isRolledBackCopy, rolledBackText } from "../../rpc/node_epochs.ts";

/**
 * ⛔ Such a node doesn't create a cluster by itself: the name may resolve to each node in turn, and each would create
 * one.
 */
const SELF_TEXT = "this is the node itself: to create a cluster, leave --join out, or give " +
  "--raft-advertise-host the same name";
const TOKEN_TEXT =
  "run walrus join-token on the machine of a member, and start the new node with --join-token";

/** What {@link admit} needs to know. */
export interface AdmissionView {
  nodeId: number;
  incarnation: string;
  /** `null` until this node has created or joined a cluster. */
  clusterId: string | null;
  /** As far as this node knows it. */
  metadata: Pick<MetadataState, "format" | "nodes" | "removed">;
  /** Whether the node is connected now, in this node epoch, by a connection of either side. */
  isConnected: (node: NodeInfo) => boolean;
  /** Whether nodes must have the cluster's password. */
  needsPassword: boolean;
  /** Whether everybody may join: there are neither users nor a password. `null`: this node doesn't know it yet. */
  isOpen: boolean | null;
  /**
   * Whether the node has reported a higher rollback counter than its directory had when its process began
   * (rollback_detection/rollback_detector.ts).
   */
  isRolledBack: (hello: Hello) => boolean;
}

/** Decides whether to accept a node, by its `hello`, on a connection of either direction. */
export function admit(
  view: AdmissionView,
  hello: Hello,
  side: "incoming" | "outgoing",
): Admission {
  const admission = admitByIdentity(view, hello, side);
  if ("refuse" in admission || !hello.isOutdated) return admission;
  // ⛔ Last: a removed node, or an older copy, gets the refusal that stops it.
  return {
    refuse:
      `node ${hello.nodeId} has a secret that was replaced. If this lasts, it can't decrypt the new one: ` +
      `remove the node, and add it again with an empty data directory`,
  };
}

function admitByIdentity(
  view: AdmissionView,
  hello: Hello,
  side: "incoming" | "outgoing",
): Admission {
  const refusal = side === "outgoing"
    ? rejectionOfWelcome(hello)
    : rejectionOfUnknownNode(view, hello);
  if (refusal !== null) return refusal;
  if (hello.nodeId === view.nodeId) {
    return {
      refuse: hello.incarnation === view.incarnation
        ? SELF_TEXT
        : `node id ${hello.nodeId} is this node's own: give each node its own --node-id, and a ` +
          `--raft-advertise-host that leads others to it`,
      code: RejectionCode.sameId,
    };
  }
  const isVisit = hello.purpose === "visit";
  if (view.clusterId === null) {
    if (side === "outgoing" && isVisit) return { ok: true };
    return {
      refuse: `node ${view.nodeId} has not joined a cluster yet: try again later`,
      code: RejectionCode.noCluster,
    };
  }
  if (hello.clusterId === NO_CLUSTER && isVisit) return { ok: true };
  if (hello.clusterId !== view.clusterId) {
    return {
      refuse: hello.clusterId === NO_CLUSTER
        ? `node ${hello.nodeId} has not joined a cluster yet`
        : `node ${hello.nodeId} belongs to cluster ${hello.clusterId}, ` +
          `node ${view.nodeId} to ${view.clusterId}`,
      code: RejectionCode.otherCluster,
    };
  }
  if (view.metadata.removed.has(hello.incarnation)) {
    return { refuse: removedText(hello.nodeId), code: RejectionCode.removed };
  }
  const tooOld = tooOldText(hello, view.metadata.format);
  // The node isn't removed, but this code makes older programs stop.
  if (tooOld !== null) return { refuse: tooOld, code: RejectionCode.removed };
  const known = view.metadata.nodes.get(hello.nodeId);
  if (known && known.incarnation !== hello.incarnation) {
    return {
      refuse: `node ${hello.nodeId} is known with another data directory ` +
        `(incarnation ${known.incarnation}, not ${hello.incarnation}): is the disk with its data mounted?`,
      code: RejectionCode.otherDisk,
    };
  }
  // ⛔ An older copy has forgotten votes, fences and records that the node had acknowledged. It must not take part in
  // anything.
  if (known && isRolledBackCopy(known.nodeEpoch, hello)) {
    return { refuse: rolledBackText(hello.nodeId), code: RejectionCode.rolledBackCopy };
  }
  // ⛔ A second process beside the connected one has a copy of its directory, and lacks what was written since. If that
  // one were registered, the complete one would be locked out. (A killed process has no connection any more.)
  if (known && known.nodeEpoch !== hello.nodeEpoch && view.isConnected(known)) {
    return { refuse: alreadyRunningText(known), code: RejectionCode.alreadyRunning };
  }
  // ⛔ Also an older copy: it lacks what the node acknowledged after the copy was made.
  if (view.isRolledBack(hello)) {
    const refuse = rolledBackText(hello.nodeId, "what it wrote since, before it was started again");
    return { refuse, code: RejectionCode.rolledBackCopy };
  }
  return { ok: true };
}

/** ⛔ A node that has a key calls only those that have it, too: a stranger may have the address of a node that is down. */
function rejectionOfWelcome({ claim, isProved, nodeId }: Hello): Admission | null {
  if (isProved || claim.kind === ClaimKind.nothing) return null;
  return { refuse: `node ${nodeId} there can't prove that it belongs to the cluster` };
}

/**
 * ⛔ The only place that lets somebody in who has proved nothing, or has a token. Both can only ask what `mustAllowNonMember()`
 * (rpc/dispatcher.ts) lets visitors ask.
 */
function rejectionOfUnknownNode(view: AdmissionView, hello: Hello): Admission | null {
  const { claim: { kind }, clusterId, isProved, nodeId } = hello;
  const isNew = clusterId === NO_CLUSTER && hello.purpose === "visit";
  if (isProved && (kind !== ClaimKind.token || isNew)) return null;
  if (view.needsPassword || kind === ClaimKind.password) {
    const refuse = passwordText(view, hello);
    return { refuse, isWrongPassword: view.needsPassword && kind === ClaimKind.password };
  }
  // The refusals for these say nothing that a stranger may not know.
  if (view.clusterId === null || (clusterId !== view.clusterId && !isNew)) return null;
  if (!isNew) return { refuse: `node ${nodeId} can't prove that it belongs to this cluster` };
  if (kind === ClaimKind.token) {
    const why =
      `the token of node ${nodeId} has ended, or is for another cluster or an earlier secret`;
    return { refuse: `${why}: ${TOKEN_TEXT}`, code: RejectionCode.needsToken };
  }
  if (view.isOpen) return null;
  if (view.isOpen === null) {
    return { refuse: `node ${view.nodeId} doesn't know yet whether the cluster has users` };
  }
  const refuse = `this cluster has users, so a new node needs a token: ${TOKEN_TEXT}`;
  return { refuse, code: RejectionCode.needsToken };
}

function passwordText({ needsPassword }: AdmissionView, { claim, nodeId }: Hello): string {
  const todo = "give both the same --password-file";
  if (!needsPassword) return `node ${nodeId} has a password and the other side has none: ${todo}`;
  const its = claim.kind === ClaimKind.password ? "another one" : "none";
  return `the cluster has a password, and node ${nodeId} has ${its}: ${todo}`;
}

/**
 * Why a node can't read the cluster's metadata; `null` if it can. ⛔ Such a node stops applying metadata. If it were
 * accepted, it would seem alive and get segments, but accept no appends.
 */
export function tooOldText(
  { nodeId, version }: Pick<Hello, "nodeId" | "version">,
  metadataFormat: number,
): string | null {
  if (version >= metadataFormat) return null;
  return `node ${nodeId} runs an older program, which reads metadata up to format ${version}; this cluster ` +
    `writes format ${metadataFormat}: upgrade node ${nodeId}`;
}

function alreadyRunningText({ id, raftHost, raftPort }: NodeInfo): string {
  return `another process with the id and the disk of node ${id} is running, at ` +
    `${
      formatAddress({ host: raftHost, port: raftPort })
    }: stop one of them, and never start a copy of a ` +
    `node's data directory`;
}

/**
 * After so long, refusals because another process of this node is running are final, milliseconds. It is several times
 * as long as it takes to detect that a connection's host is gone.
 */
const ALREADY_RUNNING_MS = 3 * DEAD_AFTER_MS;
/** An older refusal doesn't count any more, milliseconds. A peer that refuses is tried again before that. */
const REJECTION_VALID_MS = ALREADY_RUNNING_MS;

/** What {@link Refusals} need to know. */
export interface RejectionView {
  /** Whether a Raft majority was heard since the start. */
  hasContactedMajority: boolean;
  /** Whether the node serves clients. */
  isServing: boolean;
  nowMs: number;
}

/**
 * Collects the refusals of other nodes, and decides when this process or its data directory is rejected for good. Pure.
 *
 * ⛔ Any program can listen at the addresses of nodes that are down. So a refusal is final only if the refusing node
 * proves that it belongs to the cluster, however many say the same.
 *
 * - *Removed*: final at once.
 * - *Older copy*: final at once. The directory lacks what the cluster has seen of it, and always will.
 * - *Already running*: final only after some time. After a crash of the whole machine it takes a moment until the old
 *   connection is closed. The directory may be started again.
 * - *Other cluster*: final only for a starting node that has not heard a majority. It means that this is the wrong data
 *   directory. Only clusters with the same password can prove it.
 * - *Other disk*: never final. The other node may not know yet that the id was removed and given to this directory. A
 *   node that comes back with the old directory is refused as *removed*.
 */
export class Refusals {
  /** The last refusal of each peer, and since when it has been the same. */
  readonly #last: Map<number, { code: number; firstMs: number; lastMs: number }> = new Map();

  /** Records a refusal by the peer `from`. Returns the reason if this node is rejected for good, else `null`. */
  note(from: number, refusal: Refusal, view: RejectionView): string | null {
    const { code, isProved, reason } = refusal;
    if (!isProved) return null;
    const { nowMs } = view;
    const before = this.#last.get(from);
    const isSame = before?.code === code && nowMs - before.lastMs < REJECTION_VALID_MS;
    const firstMs = isSame ? before.firstMs : nowMs;
    this.#last.set(from, { code, firstMs, lastMs: nowMs });
    switch (code) {
      case RejectionCode.removed:
      case RejectionCode.rolledBackCopy:
        return reason;
      case RejectionCode.alreadyRunning:
        return nowMs - firstMs >= ALREADY_RUNNING_MS ? reason : null;
      case RejectionCode.otherCluster:
        if (view.hasContactedMajority || view.isServing) return null;
        return `${reason}: is this the right data directory?`;
      default:
        return null;
    }
  }
}
