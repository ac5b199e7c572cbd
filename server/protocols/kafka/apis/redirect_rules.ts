/**
 * Decides whether a node serves a Kafka client, or sends it to the leader with
 * `NOT_LEADER_OR_FOLLOWER`. Pure. Normally, any node serves any partition. There are three
 * exceptions.
 *
 * **A node that leaves** must send its clients away before it closes their connections, as Kafka
 * does. Otherwise `@platformatic/kafka` spends its retries on the closed port, and librdkafka can
 * fail in a rolling restart:
 *
 * 1. The other nodes restart. The client doesn't need them, so it doesn't reconnect and still
 *    counts them as down.
 * 2. This connection closes, so all brokers are down. librdkafka 2.16 discards its brokers.
 * 3. Its coordinator cache still holds this node's discarded broker, for which the next
 *    TxnOffsetCommit waits.
 *
 * **An impaired node**, which is up but has a bad disk or network, sends its clients away too. They
 * would otherwise stay until their next metadata refresh, which takes minutes.
 *
 * **A former leader** could make a consumer get records twice:
 *
 * 1. A fetch is in flight at the old leader.
 * 2. The client refreshes its metadata, and fetches the same offset from the new leader.
 * 3. Both nodes return the next message. KafkaJS and kafka-python deliver both responses.
 *
 * The former leader therefore returns the error once after each leader change. Not every client
 * gets or follows it. So if a fetch has waited for records, the former leader also responds without
 * them. A client that has moved then gets no duplicates, and one that hasn't fetches them again at
 * once.
 *
 * @module
 */

import type { LeaderLocation, NodeCondition } from "../../../broker/mod.ts";

/** One partition of a request, and the state of the node. */
export interface RoutedRequest extends NodeCondition {
  /**
   * What is about to be served. Two kinds need an explanation:
   *
   * - `followerFetch`: a fetch that Kafka would serve as a follower (KIP-392). KafkaJS sends those,
   *   and would rebalance its group after an error.
   * - `delayedResponse`: the response to a fetch that has waited for new records.
   */
  readonly kind: "produce" | "produceWithoutAcks" | "fetch" | "followerFetch" | "delayedResponse";
  readonly leader: LeaderLocation;
}

/** What has happened on the connection. */
export interface ConnectionHistory {
  /** See {@link alternates}. */
  readonly isRejectingTurn: boolean;
  /**
   * Whether the consumer read here before the leader moved. The move is `old` after its one
   * redirect.
   */
  readonly move: "none" | "new" | "old";
  /**
   * Whether the client has sent ApiVersions on this connection. If not, a leader change alone
   * doesn't redirect its fetches. The exception is meant for `@platformatic/kafka`, which sends no
   * ApiVersions on its fetch connections. After an error such as a redirect, that client fetches
   * from old offsets, and delivers one second's worth of messages again.
   */
  readonly hasNegotiated: boolean;
  /**
   * Whether the previous response was withheld. A client whose fetches always wait must still make
   * progress.
   */
  readonly hasWithheld: boolean;
}

/** `withhold` responds without records, and without an error. */
export type RedirectDecision = "serve" | "redirect" | "withhold";

/** Decides on one partition. `redirect_rules_test.ts` has the rules as a table. */
export function decideRedirect(
  request: RoutedRequest,
  history: ConnectionHistory,
): RedirectDecision {
  const { kind, leader } = request;
  if (leader === "here") return "serve";
  if (kind === "delayedResponse") {
    return history.move === "none" || history.hasWithheld ? "serve" : "withhold";
  }
  // ⛔ No alternation: an accepted batch would overtake the rejected ones. With acks=0, nobody would
  // resend a batch.
  if (kind === "produce" && mustLeave(request)) return "redirect";
  if (alternates(request) && history.isRejectingTurn) return "redirect";
  const canFollow = kind === "fetch" && leader === "otherAddress" && history.hasNegotiated;
  return canFollow && history.move === "new" ? "redirect" : "serve";
}

/**
 * Whether the node rejects every other request of this kind with NOT_LEADER_OR_FOLLOWER. It does so
 * to send clients to the leader, if it is leaving or has a bad disk or network. The requests in
 * between are served, because not all clients can move. One behind a load balancer returns to the
 * same node, and the consumer of `@platformatic/kafka` retries here until it fails.
 */
export function alternates(request: RoutedRequest): boolean {
  const { isImpaired, kind, leader } = request;
  if (leader === "here" || kind === "delayedResponse") return false;
  return mustLeave(request) ? kind === "fetch" : isImpaired;
}

function mustLeave({ isLeaving, leader }: RoutedRequest): boolean {
  return isLeaving && leader === "otherAddress";
}
