/**
 * A minimal Kafka client for demos and tests.
 *
 * @module
 */

import { concatBytes, type Connection, putInt32 } from "../../../../world/mod.ts";
import type { ApiName } from "../frames.ts";
import {
  type ClientHeader,
  decodeResponse,
  encodeRequest,
  type ReceivedResponse,
  type SentRequest,
} from "./messages.ts";

const LENGTH_BYTES = 4;
const FETCH_BYTES_MAX = 1024 * 1024;
const FETCH_WAIT_MS = 5000;

/** One partition of a Fetch response. */
export type FetchedPartition = ReceivedResponse<"Fetch">["responses"][number]["partitions"][number];

/** Sends Kafka requests over a `Connection` and reads the responses. Requests may be pipelined. */
export class KafkaConnection {
  readonly #connection: Connection;
  #ids = 0;
  /** Requests buffered for a single write, or `null` if each request is written immediately. */
  #buffered: Uint8Array[] | null = null;
  /** Resolves when the responses to all earlier requests have been read. */
  #lastResponse: Promise<unknown> = Promise.resolve();
  /** The most recent write, while it is pending. */
  #writing: Promise<void> | null = null;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * Sends a request and returns its response.
   * @throws {Error} if the node closes the connection.
   */
  async ask<N extends ApiName>(
    api: N,
    version: number,
    body: SentRequest<N>,
  ): Promise<ReceivedResponse<N>> {
    const header = { api, version, clientId: "test", correlationId: ++this.#ids };
    const request = encodeRequest(header as ClientHeader & { api: N }, body);
    return decodeResponse(header as ClientHeader & { api: N }, await this.exchange(request));
  }

  /** Fetches from partition 0 of a topic. Waits up to five seconds for records. */
  async fetch(topic: string, fetchOffset: number): Promise<FetchedPartition> {
    const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: FETCH_BYTES_MAX }];
    const request = { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, topics: [{ topic, partitions }] };
    const { responses } = await this.ask("Fetch", 11, request);
    return responses[0]!.partitions[0]!;
  }

  /** Sends a raw request and returns the raw response, both without the length prefix. */
  async exchange(request: Uint8Array): Promise<Uint8Array> {
    const frame = new Uint8Array(LENGTH_BYTES + request.length);
    putInt32(frame, 0, request.length);
    frame.set(request, LENGTH_BYTES);
    const response = this.#lastResponse.then(() => this.#readResponse());
    this.#lastResponse = response;
    response.catch(() => {}); // prevents an unhandled rejection if the write fails
    if (this.#buffered === null) await this.#write(frame);
    else this.#buffered.push(frame);
    return await response;
  }

  /**
   * Serializes writes. The kernel may accept only part of a request, and concurrent writes would
   * then interleave.
   */
  #write(bytes: Uint8Array): Promise<void> {
    const write = () => this.#connection.write(bytes);
    const written = this.#writing?.then(write) ?? write();
    this.#writing = written;
    return written.then(() => {
      if (this.#writing === written) this.#writing = null;
    });
  }

  async #readResponse(): Promise<Uint8Array> {
    const length = await this.#readExactly(LENGTH_BYTES);
    return await this.#readExactly(new DataView(length.buffer).getInt32(0));
  }

  /** Sends all requests that `work` issues in a single write. */
  together<T>(work: () => T): T {
    const buffered: Uint8Array[] = [];
    this.#buffered = buffered;
    try {
      return work();
    } finally {
      this.#buffered = null;
      this.#write(concatBytes(buffered)).catch(() => this.close());
    }
  }

  close(): void {
    this.#connection.close();
  }

  async #readExactly(lengthBytes: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(lengthBytes);
    for (let filled = 0; filled < lengthBytes;) {
      const count = await this.#connection.read(bytes.subarray(filled));
      if (count === null) throw new Error("The node closed the connection.");
      filled += count;
    }
    return bytes;
  }
}
