/**
 * Collects the inputs of `redirect_rules.ts` for one Kafka connection, and records its decisions.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import type { PartitionResult } from "./fetch_schema.ts";
import { MovedPartitions } from "./moved_partitions.ts";
import {
  alternates,
  decideRedirect,
  type RedirectDecision,
  type RoutedRequest,
} from "./redirect_rules.ts";

/**
 * Time for which requests are rejected, in milliseconds. It covers all partitions of the requests
 * in flight.
 */
const REJECTING_MS = 250;
/** Time for which a client that has stayed is served, in milliseconds. */
const SERVING_MS = 5000;
/** The first Fetch version that Kafka's followers serve, if it has no leader epoch. */
const FOLLOWER_FETCH_SINCE = 11;

/** The part of the broker on which redirects depend. */
export type Leaders = Pick<Broker, "leaderLocation" | "nodeCondition">;

/** A Fetch request. */
export interface RoutedFetch {
  readonly broker: Leaders;
  readonly version: number;
  /** A consumer in this node's zone reads from a follower on purpose, so it ignores moves. */
  readonly isInZone: boolean;
}

/** See `FetchRound`. */
interface Round {
  readonly filled: readonly { partition: string; result: PartitionResult }[];
  readonly targets: readonly { partition: string }[];
}

/** Owns the `ConnectionHistory` of one connection. */
export class Redirects {
  hasNegotiated = false;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #listener: number;
  readonly #moves = new MovedPartitions();
  #hasWithheld = false;
  #isRejectingTurn = false;
  #turnEndMs = -Infinity;

  constructor({ clock, listener }: { clock: Pick<Clock, "nowMs">; listener: number }) {
    this.#clock = clock;
    this.#listener = listener;
  }

  /** Makes the next request start a rejecting turn. */
  restartTurns(): void {
    this.#isRejectingTurn = false;
    this.#turnEndMs = -Infinity;
  }

  /** @param expectsResponse `false` with acks=0. */
  rejectsProduce(broker: Leaders, partition: string, expectsResponse: boolean): boolean {
    const kind = expectsResponse ? "produce" : "produceWithoutAcks";
    return this.#decide(partition, { broker, kind, wasLedHere: false }) === "redirect";
  }

  rejectsFetch(
    { broker, isInZone, version }: RoutedFetch,
    { leaderEpoch, partition }: { leaderEpoch: number; partition: string },
  ): boolean {
    const kind = version >= FOLLOWER_FETCH_SINCE && leaderEpoch < 0 ? "followerFetch" : "fetch";
    const wasLedHere = !isInZone && this.#moves.wasLedHere(partition);
    return this.#decide(partition, { broker, kind, wasLedHere }) === "redirect";
  }

  /**
   * Remembers which of the partitions this node leads. Call it before a wait, during which a leader
   * may move.
   */
  observe({ broker, isInZone }: RoutedFetch, targets: Round["targets"]): void {
    if (isInZone) return;
    for (const { partition } of targets) {
      if (this.#moves.wasLedHere(partition)) continue;
      if (broker.leaderLocation(partition, this.#listener) === "here") {
        this.#moves.addLedHere(partition);
      }
    }
  }

  /** Called with the last round of each fetch. Removes the records that must be withheld. */
  maybeWithhold(
    request: RoutedFetch,
    { hasWaited, round }: { hasWaited: boolean; round: Round },
  ): void {
    const { broker, isInZone } = request;
    if (isInZone) return;
    this.observe(request, round.targets);
    let hasWithheld = false;
    for (const { partition, result } of hasWaited ? round.filled : []) {
      const wasLedHere = this.#moves.wasLedHere(partition);
      if (this.#decide(partition, { broker, kind: "delayedResponse", wasLedHere }) === "serve") {
        continue;
      }
      Object.assign(result, { records: [], abortedTransactions: [] });
      hasWithheld = true;
    }
    this.#hasWithheld = hasWithheld;
  }

  /** The two early returns only save work in the common cases, which no rule concerns. */
  #decide(
    partition: string,
    { broker, kind, wasLedHere }: {
      broker: Leaders;
      kind: RoutedRequest["kind"];
      wasLedHere: boolean;
    },
  ): RedirectDecision {
    const { isImpaired, isLeaving } = broker.nodeCondition();
    if (!isImpaired && !isLeaving && !wasLedHere) return "serve";
    const leader = broker.leaderLocation(partition, this.#listener);
    if (leader === "here") {
      this.#moves.forgetMove(partition);
      return "serve";
    }
    const nowMs = this.#clock.nowMs();
    const request = { isImpaired, isLeaving, kind, leader };
    const isRejectingTurn = alternates(request) && this.#takeTurn(nowMs);
    const decision = decideRedirect(request, {
      isRejectingTurn,
      move: wasLedHere ? this.#moves.ageOfMove(partition, nowMs) : "none",
      hasNegotiated: this.hasNegotiated,
      hasWithheld: this.#hasWithheld,
    });
    if (decision === "redirect" && wasLedHere && !isRejectingTurn) {
      this.#moves.onRedirected(partition, nowMs);
    }
    return decision;
  }

  /** Returns whether the current turn rejects. A request starts each turn, so none is skipped. */
  #takeTurn(nowMs: number): boolean {
    if (nowMs >= this.#turnEndMs) {
      this.#isRejectingTurn = !this.#isRejectingTurn;
      this.#turnEndMs = nowMs + (this.#isRejectingTurn ? REJECTING_MS : SERVING_MS);
    }
    return this.#isRejectingTurn;
  }
}
