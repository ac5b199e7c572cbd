/**
 * Keeps a consumer from getting records twice after a leader has moved. Any node serves any fetch, so:
 *
 * 1. A fetch waits at the old leader.
 * 2. The client refreshes its metadata, and fetches the same offset from the new leader.
 * 3. A message arrives, and both nodes return it. KafkaJS and kafka-python deliver both responses.
 *
 * The old leader therefore returns no records after a wait. A client that still reads there fetches again at once.
 * Kafka returns an error instead, but a client behind a load balancer can't follow it.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import type { PartitionResult } from "./fetch_schema.ts";

/** See `FetchRound`. */
interface Round {
  readonly filled: readonly { partition: string; result: PartitionResult }[];
  readonly targets: readonly { partition: string }[];
}

/** Withholds records from the fetches of one connection. */
export class StaleFetches {
  /** Whether the client has fetched a partition that this node led. Otherwise it doesn't choose nodes by leader. */
  #followsLeaders = false;
  /** The next response is complete, so a client whose fetches always wait still makes progress. */
  #hasWithheld = false;

  /** Called with the last round of each fetch. Removes the records of partitions that another node leads. */
  maybeWithhold(
    { filled, targets }: Round,
    { broker, hasWaited }: { broker: Pick<Broker, "isLedByPeer">; hasWaited: boolean },
  ): void {
    this.#followsLeaders ||= targets.some(({ partition }) => !broker.isLedByPeer(partition));
    const mayWithhold = hasWaited && this.#followsLeaders && !this.#hasWithheld;
    this.#hasWithheld = false;
    if (!mayWithhold) return;
    for (const { partition, result } of filled) {
      if (!broker.isLedByPeer(partition)) continue;
      Object.assign(result, { records: [], abortedTransactions: [] });
      this.#hasWithheld = true;
    }
  }
}
