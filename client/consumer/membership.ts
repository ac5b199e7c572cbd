/**
 * The heartbeats of a group member (KIP-848). They run in the background, so a slow handler keeps
 * its membership.
 *
 * @module
 */

import { type Clock, sleep } from "../../world/clock.ts";
import type { Consumer, Heartbeat, Member } from "./consumer.ts";
import type { Retry } from "./topic_poller.ts";

/**
 * Timeout of a heartbeat on each node. It is short, so that a hung node leaves time to try another
 * before the session expires. Once the session is about to expire (`validUntilMs`), retries use the
 * normal request timeout.
 */
const SHORT_TIMEOUT_MS = 2500;
/**
 * The loop yields messages only during this fraction of the session timeout, counted from the last
 * successful heartbeat: for 8 s of 10 s. The rest is time to finish the current message before the
 * coordinator may give the partition to another member.
 */
const USABLE_SESSION = 0.8;
const LEAVE_EPOCH = -1;

/** Options of a {@link Membership}. */
export interface MembershipOptions {
  readonly consumer: Pick<Consumer, "heartbeat">;
  readonly clock: Clock;
  readonly retry: Retry;
  readonly group: string;
  readonly request: Omit<Heartbeat, "epoch" | "owned">;
  /** Whether to ask for the longer session of Kafka's consumers. */
  readonly needsLongSession: () => boolean;
  /** Called when the assignment changes. */
  readonly onAssigned: () => void;
}

/** Owns one member id, from its join until it leaves or is fenced. */
export class Membership {
  /** The partitions that the member may consume. `null` until it has joined. */
  assigned: readonly number[] | null = null;
  /** After this time, the coordinator may soon remove the member. */
  validUntilMs = -Infinity;
  sessionMs = Infinity;
  readonly #options: MembershipOptions;
  readonly #ended = new AbortController();
  #epoch = 0;
  /** The time of the last {@link refresh}. Earlier heartbeats don't count. */
  #refreshMs = -Infinity;
  /** The partitions that the loop consumes, or has not committed yet. */
  #held: readonly number[] = [];
  /** Ends the pause between two heartbeats. */
  #pause = new AbortController();
  /** The last heartbeat. Never rejects. */
  #inFlight: Promise<unknown> = Promise.resolve();

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  get member(): Member {
    return { id: this.#options.request.id, epoch: this.#epoch };
  }

  /**
   * Sends heartbeats until {@link leave}.
   * @throws {PartitionLostError} if the member was removed.
   */
  async run(): Promise<void> {
    const { clock, retry } = this.#options;
    const { signal } = this.#ended;
    try {
      while (!signal.aborted) {
        this.#pause = new AbortController();
        let attempts = 0;
        const heartbeat = retry(() => this.#send({ isFirst: attempts++ === 0 }), signal);
        this.#inFlight = heartbeat.catch(() => {});
        await sleep(clock, await heartbeat, this.#pause.signal).catch(() => {});
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Takes the assigned partitions, and gives up the others. Commit first. */
  acceptAssignment(): readonly number[] {
    if (this.#held.length > 0) this.#pause.abort();
    this.#held = this.assigned ?? [];
    return this.#held;
  }

  /** Suspends consuming until a new heartbeat has succeeded. */
  refresh(): void {
    this.validUntilMs = -Infinity;
    this.#refreshMs = this.#options.clock.nowMs();
    this.#pause.abort();
  }

  /** Ends the membership. Never rejects, because the session also expires by itself. */
  async leave(): Promise<void> {
    const { consumer, group, request } = this.#options;
    this.#ended.abort();
    this.#pause.abort();
    // A join that arrived after the leave would keep its partitions for a whole session.
    await this.#inFlight;
    const leaving = { ...request, epoch: LEAVE_EPOCH, owned: [] };
    await consumer.heartbeat(group, leaving, { timeoutMs: SHORT_TIMEOUT_MS }).catch(() => {});
  }

  /** Returns the time until the next heartbeat. */
  async #send({ isFirst }: { isFirst: boolean }): Promise<number> {
    const { clock, consumer, group, onAssigned, request } = this.#options;
    const sentMs = clock.nowMs();
    // Include the whole assignment. The loop may accept it while this request is in flight.
    const owned = [...new Set([...this.#held, ...this.assigned ?? []])];
    const { epoch, heartbeatMs, partitions, sessionMs } = await consumer.heartbeat(
      group,
      { ...request, epoch: this.#epoch, owned },
      {
        ...(isFirst || sentMs < this.validUntilMs) && { timeoutMs: SHORT_TIMEOUT_MS },
        ...this.#options.needsLongSession() && { headers: { "walrus-session": "long" } },
        ...this.#epoch > 0 && { signal: this.#ended.signal },
      },
    );
    this.#epoch = epoch;
    this.sessionMs = sessionMs;
    if (sentMs >= this.#refreshMs) this.validUntilMs = sentMs + USABLE_SESSION * sessionMs;
    const isChanged = this.assigned?.join() !== partitions.sort((a, b) => a - b).join();
    this.assigned = partitions;
    if (isChanged) onAssigned();
    return heartbeatMs;
  }
}
