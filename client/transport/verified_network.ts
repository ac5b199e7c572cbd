/**
 * Verifies each new connection with an initial request. A successful connect is not enough, because
 * the kernel accepts connections even if the node's process is hung.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import {
  type Address,
  type Connection,
  formatAddress,
  isTlsAlert,
  type Network,
  NetworkError,
} from "../../world/network.ts";
import { isUnavailable } from "./response_values.ts";
import type { TokenSource } from "./token_source.ts";
import {
  CERTIFICATE_MARKER,
  FrameReader,
  parseResponse,
  RequestWriter,
  TOKEN_USER,
} from "../../wire/mod.ts";

/** Maximum size of the response, which is `OK` or an error. */
const RESPONSE_BYTES_MAX = 4096;
/**
 * The first request is padded with newlines to this size, so that connecting to the wrong kind of
 * server fails at once instead of timing out. A node ignores the padding. The request's length
 * prefix starts with the byte 10, a newline, so HTTP and Redis servers see a complete, invalid
 * line. A Kafka broker reads an invalid length, and a TLS server a complete record header of an
 * unknown type.
 */
const FIRST_REQUEST_BYTES = 10;
/**
 * A connection is replaced when there is a new token, but not within this time of its login. If
 * tokens change faster than a login completes, the client would otherwise only reconnect, and never
 * send a request.
 */
const LOGIN_AGE_MS_MIN = 100;

const TLS_REQUIRED = "The node uses TLS: connect with the tls option, or with --tls-ca <path>.";
const NO_RESPONSE = "The connection was closed without a response: is this a Walrus client port?";
const UNEXPECTED_RESPONSE = "The server uses a different protocol: is this a Walrus client port?";
/** The reason of a failed handshake with a web server or an HTTP proxy. */
export const HTTP_RESPONSE = "The server uses only HTTP: is this a Walrus client port?";

/** Options of {@link VerifiedNetwork}. */
export interface VerifiedNetworkOptions {
  /**
   * The user's password, or the cluster password if there is no user. `undefined` skips
   * authentication.
   */
  password: string | undefined;
  user?: string | undefined;
  /** Replaces `user` and `password`. */
  tokens?: TokenSource | null;
  /** Whether the client can fail over. If so, a stopping node tells the client to disconnect. */
  hasOtherAddresses: boolean;
  clock: Clock;
}

type Login = Pick<VerifiedNetworkOptions, "password" | "user">;

/** The server is reachable, but didn't accept the client. */
class HandshakeError extends NetworkError {}

/**
 * Authenticates or probes each new connection, and returns the connection after the node responds.
 *
 * @experimental
 */
export class VerifiedNetwork implements Pick<Network, "connect"> {
  readonly #network: Pick<Network, "connect">;
  readonly #clock: Clock;
  readonly #options: VerifiedNetworkOptions;
  readonly #tokenLogins: WeakMap<Connection, { token: string; atMs: number }> = new WeakMap();

  constructor(network: Pick<Network, "connect">, options: VerifiedNetworkOptions) {
    this.#network = network;
    this.#clock = options.clock;
    this.#options = options;
  }

  /**
   * @throws {NetworkError} if connecting fails, the node doesn't respond, or authentication fails.
   */
  async connect(address: Address, { timeoutMs }: { timeoutMs: number }): Promise<Connection> {
    const { password, tokens, user } = this.#options;
    if (!tokens) return await this.#connect(address, { password, user, timeoutMs });
    const token = await tokens.get();
    try {
      const connection = await this.#connect(address, {
        user: TOKEN_USER,
        password: token,
        timeoutMs,
      });
      this.#tokenLogins.set(connection, { token, atMs: this.#clock.nowMs() });
      return connection;
    } catch (error) {
      if (!(error instanceof HandshakeError)) throw error;
      await tokens.replace(token); // for the next attempt
      throw new NetworkError("Other", tokens.explain(error.message));
    }
  }

  /**
   * Returns whether the connection logged in with a token that has been replaced, or is about to
   * expire.
   */
  hasOldToken(connection: Connection): boolean {
    const login = this.#tokenLogins.get(connection);
    if (login === undefined || this.#clock.nowMs() - login.atMs < LOGIN_AGE_MS_MIN) return false;
    return this.#options.tokens!.current() !== login.token;
  }

  async #connect(
    address: Address,
    { timeoutMs, ...login }: Login & { timeoutMs: number },
  ): Promise<Connection> {
    const action = `Can't connect to ${formatAddress(address)}`;
    const endMs = this.#clock.nowMs() + timeoutMs;
    const connection = await this.#network.connect(address, { timeoutMs });
    let hasTimedOut = false;
    const timer = this.#clock.after(Math.max(0, endMs - this.#clock.nowMs()), () => {
      hasTimedOut = true;
      connection.close(); // This interrupts the pending read.
    });
    const rejection = await this.#handshake(connection, login).catch((error: Error) =>
      error.message
    );
    timer.cancel();
    if (rejection === null && !hasTimedOut) return connection;
    connection.close();
    if (!hasTimedOut) throw new HandshakeError("Other", `${action}: ${rejection}`);
    throw new NetworkError("Timeout", `${action}: no response within ${timeoutMs} ms.`);
  }

  #commandsOf({ password, user }: Login): string[] {
    const { hasOtherAddresses } = this.#options;
    // Check that the node responds. A node takes `PING` to mean that the client can fail over, so
    // send it only if the client has other addresses. Otherwise send an empty request: its error
    // response also shows that the node is alive.
    const check = (hasOtherAddresses ? "PING" : "").padEnd(FIRST_REQUEST_BYTES, "\n");
    if (password === undefined) return [check];
    const login = ["AUTH", user, password].filter((word) => word !== undefined).join(" ");
    // An HTTP proxy logs the first line that it receives, so that must not be the login.
    const empty = "\n".repeat(FIRST_REQUEST_BYTES);
    return hasOtherAddresses ? [empty, login, check] : [empty, login];
  }

  /**
   * Sends the initial requests. Returns `null` if the node accepts the client, otherwise the
   * reason.
   */
  async #handshake(connection: Connection, login: Login): Promise<string | null> {
    const request = new RequestWriter();
    const commands = this.#commandsOf(login);
    for (const command of commands) request.addTextFrame(command);
    await connection.write(request.bytes);
    const reader = new FrameReader({ maxFrameBytes: RESPONSE_BYTES_MAX });
    for (const command of commands) {
      const rejection = await readRejection(connection, reader, {
        isLogin: command.startsWith("AUTH "),
      });
      if (rejection !== null) return rejection;
    }
    // The reader can be discarded. It has no buffered bytes, because no other request was sent.
    return null;
  }
}

/** Reads the next response. Returns `null` if the node accepts the client, otherwise the reason. */
async function readRejection(
  connection: Connection,
  reader: FrameReader,
  { isLogin }: { isLogin: boolean },
): Promise<string | null> {
  for (let status = reader.next(); status !== "frame"; status = reader.next()) {
    const count = status === "more" ? await connection.read(reader.space()) : null;
    if (count === null) {
      if (isTlsAlert(reader.bytes)) return TLS_REQUIRED;
      if (String.fromCharCode(...reader.bytes.subarray(0, 5)) === "HTTP/") return HTTP_RESPONSE;
      return reader.isMidFrame ? UNEXPECTED_RESPONSE : NO_RESPONSE;
    }
    reader.filled(count);
  }
  const response = parseResponse(reader.bytes, reader.start, reader.end);
  if (response.kind === "ok") return null;
  if (response.kind !== "error") return UNEXPECTED_RESPONSE;
  // Any other error shows that the node is alive. If a password is required, the client's next
  // request reports that.
  const { message } = response;
  return isLogin || isUnavailable(message) || message.includes(CERTIFICATE_MARKER)
    ? `${message}.`
    : null;
}
