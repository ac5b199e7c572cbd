/**
 * Protocol detection for a new connection. The first bytes, which may arrive one at a time,
 * identify the protocol. They are then pushed back, and a session for that protocol takes over.
 *
 * @module
 */

import { admitConnection, NetworkError } from "../../world/mod.ts";
import { CLOSING_SUFFIX, ResponseWriter } from "../../wire/mod.ts";
import { limitResponse } from "./limit_response.ts";
import { mayAwaitResponse, type Protocol, protocolOf } from "./protocol.ts";
import {
  type AcceptedClient,
  DisconnectError,
  type EndOptions,
  type OpenSession,
  type Session,
} from "./session.ts";
import { UnauthenticatedError, UnavailableError, wireMessage } from "../common/mod.ts";

/**
 * Size of the first read, in bytes. Most first requests fit, and an idle new connection needs no
 * other buffer.
 */
const FIRST_READ_BYTES = 256;
/**
 * Size of the first read while the node is not serving. It is enough to detect the protocol, but
 * leaves bytes unread. Closing a socket with unread bytes resets the connection, which makes Kafka
 * clients try another node. After a clean close, franz-go and KafkaJS assume a configuration error
 * and drop their messages.
 */
const NOT_SERVING_READ_BYTES = 6;
/**
 * Maximum wait for a connection's fifth byte, in milliseconds, if the first four could be the
 * length of either a Kafka request or an oversized text frame. The fifth byte tells them apart, but
 * a text client may send only the length and then wait for the error.
 */
export const DETECTION_TIMEOUT_MS = 2000;
/**
 * Maximum time for which a rejected connection stays open, in milliseconds. A TLS handshake has its
 * own timeout.
 */
export const REJECTION_MS_MAX = 2000;
/** Number of bytes of an HTTP request that tell whether it asks for `/live`. */
const REQUEST_START_BYTES = "HEAD /live ".length;
/** Size of the reads that discard the rest of a rejected request, in bytes. */
const DISCARD_BYTES = 16 * 1024;

/**
 * The log message for a TLS client on a plaintext port. The client cannot parse a response, so none
 * is sent.
 */
const UNEXPECTED_TLS = "TLS handshake on a plaintext port: start the node with --tls-cert and " +
  "--tls-key, or disable TLS in the client";

/**
 * The session factory of each protocol. `null` closes such connections, and is only valid for
 * `tls`.
 */
export type ProtocolSessions = Readonly<Record<Protocol, OpenSession | null>>;

/**
 * Detects a connection's protocol and then delegates to that protocol's session. The client
 * listener creates it.
 */
export class DetectedSession implements Session {
  readonly #client: AcceptedClient;
  readonly #sessions: ProtocolSessions;
  readonly #maxFrameBytes: number;
  readonly #onBroken: (error: unknown) => void;
  readonly #first: Uint8Array = new Uint8Array(FIRST_READ_BYTES);
  #firstBytes = 0;
  #isEnded = false;
  #protocol: Protocol | null = null;
  /** `null` until the protocol is detected. */
  #session: Session | null = null;

  constructor(
    client: AcceptedClient,
    { sessions, maxFrameBytes, onBroken = () => {} }: {
      sessions: ProtocolSessions;
      maxFrameBytes: number;
      /** Called with the error that `Session.run` throws. */
      onBroken?: (error: unknown) => void;
    },
  ) {
    this.#client = client;
    this.#sessions = sessions;
    this.#maxFrameBytes = maxFrameBytes;
    this.#onBroken = onBroken;
  }

  /** The detected protocol, or `null` before detection. */
  get protocol(): Protocol | null {
    return this.#protocol;
  }

  get bufferedBytes(): number {
    return this.#session?.bufferedBytes ?? FIRST_READ_BYTES;
  }

  get progress(): number {
    return this.#firstBytes + (this.#session?.progress ?? 0);
  }

  get isMidRequest(): boolean {
    // Between the detection and the start of the session, the client waits for the node.
    return this.#session?.isMidRequest ?? (this.#protocol === null && this.#firstBytes > 0);
  }

  get disconnectsByItself(): boolean {
    return this.#session?.disconnectsByItself ?? false;
  }

  async run(): Promise<void> {
    try {
      const protocol = await this.#detect().finally(() => {
        if (this.#firstBytes === 0) this.#client.access.reportFailedHandshake();
      });
      this.#protocol = protocol;
      if (protocol === null) return;
      // The other protocols have health probes, so their sessions wait for each request.
      const { startGate } = this.#client.budgets;
      if (protocol === "kafka" && startGate.isClosed) await startGate.wait();
      if (protocol !== "http" && this.#client.access.checkCertificate()) {
        if (startGate.isClosed) await startGate.wait();
        this.#client.access.logInWithCertificate();
      }
      // Yield to the scheduler, because a thousand clients may connect first and then authenticate
      // simultaneously.
      await admitConnection(this.#client.budgets.scheduler);
      if (this.#isEnded) return;
      this.#client.connection.unread(this.#first.subarray(0, this.#firstBytes));
      const open = this.#sessions[protocol];
      if (open === null) throw new DisconnectError(UNEXPECTED_TLS);
      this.#session = open(this.#client);
      await this.#session.run();
    } catch (error) {
      const isRefused = error instanceof UnauthenticatedError || error instanceof UnavailableError;
      if (isRefused && this.#session === null && this.#protocol === "text") {
        this.end(
          wireMessage(error),
        );
      } else this.#onBroken(error);
    } finally {
      if (!this.#isEnded) this.#client.connection.close();
    }
  }

  finish(): void {
    if (this.#session !== null) return this.#session.finish();
    this.#isEnded = true;
    this.#client.connection.close();
  }

  onLoggedOut(): void {
    this.#session?.onLoggedOut?.();
  }

  finishWhenIdle(): void {
    this.#session?.finishWhenIdle?.();
  }

  onRedirecting(): void {
    this.#session?.onRedirecting?.();
  }

  /**
   * Before detection, sends the reason as a text response. Clients of other protocols read it as an
   * invalid length.
   */
  end(reason: string, options?: EndOptions): void {
    if (this.#session !== null) return this.#session.end(reason, options);
    this.#isEnded = true;
    this.#client.connection.end(textErrorOf(reason));
  }

  /**
   * Replaces {@link run} if the node has no room for the connection. Responds once to the client's
   * first bytes, in HTTP or else as {@link end} does. Takes at most {@link REJECTION_MS_MAX}.
   */
  async reject(reason: string): Promise<void> {
    const { clock, connection } = this.#client;
    let isAnswered = false;
    const timer = clock.after(
      REJECTION_MS_MAX,
      () => isAnswered ? connection.close() : this.end(reason),
    );
    try {
      const isHttp = await this.#detect() === "http";
      while (isHttp && this.#firstBytes < REQUEST_START_BYTES) {
        const count = await connection.read(this.#first.subarray(this.#firstBytes));
        if (count === null) return;
        this.#firstBytes += count;
      }
      isAnswered = true;
      await connection.write(isHttp ? limitResponse(this.#first, reason) : textErrorOf(reason));
      // Closing with unread bytes resets the connection, and the client may lose the response.
      connection.closeWrite();
      const discarded = new Uint8Array(DISCARD_BYTES);
      while (await connection.read(discarded) !== null) continue;
    } catch (error) {
      if (!(error instanceof NetworkError)) throw error;
    } finally {
      timer.cancel();
      connection.close();
    }
  }

  /** Reads until the protocol is detected. Returns `null` if the connection closes first. */
  async #detect(): Promise<Protocol | null> {
    const { access, clock, connection } = this.#client;
    let wasShortRead = false;
    for (;;) {
      const first = this.#first.subarray(0, this.#firstBytes);
      const protocol = protocolOf(first, this.#maxFrameBytes);
      // Only Kafka needs the short read. For other protocols, read the remainder of the first
      // request.
      if (protocol === "kafka" || (protocol !== null && !wasShortRead)) return protocol;
      const timer = mayAwaitResponse(first, this.#maxFrameBytes)
        ? clock.after(DETECTION_TIMEOUT_MS, () => this.#rejectAmbiguous())
        : null;
      const end: number = !wasShortRead && access.broker().isNotServing
        ? NOT_SERVING_READ_BYTES
        : FIRST_READ_BYTES;
      const count = await connection.read(this.#first.subarray(this.#firstBytes, end))
        .finally(() => timer?.cancel());
      if (count === null) return null;
      this.#firstBytes += count;
      wasShortRead = end === NOT_SERVING_READ_BYTES && this.#firstBytes === end;
    }
  }

  #rejectAmbiguous(): void {
    this.end(
      `frame exceeds ${this.#maxFrameBytes} bytes, or a Kafka request is incomplete${CLOSING_SUFFIX}`,
    );
  }
}

function textErrorOf(reason: string): Uint8Array {
  const response = new ResponseWriter();
  response.error(reason);
  return response.bytes;
}
