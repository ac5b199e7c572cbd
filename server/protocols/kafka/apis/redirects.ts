/**
 * Decides when a Kafka client gets `NOT_LEADER_OR_FOLLOWER`. Normally, any node serves any partition.
 *
 * A node that leaves must send its clients away before it closes their connections, as Kafka does. Otherwise
 * `@platformatic/kafka` spends its retries on the closed port, and librdkafka can fail in a rolling restart:
 *
 * 1. The other nodes restart. The client doesn't need them, so it doesn't reconnect and still counts them as down.
 * 2. This connection closes, so all brokers are down. librdkafka 2.16 discards its brokers.
 * 3. Its coordinator cache still holds this node's discarded broker, for which the next TxnOffsetCommit waits.
 *
 * Some clients can't follow the error: one behind a load balancer returns to the same node, and the consumer of
 * `@platformatic/kafka` retries there until it fails. So rejecting alternates with serving.
 *
 * A former leader also redirects its consumers, but only once: see `stale_fetches.ts`.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";

/** Time for which requests are rejected, in milliseconds. It covers all partitions of the requests in flight. */
const REJECTING_MS = 250;
/** Time for which a client that has stayed is served, in milliseconds. */
const SERVING_MS = 5000;
/** The first Fetch version that Kafka's followers serve. */
const FOLLOWER_FETCH_SINCE = 11;

type Leaders = Pick<Broker, "redirectReason">;
type FetchCall = { readonly broker: Leaders; readonly version: number };
type Position = { readonly leaderEpoch: number; readonly partition: string };

/**
 * Whether Kafka would serve the fetch as a follower, because it has no leader epoch (KIP-392). KafkaJS sends those, and
 * would rebalance its group after an error. So only an impaired node rejects them.
 */
function isFollowerFetch({ version }: FetchCall, { leaderEpoch }: Position): boolean {
  return version >= FOLLOWER_FETCH_SINCE && leaderEpoch < 0;
}

/** Owns the redirects of one connection. A request starts each phase, so none is skipped. */
export class Redirects {
  /**
   * Whether the connection has sent ApiVersions. The fetch connections of `@platformatic/kafka` don't. After an error,
   * that client repeats the fetch with its old offsets, and so delivers a second of messages twice.
   */
  hasNegotiated = false;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #connection: { readonly listener: number; mustLeave: boolean };
  #isRejecting = false;
  #phaseEndMs = -Infinity;

  constructor({ clock, listener }: { clock: Pick<Clock, "nowMs">; listener: number }) {
    this.#clock = clock;
    this.#connection = { listener, mustLeave: false };
  }

  /** Called when the stopping node has transferred its partitions, so one metadata refresh finds all new leaders. */
  onClosing(): void {
    this.#connection.mustLeave = true;
    this.#isRejecting = false;
    this.#phaseEndMs = -Infinity;
  }

  rejectsFetch(call: FetchCall, position: Position): boolean {
    const reason = call.broker.redirectReason(position.partition, this.#connection);
    if (reason === "leaving" && isFollowerFetch(call, position)) return false;
    return reason !== null && this.#isDue();
  }

  /** Whether Kafka would reject the fetch, and its client can follow the error to another address. */
  canRedirectFetch(call: FetchCall, position: Position): boolean {
    const connection = { ...this.#connection, mustLeave: true };
    return this.hasNegotiated && !isFollowerFetch(call, position) &&
      call.broker.redirectReason(position.partition, connection) === "leaving";
  }

  /** @param expectsResponse `false` with acks=0. A leaving node accepts such a batch, because nobody would resend it. */
  rejectsProduce(broker: Leaders, partition: string, expectsResponse: boolean): boolean {
    const reason = broker.redirectReason(partition, this.#connection);
    // ⛔ No alternation: an accepted batch would overtake the rejected ones.
    if (reason === "leaving") return expectsResponse;
    return reason === "impaired" && this.#isDue();
  }

  #isDue(): boolean {
    const nowMs = this.#clock.nowMs();
    if (nowMs >= this.#phaseEndMs) {
      this.#isRejecting = !this.#isRejecting;
      this.#phaseEndMs = nowMs + (this.#isRejecting ? REJECTING_MS : SERVING_MS);
    }
    return this.#isRejecting;
  }
}
