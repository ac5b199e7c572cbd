/**
 * A Kafka producer and a consumer with a steady rate, for `rates.ts`.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { DirectedCluster } from "../directed_cluster.ts";
import type { SeededRandom } from "../world/mod.ts";

/** Interval between messages, and backoff after an error, in milliseconds. */
const EVERY_MS = 250;
/**
 * Maximum number of messages in a batch. The producer drops a larger backlog, so that catching up
 * inflates no rate.
 */
const BATCH_MAX = 3;

/**
 * Writes and reads one partition of `t` until the simulation ends. Like real clients, both stay on
 * their node until they get an error. Then they ask any node for the leader, even the sick one.
 */
export class PartitionLoad {
  /** The number of acknowledged messages. */
  produced = 0;
  /** The consumer's offset. */
  consumed = 0;
  readonly #cluster: DirectedCluster;
  readonly #index: number;
  readonly #random: SeededRandom;

  constructor(
    cluster: DirectedCluster,
    { bytesPerSecond, index, random }: {
      bytesPerSecond: number;
      index: number;
      random: SeededRandom;
    },
  ) {
    this.#cluster = cluster;
    this.#index = index;
    this.#random = random;
    const { clock } = cluster;
    const partition = index === 0 ? "t" : `t/${index}`;
    const message = { key: "k", value: "v".repeat(bytesPerSecond * EVERY_MS / 1000) };
    const batches = Array.from(
      { length: BATCH_MAX },
      (_, i) => keyedBatch(Array(i + 1).fill(message)),
    );
    let dueMs = clock.nowMs();
    this.#repeat(async (kafka) => {
      await sleep(clock, Math.max(0, dueMs - clock.nowMs()));
      const due = 1 + Math.max(0, Math.floor((clock.nowMs() - dueMs) / EVERY_MS));
      const count = Math.min(due, BATCH_MAX);
      dueMs += due * EVERY_MS;
      const { errorCode } = await kafka.produce(partition, batches[count - 1]!);
      if (errorCode === 0) this.produced += count;
      return errorCode === 0;
    });
    this.#repeat(async (kafka) => {
      const { nextOffset, status } = await kafka.fetch(partition, this.consumed, { waitMs: 500 });
      if (status === "records") this.consumed = nextOffset;
      return status === "records" || status === "end";
    });
  }

  /** Repeats a request, which returns whether it has succeeded. */
  async #repeat(request: (kafka: SimKafkaClient) => Promise<boolean>): Promise<void> {
    for (;; await sleep(this.#cluster.clock, EVERY_MS)) {
      try {
        using kafka = await SimKafkaClient.connect(
          this.#cluster,
          "client",
          await this.#findLeader(),
        );
        while (await request(kafka));
      } catch {
        // The connection has failed, or the partition has no leader.
      }
    }
  }

  async #findLeader(): Promise<string> {
    const { machines } = this.#cluster;
    using kafka = await SimKafkaClient.connect(
      this.#cluster,
      "client",
      this.#random.pick(machines).host,
    );
    const { topics } = await kafka.ask("Metadata", 1, { topics: [{ name: "t" }] });
    return machines[topics[0]!.partitions[this.#index]!.leaderId - 1]!.host;
  }
}
