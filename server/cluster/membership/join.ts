/**
 * The protocol by which a node joins a cluster: the joining side and the admitting side.
 *
 * @module
 */

import type { RaftNode } from "../../../raft/mod.ts";
import {
  type Address,
  bytes,
  type Clock,
  decodeField,
  encodeField,
  formatAddress,
  list,
  type Logger,
  type Random,
  sleep,
  string,
  struct,
} from "../../../world/mod.ts";
import {
  errorCodeOf,
  LOST_QUORUM_ADVICE,
  RejectedError,
  UnavailableError,
} from "../../common/mod.ts";
import type { FounderElection } from "./founder_election.ts";
import { type Identity, peersOf } from "./identity.ts";
import {
  claimJoinToken,
  hasLogins,
  type Metadata,
  type NodeInfo,
  nodeInfo,
  otherDiskText,
  tooOldText,
} from "../../metadata/mod.ts";
import {
  binary,
  ClaimKind,
  defineService,
  type Endpoints,
  HandshakeRejectedError,
  type Peers,
  PeerUnavailableError,
  RAW,
  RejectionCode,
  RemoteError,
  rpc,
  serve,
} from "../../rpc/mod.ts";
import type { NodeSecret } from "./node_secret.ts";
import { DISCOVERY_RPC } from "./peer_discovery.ts";
import {
  isPublicKey,
  openSecret,
  type SealedSecret,
  sealedSecret,
  sealSecret,
} from "./sealed_secret.ts";

/** Timeout for one join attempt, in milliseconds. */
const JOIN_TIMEOUT_MS = 5000;
/** Timeout for the reachability check of the joining node, in milliseconds. */
const REACH_TIMEOUT_MS = 2000;
/** Backoff between join attempts, in milliseconds. */
const JOIN_RETRY_MS = 250;
/** Number of attempts between log lines that report why the node is waiting. */
const LOGGED_ATTEMPTS = 20;
const BALANCER_ADVICE = "Start a member of that cluster. For a new cluster, list the advertised " +
  "address of each node in --join, or start one node without --join";
const USED_TOKEN_TEXT =
  "the join token was already used by another node or data directory: run walrus join-token again";

/** The response to a join request. */
export interface JoinResponse {
  clusterId: string;
  /** The cluster secret (cluster_keys.ts), encrypted for the joining node. */
  secret: SealedSecret;
  /** The rotation that introduced the secret. Empty for the initial secret. */
  rotation: Uint8Array;
  nodes: NodeInfo[];
}

/**
 * The request is a `nodeInfo` (metadata/command.ts). The handler checks the caller's version before
 * decoding it.
 */
export const JOIN_RPC = defineService("membership", {
  join: rpc<Uint8Array, JoinResponse>({
    request: RAW,
    response: binary(
      struct({ clusterId: string, secret: sealedSecret, rotation: bytes, nodes: list(nodeInfo) }),
    ),
    allowedNonMembers: "withoutCluster",
  }),
});

/** Dependencies of a joining node. */
export interface JoinDeps {
  peers: Pick<Peers, "callAddress">;
  clock: Clock;
  logger: Logger;
  /** Cancels the attempts, which then throw the abort reason. */
  signal: AbortSignal;
  election: FounderElection;
  /** Whether a node that asks to join bootstraps instead, if it wins the election. */
  mayBootstrap?: boolean;
}

/**
 * Returns whether a node at one of these addresses belongs to a cluster. Resolves with true as soon
 * as one does. Resolves with false when all have reported that they have none, and this node is
 * elected to create it. ⛔ Reports from a majority are not enough: those nodes may have lost their
 * disks, while the one node that has the data is stopped for a restore.
 *
 * ⛔ There is no timeout. After a power failure, this node may be the first to restart and may have
 * lost its disk. With a timeout, it would bootstrap a second cluster and acknowledge messages
 * there.
 */
export async function isClusterAt(
  deps: JoinDeps,
  addresses: readonly Address[],
): Promise<boolean> {
  const { clock, election, logger, signal } = deps;
  for (let attempt = 0;; attempt++) {
    const results = await Promise.allSettled(addresses.map((one) => isMemberAt(deps, one)));
    const reported = results.flatMap((result) =>
      result.status === "fulfilled" ? [result.value] : []
    );
    if (reported.includes(true)) return true;
    if (election.isWon) return false;
    const isLogged = attempt % LOGGED_ATTEMPTS === 0;
    if (isLogged && reported.length === addresses.length) {
      logger.log("info", "waiting for a node with a lower id in --join to bootstrap the cluster");
    } else if (isLogged) {
      const text = "waiting for all nodes in --join; a cluster may already exist";
      const missing = addresses.filter((_, at) => results[at]!.status === "rejected");
      const reasons = results.flatMap((result) =>
        result.status === "rejected" ? [(result.reason as Error).message] : []
      );
      logger.log(attempt === 0 ? "info" : "warn", text, {
        missing: missing.map(formatAddress).join(),
        reasons: reasons.join("; "),
        advice: `start them. ${LOST_QUORUM_ADVICE}`,
      });
    }
    await sleep(clock, JOIN_RETRY_MS, signal);
  }
}

/**
 * Returns whether the node at `address` belongs to a cluster. Rejects if that cannot be determined.
 */
async function isMemberAt({ election, peers }: JoinDeps, address: Address): Promise<boolean> {
  try {
    await DISCOVERY_RPC.knownAddresses.callAddress(peers, address, undefined, {
      timeoutMs: JOIN_TIMEOUT_MS,
    });
    return true;
  } catch (error) {
    await election.record(address, error);
    if (error instanceof RemoteError) return true;
    const rejection = error instanceof HandshakeRejectedError ? error.peerRejection : null;
    if (rejection?.code === RejectionCode.noCluster) return false;
    if (rejection?.code === RejectionCode.needsToken) return true;
    throw error;
  }
}

/**
 * Joins the cluster of the members at `addresses`. Returns `false` if this node is to bootstrap it.
 *
 * @throws {RejectedError} if the cluster rejects this node.
 */
export async function joinCluster(
  identity: Identity,
  deps: JoinDeps,
  { addresses, self }: { addresses: readonly Address[]; self: NodeInfo },
): Promise<boolean> {
  const response = await requestJoin(deps, addresses, self);
  if (response === null) return false;
  const secret = openSecret(response.secret, [identity.nodeKey.current]);
  if (secret === null) {
    throw new RejectedError("failed to decrypt the cluster secret in the join response");
  }
  identity.clusterId = response.clusterId;
  identity.secret = secret;
  if (response.rotation.length > 0) identity.rotation = response.rotation.toBase64();
  identity.peers = peersOf(response.nodes, self.id);
  deps.logger.log("info", "joined a cluster", { cluster: response.clusterId });
  return true;
}

/**
 * Tries the members round-robin until one responds.
 * @throws {RejectedError} if the cluster rejects this node.
 */
export async function requestJoin(
  deps: JoinDeps,
  addresses: readonly Address[],
  self: NodeInfo,
): Promise<JoinResponse | null> {
  for (let attempt = 0;; attempt++) {
    const address = addresses[attempt % addresses.length]!;
    try {
      return await JOIN_RPC.join.callAddress(deps.peers, address, encodeField(nodeInfo, self), {
        timeoutMs: JOIN_TIMEOUT_MS,
      });
    } catch (error) {
      if (errorCodeOf(error) === "conflict") throw new RejectedError((error as Error).message);
      await deps.election.record(address, error);
      if (deps.election.isWon && deps.mayBootstrap) return null;
      // Log one attempt per address, because any of the errors may be the one that the operator
      // needs.
      if (attempt % LOGGED_ATTEMPTS < addresses.length) {
        // Early failures are normal when all nodes start together. Persistent failures need the
        // operator's attention.
        const level = attempt < addresses.length ? "info" : "warn";
        const doubt = deps.election.doubtAbout(address);
        const advice = doubt === null
          ? "for a new cluster, give all nodes the same --join"
          : `${doubt}, so a cluster may exist behind a load balancer. ${BALANCER_ADVICE}`;
        deps.logger.log(level, "waiting to join the cluster", {
          member: formatAddress(address),
          reason: (error as Error).message,
          ...level === "warn" && { advice },
        });
      }
      await sleep(deps.clock, JOIN_RETRY_MS, deps.signal);
    }
  }
}

/** The cluster state from which a join response is built. */
export interface JoinedCluster {
  readonly clusterId: string;
  readonly secret: Pick<NodeSecret, "generation" | "rotation" | "secret">;
  readonly random: Random;
}

/** Dependencies of the admitting side. */
interface AdmitDeps {
  raft: RaftNode;
  metadata: Metadata;
  peers: Pick<Peers, "callAddress">;
  cluster: JoinedCluster;
}

/** Serves {@link JOIN_RPC}. A follower forwards the request to the Raft leader. */
export function serveJoin(deps: AdmitDeps & { clock: Clock; peers: Peers }): Endpoints {
  const { clock, metadata, peers, raft } = deps;
  return serve(JOIN_RPC, {
    join: async (body, caller) => {
      // Check the version before forwarding, because the leader sees only this node's version.
      const tooOld = tooOldText(caller, metadata.state.format);
      if (tooOld !== null) throw new RejectedError(tooOld);
      const ownBody = body.slice();
      if (!caller.isAuthenticated) await requireOpenCluster(metadata);
      else if (caller.claim.kind === ClaimKind.token) {
        const use = { endS: caller.claim.endS, node: decodeField(nodeInfo, ownBody) };
        const isFirst = await claimJoinToken({ metadata, nowMs: clock.wallMs() }, use);
        if (!isFirst && hasLogins(metadata.state)) throw new RejectedError(USED_TOKEN_TEXT);
      }
      // ⛔ A connection that used the old secret stays open briefly after a rotation. It must not
      // get the new secret.
      if (caller.session && caller.session.generation < deps.cluster.secret.generation) {
        throw new UnavailableError("the cluster secret has just been rotated: retry");
      }
      const { role, leader } = raft.status;
      if (role === "leader") return await admitNewNode(deps, decodeField(nodeInfo, ownBody));
      if (leader === null) {
        throw new UnavailableError(
          `the cluster has no Raft leader: retry later. ${LOST_QUORUM_ADVICE}`,
        );
      }
      return await JOIN_RPC.join.call(peers, leader, ownBody);
    },
  });
}

/**
 * Throws if the cluster has users, after refreshing metadata. ⛔ The handshake admits an
 * unauthenticated node if local metadata has no users, but that metadata may be stale. A joining
 * node receives the cluster secret, so the join must check again.
 */
async function requireOpenCluster(metadata: Metadata): Promise<void> {
  await metadata.refresh();
  if (!hasLogins(metadata.state)) return;
  throw new UnavailableError("join rejected because the cluster now has users: retry");
}

/** Registers a new node and adds it as a learner. Runs on the Raft leader. */
export async function admitNewNode(deps: AdmitDeps, node: NodeInfo): Promise<JoinResponse> {
  const { raft, metadata, cluster } = deps;
  const isMember = () => {
    const { voters, learners } = raft.status.config;
    return [...voters, ...learners].includes(node.id);
  };
  const { clusterId, random, secret } = cluster;
  const { generation } = secret;
  const { publicKey = "" } = node;
  // An invalid key in metadata would make every rotation fail.
  if (!isPublicKey(publicKey)) throw new RejectedError(`node ${node.id} has no valid public key`);
  // Check reachability first, because it is slow and the membership may change meanwhile.
  if (!metadata.state.nodes.has(node.id)) await requireReachable(deps.peers, node);
  // Decide on up-to-date metadata, because the decision is not validated again.
  await metadata.refresh({ timeoutMs: JOIN_TIMEOUT_MS });
  const registered = metadata.state.nodes.get(node.id);
  if (registered && registered.incarnation !== node.incarnation) {
    throw new RejectedError(otherDiskText(registered, node.incarnation));
  }
  // ⛔ Reject an id whose removal is half done: it has left metadata, but not yet Raft's
  // configuration. Raft would mistake the new node, with its empty log, for the old member, which
  // has acknowledged entries and voted.
  if (!registered && isMember()) {
    throw new UnavailableError(`node id ${node.id} is still being removed: retry later`);
  }
  if (secret.generation !== generation) {
    throw new UnavailableError("the cluster secret has just been rotated: retry");
  }
  await metadata.propose({ kind: "registerNode", ...node }, { timeoutMs: JOIN_TIMEOUT_MS });
  // Add the node as a Raft learner even if Raft's configuration already lists it, because that
  // configuration may be uncommitted. If this leader then failed, the next one would not know the
  // node, which doesn't ask again after a successful join.
  await raft.addLearner(node.id, { timeoutMs: JOIN_TIMEOUT_MS });
  return {
    clusterId,
    secret: sealSecret(secret.secret, { recipients: [publicKey], random }),
    rotation: secret.rotation,
    nodes: [...metadata.state.nodes.values()],
  };
}

/**
 * Checks that the new node is reachable at its advertised address. An unreachable node would still
 * be assigned replicas, and in a small cluster every append would wait for it. With 127.0.0.1, each
 * peer would connect to itself.
 */
async function requireReachable(
  peers: Pick<Peers, "callAddress">,
  { id, raftHost, raftPort }: NodeInfo,
): Promise<void> {
  const address = { host: raftHost, port: raftPort };
  const failure: Error | null = await DISCOVERY_RPC.knownAddresses
    .callAddress(peers, address, undefined, { timeoutMs: REACH_TIMEOUT_MS })
    .then(() => null, (error) => error);
  const isMember = failure === null || failure instanceof RemoteError ||
    (failure instanceof HandshakeRejectedError &&
      failure.peerRejection?.code === RejectionCode.sameId);
  // A rejection is the expected result, because the new node belongs to no cluster yet.
  if (!isMember && !(failure instanceof PeerUnavailableError)) return;
  const finding = isMember ? "another node is listening there" : "it is unreachable there";
  throw new UnavailableError(
    `node ${id} advertises the address ${formatAddress(address)}, but ` +
      `${finding}: start it with the correct ` +
      `--raft-advertise-host`,
  );
}
