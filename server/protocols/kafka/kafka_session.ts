/**
 * One connection of a Kafka client: reads requests, has them handled, and sends the responses in the same order.
 *
 * Requests are handled one after the other, as clients expect it. The exception is Produce: the next request begins
 * when the appends of the one before have begun, so that a connection's throughput doesn't depend on the time of a sync.
 * A request that isn't Produce waits until those before it are done, and sees what they did. Most Produce requests have
 * one batch, and go a shorter way (`single_produce.ts`).
 *
 * @module
 */

import { FrameReader, type FrameStatus } from "../../../client/wire/mod.ts";
import { hostOf } from "../../../world/mod.ts";
import type { Broker, OrderedAppends } from "../../broker/mod.ts";
import { isBug } from "../../common/mod.ts";
import type { DataWait } from "../../partitions/mod.ts";
import {
  type AcceptedClient,
  Admission,
  DisconnectError,
  LONG_REQUEST_BYTES_MIN,
  LongRequest,
  type OpenSession,
  RetainedBuffer,
  type Session,
} from "../mod.ts";
import type { Call, Handler, KafkaParts } from "./apis/api.ts";
import { PartitionNames } from "./apis/names.ts";
import { acksZeroError, batchBytesMax, isStored, recordOmitted, refusal } from "./apis/produce.ts";
import { SaslLogin } from "./apis/sasl_login.ts";
import { type NodeShareSessions, ShareSessions } from "./apis/share_sessions.ts";
import { type ApiSchema, atOnce, ERROR_CODES, lengthOf, type Steps } from "./codec/mod.ts";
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
  SERVED,
  UnsupportedRequestError,
} from "./frames.ts";
import { shortenProduce } from "./long_produce.ts";
import {
  estimateOf,
  isLookupFrame,
  isNeverDelayedFrame,
  isProduceFrame,
} from "./request_memory.ts";
import { type Respond, ResponseSender } from "./response_sender.ts";
import { SingleProduce, type SingleProduceParts, SingleProduceReader } from "./single_produce.ts";

/** Produce requests of one connection that are handled at the same time. */
const IN_FLIGHT_MAX = 256;
/** Their bytes. Above it, nothing more is read. */
const IN_FLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** While the client hasn't read so many bytes of responses, nothing more is read. */
const UNREAD_BYTES_MAX = 64 * 1024;
/** While a request waits, so many bytes of the next ones are read at most. */
const READ_AHEAD_BYTES_MAX = 64 * 1024;
/** How long a client may keep the connection after a refused login, milliseconds. */
const REFUSED_MS_MAX = 1000;
/** Size of the reads meanwhile, bytes. */
const REST_BYTES = 256;

/**
 * The longest request of a client that must log in first, bytes. ⛔ Otherwise strangers could fill the memory that all
 * clients share. A request for metadata of many topics may be refused by it.
 */
const LOGIN_FRAME_BYTES_MAX = 64 * 1024;

/** Length of the length of a request. */
const LENGTH_BYTES = 4;
/** A longer one isn't read to its end, also if it could be answered. Kafka's own limit is 100 MiB. */
const LONG_PRODUCE_BYTES_MAX = 1024 * 1024 * 1024;
/** For the node's log. The client itself often guesses that `security.protocol` is wrong. */
const OTHER_VERSION = " Is it set to another version of Kafka, as by broker.version.fallback? " +
  "Take that setting away, or update the client";

/** One per connection; `run` ends with the connection. */
export class KafkaSession implements Session {
  /** Kafka clients don't know our errors. A closed connection sends them to another node. */
  readonly disconnectsByItself = false;
  readonly #client: AcceptedClient;
  readonly #parts: KafkaParts;
  readonly #retained: RetainedBuffer;
  readonly #admission: Admission;
  readonly #reader: FrameReader;
  readonly #longRequest: LongRequest;
  readonly #responses: ResponseSender;
  readonly #login: SaslLogin;
  readonly #host: string;
  /** What is the same for all requests. */
  readonly #shared: Omit<Call, "broker" | "client" | "mustLogIn" | "onSent" | "version">;
  readonly #single = new SingleProduceReader();
  readonly #singleParts: SingleProduceParts;
  /** Produce requests that are being handled. */
  #inFlight = 0;
  #inFlightBytes = 0;
  /** Resolves when the next one of them is done. */
  #oneDone: PromiseWithResolvers<void> | null = null;
  /** Until it resolves, the last Produce request has appends that haven't begun. They need its bytes. */
  #heldBack: Promise<void> | null = null;
  #isSarama = false;
  #reads = 0;
  /** True between a read and the end of its last request. */
  #isServing = false;
  #isReadingLong = false;
  #isFinishing = false;
  /** It finishes when no Produce request is being handled. */
  #isDismissed = false;
  /** Whether the client needed no login at the time, or had one. */
  #wasServed = false;
  /** Why the node ends the connection. */
  #failure: unknown = null;
  #wait: DataWait | null = null;
  /** A read that began while a request waited. */
  #ahead: Promise<number | null> | null = null;
  /** The client sends nothing more. It may still read. */
  #hasLeft = false;
  #appends: { broker: Broker; ordered: OrderedAppends } | null = null;
  #shareSessions: ShareSessions | null = null;

  constructor(
    client: AcceptedClient,
    parts: KafkaParts,
    allSessions: NodeShareSessions = new Map(),
  ) {
    this.#client = client;
    this.#parts = parts;
    const retained = this.#retained = new RetainedBuffer(client.budgets.reads);
    const { long } = this.#admission = new Admission(client, { decompresses: false });
    this.#longRequest = new LongRequest(client.budgets, client);
    this.#reader = new FrameReader({
      maxFrameBytes: parts.maxFrameBytes,
      isBigEndian: true,
      mayRetain: (bytes) => retained.mayRetain(bytes),
    });
    this.#responses = new ResponseSender(client.connection, client.clock);
    const login = this.#login = new SaslLogin(client.access);
    this.#host = hostOf(client.connection);
    const { budgets, clock, listener } = client;
    this.#shared = {
      parts,
      login,
      listener,
      clock,
      budgets,
      long,
      delayMs: client.delayMs,
      served: SERVED,
      takesParts: () => client.connection.direct?.sendParts !== undefined,
      may: (...asked) => this.#client.access.may(...asked),
      appends: () => this.#orderedAppends(),
      shareSessions: () => this.#shareSessions ??= new ShareSessions(allSessions),
      holdBack: (until) => this.#heldBack = until,
      isFinishing: () => this.#isFinishing || this.#hasLeft,
      // ⛔ The name isn't kept: any client can send a long one on each of its connections.
      setLibrary: (name) => this.#isSarama = name === "sarama",
      held: () => ({
        bytes: this.#reader.bytes.length,
        onCounted: () => {
          this.#longRequest.arrived()?.();
          this.#admission.releaseState();
        },
      }),
      wait: (growth) => this.#waitFor(growth),
    };
    this.#singleParts = {
      ...parts,
      names: new PartitionNames(),
      delayMs: client.delayMs,
      encode: (header, response) => atOnce(this.#encode(header, response)),
      onDone: (request) => this.#onSingleDone(request),
      onBroken: this.#fail,
    };
  }

  get bufferedBytes(): number {
    return this.#reader.bytes.length + this.#inFlightBytes + this.#responses.bufferedBytes +
      (this.#shareSessions?.sizeBytes ?? 0);
  }

  get progress(): number {
    return this.#reads;
  }

  get isMidRequest(): boolean {
    return this.#isReadingLong || (!this.#isServing && this.#reader.isMidFrame);
  }

  async run(): Promise<void> {
    const { connection } = this.#client;
    try {
      await this.#serveReads();
      await this.#settle();
      if (this.#login.hasFailed) await this.#awaitClose();
    } catch (error) {
      this.#recordFailure(error);
    } finally {
      this.#wait?.cancel();
      this.#shareSessions?.close({ isGraceful: this.#isFinishing });
      connection.close();
      this.#responses.discard();
      this.#retained.release();
      this.#admission.end();
      this.#longRequest.arrived()?.();
    }
    if (this.#responses.failure !== null) this.#recordFailure(this.#responses.failure);
    if (this.#failure !== null) throw this.#failure;
  }

  /** Keeps the first failure. Bugs are logged at once: they may come second, or after `run` has ended. */
  #recordFailure(error: unknown): void {
    if (isBug(error)) this.#client.guard.fail(error);
    else this.#failure ??= error;
  }

  /** Ends the connection, since there is no answer to what went wrong. */
  readonly #fail = (error: unknown): void => {
    this.#recordFailure(error);
    this.#client.connection.close();
  };

  finish(): void {
    this.#isFinishing = true;
    this.#wait?.cancel();
    if (this.#isServing) return;
    const reads = this.#reads;
    const closed = this.#settle().catch(() => {}).then(() => {
      // ⛔ A busy client has sent more meanwhile. What was read is appended, so it must be answered: `run` does that.
      if (this.#reads === reads) this.#client.connection.close();
    });
    this.#client.guard.detach(closed);
  }

  /** What a producer has sent in vain, it sends again only after a pause of 0.1 s. */
  finishWhenIdle(): void {
    this.#isDismissed = true;
    if (this.#inFlight === 0 && !this.#isFinishing) this.finish();
  }

  /** Kafka's protocol has no message for this. A client that must log in again still gets the answers to what was done. */
  end(): void {
    if (this.#isLoggedOut && !this.#isFinishing) this.finish();
    else this.#client.connection.close();
  }

  /**
   * ⛔ Then errors aren't answered. Most clients take "not authorized" for final, and give their messages up. After a closed
   * connection they log in again, maybe with the new password, and send everything once more.
   */
  get #isLoggedOut(): boolean {
    return this.#wasServed && this.#client.access.mustLogIn;
  }

  /** Resolves when everything that was read is answered. */
  async #settle(): Promise<void> {
    await this.#allDone();
    await this.#responses.send();
  }

  /** Resolves when no Produce request is being handled. */
  async #allDone(): Promise<void> {
    while (this.#inFlight > 0) await this.#nextDone();
  }

  #nextDone(): Promise<void> {
    this.#oneDone ??= Promise.withResolvers<void>();
    return this.#oneDone.promise;
  }

  /**
   * Lets the client close the connection after a refused login. Some clients don't read the reason if they find the
   * connection closed.
   */
  async #awaitClose(): Promise<void> {
    const { clock, connection } = this.#client;
    const timer = clock.after(REFUSED_MS_MAX, () => connection.close());
    const rest = new Uint8Array(REST_BYTES);
    try {
      await this.#ahead;
      while (await connection.read(rest) !== null) { /* discard it */ }
    } finally {
      timer.cancel();
    }
  }

  /** Begins everything in a read before the next one, until the stream ends. It waits only where it must. */
  async #serveReads(): Promise<void> {
    const { turns } = this.#client.budgets;
    for (let status: FrameStatus = "more"; !this.#isFinishing;) {
      const room = this.#longRequest.begin(this.#reader.pendingBytes, this.#reader.bufferedBytes);
      if (room !== undefined) await room;
      const count = await (this.#ahead ?? this.#client.connection.read(this.#reader.space()));
      if (count === null) return;
      this.#ahead = null;
      this.#reads++;
      // ⛔ The client would stay here for minutes, and give its messages up: it only looks for another node after some
      // errors. And this one may not know any more who leads what.
      if (this.#client.access.broker().isNotServing || this.#isLoggedOut) return;
      this.#isServing = true;
      this.#limitFrames();
      this.#reader.filled(count);
      while ((status = this.#reader.next()) === "frame") {
        const busy = this.#serve();
        if (busy !== undefined) {
          await busy;
          this.#limitFrames();
          this.#longRequest.arrived()?.();
        }
        if (this.#reader.isMidFrame && turns.isTimeUp) await turns.next("request");
      }
      if (status === "impossible") await this.#serveLong();
      // ⛔ Before it rests: what a read brings that began while a request waited is handled by the next round.
      this.#isServing = false;
      if (turns.isTimeUp) await turns.rest();
    }
  }

  /** Answers a Produce request that is too long. Other requests never are, so they end the connection. */
  async #serveLong(): Promise<void> {
    this.#isServing = true;
    await this.#ahead;
    const { announcedBytes: lengthBytes, maxFrameBytes } = this.#reader;
    const tooLong = `its request has ${lengthBytes} bytes, and the limit is ${maxFrameBytes}`;
    const { access, connection } = this.#client;
    if (access.mustLogIn || lengthBytes > LONG_PRODUCE_BYTES_MAX) {
      throw new DisconnectError(tooLong);
    }
    await connection.endPass();
    connection.unread(this.#reader.takeRemainder().subarray(LENGTH_BYTES));
    await this.#longRequest.begin(maxFrameBytes, 0);
    let receivedBytes = 0;
    const read = async (into: Uint8Array) => {
      this.#reads++;
      await this.#longRequest.begin(maxFrameBytes, receivedBytes);
      const count = await connection.read(into);
      receivedBytes += count ?? 0;
      return count;
    };
    this.#isReadingLong = true;
    const shortened = await shortenProduce({
      lengthBytes,
      batchBytesMax: batchBytesMax(this.#parts),
      read,
    });
    this.#isReadingLong = false;
    if (shortened === null) throw new DisconnectError(tooLong);
    const request = await this.#inTurns(this.#decode(shortened.frame)) as Request & {
      api: "Produce";
    };
    recordOmitted(request.body, shortened.omittedBytes);
    this.#produce(request, shortened.frame.length);
    if (this.#mustWait) await this.#awaitCapacity();
    this.#isServing = false;
  }

  #limitFrames(): void {
    const { maxFrameBytes } = this.#parts;
    const { mustLogIn } = this.#client.access;
    this.#wasServed ||= !mustLogIn;
    this.#reader.maxFrameBytes = mustLogIn
      ? Math.min(LOGIN_FRAME_BYTES_MAX, maxFrameBytes)
      : maxFrameBytes;
  }

  /** Handles the reader's frame. Returns nothing if the next request can begin. */
  #serve(): Promise<void> | undefined {
    const { bytes, end, start } = this.#reader;
    const lengthBytes = end - start;
    if (this.#login.isBare) {
      return this.#login.nextBare(bytes.subarray(start, end)).then(this.#responses.reserve());
    }
    const { connection } = this.#client;
    if (connection.isPassing && !isNeverDelayedFrame(bytes.subarray(start, end))) {
      const delay = connection.endPass();
      if (delay !== undefined) return delay.then(() => this.#serve());
    }
    if (lengthBytes < LONG_REQUEST_BYTES_MIN && this.#single.read(bytes, start, end)) {
      this.#produceSingle(lengthBytes);
      return this.#mustWait ? this.#awaitCapacity() : undefined;
    }
    this.#longRequest.received();
    const frame = bytes.subarray(start, end);
    // Before the admission: a delayed request must not hold the memory for its response. A long one keeps the reservation
    // for its own bytes, which are in memory. The pool evicts it if others wait for that.
    const delay = isLookupFrame(frame) ? connection.awaitLookup(lengthBytes) : undefined;
    const request = delay?.then(() => this.#admitAndDecode(frame)) ?? this.#admitAndDecode(frame);
    if (!(request instanceof Promise)) return this.#serveDecoded(request, lengthBytes);
    return request.then((decoded) => this.#serveDecoded(decoded, lengthBytes));
  }

  /** A Produce request has state worth admitting only if it takes several steps to decode. */
  #admitAndDecode(frame: Uint8Array): Request | null | Promise<Request | null> {
    const steps = this.#decode(frame);
    const first = isProduceFrame(frame) ? steps.next() : null;
    if (first?.done) return first.value;
    const { access, budgets } = this.#client;
    // ⛔ A client that must log in gets no answers about partitions, and must not make others wait.
    const estimate = estimateOf(frame, budgets.partitionCount(null));
    const admitted = access.mustLogIn ? undefined : this.#admission.begin(estimate);
    return admitted?.then(() => this.#inTurns(steps)) ?? this.#inTurns(steps);
  }

  #serveDecoded(request: Request | null, lengthBytes: number): Promise<void> | undefined {
    if (request === null) {
      this.#admission.end();
      return void this.#longRequest.arrived()?.();
    }
    if (request.api !== "Produce") return this.#handleAfterAll(request);
    this.#produce(request, lengthBytes);
    return this.#mustWait ? this.#awaitCapacity() : undefined;
  }

  /** Lets others have their turn between the steps. Most messages need only one, and no promise. */
  #inTurns<T>(steps: Steps<T>): T | Promise<T> {
    const step = steps.next();
    if (step.done) return step.value;
    return this.#client.budgets.turns.next("request").then(() => this.#inTurns(steps));
  }

  async #handleAfterAll(request: Request): Promise<void> {
    if (this.#inFlight > 0) await this.#allDone();
    await this.#handle(request);
    if (this.#mustWait) await this.#awaitCapacity();
  }

  get #mustWait(): boolean {
    return this.#heldBack !== null || this.#isCrowded || this.#isUnread;
  }

  get #isCrowded(): boolean {
    return this.#inFlight >= IN_FLIGHT_MAX || this.#inFlightBytes > IN_FLIGHT_BYTES_MAX;
  }

  get #isUnread(): boolean {
    return this.#responses.bufferedBytes > UNREAD_BYTES_MAX;
  }

  async #awaitCapacity(): Promise<void> {
    if (this.#heldBack !== null) await this.#heldBack;
    this.#heldBack = null;
    while (this.#isCrowded) await this.#nextDone();
    if (this.#isUnread) await this.#responses.send();
  }

  /** `null`: the request is answered already. */
  *#decode(frame: Uint8Array): Steps<Request | null> {
    try {
      return yield* decodeInSteps(frame);
    } catch (error) {
      const isUnsupported = error instanceof UnsupportedRequestError;
      if (!isUnsupported || error.api !== "ApiVersions") {
        const hint = isUnsupported ? OTHER_VERSION : "";
        const client = clientIdIn(frame);
        throw new DisconnectError(`client id "${client}": ${(error as Error).message}${hint}`);
      }
      // The client learns what there is, and asks again in a version that both know.
      const { correlationId } = error.header;
      const header = { api: "ApiVersions", version: 0, correlationId } as const;
      const response = { errorCode: ERROR_CODES.UNSUPPORTED_VERSION, apiKeys: SERVED };
      this.#responses.reserve()(encodeResponse(header, response));
      return null;
    }
  }

  /** Begins the appends, which copies the batches. */
  #produce(request: Request, lengthBytes: number): void {
    this.#begin(lengthBytes);
    const onHandled = this.#longRequest.arrived();
    const handled = this.#handle(request)
      // Without an answer, a closed connection is how the client hears of an error.
      .catch(this.#fail)
      .then(() => {
        this.#done(lengthBytes);
        onHandled?.();
      });
    this.#client.guard.detach(handled);
  }

  #produceSingle(lengthBytes: number): void {
    this.#begin(lengthBytes);
    const { recordsEnd, recordsStart } = this.#single;
    const request = new SingleProduce(this.#single, lengthBytes, this.#singleParts);
    request.onHandled = this.#longRequest.arrived();
    if (request.isAnswered) this.#responses.add(request);
    const batch = this.#reader.bytes.subarray(recordsStart, recordsEnd);
    request.append(batch, this.#orderedAppends());
  }

  #onSingleDone(request: SingleProduce): void {
    // Whatever is wrong ends this connection, and not the others that wait for the same append.
    try {
      request.onHandled?.();
      this.#done(request.requestBytes);
      if (request.error !== null && this.#isLoggedOut) return this.finish();
      if (request.isAnswered) this.#responses.ready(request, true);
      else if (request.error !== null) {
        this.#fail(acksZeroError(refusal(request.index, request.error)));
      }
    } catch (error) {
      this.#fail(error);
    }
  }

  #begin(lengthBytes: number): void {
    this.#inFlight++;
    this.#inFlightBytes += lengthBytes;
  }

  #done(lengthBytes: number): void {
    this.#inFlight--;
    this.#inFlightBytes -= lengthBytes;
    this.#oneDone?.resolve();
    this.#oneDone = null;
    if (this.#isDismissed) this.finishWhenIdle();
  }

  async #handle(request: Request): Promise<void> {
    const { api, body, correlationId, version } = request;
    const { handle, isLookup, isNeverDelayed, isPrompt = false } = schemaOf(api);
    const isProduce = request.api === "Produce";
    const isAnswered = !isProduce || request.body.acks !== 0;
    const respond: Respond | null = isAnswered ? this.#responses.reserve(isPrompt) : null;
    // Produce requests run concurrently, so each takes its state along.
    const releases = isProduce ? [this.#admission.detachState()] : [];
    const release = () => releases.forEach((each) => each());
    try {
      const response = await handle(body, this.#callOf(request, releases));
      if (response === null || respond === null) return release();
      if (this.#isLoggedOut && !(isProduce && isStored(response as ResponseOf<"Produce">))) {
        release();
        return this.finish();
      }
      const encoded = this.#inTurns(this.#encode({ api, version, correlationId }, response));
      const parts = encoded instanceof Promise ? await encoded : encoded;
      if (api === "Fetch") releases.push(this.#admission.detachState());
      else if (!isProduce) releases.push(this.#admission.respond(lengthOf(parts)));
      if (isLookup) this.#client.connection.countLookup(lengthOf(parts));
      respond(parts, release);
      if (isNeverDelayed) this.#client.letPass();
      if (this.#login.hasFailed) this.#isFinishing = true;
    } catch (error) {
      release();
      if (this.#isLoggedOut && !isBug(error)) return this.finish();
      throw error;
    } finally {
      if (!isProduce) this.#admission.end();
    }
  }

  /** The response tells how long the user's quota delays the next request: clients wait by themselves (KIP-219). */
  *#encode(
    header: ResponseHeader<ApiName>,
    response: ResponseOf<ApiName>,
  ): Steps<readonly Uint8Array[]> {
    const parts = yield* encodeInSteps(header, response);
    if (schemaOf(header.api).isNeverDelayed) return parts;
    const throttleTimeMs = this.#client.delayMs(lengthOf(parts));
    if (throttleTimeMs === 0) return parts;
    return yield* encodeInSteps(header, { ...response, throttleTimeMs });
  }

  #callOf({ api, clientId, version }: Request, releases: (() => void)[]): Call {
    const { access } = this.#client;
    return {
      ...this.#shared,
      // Fetch admits each read by itself: it goes on with other partitions instead of waiting.
      broker: api === "Fetch" ? access.broker() : this.#admission.broker(access.broker()),
      mustLogIn: access.mustLogIn,
      version,
      client: { id: clientId ?? "", host: this.#host, isSarama: this.#isSarama },
      onSent: (release) => releases.push(release),
    };
  }

  /** All batches of a connection take the same way, unless the node starts or stops meanwhile. */
  #orderedAppends(): OrderedAppends {
    const broker = this.#client.access.broker();
    if (this.#appends?.broker !== broker) {
      this.#appends = { broker, ordered: broker.openAppends() };
    }
    return this.#appends.ordered;
  }

  async #waitFor(growth: DataWait): Promise<void> {
    this.#wait = growth;
    if (this.#isFinishing || this.#hasLeft) growth.cancel();
    else this.#readAhead();
    await growth.done;
    this.#wait = null;
  }

  /** Reads on while a request waits. Otherwise nobody would notice that the client closes the connection. */
  #readAhead(): void {
    const { bufferedBytes, pendingBytes } = this.#reader;
    const isMuch = bufferedBytes >= READ_AHEAD_BYTES_MAX || pendingBytes >= LONG_REQUEST_BYTES_MIN;
    if (this.#ahead !== null || isMuch) return;
    this.#ahead = this.#client.connection.read(this.#reader.space());
    this.#client.guard.detach(this.#ahead.then(this.#onReadAhead, () => this.#onReadAhead(null)));
  }

  readonly #onReadAhead = (count: number | null): void => {
    if (!this.#isServing) return; // `#serveReads` waits for it
    if (count === null) {
      this.#hasLeft = true;
      return this.#wait?.cancel();
    }
    this.#ahead = null;
    this.#reads++;
    this.#reader.filled(count);
    if (this.#wait !== null) this.#readAhead();
  };
}

function schemaOf(api: ApiName): ApiSchema & { readonly handle: Handler<ApiSchema> } {
  // Unchecked cast: the caller passes each handler only requests of its own API.
  return APIS[api] as unknown as ReturnType<typeof schemaOf>;
}

/** Returns the function that makes a session for each client. */
export function openKafka(
  parts: KafkaParts,
  shareSessions: NodeShareSessions = new Map(),
): OpenSession {
  return (client) => new KafkaSession(client, parts, shareSessions);
}
