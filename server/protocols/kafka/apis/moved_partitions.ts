/**
 * Keeps a consumer from getting records twice after a leader has moved. Any node serves any fetch, so:
 *
 * 1. A fetch is in flight at the old leader.
 * 2. The client refreshes its metadata, and fetches the same offset from the new leader.
 * 3. Both nodes return the next message. KafkaJS and kafka-python deliver both responses.
 *
 * The old leader therefore redirects the client, as Kafka does, but only once for each move. Not every client gets or
 * follows that error (`redirects.ts`), so it also returns no records after a wait. A client that still reads there
 * fetches again at once.
 *
 * @module
 */

import type { Broker } from "../../../broker/mod.ts";
import type { PartitionResult } from "./fetch_schema.ts";

/** Maximum number of partition names that one connection remembers. */
const PARTITIONS_MAX = 128;
/** Duration of a redirect, in milliseconds. A metadata refresh may wait 500 ms behind a long poll. */
const REDIRECT_MS = 750;
/** Time after which a redirect may be forgotten, in milliseconds. It exceeds the clients' metadata refresh interval. */
const REMEMBER_MS = 900_000;

/** See `FetchRound`. */
interface Round {
  readonly filled: readonly { partition: string; result: PartitionResult }[];
  readonly targets: readonly { partition: string }[];
}

/** Redirects or withholds records from the fetches of one connection. */
export class StaleFetches {
  /** The partitions that the client has fetched while this node led them. `all` replaces a set that is too large. */
  #ledHere: Set<string> | "all" = new Set();
  /** The next response is complete, so a client whose fetches always wait still makes progress. */
  #hasWithheld = false;
  /** The start times of the redirects of moved partitions, oldest first. */
  readonly #redirects: Map<string, number> = new Map();

  /** Whether the client has fetched the partition while this node led it, and another node leads it now. */
  hasMoved(partition: string, broker: Pick<Broker, "isLedByPeer">): boolean {
    const wasLedHere = this.#ledHere === "all" || this.#ledHere.has(partition);
    if (wasLedHere && broker.isLedByPeer(partition)) return true;
    this.#redirects.delete(partition);
    return false;
  }

  /** Whether to reject a fetch of a partition that {@link hasMoved}. The first call starts its redirect. */
  isRedirecting(partition: string, nowMs: number): boolean {
    const startMs = this.#redirects.get(partition);
    if (startMs !== undefined) return nowMs - startMs < REDIRECT_MS;
    if (this.#redirects.size >= PARTITIONS_MAX) {
      const [oldest, oldestMs] = this.#redirects.entries().next().value!;
      if (nowMs - oldestMs < REMEMBER_MS) return false;
      this.#redirects.delete(oldest);
    }
    this.#redirects.set(partition, nowMs);
    return true;
  }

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
      if (!this.hasMoved(partition, broker)) continue;
      Object.assign(result, { records: [], abortedTransactions: [] });
      this.#hasWithheld = true;
    }
  }
}
