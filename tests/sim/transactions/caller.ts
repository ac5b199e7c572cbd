/**
 * Kafka's calls for the clients of transactions: connects, finds the coordinator, and repeats.
 *
 * @module
 */

import { parsePartitionName } from "../../../server/metadata/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SimKafkaClient } from "../kafka_client.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import type { Reading, TransactionHistory } from "./history.ts";

const RETRY_MS = 30;
/** So often a client closes its connection before the answer comes, while there are faults. */
const LOSS_CHANCE = 0.04;

/** After these a request is sent again. */
const RETRIED: ReadonlySet<number> = new Set([
  ERROR_CODES.CONCURRENT_TRANSACTIONS,
  ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
  ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  ERROR_CODES.KAFKA_STORAGE_ERROR,
  ERROR_CODES.NOT_COORDINATOR,
  ERROR_CODES.NOT_ENOUGH_REPLICAS,
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODES.REQUEST_TIMED_OUT,
  ERROR_CODES.UNSTABLE_OFFSET_COMMIT,
]);

/** What all clients of transactions share. */
export interface TransactionParts {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly hosts: readonly string[];
  readonly history: TransactionHistory;
  readonly thinkMsMax: number;
  /** Only one job and one reader run, and there is no `BRIEF_TOPIC`. */
  readonly isBackground: boolean;
  /** Whether the faults have ended. Then clients behave, too. */
  readonly isCalm: () => boolean;
  readonly onResponse: (name: string, text: string) => void;
  readonly onFailure: (message: string) => void;
}

/** An answer that repeating doesn't change. */
export class RefusalError extends Error {
  override readonly name = "RefusalError";
  constructor(what: string, readonly code: number) {
    super(`${what} → ${code}`);
  }
}

/** One client. */
export class Caller {
  readonly name: string;
  /** A request was sent again. Its first copy may still be on its way. */
  hasRepeated = false;
  /** The `client.rack` of its fetches. With one, it follows the nodes' preferred replicas. */
  rack = "";
  /** The host of its next connection to any node. `null`: a random one. */
  #preferredHost: string | null = null;
  readonly #parts: TransactionParts;
  readonly #random: SeededRandom;
  readonly #clients: Map<"any" | "coordinator", Promise<SimKafkaClient>> = new Map();

  constructor(name: string, parts: TransactionParts, random: SeededRandom) {
    this.name = name;
    this.#parts = parts;
    this.#random = random;
  }

  /**
   * Calls `ask` until its answer has no error.
   *
   * @throws {RefusalError}
   */
  async call<T extends { errorCode: number }>(
    what: string,
    to: "any" | "coordinator",
    ask: (client: SimKafkaClient) => Promise<T>,
  ): Promise<T> {
    const { clock, isCalm, onResponse } = this.#parts;
    for (;; await sleep(clock, this.#random.between(0, 2 * RETRY_MS))) {
      const answer = await this.#connected(to).then((client) => {
        const isLost = !isCalm() && this.#random.chance(LOSS_CHANCE);
        if (isLost) clock.after(this.#random.between(0, 3), () => client.close());
        return ask(client);
      }).catch(() => null);
      onResponse(this.name, `${what} → ${answer?.errorCode ?? "no answer"}`);
      if (answer?.errorCode === ERROR_CODES.NONE) return answer;
      if (answer !== null && !RETRIED.has(answer.errorCode)) {
        throw new RefusalError(what, answer.errorCode);
      }
      this.hasRepeated = true;
      this.close(to);
    }
  }

  /** The next call goes to any node again, or looks for the coordinator. */
  close(to: "any" | "coordinator"): void {
    this.#clients.get(to)?.then((client) => client.close(), () => {});
    this.#clients.delete(to);
  }

  #connected(to: "any" | "coordinator"): Promise<SimKafkaClient> {
    const connected = this.#clients.get(to) ?? this.#connect(to);
    this.#clients.set(to, connected);
    return connected;
  }

  async #connect(to: "any" | "coordinator"): Promise<SimKafkaClient> {
    const first = this.#preferredHost ?? this.#random.pick(this.#parts.hosts);
    this.#preferredHost = null;
    const client = await SimKafkaClient.connect(this.#parts, this.name, first);
    if (to === "any") return client;
    const { host } = await client.ask("FindCoordinator", 2, { key: this.name, keyType: 1 })
      .finally(() => client.close());
    if (host === "") throw new Error("there is no coordinator now");
    return await SimKafkaClient.connect(this.#parts, this.name, host);
  }

  /** Reads committed messages once. */
  async read(
    partition: string,
    from: number,
    { maxBytes, waitMs }: { maxBytes: number; waitMs: number },
  ): Promise<Reading & { lastStableOffset: number }> {
    const options = { maxBytes, waitMs, isReadCommitted: true, rack: this.rack };
    const fetch = (client: SimKafkaClient) => client.fetch(partition, from, options);
    const found = await this.call(`fetch ${partition} ${from}`, "any", fetch);
    if (found.preferredReadReplica >= 0) {
      this.close("any");
      this.#preferredHost = `n${found.preferredReadReplica}`;
    }
    const { messages, nextOffset: to } = found;
    if (to > from && to > found.lastStableOffset) {
      this.#parts.onFailure(
        `${this.name} got ${partition} up to ${to}, and its stable end is ${found.lastStableOffset}`,
      );
    }
    const reading = { reader: this.name, partition, from, to, messages };
    this.#parts.history.read(reading);
    return { ...reading, lastStableOffset: found.lastStableOffset };
  }

  /** Where a partition begins, where it ends for readers of committed messages, or for all. */
  async offset(partition: string, which: "first" | "stable" | "end"): Promise<number> {
    const { index: partitionIndex, topic: name } = parsePartitionName(partition);
    const { offset } = await this.call(`${which} of ${partition}`, "any", async (client) => {
      const { topics } = await client.ask("ListOffsets", 6, {
        replicaId: -1,
        isolationLevel: which === "stable" ? 1 : 0,
        topics: [{
          name,
          partitions: [{ partitionIndex, timestamp: which === "first" ? -2 : -1 }],
        }],
      });
      return topics[0]!.partitions[0]!;
    });
    return offset;
  }

  /** A group's position in a partition, once no transaction may change it. */
  async position(groupId: string, partition: string): Promise<number> {
    const { index, topic: name } = parsePartitionName(partition);
    const { committedOffset } = await this.call(`position of ${groupId}`, "any", async (client) => {
      const topics = [{ name, partitionIndexes: [index] }];
      const found = await client.ask("OffsetFetch", 7, { groupId, topics, requireStable: true });
      return found.topics[0]?.partitions[0] ?? { errorCode: found.errorCode, committedOffset: -1 };
    });
    return Math.max(0, committedOffset);
  }
}
