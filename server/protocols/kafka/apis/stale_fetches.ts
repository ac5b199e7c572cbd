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

/** Maximum number of partition names that one connection remembers. */
const PARTITIONS_MAX = 128;

/** See `FetchRound`. */
interface Round {
  readonly filled: readonly { partition: string; result: PartitionResult }[];
  readonly targets: readonly { partition: string }[];
}

/** Withholds records from the fetches of one connection. */
export class StaleFetches {
  /** The partitions that the client has fetched while this node led them. `all` replaces a set that is too large. */
  #ledHere: Set<string> | "all" = new Set();
  /** The next response is complete, so a client whose fetches always wait still makes progress. */
  #hasWithheld = false;

  /** Remembers which of the partitions this node leads. Call it before a wait, during which a leader may move. */
  observe(targets: Round["targets"], broker: Pick<Broker, "isLedByPeer">): void {
    for (const { partition } of targets) {
      if (this.#ledHere === "all") return;
      if (this.#ledHere.has(partition) || broker.isLedByPeer(partition)) continue;
      if (this.#ledHere.size < PARTITIONS_MAX) this.#ledHere.add(partition);
      else this.#ledHere = "all";
    }
  }

  /** Called with the last round of each fetch. Removes the records of partitions whose leader has moved away. */
  maybeWithhold(
    { filled, targets }: Round,
    { broker, hasWaited }: { broker: Pick<Broker, "isLedByPeer">; hasWaited: boolean },
  ): void {
    this.observe(targets, broker);
    const mayWithhold = hasWaited && !this.#hasWithheld;
    this.#hasWithheld = false;
    if (!mayWithhold) return;
    for (const { partition, result } of filled) {
      const wasLedHere = this.#ledHere === "all" || this.#ledHere.has(partition);
      if (!wasLedHere || !broker.isLedByPeer(partition)) continue;
      Object.assign(result, { records: [], abortedTransactions: [] });
      this.#hasWithheld = true;
    }
  }
}
