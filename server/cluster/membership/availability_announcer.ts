/**
 * Notifies the other nodes when this node is shutting down or temporarily cannot lead segments.
 * `unavailable_nodes.ts` is the receiving side.
 *
 * @module
 */

import { type Clock, type Logger, sleep } from "../../../world/mod.ts";
import { NO_NODE_EPOCH, type UnavailableNodes } from "./unavailable_nodes.ts";
import type { Metadata, MetadataMachine, NodeInfo } from "../../metadata/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";

/**
 * Timeout of an announcement about the disk, and the delay before it is resent, in milliseconds.
 */
const RETRY_MS = 500;
/**
 * Timeout for the metadata refresh in `awaitDrained`, in milliseconds. It is shorter than the
 * caller's timeout.
 */
const DRAINED_REFRESH_TIMEOUT_MS = 1000;

/**
 * Each request carries the caller's node epoch, or `NO_NODE_EPOCH` if the caller is available
 * again.
 */
const AVAILABILITY_RPC = defineService("availability", {
  setAvailability: rpc<string, void>(),
  awaitDrained: rpc<string, void>(),
});

/**
 * Handles announcements from peers. `answered` resolves when no client request is in flight to the
 * given node.
 */
export function serveAvailability({ answered, metadata, peers, unavailableNodes }: {
  peers: Pick<Peers, "onShutdown">;
  metadata: Pick<Metadata, "refresh" | "settled">;
  unavailableNodes: UnavailableNodes;
  answered: (node: number) => Promise<void>;
}): Endpoints {
  return serve(AVAILABILITY_RPC, {
    /**
     * Marks the caller as unavailable for new segments. Metadata commands that this node has
     * already proposed may still assign the caller a segment. The response waits for them, so that
     * none is still being retried after the caller has stopped.
     */
    setAvailability: async (nodeEpoch, { nodeId }) => {
      unavailableNodes.record(nodeId, nodeEpoch);
      await metadata.settled();
    },
    /**
     * Called by a stopping node after it has transferred leadership. The response means that
     * earlier RPCs to the caller have completed and that no new ones will be sent. Only then may
     * the caller close its connections. If it closed them earlier, client requests would fail with
     * "outcome unknown".
     */
    awaitDrained: async (nodeEpoch, { nodeId }) => {
      unavailableNodes.record(nodeId, nodeEpoch);
      peers.onShutdown(nodeId, nodeEpoch);
      // If the refresh fails, this node may still send RPCs to the caller later. In-flight RPCs
      // complete in any case.
      await metadata.refresh({ timeoutMs: DRAINED_REFRESH_TIMEOUT_MS }).catch(() => {});
      await answered(nodeId);
    },
  });
}

/** Dependencies of {@link AvailabilityAnnouncer}. */
export interface AvailabilityAnnouncerDeps {
  self: NodeInfo;
  machine: MetadataMachine;
  peers: Peers;
  clock: Clock;
  logger: Logger;
}

/** Tracks whether this node accepts new segments, and announces changes to its peers. */
export class AvailabilityAnnouncer {
  readonly #deps: AvailabilityAnnouncerDeps;
  #isStopping = false;
  #isDiskFull = false;
  #isDiskStalled = false;

  constructor(deps: AvailabilityAnnouncerDeps) {
    this.#deps = deps;
  }

  /** Whether this node's disk is full. */
  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Whether this node must not be assigned new segments. */
  get isWithdrawn(): boolean {
    return this.#isStopping || this.#isDiskFull || this.#isDiskStalled;
  }

  /**
   * Announces a shutdown, so that peers stop assigning segments to this node. A peer that misses
   * the announcement detects the shutdown later.
   */
  async announceStop(timeoutMs: number): Promise<void> {
    this.#isStopping = true;
    await this.#announceUnavailable(timeoutMs);
  }

  /**
   * Announces a full disk, so that peers assign no segments to this node until
   * {@link announceDiskFree}.
   */
  async announceDiskFull(): Promise<void> {
    this.#isDiskFull = true;
    await this.#announceUnavailable();
  }

  /**
   * Announces that this node is available again. Retries until every peer has responded or this
   * node stops.
   */
  announceDiskFree(): void {
    if (!this.#isDiskFull) return;
    this.#isDiskFull = false;
    for (const id of this.#others()) this.#announceAvailable(id);
  }

  /** Announces a stalled disk repeatedly, until `resumed` resolves. */
  async announceStalledDisk(resumed: Promise<void>): Promise<void> {
    const { clock, logger } = this.#deps;
    this.#isDiskStalled = true;
    resumed.then(() => this.#isDiskStalled = false);
    logger.log("warn", "disk is stalled; not accepting new segments");
    while (this.#isDiskStalled && !this.#isStopping) {
      this.#announceUnavailable();
      await Promise.race([resumed, sleep(clock, RETRY_MS)]);
    }
    if (this.#isStopping) return;
    logger.log("info", "disk is no longer stalled; accepting new segments");
    for (const id of this.#others()) this.#announceAvailable(id);
  }

  /** Cancels all announcements. */
  stop(): void {
    this.#isStopping = true;
  }

  /**
   * Resolves when no peer has an RPC in flight to this node. Call it after all leadership has been
   * transferred.
   */
  async awaitDrained(timeoutMs: number): Promise<void> {
    const { peers, self } = this.#deps;
    const others = this.#others().filter((id) => peers.isConnected(id));
    await Promise.allSettled(
      others.map((id) =>
        AVAILABILITY_RPC.awaitDrained.call(peers, id, self.nodeEpoch, { timeoutMs })
      ),
    );
  }

  async #announceUnavailable(timeoutMs = RETRY_MS): Promise<void> {
    const { nodeEpoch } = this.#deps.self;
    await Promise.allSettled(this.#others().map((id) => this.#send(id, { nodeEpoch, timeoutMs })));
  }

  /** Without a node epoch, it announces that this node is available. */
  #send(id: number, { nodeEpoch = NO_NODE_EPOCH, timeoutMs = RETRY_MS } = {}): Promise<void> {
    return AVAILABILITY_RPC.setAvailability.call(this.#deps.peers, id, nodeEpoch, { timeoutMs });
  }

  async #announceAvailable(id: number): Promise<void> {
    const { clock, machine } = this.#deps;
    while (!this.isWithdrawn && machine.state.nodes.has(id)) {
      if (await this.#send(id).then(() => true, () => false)) return;
      await sleep(clock, RETRY_MS);
    }
  }

  #others(): number[] {
    const { machine, self } = this.#deps;
    return [...machine.state.nodes.keys()].filter((id) => id !== self.id);
  }
}
