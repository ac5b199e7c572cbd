/**
 * A consumer with a fetch session (KIP-227), which behaves like Java's. It reads all partitions of
 * the topic `t` through one node.
 *
 * @module
 */

import type { ErrorName } from "../../../server/protocols/kafka/codec/mod.ts";
import { decodeFetched, errorNameOf, type Fetched } from "../clients/fetched.ts";
import type { SimKafkaClient } from "../clients/kafka_client.ts";

/** Owns the positions, and the client's side of the session. */
export class SessionConsumer {
  /** The next offset of each assigned partition. */
  readonly positions: Map<number, number>;
  topic = "t";
  sessionId = 0;
  sessionEpoch = 0;
  maxBytes = 1e6;
  leaderEpoch = -1;
  /** Whether requests also list the unchanged partitions. */
  listsAll = false;
  /** The positions that the node has. */
  #sent: Map<number, number> = new Map();

  constructor(public client: SimKafkaClient, partitions: number) {
    this.positions = new Map(Array.from({ length: partitions }, (_, index) => [index, 0]));
  }

  /**
   * Sends one Fetch, and returns the listed partitions. With `isLost`, the consumer learns nothing
   * from it.
   */
  async poll({ isLost = false, waitMs = 0 } = {}): Promise<Fetched[] | ErrorName> {
    const { leaderEpoch: currentLeaderEpoch, maxBytes, positions, sessionEpoch, sessionId } = this;
    if (sessionEpoch === 0 || this.listsAll) this.#sent.clear();
    const partitions = [...positions].filter(([index, offset]) => this.#sent.get(index) !== offset)
      .map(([partition, fetchOffset]) => ({
        partition,
        fetchOffset,
        currentLeaderEpoch,
        partitionMaxBytes: 1e6,
      }));
    const forgotten = [...this.#sent.keys()].filter((index) => !positions.has(index));
    const response = await this.client.ask("Fetch", 12, {
      ...{ sessionId, sessionEpoch, maxBytes, maxWaitMs: waitMs, minBytes: 1 },
      topics: [{ topic: this.topic, partitions }],
      forgottenTopicsData: [{ topic: this.topic, partitions: forgotten }],
    });
    if (isLost) return [];
    this.#sent = new Map(positions);
    this.sessionId = response.sessionId;
    this.sessionEpoch = response.sessionId === 0 ? 0 : sessionEpoch + 1;
    if (response.errorCode !== 0) return errorNameOf(response.errorCode);
    return response.responses.flatMap(({ partitions }) => partitions).map((result) => {
      const fetched = decodeFetched(result, positions.get(result.partitionIndex)!, {});
      positions.set(result.partitionIndex, fetched.nextOffset);
      return fetched;
    });
  }
}
