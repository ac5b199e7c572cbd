/**
 * Serves one Kafka connection: reads requests, dispatches them to handlers, and sends the responses
 * in request order.
 *
 * Requests are handled sequentially, as clients expect. Produce requests are pipelined: the next
 * request starts as soon as the previous one has started its appends, so a connection's throughput
 * doesn't depend on sync latency. Any other request waits for all earlier ones and observes their
 * effects. Most Produce requests contain a single batch and use a fast path (`single_produce.ts`).
 *
 * A stopping node first redirects its clients to other nodes, and then ends their sessions:
 *
 * | state | meaning | next |
 * | ----- | ------- | ---- |
 * | `open` | Serves requests. | `interrupted`, `draining`, `finishing` |
 * | `interrupted` | The current request predates the redirect, so it doesn't wait for data. The next request other than Produce does. | `open`, `draining`, `finishing` |
 * | `draining` | Finishes as soon as no Produce request is in flight. No other request runs before then. | `finishing` |
 * | `finishing` | Reads no more, ends all waits, and closes after its last response. A failed or revoked login leads here too. | |
 *
 * @module
 */

import { FrameReader, type FrameStatus } from "../../../wire/mod.ts";
import { hostOf, runSync, type Steps } from "../../../world/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import { isBug } from "../../common/mod.ts";
import type { HeldRequest } from "../../features/groups/mod.ts";
import type { DataWait, OrderedAppends } from "../../controller/mod.ts";
import {
  type AcceptedClient,
  DisconnectError,
  LARGE_REQUEST_BYTES_MIN,
  LargeRequest,
  MemoryGate,
  type OpenSession,
  RetainedBuffer,
  type Session,
} from "../mod.ts";
import type { Call, Handler, KafkaDeps } from "./apis/api.ts";
import { PartitionNames } from "./apis/names.ts";
import {
  acksZeroError,
  batchBytesMax,
  errorResult,
  isAllAppended,
  recordOmitted,
} from "./apis/produce.ts";
import { SaslLogin } from "./apis/sasl_login.ts";
import { FetchSessionSlot } from "./apis/fetch_session.ts";
import { Redirects } from "./apis/redirects.ts";
import { type NodeShareSessions, ShareSessions } from "./apis/share_sessions.ts";
import { type ApiSchema, ERROR_CODES, lengthOf, type WireWriter } from "./codec/mod.ts";
import {
  type ApiName,
  APIS,
  clientIdIn,
  decodeInSteps,
  encodeInSteps,
  encodeResponse,
  type Request,
  type ResponseHeader,
  type ResponseOf,
  SUPPORTED_APIS,
  UnsupportedRequestError,
} from "./frames.ts";
import { shortenProduce } from "./oversized_produce.ts";
import { apiOf, estimateOf } from "./request_memory.ts";
import { ResponseBuffers } from "./response_buffers.ts";
import { type Respond, ResponseSender } from "./response_sender.ts";
import { SingleProduce, type SingleProduceDeps, SingleProduceReader } from "./single_produce.ts";
import { meterResponse, nameClient } from "./metering.ts";

/** Maximum number of in-flight Produce requests per connection. */
const IN_FLIGHT_MAX = 256;
/**
 * Maximum total size of in-flight Produce requests, in bytes. Above it, the session stops reading.
 */
const IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum size of unsent responses, in bytes. Above it, the session stops reading. */
const UNSENT_BYTES_MAX = 64 * 1024;
/** Maximum number of bytes to read ahead during a wait. */
const READ_AHEAD_BYTES_MAX = 64 * 1024;
/** Time after which a wait for admission is worth a smaller buffer and a read-ahead. */
const LONG_WAIT_MS = 50;
/** Time that a connection may stay open after failed authentication, in milliseconds. */
const FAILED_LOGIN_MS_MAX = 1000;
/** Size of the buffer that discards input during that time, in bytes. */
const DISCARD_BYTES = 256;

/**
 * Maximum request size before authentication, in bytes. Without a limit, unauthenticated clients
 * could exhaust the shared request memory. The limit applies even to a valid request, such as
 * Metadata for very many topics.
 */
const LOGIN_FRAME_BYTES_MAX = 64 * 1024;

/** Size of a request's length prefix, in bytes. */
const LENGTH_BYTES = 4;
/**
 * Maximum size of an oversized Produce request that still gets a response, in bytes. Kafka's limit
 * is 100 MiB.
 */
const OVERSIZED_PRODUCE_BYTES_MAX = 1024 * 1024 * 1024;
/** A hint for the node's log. The client's own error often wrongly blames `security.protocol`. */
const VERSION_HINT = " The client may be pinned to an old Kafka version, for example by " +
  "broker.version.fallback. Remove that setting, or upgrade the client";

/** See the table at the top of this file. */
type State = "open" | "interrupted" | "draining" | "finishing";

/**
 * Owns the state of one Kafka connection. The client listener calls `run`, which returns when the
 * connection closes.
 */
export class KafkaSession implements Session {
  /**
   * Kafka clients don't understand Walrus's `unavailable` error. They switch nodes when the
   * connection is closed.
   */
  readonly disconnectsByItself = false;
  readonly #redirects: Redirects;
  readonly #client: AcceptedClient;
  readonly #deps: KafkaDeps;
  readonly #retained: RetainedBuffer;
  readonly #memoryGate: MemoryGate;
  readonly #reader: FrameReader;
  readonly #largeRequest: LargeRequest;
  readonly #responses: ResponseSender;
  readonly #login: SaslLogin;
  readonly #host: string;
  /** The part of the handler context that is the same for all requests. */
  readonly #shared: Omit<Call, "broker" | "client" | "mustLogIn" | "onSent" | "version">;
  readonly #single = new SingleProduceReader();
  readonly #singleDeps: SingleProduceDeps;
  /** Number of Produce requests in flight. */
  #inFlight = 0;
  #inFlightBytes = 0;
  /** Resolves when any in-flight Produce request completes. */
  #nextCompletion: PromiseWithResolvers<void> | null = null;
  /**
   * Resolves when the last Produce request has started all its appends. The read buffer must not be
   * reused earlier.
   */
  #appendsStarted: Promise<void> | null = null;
  #reads = 0;
  /** True from a read until its last request is handled. */
  #isServing = false;
  #isReadingOversized = false;
  #state: State = "open";
  /** Whether the client was ever authenticated or allowed anonymous access. */
  #wasServed = false;
  /** The error that caused the node to close the connection. */
  #failure: unknown = null;
  #wait: DataWait | null = null;
  /** Whether the session has waited long for admission. */
  #isHeldBack = false;
  #probing: Promise<void> | null = null;
  /** A pending read that started during a long poll. */
  #pendingRead: Promise<number | null> | null = null;
  /** Whether the client has closed its sending side. It may still read responses. */
  #isInputClosed = false;
  #appends: { broker: Broker; ordered: OrderedAppends } | null = null;
  #fetchSession: FetchSessionSlot | null = null;
  #shareSessions: ShareSessions | null = null;

  constructor(
    client: AcceptedClient,
    deps: KafkaDeps,
    allSessions: NodeShareSessions = new Map(),
  ) {
    this.#client = client;
    this.#deps = deps;
    const retained = new RetainedBuffer(client.budgets.reads);
    this.#retained = retained;
    const memory = new MemoryGate(client, { decompresses: false });
    this.#memoryGate = memory;
    memory.body = new LargeRequest(client);
    this.#largeRequest = memory.body;
    this.#reader = new FrameReader({
      maxFrameBytes: deps.maxFrameBytes,
      isBigEndian: true,
      mayRetain: (bytes) => retained.mayRetain(bytes),
    });
    this.#redirects = new Redirects(client);
    this.#responses = new ResponseSender(client.connection, client.clock);
    const login = new SaslLogin(client.access);
    this.#login = login;
    this.#host = hostOf(client.connection);
    const { budgets, clock, listener } = client;
    const delayMs = (responseBytes: number) => client.connection.delayMs(responseBytes);
    this.#shared = {
      deps,
      login,
      listener,
      clock,
      budgets,
      memory,
      delayMs,
      supportedApis: SUPPORTED_APIS,
      supportsVectoredWrites: () => client.connection.direct?.sendParts !== undefined,
      may: (...args) => this.#client.access.may(...args),
      appends: () => this.#orderedAppends(),
      connection: { id: Symbol("connection"), negotiatedMs: -Infinity },
      names: new PartitionNames(),
      redirects: this.#redirects,
      fetchSession: () => this.#fetchSession ??= new FetchSessionSlot(client),
      shareSessions: () => this.#shareSessions ??= new ShareSessions(allSessions),
      blockNextRequest: (until) => this.#appendsStarted = until,
      isFinishing: () => this.#mustEndWaits,
      held: (payloads) => this.#held(payloads),
      wait: (dataWait) => this.#waitFor(dataWait),
    };
    this.#singleDeps = {
      ...deps,
      names: this.#shared.names,
      delayMs,
      encode: (header, response) => {
        meterResponse(client.connection.meter, header.api, response);
        return runSync(this.#encode(header, response));
      },
      onDone: (request) => this.#onSingleDone(request),
      onBroken: this.#fail,
    };
  }

  get bufferedBytes(): number {
    return this.#reader.bytes.length + this.#inFlightBytes + this.#responses.bufferedBytes +
      (this.#fetchSession?.sizeBytes ?? 0) + (this.#shareSessions?.sizeBytes ?? 0);
  }

  get progress(): number {
    return this.#reads;
  }

  get isMidRequest(): boolean {
    return this.#isReadingOversized || (!this.#isServing && this.#reader.isMidFrame);
  }

  async run(): Promise<void> {
    const { connection } = this.#client;
    try {
      await this.#serveReads();
      if (connection.flow.isWaiting && this.#state !== "finishing") await this.#probeSender();
      await this.#flushResponses();
      if (this.#login.hasFailed) await this.#awaitClose();
    } catch (error) {
      connection.flow.onHangUp();
      this.#recordFailure(error);
    } finally {
      this.#wait?.cancel();
      this.#fetchSession?.close();
      this.#shareSessions?.close({ isGraceful: this.#state === "finishing" });
      connection.close();
      this.#responses.discard();
      this.#retained.release();
      this.#memoryGate.end();
      this.#largeRequest.detachReservation()?.();
    }
    if (this.#responses.failure !== null) this.#recordFailure(this.#responses.failure);
    if (this.#failure !== null) throw this.#failure;
  }

  /**
   * Records the first failure. A bug is logged immediately, because it may follow another failure
   * or `run`.
   */
  #recordFailure(error: unknown): void {
    if (isBug(error)) this.#client.guard.fail(error);
    else this.#failure ??= error;
  }

  /** Closes the connection after an error that no response can report. */
  readonly #fail = (error: unknown): void => {
    this.#recordFailure(error);
    this.#client.connection.close();
  };

  finish(): void {
    this.#state = "finishing";
    this.#wait?.cancel();
    if (this.#isServing) return;
    const reads = this.#reads;
    const closed = this.#flushResponses().catch(() => {}).then(() => {
      // If more requests were read in the meantime, they are appended and need responses. `run`
      // then closes later.
      if (this.#reads === reads) this.#client.connection.close();
    });
    this.#client.guard.detach(closed);
  }

  onRedirecting(): void {
    this.#redirects.restartTurns();
    if (this.#state === "open") this.#state = "interrupted";
    this.#wait?.cancel();
  }

  /**
   * Shuts down once no request is in flight. A producer would resend a dropped request only after a
   * 0.1 s backoff.
   */
  finishWhenIdle(): void {
    if (this.#state === "finishing") return;
    if (this.#inFlight === 0) this.finish();
    else this.#state = "draining";
  }

  /**
   * Kafka's protocol cannot carry a reason. A logged-out client still gets the responses to
   * completed requests.
   */
  end(): void {
    if (this.#isLoggedOut && this.#state !== "finishing") this.finish();
    else this.#client.connection.close();
  }

  /**
   * Whether the client's authentication was revoked. If so, disconnect instead of returning errors.
   * Most clients treat authorization errors as fatal and drop their messages. After a disconnect,
   * they reauthenticate and resend them.
   */
  get #isLoggedOut(): boolean {
    return this.#wasServed && this.#client.access.mustLogIn;
  }

  /** Resolves when the responses to all received requests are sent. */
  async #flushResponses(): Promise<void> {
    await this.#awaitInFlight();
    await this.#responses.send();
  }

  /** Resolves when no Produce request is in flight. */
  async #awaitInFlight(): Promise<void> {
    while (this.#inFlight > 0) await this.#awaitCompletion();
  }

  #awaitCompletion(): Promise<void> {
    this.#nextCompletion ??= Promise.withResolvers<void>();
    return this.#nextCompletion.promise;
  }

  /**
   * Waits for the client to disconnect after failed authentication. Some clients don't read the
   * error response if the connection is already closed.
   */
  async #awaitClose(): Promise<void> {
    const { clock, connection } = this.#client;
    const timer = clock.after(FAILED_LOGIN_MS_MAX, () => connection.close());
    const rest = new Uint8Array(DISCARD_BYTES);
    try {
      await this.#pendingRead;
      while (await connection.read(rest) !== null) { /* discard input */ }
    } finally {
      timer.cancel();
    }
  }

  /**
   * The read loop. Starts all buffered requests before the next read, and awaits only when
   * necessary.
   */
  async #serveReads(): Promise<void> {
    const { scheduler } = this.#client.budgets;
    for (let status: FrameStatus = "more"; this.#state !== "finishing";) {
      const reserving = this.#largeRequest.begin(this.#reader);
      if (reserving !== undefined) await reserving;
      const count = await (this.#pendingRead ?? this.#client.connection.read(this.#reader.space()));
      if (count === null) return;
      this.#pendingRead = null;
      this.#reads++;
      // Disconnect if the client's login was revoked, or if the node isn't serving. Errors wouldn't
      // make clients leave a node that isn't serving: they would retry here for minutes, and then
      // drop their messages. This node's leader metadata may also be stale.
      if (this.#client.access.broker().isNotServing || this.#isLoggedOut) return;
      this.#isServing = true;
      this.#updateFrameLimit();
      this.#reader.filled(count);
      this.#client.connection.recordRead(
        count,
        this.#wasServed && this.#reader.bufferedBytes < this.#reader.pendingBytes,
      );
      while (true) {
        status = this.#reader.next();
        if (status !== "frame") break;
        const busy = this.#serve();
        if (busy !== undefined) {
          await busy;
          this.#updateFrameLimit();
          this.#largeRequest.detachReservation()?.();
          const backoff = this.#memoryGate.backoff();
          if (backoff !== undefined) await backoff;
        }
        if (this.#reader.isMidFrame && scheduler.isTimeUp) await scheduler.next("request");
      }
      if (status === "impossible") await this.#serveOversized();
      // Left to the garbage collector, a large buffer would outlive its reservation.
      const { bytes: { length }, isMidFrame } = this.#reader;
      const isLarge = length >= LARGE_REQUEST_BYTES_MIN;
      if (isLarge && !isMidFrame && !this.#retained.mayRetain(length)) this.#freeFrames();
      // Clear the flag before yielding, so that the next iteration handles the data of a pending
      // read-ahead.
      this.#isServing = false;
      if (scheduler.isTimeUp) await scheduler.rest();
    }
  }

  /**
   * Responds to an oversized Produce request. Any other oversized request closes the connection.
   */
  async #serveOversized(): Promise<void> {
    this.#isServing = true;
    await this.#pendingRead;
    const { announcedBytes: lengthBytes, maxFrameBytes } = this.#reader;
    const tooLarge = `request of ${lengthBytes} bytes exceeds the limit of ${maxFrameBytes}`;
    const { access, connection } = this.#client;
    if (access.mustLogIn || lengthBytes > OVERSIZED_PRODUCE_BYTES_MAX) {
      throw new DisconnectError(tooLarge);
    }
    await connection.endExemption();
    connection.unread(this.#reader.takeRemainder().subarray(LENGTH_BYTES));
    const partial = {
      pendingBytes: maxFrameBytes,
      bufferedBytes: 0,
      nextBufferBytes: maxFrameBytes,
    };
    await this.#largeRequest.begin(partial);
    const read = async (into: Uint8Array) => {
      this.#reads++;
      await this.#largeRequest.begin(partial);
      const count = await connection.read(into);
      partial.bufferedBytes += count ?? 0;
      return count;
    };
    this.#isReadingOversized = true;
    const shortened = await shortenProduce({
      lengthBytes,
      batchBytesMax: batchBytesMax(this.#deps),
      read,
    });
    this.#isReadingOversized = false;
    if (shortened === null) throw new DisconnectError(tooLarge);
    const request = await this.#runSteps(this.#decode(shortened.frame)) as Request & {
      api: "Produce";
    };
    recordOmitted(request.body, shortened.omittedBytes);
    this.#produce(request, shortened.frame.length);
    if (this.#mustWait) await this.#awaitCapacity();
    this.#isServing = false;
  }

  #updateFrameLimit(): void {
    const { maxFrameBytes } = this.#deps;
    const { mustLogIn } = this.#client.access;
    this.#wasServed ||= !mustLogIn;
    this.#reader.maxFrameBytes = mustLogIn
      ? Math.min(LOGIN_FRAME_BYTES_MAX, maxFrameBytes)
      : maxFrameBytes;
  }

  /** Handles the current frame. Returns `undefined` if the next request can start immediately. */
  #serve(): Promise<void> | undefined {
    const { bytes, end, start } = this.#reader;
    const lengthBytes = end - start;
    if (this.#login.isRawToken) {
      return this.#login.nextRawToken(bytes.subarray(start, end)).then(this.#responses.reserve());
    }
    const { connection } = this.#client;
    if (connection.isExempt && !apiOf(bytes, start)?.isQuotaExempt) {
      const delay = connection.endExemption();
      if (delay !== undefined) return delay.then(() => this.#serve());
    }
    if (lengthBytes < LARGE_REQUEST_BYTES_MIN && this.#single.read(bytes, start, end)) {
      if (!connection.meter.isKnown) {
        connection.meter.setName("kafka", clientIdIn(bytes.subarray(start, end)));
      }
      connection.meter.onRequest(this.#client.access);
      this.#produceSingle(lengthBytes);
      return this.#mustWait ? this.#awaitCapacity() : undefined;
    }
    this.#largeRequest.stopStallTimer();
    const frame = bytes.subarray(start, end);
    // Requests such as Metadata (*lookups*) have their own rate limit. Apply its delay before
    // reserving memory for the response, so that none is held during the wait. A large request does
    // hold the memory for its own bytes, and is disconnected if other clients need that.
    const delay = apiOf(frame)?.isLookup ? connection.awaitLookup(lengthBytes) : undefined;
    if (delay === undefined) return this.#serveFrame(frame);
    return delay.then(() => this.#serveFrame(frame));
  }

  #serveFrame(frame: Uint8Array): Promise<void> | undefined {
    const { length } = frame;
    const request = this.#admitAndDecode(frame);
    if (request instanceof Promise) {
      return request.then((decoded) => this.#serveDecoded(decoded, length));
    }
    return this.#serveDecoded(request, length);
  }

  /**
   * Reserves memory for a request and decodes it. A Produce request that decodes in one step needs
   * no reservation.
   */
  #admitAndDecode(frame: Uint8Array): Request | null | Promise<Request | null> {
    const steps = this.#decode(frame);
    // A Produce request consists mostly of records, which aren't decoded into objects.
    const first = apiOf(frame) === APIS.Produce ? steps.next() : null;
    if (first?.done) return first.value;
    const { access, budgets } = this.#client;
    // Skip the memory gate for unauthenticated clients. They receive no partition data and must not
    // delay other clients.
    const estimate = estimateOf(frame, budgets.partitionCount(null));
    const admitted = access.mustLogIn ? undefined : this.#memoryGate.begin(estimate);
    if (admitted === undefined) return this.#runSteps(steps);
    return admitted.then(() => this.#runSteps(steps));
  }

  #serveDecoded(request: Request | null, lengthBytes: number): Promise<void> | undefined {
    if (request === null) {
      this.#memoryGate.end();
      this.#largeRequest.detachReservation()?.();
      return;
    }
    if (request.api !== "Produce") return this.#handleAfterProduces(request);
    this.#produce(request, lengthBytes);
    return this.#mustWait ? this.#awaitCapacity() : undefined;
  }

  /**
   * Runs the steps, yielding to the event loop between them. Most messages need one step and no
   * promise.
   */
  #runSteps<T>(steps: Steps<T>): T | Promise<T> {
    const step = steps.next();
    if (step.done) return step.value;
    return this.#client.budgets.scheduler.next("request").then(() => this.#runSteps(steps));
  }

  async #handleAfterProduces(request: Request): Promise<void> {
    if (this.#state === "interrupted") this.#state = "open";
    this.#redirects.hasNegotiated ||= request.api === "ApiVersions";
    if (this.#inFlight > 0) await this.#awaitInFlight();
    await this.#handle(request);
    if (this.#mustWait) await this.#awaitCapacity();
  }

  get #mustWait(): boolean {
    return this.#appendsStarted !== null || this.#isInFlightFull || this.#isSendQueueFull ||
      this.#admitted !== null;
  }

  /** While flow control holds back an append, further requests wait at the client. */
  get #admitted(): Promise<void> | null {
    return this.#appends?.ordered.admitted() ?? null;
  }

  get #isInFlightFull(): boolean {
    return this.#inFlight >= IN_FLIGHT_MAX || this.#inFlightBytes > IN_FLIGHT_BYTES_MAX;
  }

  get #isSendQueueFull(): boolean {
    return this.#responses.bufferedBytes > UNSENT_BYTES_MAX;
  }

  async #awaitCapacity(): Promise<void> {
    if (this.#appendsStarted !== null) await this.#appendsStarted;
    this.#appendsStarted = null;
    if (this.#admitted !== null) await this.#awaitAdmission();
    while (this.#isInFlightFull) await this.#awaitCompletion();
    if (this.#isSendQueueFull) await this.#responses.send();
  }

  /** The appends have their own copies. Many slowed producers must not each keep a large buffer. */
  async #awaitAdmission(): Promise<void> {
    const timer = this.#client.guard.after(LONG_WAIT_MS, () => {
      if (!this.#client.connection.flow.isWaiting) return;
      if (!this.#retained.mayRetain(this.#reader.bytes.length)) this.#freeFrames();
      this.#isHeldBack = true;
      this.#readAhead();
    });
    await this.#admitted;
    this.#isHeldBack = false;
    timer.cancel();
  }

  /** The length of a Produce response begins with two zeros, up to thousands of partitions. */
  #probeSender(): Promise<void> {
    const { connection } = this.#client;
    return this.#probing ??= connection.probeSender(async () => {
      await this.#responses.send();
      if (this.#inFlight > 0 && !connection.isWriting) await connection.sendZeroAhead();
    });
  }

  /** Decodes a request. Returns `null` if it has already queued the response. */
  *#decode(frame: Uint8Array): Steps<Request | null> {
    try {
      return yield* decodeInSteps(frame);
    } catch (error) {
      const isUnsupported = error instanceof UnsupportedRequestError;
      if (!isUnsupported || error.api !== "ApiVersions") {
        // ⛔ The reason is logged. If the frame is a bare SASL token, its "header" contains the
        // password.
        if (isUnsupported && !error.isPlausible) {
          throw new DisconnectError(
            "the frame is not a Kafka request: if it is a SASL token, send it in a SaslAuthenticate request",
          );
        }
        const hint = isUnsupported && error.isTooOld ? VERSION_HINT : "";
        const client = clientIdIn(frame);
        throw new DisconnectError(`client id "${client}": ${(error as Error).message}${hint}`);
      }
      // Return the supported versions, so that the client can retry with one of them.
      const { correlationId } = error.header;
      const header = { api: "ApiVersions", version: 0, correlationId } as const;
      const response = { errorCode: ERROR_CODES.UNSUPPORTED_VERSION, apiKeys: SUPPORTED_APIS };
      this.#responses.reserve()(encodeResponse(header, response));
      return null;
    }
  }

  /** Starts the request's appends, which copy its batches. */
  #produce(request: Request, lengthBytes: number): void {
    this.#addInFlight(lengthBytes);
    const onHandled = this.#largeRequest.detachReservation();
    const handled = this.#handle(request)
      // With acks=0, closing the connection is the only way to report an error.
      .catch(this.#fail)
      .then(() => {
        this.#removeInFlight(lengthBytes);
        onHandled?.();
      });
    this.#client.guard.detach(handled);
  }

  #produceSingle(lengthBytes: number): void {
    this.#addInFlight(lengthBytes);
    const { recordsEnd, recordsStart } = this.#single;
    const request = new SingleProduce(this.#single, lengthBytes, this.#singleDeps);
    request.onHandled = this.#largeRequest.detachReservation();
    if (request.expectsResponse) this.#responses.add(request);
    else this.#client.connection.flow.sender = "fireAndForget";
    const batch = this.#reader.bytes.subarray(recordsStart, recordsEnd);
    request.append(batch, {
      appends: this.#orderedAppends(),
      redirects: this.#redirects,
      broker: this.#client.access.broker(),
    });
  }

  #onSingleDone(request: SingleProduce): void {
    // An exception must close only this connection, not the others that wait for the same append.
    try {
      request.onHandled?.();
      this.#removeInFlight(request.requestBytes);
      if (request.error !== null && this.#isLoggedOut) return this.finish();
      if (request.expectsResponse) this.#responses.ready(request, true);
      else if (request.error !== null) {
        this.#fail(acksZeroError(errorResult(request.index, request.error)));
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  #addInFlight(lengthBytes: number): void {
    this.#inFlight++;
    this.#inFlightBytes += lengthBytes;
  }

  #removeInFlight(lengthBytes: number): void {
    this.#inFlight--;
    this.#inFlightBytes -= lengthBytes;
    this.#nextCompletion?.resolve();
    this.#nextCompletion = null;
    if (this.#state === "draining" && this.#inFlight === 0) this.finish();
  }

  async #handle(request: Request): Promise<void> {
    const { api, body, correlationId, version } = request;
    const { handle, isLookup, isQuotaExempt, isPrompt = false } = schemaOf(api);
    const isProduce = request.api === "Produce";
    const expectsResponse = !isProduce || request.body.acks !== 0;
    const respond: Respond | null = expectsResponse ? this.#responses.reserve(isPrompt) : null;
    if (!expectsResponse) this.#client.connection.flow.sender = "fireAndForget";
    const buffers = new ResponseBuffers();
    // Produce requests run concurrently, so each one owns its state reservation.
    if (isProduce) buffers.reservation = this.#memoryGate.detachState();
    const { access, connection: { meter } } = this.#client;
    nameClient(meter, request);
    meter.onRequest(access);
    try {
      const response = await handle(body, this.#callOf(request, buffers));
      if (response !== null) meterResponse(meter, api, response);
      if (response === null || respond === null) return buffers.release();
      if (this.#isLoggedOut && !(isProduce && isAllAppended(response as ResponseOf<"Produce">))) {
        buffers.release();
        return this.finish();
      }
      const writer = buffers.newWriter(this.#client.budgets.memory.buffers);
      const encoded = this.#runSteps(
        this.#encode({ api, version, correlationId }, response, writer),
      );
      const slices = encoded instanceof Promise ? await encoded : encoded;
      if (!isProduce) {
        const isFetch = api === "Fetch";
        buffers.reservation = this.#memoryGate.respond(lengthOf(slices), { isFetch });
        // The encoder has copied small records. Without this, a stalled client would hold them
        // twice.
        if (isFetch) buffers.keepOnly(new Set(slices.map(({ buffer }) => buffer)));
      }
      if (isLookup) this.#client.connection.countLookup(lengthOf(slices));
      respond(slices, buffers);
      if (isQuotaExempt) this.#client.connection.beginExemption();
      if (this.#login.hasFailed) this.#state = "finishing";
    } catch (error) {
      buffers.release();
      if (this.#isLoggedOut && !isBug(error)) return this.finish();
      throw error;
    } finally {
      if (!isProduce) this.#memoryGate.end();
    }
  }

  /** Encodes a response with the user's throttle time, for which clients back off (KIP-219). */
  *#encode(
    header: ResponseHeader<ApiName>,
    response: ResponseOf<ApiName>,
    writer?: WireWriter,
  ): Steps<readonly Uint8Array[]> {
    const slices = yield* encodeInSteps(header, response, writer);
    if (schemaOf(header.api).isQuotaExempt) return slices;
    const throttleTimeMs = this.#client.connection.delayMs(lengthOf(slices));
    if (throttleTimeMs === 0) return slices;
    return yield* encodeInSteps(header, { ...response, throttleTimeMs });
  }

  #callOf({ api, clientId, version }: Request, buffers: ResponseBuffers): Call {
    const { access } = this.#client;
    return {
      ...this.#shared,
      // Fetch reserves memory per read, so that it can continue with other partitions instead of
      // waiting.
      broker: api === "Fetch" ? access.broker() : this.#memoryGate.broker(access.broker()),
      mustLogIn: access.mustLogIn,
      version,
      client: { id: clientId ?? "", host: this.#host },
      onSent: buffers.add,
    };
  }

  #freeFrames(): void {
    if (this.#pendingRead !== null) return;
    this.#reader.freeFrames();
    this.#retained.release();
  }

  #held(payloads: readonly Uint8Array[]): HeldRequest {
    const { end, start } = this.#reader;
    const onCharged = () => {
      this.#memoryGate.onCharged();
      this.#freeFrames();
    };
    // A decoded string may take two bytes per character.
    return { bytes: 2 * (end - start - lengthOf(payloads)), onCharged };
  }

  /** Returns the connection's append path. It changes only when the node starts or stops. */
  #orderedAppends(): OrderedAppends {
    const broker = this.#client.access.broker();
    if (this.#appends?.broker !== broker) {
      this.#appends = {
        broker,
        ordered: this.#client.connection.meter.counting(
          broker.openAppends({ flow: this.#client.connection.flow }),
        ),
      };
    }
    return this.#appends.ordered;
  }

  get #mustEndWaits(): boolean {
    return this.#state !== "open" || this.#isInputClosed;
  }

  async #waitFor(dataWait: DataWait): Promise<void> {
    this.#wait = dataWait;
    if (this.#mustEndWaits) dataWait.cancel();
    else this.#readAhead();
    await dataWait.done;
    this.#wait = null;
  }

  /** Keeps reading during a wait, to detect when the client disconnects. */
  #readAhead(): void {
    const { bufferedBytes, pendingBytes } = this.#reader;
    const isAtLimit = bufferedBytes >= READ_AHEAD_BYTES_MAX ||
      pendingBytes >= LARGE_REQUEST_BYTES_MIN;
    if (this.#pendingRead !== null || isAtLimit) return;
    this.#pendingRead = this.#client.connection.read(this.#reader.space());
    this.#client.guard.detach(
      this.#pendingRead.then(this.#onReadAhead, () => this.#onReadAhead(null)),
    );
  }

  readonly #onReadAhead = (count: number | null): void => {
    if (!this.#isServing) return; // `#serveReads` awaits this read
    if (count === null) {
      this.#isInputClosed = true;
      if (this.#client.connection.flow.isWaiting) this.#client.guard.detach(this.#probeSender());
      return this.#wait?.cancel();
    }
    this.#pendingRead = null;
    this.#reads++;
    this.#reader.filled(count);
    if (this.#wait !== null || this.#isHeldBack) this.#readAhead();
  };
}

function schemaOf(api: ApiName): ApiSchema & { readonly handle: Handler<ApiSchema> } {
  // Unchecked cast: the caller passes each handler only requests of its own API.
  return APIS[api] as unknown as ReturnType<typeof schemaOf>;
}

/** Returns a factory for Kafka sessions. */
export function openKafka(
  deps: KafkaDeps,
  shareSessions: NodeShareSessions = new Map(),
): OpenSession {
  return (client) => new KafkaSession(client, deps, shareSessions);
}
