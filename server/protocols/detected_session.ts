/**
 * A client connection whose protocol is not known yet. Its first bytes tell, which may arrive one at a time. Then a
 * session of that protocol takes over, and reads them again.
 *
 * @module
 */

import { admitConnection } from "../../world/mod.ts";
import { ResponseWriter } from "../../client/wire/mod.ts";
import { mayAwaitResponse, type Protocol, protocolOf } from "./protocol.ts";
import { type AcceptedClient, DisconnectError, type OpenSession, type Session } from "./session.ts";

/** Size of the first read, bytes. Most first requests fit, and a silent connection holds no more than this. */
const FIRST_READ_BYTES = 256;
/**
 * The same while clients should use another node. It tells the protocol, and no request is so short. ⛔ The system resets a
 * connection that is closed with unread bytes, and Kafka clients go to another node then. After a normal end, franz-go and
 * KafkaJS don't: they take it for a wrong configuration, and give their messages up.
 */
const NOT_SERVING_READ_BYTES = 6;
/**
 * How long we wait for the byte that tells a Kafka request from a text frame that is too long, milliseconds. The client
 * may have sent the frame's length only, and wait for the error.
 */
export const AMBIGUOUS_MS = 2000;

/** A client with TLS would wait forever. Only the log can tell why it doesn't get in. */
const NO_SESSIONS = "it uses TLS, and this port doesn't: start the node with --tls-cert and " +
  "--tls-key, or the client without TLS";

/** The sessions of each protocol. `null`: connections with this protocol are closed. Only `tls` may be missing. */
export type ProtocolSessions = Readonly<Record<Protocol, OpenSession | null>>;

/** See above. It has no text or Kafka in it: once the protocol is known, it only passes calls on. */
export class DetectedSession implements Session {
  readonly #client: AcceptedClient;
  readonly #sessions: ProtocolSessions;
  readonly #maxFrameBytes: number;
  readonly #onBroken: (error: unknown) => void;
  readonly #first: Uint8Array = new Uint8Array(FIRST_READ_BYTES);
  #firstCount = 0;
  #isEnded = false;
  #protocol: Protocol | null = null;
  /** `null`: the protocol is not known yet. */
  #session: Session | null = null;

  constructor(
    client: AcceptedClient,
    { sessions, maxFrameBytes, onBroken = () => {} }: {
      sessions: ProtocolSessions;
      maxFrameBytes: number;
      /** Called with what `Session.run` has thrown. */
      onBroken?: (error: unknown) => void;
    },
  ) {
    this.#client = client;
    this.#sessions = sessions;
    this.#maxFrameBytes = maxFrameBytes;
    this.#onBroken = onBroken;
  }

  /** `null`: it is not known yet. */
  get protocol(): Protocol | null {
    return this.#protocol;
  }

  get bufferedBytes(): number {
    return this.#session?.bufferedBytes ?? FIRST_READ_BYTES;
  }

  get progress(): number {
    return this.#session?.progress ?? this.#firstCount;
  }

  get isMidRequest(): boolean {
    return this.#session?.isMidRequest ?? this.#firstCount > 0;
  }

  get disconnectsByItself(): boolean {
    return this.#session?.disconnectsByItself ?? false;
  }

  async run(): Promise<void> {
    try {
      const protocol = this.#protocol = await this.#detect();
      if (protocol === null) return;
      // A thousand clients may connect first, and then log in at the same moment.
      await admitConnection(this.#client.budgets.turns);
      if (this.#isEnded) return;
      this.#client.connection.unread(this.#first.subarray(0, this.#firstCount));
      const open = this.#sessions[protocol];
      if (open === null) throw new DisconnectError(NO_SESSIONS);
      this.#session = open(this.#client);
      await this.#session.run();
    } catch (error) {
      this.#onBroken(error);
    } finally {
      if (!this.#isEnded) this.#client.connection.close();
    }
  }

  finish(): void {
    if (this.#session !== null) return this.#session.finish();
    this.#isEnded = true;
    this.#client.connection.close();
  }

  finishWhenIdle(): void {
    this.#session?.finishWhenIdle?.();
  }

  /** A client of unknown protocol gets the reason as a text response. Other clients take that for an invalid length. */
  end(reason: string): void {
    if (this.#session !== null) return this.#session.end(reason);
    this.#isEnded = true;
    const last = new ResponseWriter();
    last.error(reason);
    this.#client.connection.end(last.bytes);
  }

  /** Reads until the protocol is known; `null` if the connection is closed before that. */
  async #detect(): Promise<Protocol | null> {
    const { access, clock, connection } = this.#client;
    let isCut = false;
    for (;;) {
      const first = this.#first.subarray(0, this.#firstCount);
      const protocol = protocolOf(first, this.#maxFrameBytes);
      // Other sessions serve the client, and get its first request in one piece.
      if (protocol === "kafka" || (protocol !== null && !isCut)) return protocol;
      const timer = mayAwaitResponse(first, this.#maxFrameBytes)
        ? clock.after(AMBIGUOUS_MS, () => this.#rejectAmbiguous())
        : null;
      const end: number = !isCut && access.broker().isNotServing
        ? NOT_SERVING_READ_BYTES
        : FIRST_READ_BYTES;
      const count = await connection.read(this.#first.subarray(this.#firstCount, end))
        .finally(() => timer?.cancel());
      if (count === null) return null;
      this.#firstCount += count;
      isCut = end === NOT_SERVING_READ_BYTES && this.#firstCount === end;
    }
  }

  #rejectAmbiguous(): void {
    this.end(
      `a frame of more than ${this.#maxFrameBytes} bytes was announced, or a Kafka request was ` +
        `begun and not continued: closing the connection`,
    );
  }
}
