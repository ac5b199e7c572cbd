/**
 * Connections that are checked with a first request, to be sure that a node answers. A connection alone proves nothing: the
 * operating system accepts it even if the node's process hangs.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import {
  type Address,
  type Connection,
  formatAddress,
  isTlsAlert,
  type Network,
  NetworkError,
} from "../world/network.ts";
import { isUnavailable } from "./response_values.ts";
import { FrameReader, parseResponse, RequestWriter } from "./wire/mod.ts";

/** Length of the answer: `OK`, or an error. */
const ANSWER_BYTES_MAX = 4096;
/**
 * Line feeds fill the first request up to this length, bytes. A node ignores them. Other servers refuse such a request at
 * once, and don't wait for more: its length begins with a line feed, which ends a line of HTTP and Redis, and Kafka reads a
 * length that it doesn't accept. And TLS finds a complete head of a record, of no known type.
 */
const FIRST_REQUEST_BYTES = 10;

const SPEAKS_TLS = "The node uses TLS: connect with the option tls, or with --tls-ca <path>.";
const NO_RESPONSE = "The connection was closed without an answer: is this a Walrus client port?";
const UNEXPECTED_RESPONSE = "It answers in another protocol: is this a Walrus client port?";

/** Options of {@link VerifiedNetwork}. */
export interface VerifiedNetworkOptions {
  /** The user's password; without a user, the cluster's. `undefined`: the client doesn't log in. */
  password: string | undefined;
  user?: string | undefined;
  /** Whether the client has other addresses. A node that stops then tells the client to leave. */
  hasOtherAddresses: boolean;
  clock: Clock;
}

/** Sends the login or a check on each new connection, and returns the connection after the answer. */
export class VerifiedNetwork implements Pick<Network, "connect"> {
  readonly #network: Pick<Network, "connect">;
  readonly #clock: Clock;
  readonly #commands: readonly string[];

  constructor(
    network: Pick<Network, "connect">,
    { clock, hasOtherAddresses, password, user }: VerifiedNetworkOptions,
  ) {
    this.#network = network;
    this.#clock = clock;
    // `PING` also tells the node that this client can change to another node. An empty request only gets an error.
    const check = (hasOtherAddresses ? "PING" : "").padEnd(FIRST_REQUEST_BYTES, "\n");
    if (password === undefined) this.#commands = [check];
    else {
      const login = ["AUTH", user, password].filter((word) => word !== undefined).join(" ");
      this.#commands = hasOtherAddresses ? [login, check] : [login];
    }
  }

  /** @throws {NetworkError} also if the node doesn't answer, or refuses the password. */
  async connect(address: Address, { timeoutMs }: { timeoutMs: number }): Promise<Connection> {
    const action = `Can't connect to ${formatAddress(address)}`;
    const endMs = this.#clock.nowMs() + timeoutMs;
    const connection = await this.#network.connect(address, { timeoutMs });
    let isLate = false;
    const timer = this.#clock.after(Math.max(0, endMs - this.#clock.nowMs()), () => {
      isLate = true;
      connection.close(); // This ends the pending read.
    });
    const refusal = await this.#rejectionOf(connection).catch((error: Error) => error.message);
    timer.cancel();
    if (refusal === null && !isLate) return connection;
    connection.close();
    if (!isLate) throw new NetworkError("Other", `${action}: ${refusal}`);
    throw new NetworkError("Timeout", `${action}: no answer within ${timeoutMs} ms.`);
  }

  /** Sends the first requests. Returns `null` if the node accepts the client, otherwise the reason. */
  async #rejectionOf(connection: Connection): Promise<string | null> {
    const request = new RequestWriter();
    for (const command of this.#commands) request.addCommand(command);
    await connection.write(request.bytes);
    const reader = new FrameReader({ maxFrameBytes: ANSWER_BYTES_MAX });
    for (const command of this.#commands) {
      const refusal = await readRejection(connection, reader, {
        isLogin: command.startsWith("AUTH "),
      });
      if (refusal !== null) return refusal;
    }
    // The reader has no further bytes, because there was no other request.
    return null;
  }
}

/** Reads the next answer. Returns `null` if the node accepts the client, otherwise the reason. */
async function readRejection(
  connection: Connection,
  reader: FrameReader,
  { isLogin }: { isLogin: boolean },
): Promise<string | null> {
  for (let status = reader.next(); status !== "frame"; status = reader.next()) {
    const count = status === "more" ? await connection.read(reader.space()) : null;
    if (count === null) {
      if (isTlsAlert(reader.bytes)) return SPEAKS_TLS;
      return reader.isMidFrame ? UNEXPECTED_RESPONSE : NO_RESPONSE;
    }
    reader.filled(count);
  }
  const answer = parseResponse(reader.bytes, reader.start, reader.end);
  if (answer.kind === "ok") return null;
  if (answer.kind !== "error") return UNEXPECTED_RESPONSE;
  // A node that answers a check with an error is alive. If it needs a password, the next request gets the error.
  return isLogin || isUnavailable(answer.message) ? `${answer.message}.` : null;
}
