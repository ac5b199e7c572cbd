/**
 * One connection to a broker of a mirror's source. `frames.ts` shows the bytes.
 *
 * @module
 */

import {
  type Clock,
  concatBytes,
  type Connection,
  errorMessage,
  getInt32,
  isTlsAlert,
  MalformedError,
  putInt32,
  untilAborted,
} from "../../../../world/mod.ts";
import { RejectedError } from "../../../common/mod.ts";
import { type ApiSchema, ELEMENTS_MAX } from "../codec/mod.ts";
import { decodeResponseInSteps, encodeRequestInSteps } from "./messages.ts";
import {
  BrokerError,
  DisconnectedError,
  excerpt,
  InvalidResponseError,
  type PipelinedRequests,
  SOURCE_APIS,
  type SourceApi,
  type SourceRequest,
  type SourceResponse,
} from "./source_apis.ts";

const CLIENT_ID = "walrus-mirror";
const LENGTH_BYTES = 4;
const MIB = 1024 * 1024;
/** Maximum time without progress, in milliseconds. */
const STALL_MS_MAX = 15_000;
/** Minimum average rate of a transfer. It bounds the total time of a response that trickles in. */
const BYTES_PER_MS_MIN = 16;
/**
 * Maximum time that a broker's quota adds to the timeout of the next request (KIP-219), in
 * milliseconds.
 */
const THROTTLE_MS_MAX = 120_000;
/**
 * Idle time after which a connection is replaced, in milliseconds. A firewall may have dropped it
 * silently.
 */
const IDLE_MS_MAX = 120_000;
/** Maximum size of a response to a request without `allocate`, in bytes. */
const SMALL_BYTES_MAX = 256 * 1024;
const DEFAULT_LIMITS = { bytesMax: 8 * MIB, elementsMax: ELEMENTS_MAX } as const;
/**
 * Limits of the responses that a client can't split. A partition with three replicas has seven
 * elements.
 */
const LIMITS: { readonly [N in SourceApi]?: { bytesMax: number; elementsMax: number } } = {
  Metadata: { bytesMax: 16 * MIB, elementsMax: 600_000 },
  DescribeAcls: { bytesMax: 16 * MIB, elementsMax: 300_000 },
  Fetch: { bytesMax: 128 * MIB, elementsMax: 300_000 },
};

type RequestHeader = Parameters<typeof decodeResponseInSteps>[0];

/**
 * Serves one call at a time, and bounds its responses. The owner must close it after any failure.
 */
export class BrokerConnection {
  /** Time from which the SASL session is too old for a new request. */
  expiryMs = Infinity;
  readonly #clock: Clock;
  readonly #closed = new AbortController();
  #socket: Connection | null = null;
  #offered: SourceResponse<"ApiVersions">["apiKeys"] = [
    { apiKey: SOURCE_APIS.ApiVersions.key, minVersion: 0, maxVersion: 0 },
  ];
  #correlationId = 0;
  #usedMs = 0;
  #throttleMs = 0;

  /** @param name Identifies the broker in error messages. */
  constructor(readonly name: string, clock: Clock) {
    this.#clock = clock;
  }

  get isReusable(): boolean {
    return !this.#closed.signal.aborted &&
      this.#clock.nowMs() < Math.min(this.expiryMs, this.#usedMs + IDLE_MS_MAX);
  }

  /** Takes ownership of the socket, and requests the broker's versions. */
  async open(connecting: Promise<Connection>): Promise<void> {
    await this.bounded(connecting.then((socket) => {
      this.#socket = socket;
      if (this.#closed.signal.aborted) socket.close();
    }));
    const { apiKeys } = await this.ask({ api: "ApiVersions", body: {} });
    this.#offered = Object.values(SOURCE_APIS).flatMap(({ key }) =>
      apiKeys.find(({ apiKey }) => apiKey === key) ?? []
    );
  }

  /** @throws {BrokerError | RejectedError} or the error of `allocate`. */
  async ask<N extends SourceApi>(request: SourceRequest<N>): Promise<SourceResponse<N>> {
    return (await this.askEach({ ...request, bodies: () => [request.body] }))[0]!;
  }

  /** Like {@link ask}, with one round trip for all requests. A broker responds in their order. */
  async askEach<N extends SourceApi>(request: PipelinedRequests<N>): Promise<SourceResponse<N>[]> {
    const schema: ApiSchema = SOURCE_APIS[request.api];
    const version = this.#versionOf(request);
    const { elementsMax } = LIMITS[request.api] ?? DEFAULT_LIMITS;
    const headers: RequestHeader[] = [];
    const frames: Uint8Array[] = [];
    for (const body of request.bodies(version)) {
      this.#correlationId = (this.#correlationId + 1) % 2 ** 31;
      const header = {
        schema,
        version,
        correlationId: this.#correlationId,
        clientId: CLIENT_ID,
        elementsMax,
      };
      headers.push(header);
      frames.push(frameOf(await this.#clock.scheduler.run(encodeRequestInSteps(header, body))));
    }
    await this.#write(concatBytes(frames));
    const responses: SourceResponse<N>[] = [];
    for (const header of headers) responses.push(await this.#receive(request, header));
    return responses;
  }

  async #receive<N extends SourceApi>(
    { allocate, api, waitMs = 0 }: PipelinedRequests<N>,
    header: RequestHeader,
  ): Promise<SourceResponse<N>> {
    const { scheduler } = this.#clock;
    const { bytesMax } = LIMITS[api] ?? DEFAULT_LIMITS;
    const length = await this.#readLength(waitMs + this.#throttleMs);
    const lengthMax = allocate === undefined ? SMALL_BYTES_MAX : bytesMax;
    if (length < LENGTH_BYTES || length > lengthMax) {
      throw this.#invalid(api, `Its length is ${length} bytes, and the limit is ${lengthMax}.`);
    }
    const frame = (await allocate?.(length) ?? new Uint8Array(length)).subarray(0, length);
    await this.#read(frame, { waitMs: 0, Failure: BrokerError });
    const response = await scheduler.run(decodeResponseInSteps(header, frame)).catch((error) => {
      throw error instanceof MalformedError ? this.#invalid(api, error.message) : error;
    });
    const { throttleTimeMs = 0 } = response as { throttleTimeMs?: number };
    this.#throttleMs = Math.max(0, Math.min(throttleTimeMs, THROTTLE_MS_MAX));
    this.#usedMs = this.#clock.nowMs();
    return { ...response, version: header.version } as SourceResponse<N>;
  }

  /** Waits for `work`, unless it times out or the connection is closed. */
  async bounded<T>(work: Promise<T>, timeoutMs = STALL_MS_MAX): Promise<T> {
    await this.#timed(untilAborted([this.#closed.signal], work), timeoutMs);
    return await work;
  }

  /** Fails the pending request with `reason`. */
  close(reason: Error = new BrokerError(`the connection to ${this.name} is closed`)): void {
    this.#closed.abort(reason);
    this.#socket?.close();
  }

  #versionOf({ api, versionMax = Infinity }: { api: SourceApi; versionMax?: number }): number {
    const { key, versions: [first, last] } = SOURCE_APIS[api];
    const offered = this.#offered.find(({ apiKey }) => apiKey === key);
    const version = Math.min(last, versionMax, offered?.maxVersion ?? -1);
    if (version >= Math.max(first, offered?.minVersion ?? 0)) return version;
    throw new RejectedError(
      `${this.name} does not support ${api} version ${first} to ${last}; use a broker of Kafka 2.1 or later`,
    );
  }

  async #write(frame: Uint8Array): Promise<void> {
    this.#closed.signal.throwIfAborted();
    const written = this.#socket!.write(frame).catch((error) => {
      throw new DisconnectedError(this.#describeLoss(error));
    });
    await this.bounded(written, STALL_MS_MAX + this.#throttleMs + frame.length / BYTES_PER_MS_MIN);
  }

  async #readLength(waitMs: number): Promise<number> {
    const prefix = new Uint8Array(LENGTH_BYTES);
    await this.#read(prefix, { waitMs, Failure: DisconnectedError });
    // The fifth byte of an alert is always 2.
    if (!isTlsAlert(Uint8Array.of(...prefix, 2))) return getInt32(prefix, 0);
    throw new RejectedError(`${this.name} requires TLS; set security.protocol to SSL or SASL_SSL`);
  }

  /** Fills `into`. No read is pending when it throws, so the caller may reuse the buffer. */
  async #read(
    into: Uint8Array,
    { Failure, waitMs }: { waitMs: number; Failure: typeof BrokerError },
  ): Promise<void> {
    const stallMs = STALL_MS_MAX + waitMs;
    const deadlineMs = this.#clock.nowMs() + stallMs + into.length / BYTES_PER_MS_MIN;
    for (let filled = 0; filled < into.length;) {
      const leftMs = deadlineMs - this.#clock.nowMs();
      if (leftMs <= 0) this.#onTimeout();
      this.#closed.signal.throwIfAborted();
      const reading = this.#socket!.read(into.subarray(filled)).catch(errorMessage);
      const count = await this.#timed(reading, Math.min(stallMs, leftMs));
      if (typeof count !== "number") throw new Failure(this.#describeLoss(count));
      filled += count;
    }
  }

  /** @param work Must resolve when the connection is closed, and never reject. */
  async #timed<T>(work: Promise<T>, timeoutMs: number): Promise<T> {
    const timer = this.#clock.after(timeoutMs, () => this.#onTimeout());
    const result = await work;
    timer.cancel();
    this.#closed.signal.throwIfAborted();
    return result;
  }

  #onTimeout(): void {
    this.close(new BrokerError(`a request to ${this.name} timed out`));
  }

  #describeLoss(cause: unknown): string {
    const detail = cause === null ? "" : ` (${excerpt(errorMessage(cause))})`;
    return `${this.name} closed the connection${detail}`;
  }

  #invalid(api: SourceApi, problem: string): Error {
    return new InvalidResponseError(
      api === "ApiVersions"
        ? `${this.name} does not use the Kafka protocol; check the port`
        : `${this.name} sent an invalid ${api} response. ${problem}`,
    );
  }
}

function frameOf(parts: readonly Uint8Array[]): Uint8Array {
  const frame = concatBytes([new Uint8Array(LENGTH_BYTES), ...parts]);
  putInt32(frame, 0, frame.length - LENGTH_BYTES);
  return frame;
}
