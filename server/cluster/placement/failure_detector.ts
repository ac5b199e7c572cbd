/**
 * Decides when others take over from a node that isn't heard (spec/DECISIONS.md, 52 and 53).
 *
 * | what the Raft leader sees | the node is gone after |
 * | ------------------------- | ---------------------- |
 * | the sign (`Peers.portClosedOf`), and so does a majority of the voters | no time |
 * | silence, and its machine doesn't keep a new connection open | `failoverMs` |
 * | silence, but its machine does: the process stands still | {@link PROCESS_PAUSE_MS} |
 *
 * ⛔ None of this proves anything: a firewall refuses connections to a node that lives. It says when a recovery begins,
 * and the recovery takes all its steps.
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

/** How long a process may stand still, milliseconds. */
export const PROCESS_PAUSE_MS = 2500;
/** A process that has stood still for longer than this has only `failoverMs` the next times, milliseconds … */
export const LONG_PROCESS_PAUSE_MS = 1500;
/** … within this time. */
export const PROBATION_MS = 60_000;
/** So long before `failoverMs` is over, the machine is asked, milliseconds. */
const PROBE_BEFORE_MS = ACCEPT_MS + 50;
/** How often a probe is looked at while its answer matters, milliseconds. */
const PROBE_POLL_MS = 25;

/** A process of a node. */
interface NodeProcess {
  node: number;
  nodeEpoch: string;
}

/** Asks a voter whether it has the sign for this process. If it hasn't yet, it answers when it has, or after `failoverMs`. */
const DETECTOR_RPC = defineService("failureDetector", {
  isPortClosed: rpc<NodeProcess, boolean>(),
});

/** What the detector is made from. */
export interface FailureDetectorParts {
  nodeId: number;
  metadata: () => Pick<MetadataState, "nodes">;
  peers: Pick<Peers, "call" | "lastContactMs" | "nodeIds" | "probe" | "portClosedOf">;
  raft: Pick<RaftNode, "isLeader" | "onLeaderDown" | "status">;
  clock: Clock;
  /** See `NodeConfig`. */
  config: { failoverMs: number };
  /** Called when a majority has the sign for a node. */
  onNodeDown: (node: number) => void;
}

/** What is known of a node since it was last heard. */
interface Silence {
  readonly sinceMs: number;
  /** The voters that have the sign. `null`: they weren't asked. */
  witnesses: Set<number> | null;
  probe: PortProbe | null;
  /** How long the process may stand still this time, milliseconds. */
  readonly processPauseMs: number;
}

/** One per node. */
export class FailureDetector {
  readonly endpoints: Endpoints = serve(DETECTOR_RPC, {
    isPortClosed: (asked) => this.#awaitPortClosed(asked),
  });
  readonly #parts: FailureDetectorParts;
  readonly #silences: Map<number, Silence> = new Map();
  /** When each node last stood still for long. */
  readonly #pausedForMs: Map<number, number> = new Map();
  /** Resolves at this node's next sign. */
  #nextPortClosed = Promise.withResolvers<void>();

  constructor(parts: FailureDetectorParts) {
    this.#parts = parts;
  }

  /** This node has the sign for another one. ⛔ Raft gives up its leader only for this, never for another node's word. */
  onPeerPortClosed(node: number): void {
    this.#parts.raft.onLeaderDown(node);
    this.#nextPortClosed.resolve();
    this.#nextPortClosed = Promise.withResolvers();
    if (this.#parts.raft.isLeader) this.#queryVoters(node);
  }

  /** This node leads Raft now. */
  onElected(): void {
    for (const node of this.#parts.peers.nodeIds()) {
      this.#silenceOf(node).witnesses = null;
      this.#queryVoters(node);
      this.look(node);
    }
  }

  /**
   * On the Raft leader: returns 0 if the node is gone. Otherwise it must be called again after so many milliseconds. Asks
   * the node's machine when it is time.
   */
  look(node: number): number {
    const { clock, config: { failoverMs }, nodeId, peers } = this.#parts;
    if (node === nodeId) return Infinity;
    const silence = this.#silenceOf(node);
    if (this.#hasMajority(node, silence)) return 0;
    const silentMs = clock.nowMs() - silence.sinceMs;
    if (silentMs === Infinity) return 0;
    if (silentMs < failoverMs - PROBE_BEFORE_MS) return failoverMs - PROBE_BEFORE_MS - silentMs;
    silence.probe ??= peers.probe(node, PROCESS_PAUSE_MS);
    if (silentMs < failoverMs) return failoverMs - silentMs;
    // ⛔ Silence counts only when the machine has had time to answer. A node that was just elected hasn't asked before.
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
    // ⛔ A node that swaps may stand still for two seconds again and again. Nobody would ever replace it.
    const isOnProbation = sinceMs - (this.#pausedForMs.get(node) ?? -Infinity) < PROBATION_MS;
    const processPauseMs = isOnProbation ? config.failoverMs : PROCESS_PAUSE_MS;
    const silence = { sinceMs, witnesses: null, probe: null, processPauseMs };
    this.#silences.set(node, silence);
    return silence;
  }

  /** ⛔ One node's sign isn't enough: a firewall between two nodes that restarts would cause a failover. */
  #hasMajority(node: number, { witnesses }: Silence): boolean {
    if (witnesses === null || this.#signed(node) === null) return false;
    const { voters } = this.#parts.raft.status.config;
    return voters.filter((id) => witnesses.has(id)).length >= majorityOf(voters.length);
  }

  /** The process that metadata knows of the node, if this node has the sign for it. */
  #signed(node: number): NodeProcess | null {
    const nodeEpoch = this.#parts.peers.portClosedOf(node);
    const isKnown = this.#parts.metadata().nodes.get(node)?.nodeEpoch === nodeEpoch;
    return nodeEpoch !== null && isKnown ? { node, nodeEpoch } : null;
  }

  /** Once for each silence. If too few answer, the silence decides. */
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
      // After `stop` it is the same one.
      if (next === this.#nextPortClosed) return false;
      next = this.#nextPortClosed;
      if (!await withLimit(clock, deadlineMs - clock.nowMs(), next.promise)) return false;
    }
    return true;
  }
}
