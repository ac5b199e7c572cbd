/**
 * How a node joins a cluster: the joining side, and the side that admits it.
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
import { errorCodeOf, RejectedError, UnavailableError } from "../../common/mod.ts";
import { tooOldText } from "./admission.ts";
import { type Identity, peersOf } from "./identity.ts";
import { type Metadata, type NodeInfo, nodeInfo, otherDiskText } from "../../metadata/mod.ts";
import {
  binary,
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

/** Time limit for one attempt to join, milliseconds. */
const JOIN_TIMEOUT_MS = 5000;
/** Time limit to check the joining node's address, milliseconds. */
const REACH_TIMEOUT_MS = 2000;
/** Pause between two attempts, milliseconds. */
const JOIN_RETRY_MS = 250;
/** After so many attempts the log says again what a node waits for. */
const LOGGED_ATTEMPTS = 20;

/** What a joining node gets. */
export interface JoinResponse {
  clusterId: string;
  /** What its members prove to each other (cluster_keys.ts). */
  secret: SealedSecret;
  /** The rotation that brought the secret; empty if there was none. */
  rotation: Uint8Array;
  nodes: NodeInfo[];
}

/** The request is a `nodeInfo` (metadata/command.ts). The handler decodes it after it has checked the caller's version. */
export const JOIN_RPC = defineService("membership", {
  join: rpc<Uint8Array, JoinResponse>({
    request: RAW,
    response: binary(
      struct({ clusterId: string, secret: sealedSecret, rotation: bytes, nodes: list(nodeInfo) }),
    ),
    allowedNonMembers: "withoutCluster",
  }),
});

/**
 * Logs the cluster that a node belongs to. Warns if the node was first started without `--join`, and so has a cluster
 * of its own.
 */
export function logExistingMembership(
  logger: Logger,
  { clusterId, peers }: Pick<Identity, "clusterId" | "peers">,
  join: Address | null,
): void {
  logger.log("info", "belongs to a cluster", { cluster: clusterId });
  if (join === null || peers.length > 0) return;
  logger.log(
    "warn",
    "this node is a cluster of its own and does not join another: that takes an empty --data-dir",
    { join: formatAddress(join) },
  );
}

/** What a joining node needs. */
export interface JoinParts {
  peers: Pick<Peers, "callAddress">;
  clock: Clock;
  logger: Logger;
  /** Ends the attempts, which throw its reason. */
  signal: AbortSignal;
}

/**
 * Whether a node at one of these addresses belongs to a cluster. Resolves when one of them does, or when most of them, this
 * node included, have none.
 *
 * ⛔ Not earlier, however long it takes. After a power cut this node may be the first that runs again, and have lost its disk.
 * It would make a second cluster, and acknowledge messages there.
 */
export async function isClusterAt(
  parts: JoinParts,
  addresses: readonly Address[],
): Promise<boolean> {
  const { clock, logger, signal } = parts;
  for (let attempt = 0;; attempt++) {
    const answers = await Promise.allSettled(addresses.map((one) => isMemberAt(parts, one)));
    const told = answers.flatMap((answer) => answer.status === "fulfilled" ? [answer.value] : []);
    if (told.includes(true)) return true;
    if (2 * (told.length + 1) > addresses.length + 1) return false;
    if (attempt % LOGGED_ATTEMPTS === 0) {
      const text = "waiting for most nodes in --join: one of them may have a cluster already";
      const reasons = answers.flatMap((answer) =>
        answer.status === "rejected" ? [(answer.reason as Error).message] : []
      );
      logger.log(attempt === 0 ? "info" : "warn", text, { reasons: reasons.join("; ") });
    }
    await sleep(clock, JOIN_RETRY_MS, signal);
  }
}

/** Whether the node there belongs to a cluster. Rejects if it doesn't tell. */
async function isMemberAt({ peers }: JoinParts, address: Address): Promise<boolean> {
  try {
    await DISCOVERY_RPC.knownAddresses.callAddress(peers, address, undefined, {
      timeoutMs: JOIN_TIMEOUT_MS,
    });
    return true;
  } catch (error) {
    if (error instanceof RemoteError) return true;
    const refusal = error instanceof HandshakeRejectedError ? error.byOther : null;
    if (refusal?.code === RejectionCode.noCluster) return false;
    if (refusal?.code === RejectionCode.needsToken) return true;
    throw error;
  }
}

/** Joins the cluster of the members at `addresses`. @throws {RejectedError} if the cluster refuses this node. */
export async function joinCluster(
  identity: Identity,
  parts: JoinParts,
  { addresses, self }: { addresses: readonly Address[]; self: NodeInfo },
): Promise<void> {
  const reply = await requestJoin(parts, addresses, self);
  const secret = openSecret(reply.secret, [identity.nodeKey.current]);
  if (secret === null) {
    throw new RejectedError("the cluster's secret is not encrypted for this node");
  }
  identity.clusterId = reply.clusterId;
  identity.secret = secret;
  if (reply.rotation.length > 0) identity.rotation = reply.rotation.toBase64();
  identity.peers = peersOf(reply.nodes, self.id);
  parts.logger.log("info", "joined a cluster", { cluster: reply.clusterId });
}

/** Asks the members in turn until one replies. @throws {RejectedError} if the cluster refuses this node. */
export async function requestJoin(
  parts: JoinParts,
  addresses: readonly Address[],
  self: NodeInfo,
): Promise<JoinResponse> {
  for (let attempt = 0;; attempt++) {
    const address = addresses[attempt % addresses.length]!;
    try {
      return await JOIN_RPC.join.callAddress(parts.peers, address, encodeField(nodeInfo, self), {
        timeoutMs: JOIN_TIMEOUT_MS,
      });
    } catch (error) {
      if (errorCodeOf(error) === "refused") throw new RejectedError((error as Error).message);
      // Each address has its turn: the others' reasons may be the ones that somebody must know.
      if (attempt % LOGGED_ATTEMPTS < addresses.length) {
        // All may have been started together. But a reason that stays needs somebody.
        const level = attempt < addresses.length ? "info" : "warn";
        parts.logger.log(level, "waiting for the cluster to let this node in", {
          member: formatAddress(address),
          reason: (error as Error).message,
        });
      }
      await sleep(parts.clock, JOIN_RETRY_MS, parts.signal);
    }
  }
}

/** What a new node gets from the cluster. */
export interface JoinedCluster {
  readonly clusterId: string;
  readonly secret: Pick<NodeSecret, "generation" | "rotation" | "secret">;
  readonly random: Random;
}

/** Serves {@link JOIN_RPC}. A follower forwards the request to the Raft leader. */
export function serveJoin(
  parts: { raft: RaftNode; metadata: Metadata; peers: Peers; cluster: JoinedCluster },
): Endpoints {
  const { metadata, peers, raft } = parts;
  return serve(JOIN_RPC, {
    join: async (body, caller) => {
      // Check it here: the leader may get the call from this node, whose program may have another version.
      const tooOld = tooOldText(caller, metadata.state.format);
      if (tooOld !== null) throw new RejectedError(tooOld);
      const ownBody = body.slice();
      if (!caller.isProved) await mustBeOpen(metadata);
      // ⛔ A connection with the old secret stays open for a moment after a rotation. It must not get the new one.
      if (caller.session && caller.session.generation < parts.cluster.secret.generation) {
        throw new UnavailableError("the nodes' secret was replaced just now: try again");
      }
      const { role, leader } = raft.status;
      if (role === "leader") return await admitNewNode(parts, decodeField(nodeInfo, ownBody));
      if (leader === null) {
        throw new UnavailableError("the cluster has no leader now: try again later");
      }
      return await JOIN_RPC.join.call(peers, leader, ownBody);
    },
  });
}

/**
 * ⛔ The handshake has let a stranger in since this node knows of no users. It may have missed the first one, and whoever
 * joins gets the cluster's secret.
 */
async function mustBeOpen(metadata: Metadata): Promise<void> {
  await metadata.refresh();
  if (metadata.state.users.byName.size === 0) return;
  throw new UnavailableError("the cluster has got its first user just now: try again");
}

/** Admits a node, on the Raft leader: registers it, and makes it a learner. */
export async function admitNewNode(
  parts: {
    raft: RaftNode;
    metadata: Metadata;
    peers: Pick<Peers, "callAddress">;
    cluster: JoinedCluster;
  },
  node: NodeInfo,
): Promise<JoinResponse> {
  const { raft, metadata, cluster } = parts;
  const isMember = () => {
    const { voters, learners } = raft.status.config;
    return [...voters, ...learners].includes(node.id);
  };
  const { clusterId, random, secret } = cluster, { generation } = secret;
  const { publicKey = "" } = node;
  // ⛔ With an invalid key in metadata, no rotation would succeed.
  if (!isPublicKey(publicKey)) throw new RejectedError(`node ${node.id} has no valid public key`);
  // Check this first: it takes a while, and members may change meanwhile.
  if (!metadata.state.nodes.has(node.id)) await mustBeReachable(parts.peers, node);
  // Decide by everything that is committed: nobody checks the decision again.
  await metadata.refresh({ timeoutMs: JOIN_TIMEOUT_MS });
  const known = metadata.state.nodes.get(node.id);
  if (known && known.incarnation !== node.incarnation) {
    throw new RejectedError(otherDiskText(known, node.incarnation));
  }
  // ⛔ A removed id leaves metadata before it leaves Raft. If another disk were admitted in between, Raft would take its
  // empty log for that of a voter that has acknowledged entries and voted.
  if (!known && isMember()) {
    throw new UnavailableError(`node id ${node.id} is still being removed: try again later`);
  }
  if (secret.generation !== generation) {
    throw new UnavailableError("the nodes' secret was replaced just now: try again");
  }
  await metadata.propose({ kind: "registerNode", ...node }, { timeoutMs: JOIN_TIMEOUT_MS });
  // ⛔ Also for a member: its configuration may not be committed yet. If this leader died now, the next one would not know
  // the node. That would have its reply, and would never ask again.
  await raft.addLearner(node.id, { timeoutMs: JOIN_TIMEOUT_MS });
  return {
    clusterId,
    secret: sealSecret(secret.secret, { recipients: [publicKey], random }),
    rotation: secret.rotation,
    nodes: [...metadata.state.nodes.values()],
  };
}

/**
 * Checks that other nodes can reach the new one at its address. Otherwise it would still get replicas, and in a small
 * cluster every append would wait for it in vain. An address like 127.0.0.1 leads each other node to itself.
 */
async function mustBeReachable(
  peers: Pick<Peers, "callAddress">,
  { id, raftHost, raftPort }: NodeInfo,
): Promise<void> {
  const address = { host: raftHost, port: raftPort };
  const failure: Error | null = await DISCOVERY_RPC.knownAddresses
    .callAddress(peers, address, undefined, { timeoutMs: REACH_TIMEOUT_MS })
    .then(() => null, (error) => error);
  const isMember = failure === null || failure instanceof RemoteError ||
    (failure instanceof HandshakeRejectedError && failure.byOther?.code === RejectionCode.sameId);
  // The new node itself refuses the visit, since it belongs to no cluster yet. That is the expected result.
  if (!isMember && !(failure instanceof PeerUnavailableError)) return;
  throw new UnavailableError(
    `node ${id} says that others reach it at ${formatAddress(address)}, but ` +
      `${
        isMember ? "another node is there" : "it can't be reached there"
      }: start it with the right ` +
      `--raft-advertise-host`,
  );
}
