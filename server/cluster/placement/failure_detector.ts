/**
 * Decides when an unresponsive node is failed over (docs/internals/failover.md).
 *
 * | observation on the Raft leader | delay before failover |
 * | ------------------------------ | --------------------- |
 * | closed port (`Peers.epochIfPortClosed`), confirmed by a majority of the voters | none |
 * | no contact, and the host does not keep a probe connection open | `failoverMs` |
 * | no contact, but the host keeps the probe connection open, so the process is paused | `processPauseMs` |
 *
 * None of these observations proves a failure. For example, a firewall can refuse connections to a
 * live node. They only decide when segment recovery starts, and recovery never skips a step.
 *
 * @module
 */

import { majorityOf, type RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { type FailureTimeouts, withLimit } from "../../common/mod.ts";
import type { MetadataState } from "../../metadata/mod.ts";
import {
  ACCEPT_MS,
  defineService,
  type Endpoints,
  type Peers,
  type PortProbe,
  rpc,
  serve,
} from "../../rpc/mod.ts";

/** Duration of the probation after a long process pause, in milliseconds. */
export const PROBATION_MS = 60_000;
/** Time before the end of `failoverMs` at which the host is probed, in milliseconds. */
const PROBE_BEFORE_MS = ACCEPT_MS + 50;
/** Polling interval for the state of a probe, in milliseconds. */
const PROBE_POLL_MS = 25;

/** Identifies one process of a node. */
interface NodeProcess {
  node: number;
  nodeEpoch: string;
}

/**
 * With this RPC, the Raft leader asks a voter whether it too has found a certain node's port
 * closed. The voter waits up to `failoverMs` to observe it.
 */
const DETECTOR_RPC = defineService("failureDetector", {
  isPortClosed: rpc<NodeProcess, boolean>(),
});

/** Dependencies of {@link FailureDetector}. */
export interface FailureDetectorDeps {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes">;
  peers: Pick<Peers, "call" | "lastContactMs" | "nodeIds" | "probe" | "epochIfPortClosed">;
  raft: Pick<RaftNode, "isLeader" | "onLeaderDown" | "status">;
  clock: Clock;
  timeouts: FailureTimeouts;
  /** Called when a majority of the voters has found a node's port closed. */
  onNodeDown: (node: number) => void;
}

/** The detector's state for one node since the last contact. */
interface Outage {
  readonly sinceMs: number;
  /** The voters that have found the port closed. `null` until they are queried. */
  confirmingVoters: Set<number> | null;
  probe: PortProbe | null;
  /** Tolerated process pause for this outage, in milliseconds. */
  readonly processPauseMs: number;
}

/**
 * Detects failed nodes on the Raft leader. On other nodes, it serves the leader's queries about
 * closed ports.
 */
export class FailureDetector {
  readonly endpoints: Endpoints = serve(DETECTOR_RPC, {
    isPortClosed: (request) => this.#awaitPortClosed(request),
  });
  readonly #deps: FailureDetectorDeps;
  readonly #outages: Map<number, Outage> = new Map();
  /** Time of each node's last long process pause. */
  readonly #lastLongPauseAtMs: Map<number, number> = new Map();
  /** Resolves when this node next finds a peer's port closed. */
  #nextPortClosed = Promise.withResolvers<void>();

  constructor(deps: FailureDetectorDeps) {
    this.#deps = deps;
  }

  /**
   * Called when this node has found a peer's port closed. It tells Raft, in case the peer is the
   * Raft leader. Only this node's own observation counts for that, never a peer's report. On the
   * Raft leader, it asks the voters to confirm that the port is closed.
   */
  onPeerPortClosed(node: number): void {
    this.#deps.raft.onLeaderDown(node);
    this.#nextPortClosed.resolve();
    this.#nextPortClosed = Promise.withResolvers();
    if (this.#deps.raft.isLeader) this.#queryVoters(node);
  }

  /** Called when this node becomes the Raft leader. */
  onElected(): void {
    for (const node of this.#deps.peers.nodeIds()) {
      this.#outageOf(node).confirmingVoters = null;
      this.#queryVoters(node);
      this.msUntilDown(node);
    }
  }

  /**
   * Returns 0 if the node is down, otherwise the delay until the next check, in milliseconds.
   * Starts a probe of the node's host when one is due. Call it only on the Raft leader.
   */
  msUntilDown(node: number): number {
    const { clock, nodeId, peers, timeouts: { failoverMs, longPauseMs, processPauseMs } } =
      this.#deps;
    if (node === nodeId) return Infinity;
    const outage = this.#outageOf(node);
    if (this.#hasMajority(node, outage)) return 0;
    const noContactMs = clock.nowMs() - outage.sinceMs;
    if (noContactMs === Infinity) return 0;
    if (noContactMs < failoverMs - PROBE_BEFORE_MS) {
      return failoverMs - PROBE_BEFORE_MS - noContactMs;
    }
    outage.probe ??= peers.probe(node, processPauseMs);
    if (noContactMs < failoverMs) return failoverMs - noContactMs;
    // The probe is a TCP connection that shows whether the node's host is up and its process only
    // paused. Wait for its result. A newly elected leader may have only just started it.
    if (outage.probe?.state === "pending") return PROBE_POLL_MS;
    if (outage.probe?.state !== "open") return 0;
    if (noContactMs > longPauseMs) this.#lastLongPauseAtMs.set(node, clock.nowMs());
    return Math.max(0, Math.min(PROBE_POLL_MS, outage.processPauseMs - noContactMs));
  }

  stop(): void {
    for (const { probe } of this.#outages.values()) probe?.close();
    this.#nextPortClosed.resolve();
  }

  #outageOf(node: number): Outage {
    const { peers, timeouts } = this.#deps;
    const sinceMs = peers.lastContactMs(node);
    const previous = this.#outages.get(node);
    if (previous?.sinceMs === sinceMs) return previous;
    previous?.probe?.close();
    // Without probation, a swapping node that repeatedly pauses for two seconds would never be
    // failed over.
    const isOnProbation = sinceMs - (this.#lastLongPauseAtMs.get(node) ?? -Infinity) < PROBATION_MS;
    const processPauseMs = isOnProbation ? timeouts.failoverMs : timeouts.processPauseMs;
    const outage = { sinceMs, confirmingVoters: null, probe: null, processPauseMs };
    this.#outages.set(node, outage);
    return outage;
  }

  /**
   * Requires a majority. If one voter sufficed, restarting a firewall between two nodes would cause
   * a failover.
   */
  #hasMajority(node: number, { confirmingVoters }: Outage): boolean {
    if (confirmingVoters === null || this.#processWithClosedPort(node) === null) return false;
    const { voters } = this.#deps.raft.status.config;
    return voters.filter((id) => confirmingVoters.has(id)).length >= majorityOf(voters.length);
  }

  /**
   * Returns the node's registered process if this node has found its port closed, otherwise `null`.
   */
  #processWithClosedPort(node: number): NodeProcess | null {
    const nodeEpoch = this.#deps.peers.epochIfPortClosed(node);
    const isRegistered = this.#deps.metadata().nodes.get(node)?.nodeEpoch === nodeEpoch;
    return nodeEpoch !== null && isRegistered ? { node, nodeEpoch } : null;
  }

  /**
   * Queries the voters, once per outage. If too few confirm the closed port, the timeout applies.
   */
  #queryVoters(node: number): void {
    const { nodeId, onNodeDown, peers, raft } = this.#deps;
    const closedProcess = this.#processWithClosedPort(node);
    const outage = this.#outageOf(node);
    if (closedProcess === null || outage.confirmingVoters !== null) return;
    const confirmingVoters = new Set<number>();
    outage.confirmingVoters = confirmingVoters;
    const count = (voter: number) => {
      const wasDown = this.#hasMajority(node, outage);
      confirmingVoters.add(voter);
      if (!wasDown && this.#hasMajority(node, this.#outageOf(node))) onNodeDown(node);
    };
    count(nodeId);
    for (const voter of raft.status.config.voters) {
      if (voter === nodeId || voter === node) continue;
      DETECTOR_RPC.isPortClosed.call(peers, voter, closedProcess)
        .then((isPortClosed) => isPortClosed && count(voter), () => {});
    }
  }

  async #awaitPortClosed({ node, nodeEpoch }: NodeProcess): Promise<boolean> {
    const { clock, peers, timeouts } = this.#deps;
    const deadlineMs = clock.nowMs() + timeouts.failoverMs;
    for (let next = null; peers.epochIfPortClosed(node) !== nodeEpoch;) {
      // `stop()` resolves the promise without replacing it.
      if (next === this.#nextPortClosed) return false;
      next = this.#nextPortClosed;
      if (!await withLimit(clock, deadlineMs - clock.nowMs(), next.promise)) return false;
    }
    return true;
  }
}
