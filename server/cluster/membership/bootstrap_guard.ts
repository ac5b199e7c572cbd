/**
 * Decides whether a node with an empty data directory may bootstrap a new cluster. Without this
 * check, a member that restarts with a wiped disk and its original flags would create a second
 * cluster and acknowledge messages on its own.
 *
 * @module
 */

import {
  type Clock,
  formatAddress,
  type Logger,
  LogLimiter,
  type Random,
  sleep,
  suggestCommand,
} from "../../../world/mod.ts";
import { LOST_QUORUM_ADVICE, type NodeConfig } from "../../common/mod.ts";
import { bootstrapCluster, type Identity } from "./identity.ts";
import { type Hello, NO_CLUSTER } from "../../rpc/mod.ts";

/**
 * A node with an empty directory waits for calls from an existing cluster before it creates a new
 * one. That wait is divided into this many sleeps, so that pending connections are handled in
 * between. On a busy host, a single timer could fire before a connection that arrived in time.
 */
const WAIT_STEPS = 20;
/** Maximum number of tracked callers. The limit is needed because callers are unauthenticated. */
const CALLERS_MAX = 100;
/**
 * Time after which a connection attempt expires, in milliseconds. Cluster members retry every few
 * seconds.
 */
export const CALLER_TTL_MS = 60_000;

type GuardConfig = Pick<NodeConfig, "bootstrapWaitMs" | "isNodeIdImplicit" | "nodeId">;

/**
 * Tracks connection attempts from existing clusters, and delays the bootstrap while they continue.
 */
export class BootstrapGuard {
  readonly #clock: Clock;
  /** The latest connection attempt, by cluster id and node id. */
  readonly #callers: Map<string, { hello: Hello; atMs: number }> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records a connection attempt that arrives while this node has no cluster. Attempts by joining
   * nodes, which have no cluster either, are ignored.
   */
  recordCaller(hello: Hello): void {
    const { clusterId, nodeId } = hello;
    const key = `${clusterId} ${nodeId}`;
    if (clusterId === NO_CLUSTER) return;
    if (this.#callers.size >= CALLERS_MAX && !this.#callers.has(key)) return;
    this.#callers.set(key, { hello, atMs: this.#clock.nowMs() });
  }

  /**
   * Returns the handshake of a cluster member that has recently connected to this empty node, if
   * any. Members connect only to other members, so this node may be one that has lost its disk.
   *
   * A cluster is ignored if one of its callers has this node's id. That member is running
   * elsewhere, and the cluster is only trying its former address. ⛔ No cluster is ignored if this
   * node's id is the default, because the node may have had another id before it lost its disk.
   */
  #claimant({ isNodeIdImplicit, nodeId }: GuardConfig): Hello | undefined {
    const sinceMs = this.#clock.nowMs() - CALLER_TTL_MS;
    for (const [key, { atMs }] of this.#callers) if (atMs <= sinceMs) this.#callers.delete(key);
    const callers = [...this.#callers.values()].map(({ hello }) => hello);
    if (isNodeIdImplicit) return callers[0];
    return callers.find(({ clusterId }) => !this.#callers.has(`${clusterId} ${nodeId}`));
  }

  /** Bootstraps a new cluster after {@link waitUntilUnclaimed}. */
  async makeCluster(
    identity: Identity,
    config: GuardConfig,
    { logger, random, signal }: { logger: Logger; random: Random; signal: AbortSignal },
  ): Promise<void> {
    await this.waitUntilUnclaimed(config, { logger, signal });
    bootstrapCluster(identity, random);
    logger.log("info", "bootstrapped a new cluster", { cluster: identity.clusterId });
  }

  /**
   * Resolves as soon as no existing cluster claims this node as a member.
   *
   * An empty node cannot authenticate callers, so a connection attempt must never make it exit. The
   * node only waits until the attempts stop.
   *
   * @throws the signal's reason if it aborts.
   */
  async waitUntilUnclaimed(
    config: GuardConfig,
    { logger, signal }: { logger: Logger; signal: AbortSignal },
  ): Promise<void> {
    const waitMs = config.bootstrapWaitMs ?? 0;
    if (waitMs > 0) {
      logger.log("info", "waiting for connections from an existing cluster before bootstrapping", {
        waitMs,
      });
    }
    const warnings = new LogLimiter({ intervalMs: CALLER_TTL_MS });
    for (let i = 0, claimant: Hello | undefined; i < WAIT_STEPS || claimant !== undefined; i++) {
      if (waitMs > 0) await sleep(this.#clock, waitMs / WAIT_STEPS, signal);
      claimant = this.#claimant(config);
      if (claimant === undefined || !warnings.admit(this.#clock.nowMs())) continue;
      logger.log("warn", claimText(config, claimant));
    }
  }
}

function claimText(
  { isNodeIdImplicit, nodeId }: GuardConfig,
  { nodeId: caller, clusterId, raftAddress }: Hello,
): string {
  const member = isNodeIdImplicit
    ? "a member at this node's --raft-port"
    : `node ${nodeId} as a member`;
  const remove = isNodeIdImplicit
    ? "walrus cli nodes remove <id>"
    : suggestCommand("walrus cli nodes remove", [nodeId]);
  return `bootstrap is delayed: node ${caller} at ${formatAddress(raftAddress)} reports that ` +
    `its cluster ${clusterId} has ${member}, but the data directory is empty. ` +
    `Check that the correct volume is mounted. If the data is lost, run ${remove} ` +
    `in that cluster, and start this node with --join. ${LOST_QUORUM_ADVICE}. ` +
    `If this node has left that cluster, take its address out of the others' --join. ` +
    `If you don't recognize node ${caller}, block its access to ` +
    `this port, or give all nodes a --cluster-password-file`;
}
