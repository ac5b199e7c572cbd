/**
 * Writes to thousands of partitions at the same time, over a few connections, and knows when each of them took a message.
 *
 * @module
 */

import { FrameReader, RequestWriter } from "../../client/mod.ts";
import { concatBytes, type Connection, parseAddress } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** Pause before partitions that refused a message get it again, milliseconds. */
const RETRY_MS = 100;
const O = 0x4f;

/** Connections that share the partitions. */
export class PartitionWriters {
  readonly #writers: readonly PartitionWriter[];

  private constructor(writers: readonly PartitionWriter[]) {
    this.#writers = writers;
  }

  /** Connects to the nodes in turn. `partitions`: their names, as in `PUT logs/3 …`. */
  static async connect(
    addresses: readonly string[],
    { connections, partitions, payload }: {
      connections: number;
      partitions: readonly string[];
      payload: Uint8Array;
    },
  ): Promise<PartitionWriters> {
    const network = new RealNetwork();
    const writers = Array.from({ length: connections }, async (_, i) => {
      const address = parseAddress(addresses[i % addresses.length]!)!;
      const connection = await network.connect(address, { timeoutMs: CONNECT_TIMEOUT_MS });
      const own = partitions.filter((_, index) => index % connections === i);
      return new PartitionWriter(connection, own, payload);
    });
    return new PartitionWriters(await Promise.all(writers));
  }

  /**
   * Sends a message to each partition, again and again until it is acknowledged. Returns when the last one was, and how
   * many attempts failed. Milliseconds by `performance.now()`.
   */
  async untilAllTook(): Promise<{ endMs: number; refused: number }> {
    const refused = await Promise.all(this.#writers.map((writer) => writer.untilAllTook()));
    return { endMs: performance.now(), refused: refused.reduce((sum, count) => sum + count, 0) };
  }

  /** Keeps `depth` requests in flight on each connection, to one partition after the other. Returns messages per second. */
  async rate({ depth, warmUpMs, forMs }: {
    depth: number;
    warmUpMs: number;
    forMs: number;
  }): Promise<number> {
    const running = this.#writers.map((writer) => writer.run(depth));
    const count = () => this.#writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
    await pause(warmUpMs);
    const startMs = performance.now();
    const before = count();
    await pause(forMs);
    const perSecond = (count() - before) / (performance.now() - startMs) * 1000;
    for (const writer of this.#writers) writer.isStopped = true;
    await Promise.all(running);
    return perSecond;
  }

  close(): void {
    for (const writer of this.#writers) writer.close();
  }
}

/** One connection. */
class PartitionWriter {
  acknowledged = 0;
  isStopped = false;
  readonly #connection: Connection;
  /** One request for each partition. */
  readonly #requests: readonly Uint8Array[];
  readonly #reader = new FrameReader();
  /** The last answer that wasn't `OK`. */
  #refusal = "";

  constructor(connection: Connection, partitions: readonly string[], payload: Uint8Array) {
    this.#connection = connection;
    this.#requests = partitions.map((partition) => {
      const writer = new RequestWriter();
      writer.addPut(partition, payload);
      return writer.bytes.slice();
    });
  }

  async untilAllTook(): Promise<number> {
    let refused = 0;
    for (let left = this.#requests; left.length > 0;) {
      const written = this.#connection.write(concatBytes(left));
      const isTaken: boolean[] = [];
      while (isTaken.length < left.length) isTaken.push(...await this.#answers());
      await written;
      left = left.filter((_, i) => !isTaken[i]);
      refused += left.length;
      if (left.length > 0) await pause(RETRY_MS);
    }
    return refused;
  }

  async run(depth: number): Promise<void> {
    let next = 0, outstanding = 0;
    for (let room = depth; room > 0 || outstanding > 0;) {
      const batch = Array.from({ length: room }, () => {
        return this.#requests[next++ % this.#requests.length]!;
      });
      outstanding += room;
      if (room > 0) await this.#connection.write(concatBytes(batch));
      const answers = await this.#answers();
      if (!answers.every(Boolean)) throw new Error(`a message was refused: ${this.#refusal}`);
      this.acknowledged += answers.length;
      outstanding -= answers.length;
      room = this.isStopped ? 0 : answers.length;
    }
  }

  close(): void {
    this.#connection.close();
  }

  /** The answers in the next read: whether each is `OK`. */
  async #answers(): Promise<boolean[]> {
    const count = await this.#connection.read(this.#reader.space());
    if (count === null) throw new Error(`${this.#connection.remote} closed the connection`);
    this.#reader.filled(count);
    const answers: boolean[] = [];
    while (this.#reader.next() === "frame") {
      const { bytes, end, start } = this.#reader;
      const isOk = bytes[start] === O;
      if (!isOk) this.#refusal = new TextDecoder().decode(bytes.subarray(start, end));
      answers.push(isOk);
    }
    return answers;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
