/**
 * The controlled shutdown of a node. Its phase only advances, and each step has a deadline.
 *
 * | phase | the node | at most |
 * | --- | --- | --- |
 * | `serving` | runs normally | |
 * | `handingOver` | serves clients, announces its stop, and transfers its partitions and Raft leadership | 3.5 s |
 * | `redirecting` | accepts no connections, and sends its Kafka clients to the new leaders | 3.7 s |
 * | `draining` | rejects requests, and completes those in flight, also for its peers | until 9 s after the start |
 * | `closed` | closes its connections and its log store | |
 *
 * A node without an available peer goes straight to `draining`.
 *
 * @module
 */

import { assert, type Clock, errorMessage, type Logger } from "../../world/mod.ts";
import { withLimit } from "../common/mod.ts";
import type { ClientListener } from "../protocols/mod.ts";
import type { Services } from "./services.ts";

const PHASES = ["serving", "handingOver", "redirecting", "draining", "closed"] as const;
type Phase = typeof PHASES[number];

/** The maximum duration of each step, in their order, in milliseconds. */
export const SHUTDOWN_MS = {
  announcement: 500,
  partitionHandover: 2000,
  raftHandover: 1000,
  /** Exceeds the default heartbeat interval of consumers, so that they find the new coordinator. */
  redirect: 3500,
  /** The wait for a gap between two requests. A busy producer has none. */
  idleClients: 200,
  clientRequests: 1000,
  lastHandover: 1000,
  peerRequests: 2000,
} as const;
/**
 * Shortens the last two steps if the others were slow. Many supervisors kill a process after 10 s.
 */
const TOTAL_MS_MAX = 9000;
/**
 * Interval at which a redirecting node checks that its clients still have another node, in
 * milliseconds.
 */
const PEER_CHECK_MS = 100;

/** Dependencies of {@link Shutdown}. */
export interface ShutdownDeps {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly clients: () => Pick<ClientListener, "drain" | "finishWhenIdle" | "redirect">;
  /**
   * `null` if the cluster has rejected this node. It must then take part in nothing, not even in a
   * handover.
   */
  readonly services: () =>
    | Pick<Services, "availability" | "liveness" | "raftLeadership" | "segments">
    | null;
  readonly rejectRequests: () => void;
  readonly close: () => Promise<void>;
}

/**
 * Owns the phase of a node's shutdown, and runs its steps. `RunningNode` calls {@link run} once.
 */
export class Shutdown {
  readonly #deps: ShutdownDeps;
  #phase: Phase = "serving";

  constructor(deps: ShutdownDeps) {
    this.#deps = deps;
  }

  /** Whether the node is in this phase, or in a later one. */
  hasReached(phase: Phase): boolean {
    return PHASES.indexOf(this.#phase) >= PHASES.indexOf(phase);
  }

  /** Stops the node. @throws only the error of `close`. */
  async run(): Promise<void> {
    const { clients, clock, close, rejectRequests } = this.#deps;
    const deadlineMs = clock.nowMs() + TOTAL_MS_MAX;
    if (this.#hasAvailablePeer) {
      this.#advance("handingOver");
      await this.#handOver();
      this.#advance("redirecting");
      await this.#redirectClients();
    }
    this.#advance("draining");
    rejectRequests();
    await clients().drain(SHUTDOWN_MS.clientRequests);
    if (this.#hasAvailablePeer) await this.#drainPeers(deadlineMs);
    this.#advance("closed");
    await close();
  }

  #advance(phase: Phase): void {
    assert(!this.hasReached(phase), "the phase of a shutdown only advances");
    this.#phase = phase;
  }

  get #hasAvailablePeer(): boolean {
    const { nodeId, services } = this.#deps;
    return services()?.liveness.availableNodes().some((id) => id !== nodeId) ?? false;
  }

  /** Never rejects. After a failed step, the clients still need their redirect. */
  async #handOver(): Promise<void> {
    const { clock, logger, services } = this.#deps;
    const { availability, raftLeadership, segments } = services()!;
    try {
      await availability.announceStop(SHUTDOWN_MS.announcement);
      const isDone = await withLimit(clock, SHUTDOWN_MS.partitionHandover, segments.handOver());
      if (!isDone) logger.log("warn", "leadership transfer timed out; stopping anyway");
      await raftLeadership.transfer(SHUTDOWN_MS.raftHandover);
    } catch (error) {
      logger.log("warn", "controlled shutdown failed", { reason: errorMessage(error) });
    }
  }

  /** The clients' time starts here, so a slow handover doesn't shorten it. */
  async #redirectClients(): Promise<void> {
    const { clients, clock } = this.#deps;
    const untilMs = clock.nowMs() + SHUTDOWN_MS.redirect;
    const disconnected = clients().redirect();
    while (clock.nowMs() < untilMs && this.#hasAvailablePeer) {
      if (await withLimit(clock, PEER_CHECK_MS, disconnected)) break;
    }
    clients().finishWhenIdle();
    await withLimit(clock, SHUTDOWN_MS.idleClients, disconnected);
  }

  /**
   * Transfers the leadership that this node has gained since the handover, and awaits forwarded
   * requests.
   */
  async #drainPeers(deadlineMs: number): Promise<void> {
    const { clock, services } = this.#deps;
    const { availability, raftLeadership, segments } = services()!;
    const limited = (stepMs: number) => Math.max(1, Math.min(stepMs, deadlineMs - clock.nowMs()));
    const transfer = segments.handOver({ isLast: true }).then(() => raftLeadership.transfer());
    await withLimit(clock, limited(SHUTDOWN_MS.lastHandover), transfer).catch(() => {});
    await availability.awaitDrained(limited(SHUTDOWN_MS.peerRequests));
  }
}
