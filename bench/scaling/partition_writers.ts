/**
 * Writes to thousands of partitions concurrently over a few connections, and tracks when each one
 * accepts a message.
 *
 * @module
 */

import { FrameReader, RequestWriter } from "../../wire/mod.ts";
import { concatBytes, type Connection, parseAddress } from "../../world/mod.ts";
import { RealNetwork } from "../../world/real/mod.ts";

const CONNECT_TIMEOUT_MS = 10_000;
/** Backoff before a rejected message is retried, in milliseconds. */
const RETRY_MS = 100;
const O = 0x4f;

/** A set of connections, each of which writes to a subset of the partitions. */
export class PartitionWriters {
  readonly #writers: readonly PartitionWriter[];

  private constructor(writers: readonly PartitionWriter[]) {
    this.#writers = writers;
  }

  /**
   * Connects to the nodes round-robin. `partitions` contains names in the format of `PUT logs/3 …`.
   */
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
   * Sends one message to each partition, and retries until it is acknowledged. Returns the time of
   * the last acknowledgement (from `performance.now()`, in milliseconds) and the number of failed
   * attempts.
   */
  async untilAllAccepted(): Promise<{ endMs: number; rejected: number }> {
    const rejected = await Promise.all(this.#writers.map((writer) => writer.untilAllAccepted()));
    return { endMs: performance.now(), rejected: rejected.reduce((sum, count) => sum + count, 0) };
  }

  /**
   * Keeps `depth` requests in flight per connection, round-robin over the partitions. Returns
   * messages per second.
   */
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

/** Writes to its partitions over one connection. */
class PartitionWriter {
  acknowledged = 0;
  isStopped = false;
  readonly #connection: Connection;
  /** One request for each partition. */
  readonly #requests: readonly Uint8Array[];
  readonly #reader = new FrameReader();
  /** The last response other than `OK`. */
  #rejection = "";

  constructor(connection: Connection, partitions: readonly string[], payload: Uint8Array) {
    this.#connection = connection;
    this.#requests = partitions.map((partition) => {
      const writer = new RequestWriter();
      writer.addPut(partition, payload);
      return writer.bytes.slice();
    });
  }

  async untilAllAccepted(): Promise<number> {
    let rejected = 0;
    for (let left = this.#requests; left.length > 0;) {
      const written = this.#connection.write(concatBytes(left));
      const isAccepted: boolean[] = [];
      while (isAccepted.length < left.length) isAccepted.push(...await this.#responses());
      await written;
      left = left.filter((_, i) => !isAccepted[i]);
      rejected += left.length;
      if (left.length > 0) await pause(RETRY_MS);
    }
    return rejected;
  }

  async run(depth: number): Promise<void> {
    let next = 0;
    let outstanding = 0;
    for (let room = depth; room > 0 || outstanding > 0;) {
      const batch = Array.from({ length: room }, () => {
        return this.#requests[next++ % this.#requests.length]!;
      });
      outstanding += room;
      if (room > 0) await this.#connection.write(concatBytes(batch));
      const responses = await this.#responses();
      if (!responses.every(Boolean)) throw new Error(`a message was rejected: ${this.#rejection}`);
      this.acknowledged += responses.length;
      outstanding -= responses.length;
      room = this.isStopped ? 0 : responses.length;
    }
  }

  close(): void {
    this.#connection.close();
  }

  /** Reads from the socket once, and returns whether each received response is `OK`. */
  async #responses(): Promise<boolean[]> {
    const count = await this.#connection.read(this.#reader.space());
    if (count === null) throw new Error(`${this.#connection.remote} closed the connection`);
    this.#reader.filled(count);
    const responses: boolean[] = [];
    while (this.#reader.next() === "frame") {
      const { bytes, end, start } = this.#reader;
      const isOk = bytes[start] === O;
      if (!isOk) this.#rejection = new TextDecoder().decode(bytes.subarray(start, end));
      responses.push(isOk);
    }
    return responses;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
