/**
 * Makes consumers follow a leader that has rotated. Any node serves any partition, so they would otherwise notice only
 * at their next metadata refresh, after up to five minutes.
 *
 * Only an error makes a client refresh earlier. The hint of KIP-951 also comes only with an error, and clients ignore it
 * unless the leader epoch has increased, which it doesn't at a rollover. Producers get no error, because they would log
 * warnings and back off.
 *
 * @module
 */

import type { Clock } from "../../../../world/mod.ts";
import type { Broker } from "../../../broker/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import { ERROR_CODES } from "../codec/mod.ts";
import { emptyResult, type TopicResult } from "./fetch_schema.ts";

/** The client whose consumer handles NOT_LEADER_OR_FOLLOWER without a warning or a backoff. */
const JAVA_CLIENT = "apache-kafka-java";
/** Minimum interval between redirects, in milliseconds. A client behind a load balancer can't follow them. */
export const REDIRECT_INTERVAL_MS = 2000;
const RESPONSES_BETWEEN_MIN = 10;

/** Limits the redirects of one connection. */
export class LeaderRedirects {
  readonly #clock: Pick<Clock, "nowMs">;
  #dueMs = Infinity;
  /** Responses to leave alone. A slow client that can't follow must still get the partition's records. */
  #sparedResponses = 0;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** Receives the name from ApiVersions (KIP-511). */
  onClientSoftware(name: string): void {
    if (name === JAVA_CLIENT) this.#dueMs = this.#clock.nowMs() + REDIRECT_INTERVAL_MS;
  }

  /**
   * Replaces the result of one partition if other nodes lead all of them. One refresh moves them all.
   *
   * A consumer that also reads from this leader probably has a long poll on every node. Its metadata request would
   * wait behind one, and its fetch from the new leader behind another. Meanwhile, the partition would stall.
   */
  maybeRedirect(results: readonly TopicResult[], broker: Pick<Broker, "isLedByPeer">): void {
    const nowMs = this.#clock.nowMs();
    if (this.#sparedResponses-- > 0 || nowMs < this.#dueMs) return;
    this.#dueMs = nowMs + REDIRECT_INTERVAL_MS;
    const isAllForwarded = results.every(({ partitions, topic }) =>
      partitions.every(({ errorCode, partitionIndex }) =>
        errorCode !== ERROR_CODES.NONE || broker.isLedByPeer(partitionName(topic, partitionIndex))
      )
    );
    if (!isAllForwarded) return;
    for (const { partitions } of results) {
      const at = partitions.findIndex(({ errorCode }) => errorCode === ERROR_CODES.NONE);
      if (at < 0) continue;
      partitions[at] = emptyResult(
        partitions[at]!.partitionIndex,
        ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
      );
      this.#sparedResponses = RESPONSES_BETWEEN_MIN;
      return;
    }
  }
}
