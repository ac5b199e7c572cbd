/**
 * Tells the other nodes when this one stops, or can't lead anything for now. `unavailable_nodes.ts` is the receiving
 * side.
 *
 * @module
 */

import { type Clock, type Logger, sleep } from "../../../world/mod.ts";
import { AWAIT_DRAINED_TIMEOUT_MS, SET_AVAILABILITY_TIMEOUT_MS } from "../../common/mod.ts";
import { NO_NODE_EPOCH, type UnavailableNodes } from "./unavailable_nodes.ts";
import type { Metadata, MetadataMachine, NodeInfo } from "../../metadata/mod.ts";
import { defineService, type Endpoints, type Peers, rpc, serve } from "../../rpc/mod.ts";

/** Pause before a node is told again whether this one is available, milliseconds. */
const RETRY_MS = 500;
/** Time limit to refresh metadata while a node waits to stop, milliseconds. That node waits longer. */
const DRAINED_REFRESH_TIMEOUT_MS = AWAIT_DRAINED_TIMEOUT_MS / 2;

/** Each request is the caller's node epoch; `NO_NODE_EPOCH`: the caller is available again. */
const AVAILABILITY_RPC = defineService("availability", {
  setAvailability: rpc<string, void>({ timeoutMs: SET_AVAILABILITY_TIMEOUT_MS }),
  awaitDrained: rpc<string, void>({ timeoutMs: AWAIT_DRAINED_TIMEOUT_MS }),
});

/** Serves the announcements of other nodes. `answered` resolves when no call to a node is open for this node's clients. */
export function serveAvailability({ answered, metadata, unavailableNodes }: {
  metadata: Pick<Metadata, "refresh" | "settled">;
  unavailableNodes: UnavailableNodes;
  answered: (node: number) => Promise<void>;
}): Endpoints {
  return serve(AVAILABILITY_RPC, {
    /**
     * A node should get nothing new. Proposals that are on their way to the Raft leader may still give it a segment,
     * and would be repeated after the node has gone. So the node gets its reply when there are none left.
     */
    setAvailability: async (nodeEpoch, { nodeId }) => {
      unavailableNodes.note(nodeId, nodeEpoch);
      await metadata.settled();
    },
    /**
     * A node that stops has handed over what it led. Nodes that know this call it no more, and earlier calls have their
     * replies when it gets this one. Only then may it close its connections. Otherwise clients would get "outcome
     * unknown" for their requests.
     */
    awaitDrained: async (nodeEpoch, { nodeId }) => {
      unavailableNodes.note(nodeId, nodeEpoch);
      // Without a Raft leader this node may still call it later. But the open calls are replied to in any case.
      await metadata.refresh({ timeoutMs: DRAINED_REFRESH_TIMEOUT_MS }).catch(() => {});
      await answered(nodeId);
    },
  });
}

/** What an announcer needs. */
export interface AvailabilityAnnouncerParts {
  self: NodeInfo;
  machine: MetadataMachine;
  peers: Peers;
  clock: Clock;
  logger: Logger;
}

/** One per node. */
export class AvailabilityAnnouncer {
  readonly #parts: AvailabilityAnnouncerParts;
  #isStopping = false;
  #isDiskFull = false;
  #isDiskStalled = false;

  constructor(parts: AvailabilityAnnouncerParts) {
    this.#parts = parts;
  }

  /** Whether this node's disk is full. */
  get isDiskFull(): boolean {
    return this.#isDiskFull;
  }

  /** Whether this node should get nothing new. */
  get isLeaving(): boolean {
    return this.#isStopping || this.#isDiskFull || this.#isDiskStalled;
  }

  /**
   * Tells the other nodes that this one stops, so that they give it nothing new. Nodes that don't reply at once notice
   * it later by themselves.
   */
  async announceStop(): Promise<void> {
    this.#isStopping = true;
    await this.#announceUnavailable();
  }

  /**
   * Tells the other nodes that this one's disk is full, so that they give it nothing new until {@link
   * announceDiskFree}.
   */
  async announceDiskFull(): Promise<void> {
    this.#isDiskFull = true;
    await this.#announceUnavailable();
  }

  /** Tells the other nodes that this one is available again. Repeats it until each has replied, or this node stops. */
  announceDiskFree(): void {
    if (!this.#isDiskFull) return;
    this.#isDiskFull = false;
    for (const id of this.#others()) this.#announceAvailable(id);
  }

  /** Tells the other nodes that this one's disk doesn't answer, until `resumed` resolves. */
  async announceStalledDisk(resumed: Promise<void>): Promise<void> {
    const { clock, logger } = this.#parts;
    this.#isDiskStalled = true;
    resumed.then(() => this.#isDiskStalled = false);
    logger.log("warn", "the disk doesn't answer: this node takes no new segments until it does");
    while (this.#isDiskStalled && !this.#isStopping) {
      this.#announceUnavailable();
      await Promise.race([resumed, sleep(clock, RETRY_MS)]);
    }
    if (this.#isStopping) return;
    logger.log("info", "the disk answers again: this node takes new segments");
    for (const id of this.#others()) this.#announceAvailable(id);
  }

  /** Ends all announcements. */
  stop(): void {
    this.#isStopping = true;
  }

  /** Call when this node leads nothing any more. Resolves when no other node waits for a reply from it. */
  async awaitDrained(): Promise<void> {
    const { peers, self } = this.#parts;
    const others = this.#others().filter((id) => peers.isConnected(id));
    await Promise.allSettled(
      others.map((id) => AVAILABILITY_RPC.awaitDrained.call(peers, id, self.nodeEpoch)),
    );
  }

  async #announceUnavailable(): Promise<void> {
    const { nodeEpoch } = this.#parts.self;
    await Promise.allSettled(this.#others().map((id) => this.#tell(id, nodeEpoch)));
  }

  #tell(id: number, nodeEpoch: string): Promise<void> {
    return AVAILABILITY_RPC.setAvailability.call(this.#parts.peers, id, nodeEpoch);
  }

  async #announceAvailable(id: number): Promise<void> {
    const { clock, machine } = this.#parts;
    while (!this.isLeaving && machine.state.nodes.has(id)) {
      if (await this.#tell(id, NO_NODE_EPOCH).then(() => true, () => false)) return;
      await sleep(clock, RETRY_MS);
    }
  }

  #others(): number[] {
    const { machine, self } = this.#parts;
    return [...machine.state.nodes.keys()].filter((id) => id !== self.id);
  }
}
