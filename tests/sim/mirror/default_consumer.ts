/**
 * A consumer of one partition with the defaults of Kafka's clients. It validates its position when
 * the leader epoch changes (KIP-320), and resets to `latest` if it has no offset or an invalid one.
 *
 * @module
 */

import { parsePartitionName } from "../../../server/metadata/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { DirectedCluster } from "../directed_cluster.ts";

interface Position {
  readonly offset: number;
  readonly leaderEpoch: number;
}

/** Owns the position, and remembers all values that it has received from any cluster. */
export class DefaultConsumer {
  readonly received: string[] = [];
  #position: Position | null = null;
  #validEpoch = -1;

  constructor(readonly group: string, readonly partition: string) {}

  /** Forgets the position, so the next poll begins with the committed offset. */
  restart(): void {
    this.#position = null;
    this.#validEpoch = -1;
  }

  /** Fetches once, and commits. After an error response, the next poll retries. */
  async poll(cluster: DirectedCluster): Promise<void> {
    const { clock, machines } = cluster;
    using client = await clock.settle(SimKafkaClient.connect(cluster, "client", machines[0]!.host));
    await clock.settle(this.#poll(client));
  }

  /** Polls until three polls in a row return nothing. */
  async drain(cluster: DirectedCluster): Promise<void> {
    for (let idle = 0; idle < 3;) {
      const before = this.received.length;
      await this.poll(cluster);
      idle = this.received.length > before ? 0 : idle + 1;
    }
  }

  async #poll(client: SimKafkaClient): Promise<void> {
    const { group, partition } = this;
    const leaderEpoch = (await client.epochOf(partition))?.leaderEpoch;
    this.#position ??= await this.#fetchCommitted(client);
    if (leaderEpoch === undefined || this.#position === null) return;
    const position = await this.#validate(client, { position: this.#position, leaderEpoch });
    if (position === null) return;
    this.#position = position;
    this.#validEpoch = leaderEpoch;
    const fetched = await client.fetch(partition, position.offset, { leaderEpoch, waitMs: 50 });
    if (fetched.status === "OFFSET_OUT_OF_RANGE") this.#position = await this.#findLatest(client);
    if (fetched.status === "records") this.#position = { offset: fetched.nextOffset, leaderEpoch };
    this.received.push(...fetched.values);
    if (this.#position !== null) await client.commit(group, { partition, ...this.#position });
  }

  async #fetchCommitted(client: SimKafkaClient): Promise<Position | null> {
    const { index, topic: name } = parsePartitionName(this.partition);
    await client.ask("FindCoordinator", 2, { key: this.group });
    const request = { groupId: this.group, topics: [{ name, partitionIndexes: [index] }] };
    const found = (await client.ask("OffsetFetch", 7, request)).topics[0]?.partitions[0];
    if (found?.errorCode !== 0) return null;
    if (found.committedOffset < 0) return await this.#findLatest(client);
    return { offset: found.committedOffset, leaderEpoch: found.committedLeaderEpoch };
  }

  async #findLatest(client: SimKafkaClient): Promise<Position | null> {
    const range = await client.offsets(this.partition);
    return typeof range === "string" ? null : { offset: range[1], leaderEpoch: -1 };
  }

  async #validate(
    client: SimKafkaClient,
    { leaderEpoch, position }: { leaderEpoch: number; position: Position },
  ): Promise<Position | null> {
    if (position.leaderEpoch < 0 || leaderEpoch === this.#validEpoch) return position;
    const { index, topic } = parsePartitionName(this.partition);
    const asked = {
      partition: index,
      currentLeaderEpoch: leaderEpoch,
      leaderEpoch: position.leaderEpoch,
    };
    const request = { replicaId: -1, topics: [{ topic, partitions: [asked] }] };
    const end = (await client.ask("OffsetForLeaderEpoch", 3, request)).topics[0]!.partitions[0]!;
    if (end.errorCode !== 0) return null;
    if (end.endOffset < 0) return await this.#findLatest(client);
    return end.endOffset < position.offset
      ? { offset: end.endOffset, leaderEpoch: end.leaderEpoch }
      : position;
  }
}
