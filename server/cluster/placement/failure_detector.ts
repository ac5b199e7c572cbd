/**
 * Decides when an unresponsive node is failed over (docs/internals/failure-detection.md).
 *
 * | observation on the Raft leader | the node is down after |
 * | ------------------------------ | ---------------------- |
 * | closed port (`Peers.portClosedOf`), confirmed by a majority of the voters | no delay |
 * | no contact, and the host does not keep a probe connection open | `failoverMs` |
 * | no contact, but the host keeps it open: the process is paused | {@link PROCESS_PAUSE_MS} |
 *
 * ⛔ None of these observations proves a failure. For example, a firewall can refuse connections to a live node. They
 * only decide when segment recovery starts, and recovery never skips a step.
 *
 * @module
 */

import { majorityOf, type RaftNode } from "../../../raft/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { withLimit } from "../../common/mod.ts";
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

/** Maximum tolerated process pause, in milliseconds. */
export const PROCESS_PAUSE_MS = 2500;
/** Pause length that puts a node on probation, in milliseconds. Its later pauses are limited to `failoverMs`. */
export const LONG_PROCESS_PAUSE_MS = 1500;
/** Duration of the probation, in milliseconds. */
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

/** Queries whether a voter has found this process's port closed. The voter waits up to `failoverMs` for that. */
const DETECTOR_RPC = defineService("failureDetector", {
  isPortClosed: rpc<NodeProcess, boolean>(),
});

/** Dependencies of {@link FailureDetector}. */
export interface FailureDetectorParts {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes">;
  peers: Pick<Peers, "call" | "lastContactMs" | "nodeIds" | "probe" | "portClosedOf">;
  raft: Pick<RaftNode, "isLeader" | "onLeaderDown" | "status">;
  clock: Clock;
  /** See `NodeConfig`. */
  config: { failoverMs: number };
  /** Called when a majority of the voters has found a node's port closed. */
  onNodeDown: (node: number) => void;
}

/** The detector's state for one node since the last contact. */
interface Silence {
  readonly sinceMs: number;
  /** The voters that have found the port closed. `null` until they are queried. */
  witnesses: Set<number> | null;
  probe: PortProbe | null;
  /** Tolerated process pause for this outage, in milliseconds. */
  readonly processPauseMs: number;
}

/** Detects failed nodes on the Raft leader. On other nodes, it serves the leader's queries about closed ports. */
export class FailureDetector {
  readonly endpoints: Endpoints = serve(DETECTOR_RPC, {
    isPortClosed: (asked) => this.#awaitPortClosed(asked),
  });
  readonly #parts: FailureDetectorParts;
  readonly #silences: Map<number, Silence> = new Map();
  /** Time of each node's last long process pause. */
  readonly #pausedForMs: Map<number, number> = new Map();
  /** Resolves when this node next finds a peer's port closed. */
  #nextPortClosed = Promise.withResolvers<void>();

  constructor(parts: FailureDetectorParts) {
    this.#parts = parts;
  }

  /** Handles a peer's closed port. ⛔ Raft abandons its leader only on this local evidence, never on a peer's report. */
  onPeerPortClosed(node: number): void {
    this.#parts.raft.onLeaderDown(node);
    this.#nextPortClosed.resolve();
    this.#nextPortClosed = Promise.withResolvers();
    if (this.#parts.raft.isLeader) this.#queryVoters(node);
  }

  /** Called when this node becomes the Raft leader. */
  onElected(): void {
    for (const node of this.#parts.peers.nodeIds()) {
      this.#silenceOf(node).witnesses = null;
      this.#queryVoters(node);
      this.msUntilDown(node);
    }
  }

  /**
   * Returns 0 if the node is down, otherwise the delay until the next check, in milliseconds. Starts a probe of the
   * node's host when one is due. Call it only on the Raft leader.
   */
  msUntilDown(node: number): number {
    const { clock, config: { failoverMs }, nodeId, peers } = this.#parts;
    if (node === nodeId) return Infinity;
    const silence = this.#silenceOf(node);
    if (this.#hasMajority(node, silence)) return 0;
    const silentMs = clock.nowMs() - silence.sinceMs;
    if (silentMs === Infinity) return 0;
    if (silentMs < failoverMs - PROBE_BEFORE_MS) return failoverMs - PROBE_BEFORE_MS - silentMs;
    silence.probe ??= peers.probe(node, PROCESS_PAUSE_MS);
    if (silentMs < failoverMs) return failoverMs - silentMs;
    // ⛔ Wait until the host has had time to respond to the probe. A newly elected leader has only just started it.
    if (silence.probe?.state === "asked") return PROBE_POLL_MS;
    if (silence.probe?.state !== "open") return 0;
    if (silentMs > LONG_PROCESS_PAUSE_MS) this.#pausedForMs.set(node, clock.nowMs());
    return Math.max(0, Math.min(PROBE_POLL_MS, silence.processPauseMs - silentMs));
  }

  stop(): void {
    for (const { probe } of this.#silences.values()) probe?.close();
    this.#nextPortClosed.resolve();
  }

  #silenceOf(node: number): Silence {
    const { config, peers } = this.#parts;
    const sinceMs = peers.lastContactMs(node);
    const known = this.#silences.get(node);
    if (known?.sinceMs === sinceMs) return known;
    known?.probe?.close();
    // ⛔ Without probation, a swapping node that repeatedly pauses for two seconds would never be failed over.
    const isOnProbation = sinceMs - (this.#pausedForMs.get(node) ?? -Infinity) < PROBATION_MS;
    const processPauseMs = isOnProbation ? config.failoverMs : PROCESS_PAUSE_MS;
    const silence = { sinceMs, witnesses: null, probe: null, processPauseMs };
    this.#silences.set(node, silence);
    return silence;
  }

  /** ⛔ One witness is not enough. Otherwise restarting a firewall between two nodes would cause a failover. */
  #hasMajority(node: number, { witnesses }: Silence): boolean {
    if (witnesses === null || this.#signed(node) === null) return false;
    const { voters } = this.#parts.raft.status.config;
    return voters.filter((id) => witnesses.has(id)).length >= majorityOf(voters.length);
  }

  /** Returns the node's registered process if this node has found its port closed, otherwise `null`. */
  #signed(node: number): NodeProcess | null {
    const nodeEpoch = this.#parts.peers.portClosedOf(node);
    const isKnown = this.#parts.metadata().nodes.get(node)?.nodeEpoch === nodeEpoch;
    return nodeEpoch !== null && isKnown ? { node, nodeEpoch } : null;
  }

  /** Queries the voters, once per outage. If too few confirm the closed port, the timeout applies. */
  #queryVoters(node: number): void {
    const { nodeId, onNodeDown, peers, raft } = this.#parts;
    const signed = this.#signed(node);
    const silence = this.#silenceOf(node);
    if (signed === null || silence.witnesses !== null) return;
    const witnesses = silence.witnesses = new Set<number>();
    const count = (voter: number) => {
      const wasDown = this.#hasMajority(node, silence);
      witnesses.add(voter);
      if (!wasDown && this.#hasMajority(node, this.#silenceOf(node))) onNodeDown(node);
    };
    count(nodeId);
    for (const voter of raft.status.config.voters) {
      if (voter === nodeId || voter === node) continue;
      DETECTOR_RPC.isPortClosed.call(peers, voter, signed)
        .then((isPortClosed) => isPortClosed && count(voter), () => {});
    }
  }

  async #awaitPortClosed({ node, nodeEpoch }: NodeProcess): Promise<boolean> {
    const { clock, config, peers } = this.#parts;
    const deadlineMs = clock.nowMs() + config.failoverMs;
    for (let next = null; peers.portClosedOf(node) !== nodeEpoch;) {
      // `stop()` resolves the promise without replacing it.
      if (next === this.#nextPortClosed) return false;
      next = this.#nextPortClosed;
      if (!await withLimit(clock, deadlineMs - clock.nowMs(), next.promise)) return false;
    }
    return true;
  }
}
