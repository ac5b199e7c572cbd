/**
 * Reads all data at the end of a simulation: by offset through every node, and with the shared
 * cursor to the end of each topic. Also checks that new messages wake long polls.
 *
 * @module
 */

import { sleep } from "../../../world/mod.ts";
import type { SimClock, SimNetwork } from "../world/mod.ts";
import { SimClient } from "../clients/client.ts";
import type { KnownHighWatermarks } from "../checks/known_high_watermarks.ts";
import type { Machine } from "../machine.ts";
import { OffsetReader } from "./offset_reader.ts";
import type { Shape } from "../shape.ts";
import type { Transcript } from "../transcript.ts";
import type { Workload } from "./workload.ts";
import { SimKafkaClient } from "../clients/kafka_client.ts";

/** Timeout of a long poll for a new message, in simulated time. */
const WAKE_MS = 5000;
/** A fetch that takes this long has timed out, even on a node with a fast clock. */
const TIMED_OUT_MS = 0.9 * WAKE_MS;
const APPEND_RETRY_MS = 100;
/** Number of `GET` requests in flight, and number of such bursts per node. */
const DRAIN_DEPTH = 32;
const DRAIN_ROUNDS = 8;

/** Dependencies of {@link FinalReaders}. */
export interface FinalReadersDeps {
  clock: SimClock;
  network: SimNetwork;
  shape: Shape;
  transcript: Transcript;
  knownHighWatermarks: KnownHighWatermarks;
  machines: readonly Machine[];
  workload: Workload;
  topicEpochAt: (host: string, topic: string) => number;
  isUp: (host: string) => boolean;
  onFailure: (message: string) => void;
}

/**
 * Performs the final reads. The simulation calls it after the faults end and all other clients
 * stop.
 */
export class FinalReaders {
  readonly #deps: FinalReadersDeps;
  readonly #reader: OffsetReader;

  constructor(deps: FinalReadersDeps) {
    this.#deps = deps;
    this.#reader = new OffsetReader({ ...deps, isReading: () => true }, deps.workload);
  }

  /**
   * Reads all topics through each node, and checks that a new message wakes a long poll on every
   * node.
   */
  async wakeAll(): Promise<void> {
    const reader = this.#reader;
    for (const topic of this.#deps.shape.topics) {
      for (const machine of this.#deps.machines) {
        await this.#readThrough(reader, { topic, machine });
      }
      const next = (await this.#endOf(reader, topic))?.next;
      if (next === undefined) continue;
      const waits = this.#deps.machines.map((machine) =>
        this.#awaitEntry(machine, { topic, offset: next })
      );
      await sleep(this.#deps.clock, 2 * this.#deps.shape.latencyMs.max + 1);
      await this.#append(topic);
      await Promise.all(waits);
    }
  }

  /** Long-polls at the end of a topic. A fetch also returns empty when the leader changes. */
  async #awaitEntry(
    { host }: Machine,
    { offset, topic }: { topic: string; offset: number },
  ): Promise<void> {
    const { clock, onFailure } = this.#deps;
    using client = await SimKafkaClient.connect(this.#deps, "waker", host);
    const request = { topic, reader: "waker", offset, options: { waitMs: WAKE_MS } };
    for (const startMs = clock.nowMs();;) {
      const fetched = await this.#reader.fetch(client, request);
      if (fetched === null || fetched.errorCode !== 0) return;
      if (clock.nowMs() - startMs >= TIMED_OUT_MS) {
        return onFailure(`a client that waits for ${topic} at ${host} is not woken`);
      }
      if (fetched.status === "records") return;
    }
  }

  /**
   * Appends one message. Retries, because a node whose disk was full detects free space only when
   * it rejects an append.
   */
  async #append(topic: string): Promise<void> {
    for (;;) {
      const client = await this.#connect("waker", this.#deps.machines[0]!);
      const outcome = await this.#deps.workload.put(client, { topic, writer: "waker", bytes: 0 });
      client.close();
      if (outcome === "ok") return;
      await sleep(this.#deps.clock, APPEND_RETRY_MS);
    }
  }

  async #endOf(
    reader: OffsetReader,
    topic: string,
  ): Promise<{ first: number; next: number } | null> {
    using client = await SimKafkaClient.connect(
      this.#deps,
      "waker",
      this.#deps.machines[0]!.host,
    );
    return await reader.offsets(client, topic);
  }

  /** Reads all messages of a topic by offset, through one node. */
  async #readThrough(
    reader: OffsetReader,
    { topic, machine }: { topic: string; machine: Machine },
  ): Promise<void> {
    using client = await SimKafkaClient.connect(this.#deps, "waker", machine.host);
    const { first, next } = await reader.offsets(client, topic) ?? { first: 0, next: 0 };
    for (let offset = first; offset < next;) {
      const fetched = await reader.fetch(client, { topic, reader: "waker", offset, options: {} });
      const status = fetched?.status;
      const isOutOfRange = status === "OFFSET_OUT_OF_RANGE";
      if (status !== "records") await sleep(this.#deps.clock, 20);
      // Messages outside the retention limits can be deleted at any time.
      const isTrimmed = isOutOfRange && offset < this.#deps.knownHighWatermarks.firstOf(topic);
      if (fetched === null || isTrimmed) return await this.#readThrough(reader, { topic, machine });
      if (status === "end" || isOutOfRange) {
        this.#deps.onFailure(`${topic} goes from ${first} to ${next}, and ${offset} is ${status}`);
      }
      offset = fetched.nextOffset;
    }
  }

  /** Consumes the remainder of each topic, round-robin across the nodes. */
  async drain(): Promise<void> {
    for (const topic of this.#deps.shape.topics) {
      for (let n = 0, empty = 0; empty < this.#deps.machines.length; n++) {
        const machine = this.#deps.machines[n % this.#deps.machines.length]!;
        try {
          const client = await this.#connect("drainer", machine);
          let outcome = "ok";
          for (let i = 0; i < DRAIN_ROUNDS && outcome === "ok"; i++) {
            const take = () => this.#deps.workload.take(client, { topic, reader: "drainer" });
            const takes = await Promise.all(
              client.together(() => Array.from({ length: DRAIN_DEPTH }, take)),
            );
            outcome = takes.at(-1)!.outcome;
          }
          client.close();
          if (outcome === "empty") empty++;
          else empty = 0;
          // Avoids a flood of errors while a node is unavailable.
          if (outcome !== "empty" && outcome !== "ok") await sleep(this.#deps.clock, 20);
        } catch {
          await sleep(this.#deps.clock, 20);
        }
      }
    }
  }

  #connect(from: string, machine: Machine): Promise<SimClient> {
    return SimClient.connect(this.#deps, from, machine.host);
  }
}
