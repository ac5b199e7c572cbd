/**
 * Decides whether an empty directory may become a new cluster. If the disk of a member was wiped, and the node is
 * started like the first time, it would create a second cluster beside its own, and acknowledge messages alone.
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
} from "../../../world/mod.ts";
import type { NodeConfig } from "../../common/mod.ts";
import { bootstrapCluster, type Identity } from "./identity.ts";
import { type Hello, NO_CLUSTER } from "../../rpc/mod.ts";

/**
 * The wait is divided into so many short ones. On a busy machine the node then handles its connections in between, and
 * doesn't miss a call that came in time.
 */
const WAITS = 20;
/** Callers that are remembered at most: nobody can check who they are. */
const CALLERS_MAX = 100;
/** A call counts for so long, milliseconds. The nodes of a cluster repeat it every few seconds. */
export const CALL_COUNTS_MS = 60_000;

/** One per node. */
export class BootstrapGuard {
  readonly #clock: Clock;
  /** By cluster and node id, with the time of the last call. */
  readonly #callers: Map<string, { hello: Hello; atMs: number }> = new Map();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Records a call of another node while this one has no cluster. Nodes that want to join have no cluster either, and
   * don't count.
   */
  recordCaller(hello: Hello): void {
    const { clusterId, nodeId } = hello;
    const key = `${clusterId} ${nodeId}`;
    if (clusterId === NO_CLUSTER) return;
    if (this.#callers.size >= CALLERS_MAX && !this.#callers.has(key)) return;
    this.#callers.set(key, { hello, atMs: this.#clock.nowMs() });
  }

  /**
   * Returns a caller whose cluster has this node as a member. If another node of that cluster with this id has called,
   * too, the cluster only looks for an earlier node at this address.
   */
  #claimant(nodeId: number): Hello | undefined {
    const sinceMs = this.#clock.nowMs() - CALL_COUNTS_MS;
    for (const [key, { atMs }] of this.#callers) if (atMs <= sinceMs) this.#callers.delete(key);
    const callers = [...this.#callers.values()].map(({ hello }) => hello);
    return callers.find(({ clusterId }) => !this.#callers.has(`${clusterId} ${nodeId}`));
  }

  /**
   * Creates a new cluster, when no cluster calls this node as its member.
   *
   * ⛔ An empty node can't check who calls. So a call never ends it: a stranger could say anything. It only waits, until
   * there are no such calls any more.
   *
   * @throws the signal's reason if it aborts.
   */
  async makeCluster(
    identity: Identity,
    { nodeId, bootstrapWaitMs: waitMs = 0 }: Pick<NodeConfig, "nodeId" | "bootstrapWaitMs">,
    parts: { logger: Logger; random: Random; signal: AbortSignal },
  ): Promise<void> {
    const { logger, random, signal } = parts;
    if (waitMs > 0) {
      logger.log("info", "waiting for calls from an existing cluster before creating a new one", {
        waitMs,
      });
    }
    const warnings = new LogLimiter({ intervalMs: CALL_COUNTS_MS });
    for (let i = 0, claimant: Hello | undefined; i < WAITS || claimant !== undefined; i++) {
      if (waitMs > 0) await sleep(this.#clock, waitMs / WAITS, signal);
      claimant = this.#claimant(nodeId);
      if (claimant === undefined || !warnings.admit(this.#clock.nowMs())) continue;
      logger.log("warn", claimText(nodeId, claimant));
    }
    bootstrapCluster(identity, random);
    logger.log("info", "made a new cluster", { cluster: identity.clusterId });
  }
}

function claimText(nodeId: number, { nodeId: caller, clusterId, raftAddress }: Hello): string {
  return `waiting: node ${caller} at ${
    formatAddress(raftAddress)
  } says that its cluster ${clusterId} has node ${nodeId} as a ` +
    `member, but this data directory is empty. Is the right disk mounted? If the data is gone for good, run walrus cli ` +
    `remove-node ${nodeId} there, and start this node with --join. If you don't know that node, keep it from this port, or ` +
    `give all nodes a --password-file`;
}
