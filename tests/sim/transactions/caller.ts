/**
 * The Kafka request layer of the transactional clients: connection handling, coordinator lookup,
 * and retries.
 *
 * @module
 */

import { parsePartitionName } from "../../../server/metadata/mod.ts";
import { ERROR_CODES } from "../../../server/protocols/kafka/codec/mod.ts";
import { sleep } from "../../../world/mod.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";
import type { SeededRandom, SimClock, SimNetwork } from "../world/mod.ts";
import type { Reading, TransactionHistory } from "./history.ts";

const RETRY_MS = 30;
/** Probability that a client disconnects before the response arrives, during the fault phase. */
const LOSS_CHANCE = 0.04;

/** Retriable errors. */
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

/** Dependencies that all transactional clients share. */
export interface TransactionDeps {
  readonly clock: SimClock;
  readonly network: SimNetwork;
  readonly hosts: readonly string[];
  readonly history: TransactionHistory;
  readonly thinkMsMax: number;
  /** If true, only one job and one consumer run, and there is no `BRIEF_TOPIC`. */
  readonly isBackground: boolean;
  /** Whether the faults have ended. Clients then stop misbehaving, too. */
  readonly isCalm: () => boolean;
  readonly onResponse: (name: string, text: string) => void;
  readonly onFailure: (message: string) => void;
}

/** A non-retriable error response. */
export class NonRetriableError extends Error {
  override readonly name = "NonRetriableError";
  constructor(what: string, readonly code: number) {
    super(`${what} → ${code}`);
  }
}

/** Owns the connections of one client, and retries its requests. */
export class Caller {
  readonly name: string;
  /** Whether a request was retried. The original may still be in flight. */
  hasRepeated = false;
  /**
   * The `client.rack` of its fetches. If it is set, the client follows the preferred read replica.
   */
  rack = "";
  /** The host for the next connection that needs no specific node. If `null`, a random host. */
  #preferredHost: string | null = null;
  readonly #deps: TransactionDeps;
  readonly #random: SeededRandom;
  readonly #clients: Map<"any" | "coordinator", Promise<SimKafkaClient>> = new Map();

  constructor(name: string, deps: TransactionDeps, random: SeededRandom) {
    this.name = name;
    this.#deps = deps;
    this.#random = random;
  }

  /**
   * Retries `ask` until its response has no error.
   *
   * @throws {NonRetriableError}
   */
  async call<T extends { errorCode: number }>(
    what: string,
    to: "any" | "coordinator",
    ask: (client: SimKafkaClient) => Promise<T>,
  ): Promise<T> {
    const { clock, isCalm, onResponse } = this.#deps;
    for (;; await sleep(clock, this.#random.between(0, 2 * RETRY_MS))) {
      const response = await this.#connected(to).then((client) => {
        const isLost = !isCalm() && this.#random.chance(LOSS_CHANCE);
        if (isLost) clock.after(this.#random.between(0, 3), () => client.close());
        return ask(client);
      }).catch(() => null);
      onResponse(this.name, `${what} → ${response?.errorCode ?? "no response"}`);
      if (response?.errorCode === ERROR_CODES.NONE) return response;
      if (response !== null && !RETRIED.has(response.errorCode)) {
        throw new NonRetriableError(what, response.errorCode);
      }
      this.hasRepeated = true;
      this.close(to);
    }
  }

  /** Closes the connections. The next call picks a node, or looks up the coordinator, again. */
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
    const first = this.#preferredHost ?? this.#random.pick(this.#deps.hosts);
    this.#preferredHost = null;
    const client = await SimKafkaClient.connect(this.#deps, this.name, first);
    if (to === "any") return client;
    const { host } = await client.ask("FindCoordinator", 2, { key: this.name, keyType: 1 })
      .finally(() => client.close());
    if (host === "") throw new Error("there is no coordinator now");
    return await SimKafkaClient.connect(this.#deps, this.name, host);
  }

  /** Performs one `read_committed` fetch. */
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
      this.#deps.onFailure(
        `${this.name} got ${partition} up to ${to}, and its stable end is ${found.lastStableOffset}`,
      );
    }
    const reading = { reader: this.name, partition, from, to, messages };
    this.#deps.history.read(reading);
    return { ...reading, lastStableOffset: found.lastStableOffset };
  }

  /** Returns a partition's log start offset, last stable offset or high watermark. */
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

  /** Returns a group's committed offset in a partition, once no transactional commit is pending. */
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
