/**
 * The calls that describe and administer nodes.
 *
 * @module
 */

import { formatAddress } from "../../world/mod.ts";
import {
  type DescribedSetting,
  RANK,
  type SettingChanges,
  UnavailableError,
} from "../common/mod.ts";
import { ALL_NODES, clientAddressOf } from "../metadata/mod.ts";
import type { NodeContext } from "../features/mod.ts";
import type { LocalCatchUp } from "../cluster/catch_up/mod.ts";
import type { ClusterDescription, LeaderLocation, NodeCondition } from "./broker_types.ts";
import type { ChangeOptions } from "./topic_admin.ts";
import type { NodeSettings } from "./node_settings.ts";
import { advertisedLeaderOf } from "./topic_description.ts";
import type { ReportDeps } from "../reports/mod.ts";
import {
  type FinalizedUpgrade,
  finalizeUpgrade,
  type RotatedSecret,
  type SecretRotation,
} from "../cluster/membership/mod.ts";
import type { IsolationDetector } from "./isolation_detector.ts";
import { startNodeRemoval } from "./node_removal.ts";
import {
  aLogin,
  type Calls,
  type CallTable,
  changesText,
  FREE,
  onCluster,
  type Via,
} from "../calls/mod.ts";

/** Dependencies of {@link NodeCalls}. */
export interface NodeCallsDeps extends NodeContext {
  secretRotation: Pick<SecretRotation, "rotate">;
  settings: NodeSettings;
  isolation: IsolationDetector;
  catchUp: Pick<LocalCatchUp, "notReadyReason">;
  node: ReportDeps;
  isRedirecting: () => boolean;
  isAvailable: (node: number) => boolean;
}

/** Describes and administers nodes for the broker. */
export class NodeCalls {
  readonly #deps: NodeCallsDeps;

  constructor(deps: NodeCallsDeps) {
    this.#deps = deps;
  }

  /**
   * Describes the nodes, with their advertised addresses for the listener of this index. A client
   * thus gets addresses in its own network.
   */
  describeCluster(listener: number): ClusterDescription {
    const { clusterId, metadata, node: { raft } } = this.#deps;
    if (metadata.state.nodes.size === 0) {
      throw new UnavailableError("cluster metadata is not available yet: connect to another node");
    }
    const { isNetworkIsolated } = this.#deps.isolation;
    // Omit the nodes that have been unreachable for a few seconds, because clients would time out
    // on each. If this node is itself cut off from the majority, list all nodes. If it listed only
    // itself, clients would drop the other addresses and be stuck until the network heals.
    const nodes = [...metadata.state.nodes.values()].filter(({ id }) =>
      isNetworkIsolated || this.#deps.isUsable(id) || this.#deps.takeovers.isListed(id)
    );
    return {
      clusterId,
      controller: isNetworkIsolated ? this.#deps.isolation.fallbackCoordinator : raft.status.leader,
      nodes: nodes.map((node) => (
        { id: node.id, ...clientAddressOf(node, listener), zone: node.zone ?? null }
      )),
    };
  }

  /** Locates the advertised leader for the clients of a listener, according to local metadata. */
  leaderLocation(partition: string, listener: number): LeaderLocation {
    const leader = this.#peerLeaderOf(partition);
    if (leader === null) return "here";
    const { metadata, nodeId } = this.#deps;
    const addressOf = (id: number) => {
      const node = metadata.state.nodes.get(id);
      return node && formatAddress(clientAddressOf(node, listener));
    };
    return addressOf(leader) === addressOf(nodeId) ? "sameAddress" : "otherAddress";
  }

  #peerLeaderOf(partition: string): number | null {
    const { isUsable, metadata: { state }, nodeId, rankOf, routes } = this.#deps;
    const info = routes.partitionNow(partition);
    if (info === undefined) return null;
    const leader = advertisedLeaderOf(info, { isUsable, rankOf, state });
    return leader !== nodeId && this.#deps.isAvailable(leader) ? leader : null;
  }

  nodeCondition(): NodeCondition {
    const { isRedirecting, metadata, nodeId, rankOf } = this.#deps;
    return {
      isLeaving: isRedirecting() || metadata.state.draining.has(nodeId),
      isImpaired: rankOf(nodeId) === RANK.impaired &&
        metadata.state.nodes.keys().every((id) => id === nodeId || rankOf(id) !== RANK.impaired),
    };
  }

  /**
   * Returns why the node is not ready for clients, or `null`. It never waits for queued reports.
   */
  notReadyReason(): string | null {
    const { raft, store } = this.#deps.node;
    if (store.failure) return `the node's storage has failed: ${store.failure.message}`;
    if (raft.status.leader === null) return "the cluster has no leader";
    return this.#deps.catchUp.notReadyReason;
  }

  /** Describes the settings of a node. Node 0 selects the cluster-wide settings. */
  nodeSettings(node: number): Promise<readonly DescribedSetting[]> {
    return this.#deps.settings.describe(node);
  }

  /** Replaces the given dynamic settings of a node, or the cluster-wide ones. */
  changeNodeSettings(node: number, changes: SettingChanges, how?: ChangeOptions): Promise<void> {
    return this.#deps.settings.change(node, changes, how);
  }

  /**
   * Starts to drain a node, which leaves the cluster when it is empty. `acceptLoss` declares the
   * node permanently lost, and is rejected while the node is reachable.
   */
  removeNode(id: number, { acceptLoss }: { acceptLoss: boolean }): Promise<void> {
    return startNodeRemoval(this.#deps, { id, acceptLoss });
  }

  /** Sets the expected cluster size. With fewer nodes, segments count as under-replicated. */
  expectNodes(count: number): Promise<void> {
    return this.#deps.metadata.propose({ kind: "expectNodes", count });
  }

  /** Enables the formats of the release that all nodes run. See {@link finalizeUpgrade}. */
  finalizeUpgrade(): Promise<FinalizedUpgrade> {
    return finalizeUpgrade(this.#deps);
  }

  /** Rotates the cluster secret. See {@link SecretRotation.rotate}. */
  rotateSecret(): Promise<RotatedSecret> {
    return this.#deps.secretRotation.rotate();
  }
}

const ADMINISTERS = { needs: onCluster("alter") } as const;

/** The call table of nodes. */
export const NODE_CALLS: CallTable<Calls<NodeCalls>> = {
  describeCluster: {
    run({ acls, api }, listener) {
      acls.loggedIn();
      return api.describeCluster(listener);
    },
    cost: FREE,
    isLocalRead: true,
  },
  leaderLocation: {
    run: ({ acls, api }, name, listener) =>
      acls.canDescribeTopic(name) ? api.leaderLocation(name, listener) : "here",
    cost: FREE,
    whenUnavailable: () => "here",
  },
  nodeCondition: {
    run: ({ api }) => api.nodeCondition(),
    cost: FREE,
    whenUnavailable: () => ({ isImpaired: false, isLeaving: false }),
  },
  notReadyReason: {
    run: ({ api }) => api.notReadyReason(),
    cost: FREE,
    whenUnavailable: ({ reason }) => reason,
    isLocalRead: true,
  },
  // Tools read the topic defaults with an application's ACLs.
  nodeSettings: { needs: aLogin, cost: FREE },
  changeNodeSettings: {
    async run(via, node, changes, options) {
      via.acls.cluster("alterConfigs");
      await via.api.changeNodeSettings(
        node,
        await authorizedChanges(via, { changes, node }),
        options,
      );
    },
    audit: (node, changes, options) =>
      !options?.validateOnly && ["alter node", `${node || "all"}`, changesText(changes)],
  },
  removeNode: {
    ...ADMINISTERS,
    audit: (id, { acceptLoss }) => ["remove node", `${id}`, acceptLoss ? "accept loss" : undefined],
  },
  expectNodes: { ...ADMINISTERS, audit: (count) => ["expect nodes", `${count}`] },
  finalizeUpgrade: { ...ADMINISTERS, audit: () => ["finalize upgrade", "nodes"] },
  rotateSecret: { ...ADMINISTERS, audit: () => ["rotate secret", "nodes"] },
};

/**
 * Returns the changes of node settings to apply, or throws if the caller may not make them. ⛔ Only
 * a superuser may change the `backup.*` settings, because the backup must be able to undo the
 * mistakes of other users. If another user sends a `backup.*` setting with its current value, it is
 * dropped without an error, because Kafka's AlterConfigs repeats all settings.
 */
async function authorizedChanges(
  { acls, api }: Via<Calls<NodeCalls>>,
  { changes, node }: { changes: SettingChanges; node: number },
): Promise<SettingChanges> {
  if (acls.may("alter", "cluster", "")) return changes;
  const allowed = { ...changes };
  for (const { setting: { name }, synonyms } of await api.nodeSettings(node)) {
    if (!name.startsWith("backup.") || changes[name] === undefined) continue;
    const dynamic = synonyms.find(({ source }) =>
      source === (node === ALL_NODES ? "cluster" : "node")
    );
    if (changes[name] !== (dynamic?.value ?? null)) acls.cluster("alter");
    delete allowed[name];
  }
  return allowed;
}
