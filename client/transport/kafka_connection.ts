/**
 * The client side of a connection with Kafka's protocol. Requests are pipelined: the node handles
 * them in their order, and responds in the same order.
 *
 * @module
 */

import { putInt32 } from "../../world/big_endian.ts";
import { joinBytes } from "../../world/bytes.ts";
import type { Clock } from "../../world/clock.ts";
import type { Connection } from "../../world/network.ts";
import { lengthOf, WireReader, WireWriter, writeRequestHeader } from "../../wire/kafka_types.ts";
import { FrameReader } from "../../wire/mod.ts";
import { CONNECTION_IDLE_MS } from "./dispatcher.ts";
import { WRITE_BYTES } from "./http_connection.ts";
import { ProgressTimeout } from "./progress_timeout.ts";

/** An error response repeats its message for each record of the batch that has caused it. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
/** Requests up to this size in total share a write. For larger ones, the copy would cost more. */
const JOINED_BYTES_MAX = 64 * 1024;
/** Four line feeds, so that an HTTP server rejects the first request at once, and logs no login. */
const CORRELATION_ID = 0x0a0a0a0a;

/** An API and its version, from Kafka's protocol guide. */
export interface KafkaApi {
  readonly key: number;
  readonly version: number;
}

/** Options of a {@link KafkaConnection}. */
export interface KafkaConnectionOptions {
  readonly clock: Clock;
  readonly clientId: string;
  /** Maximum time without progress of the oldest request, in milliseconds. */
  timeoutMs: number;
}

interface PendingRequest {
  /** The number of bytes that the connection has written when this request is complete. */
  readonly endByte: number;
  readonly resolve: (response: WireReader | null) => void;
}

/** Owns one connection and its requests in flight. It closes when it is idle. */
export class KafkaConnection {
  readonly options: KafkaConnectionOptions;
  /** Whether the peer has responded with HTTP, as a proxy does. The connection then closes. */
  isHttp = false;
  readonly #connection: Connection;
  readonly #timeout: ProgressTimeout;
  /** Oldest first. */
  readonly #pending: PendingRequest[] = [];
  readonly #unwritten: Uint8Array[] = [];
  #queuedBytes = 0;
  #writtenBytes = 0;
  #state: "open" | "draining" | "closed" = "open";

  constructor(connection: Connection, options: KafkaConnectionOptions) {
    this.#connection = connection;
    this.options = options;
    this.#timeout = new ProgressTimeout(options.clock, () => this.close());
    this.#readAll().catch(() => {}).then(() => this.close());
  }

  /**
   * Whether it takes requests. An idle connection doesn't if it was last used before `sinceMs`, or
   * if a load balancer may have dropped it.
   */
  isUsable(sinceMs: number): boolean {
    if (this.#state !== "open") return false;
    const idleBeforeMs = this.options.clock.nowMs() - CONNECTION_IDLE_MS;
    return this.#pending.length > 0 || this.#timeout.progressMs > Math.max(sinceMs, idleBeforeMs);
  }

  /**
   * Resolves to the body of the response, or to `null` if the connection ends before it. Large
   * bytes of the request must stay unchanged until then.
   */
  request(api: KafkaApi, writeBody?: (writer: WireWriter) => void): Promise<WireReader | null> {
    if (this.#state === "closed") return Promise.resolve(null);
    const { clientId, timeoutMs } = this.options;
    const writer = new WireWriter();
    writer.int32(0);
    writeRequestHeader(writer, { ...api, clientId, correlationId: CORRELATION_ID });
    writeBody?.(writer);
    const parts = writer.parts();
    putInt32(parts[0]!, 0, writer.lengthBytes - 4);
    this.#unwritten.push(...parts);
    if (this.#queuedBytes === this.#writtenBytes) this.#writeAll().catch(() => this.close());
    this.#queuedBytes += writer.lengthBytes;
    if (this.#pending.length === 0) this.#timeout.start(timeoutMs);
    return new Promise((resolve) => this.#pending.push({ endByte: this.#queuedBytes, resolve }));
  }

  /** Extends the timeout, because the node reads no request for this many milliseconds. */
  onThrottled(throttleMs: number): void {
    this.#timeout.progressMs = this.options.clock.nowMs() + throttleMs;
  }

  /** Takes no more requests, and closes after the last response. */
  drain(): void {
    if (this.#pending.length === 0) this.close();
    else this.#state = "draining";
  }

  close(): void {
    this.#state = "closed";
    this.#timeout.stop();
    this.#connection.close();
    for (const { resolve } of this.#pending.splice(0)) resolve(null);
  }

  async #writeAll(): Promise<void> {
    await undefined; // The requests of one event loop turn share a write.
    while (this.#unwritten.length > 0) {
      const parts = this.#unwritten.splice(0);
      for (const bytes of lengthOf(parts) > JOINED_BYTES_MAX ? parts : [joinBytes(parts)]) {
        for (let at = 0; at < bytes.length && this.#state !== "closed"; at += WRITE_BYTES) {
          const chunk = bytes.subarray(at, at + WRITE_BYTES);
          await this.#connection.write(chunk);
          // Later requests don't count, because the kernel also takes them for a hung node.
          if (this.#writtenBytes < (this.#pending[0]?.endByte ?? 0)) this.#recordProgress();
          this.#writtenBytes += chunk.length;
        }
      }
    }
  }

  /** It also reads while no request is in flight, to notice when the node closes the connection. */
  async #readAll(): Promise<void> {
    const frames = new FrameReader({ isBigEndian: true, maxFrameBytes: RESPONSE_BYTES_MAX });
    for (let status = frames.next(); status !== "impossible"; status = frames.next()) {
      if (status === "more") {
        const count = await this.#connection.read(frames.space());
        if (count === null) return;
        frames.filled(count);
        continue;
      }
      const response = new WireReader(frames.bytes.slice(frames.start, frames.end));
      if (response.int32() !== CORRELATION_ID) return;
      this.#pending.shift()!.resolve(response);
      this.#recordProgress();
      if (this.#pending.length > 0) continue;
      if (this.#state !== "open") return;
      this.#timeout.start(CONNECTION_IDLE_MS);
    }
    this.isHttp = String.fromCharCode(...frames.bytes.subarray(0, 4)) === "HTTP";
  }

  #recordProgress(): void {
    this.#timeout.progressMs = Math.max(this.#timeout.progressMs, this.options.clock.nowMs());
  }
}
