/**
 * How a connection logs in: SaslHandshake names the mechanism, SaslAuthenticate carries its messages. After a handshake
 * of version 0, they come without a request around them, each with its length before it.
 *
 * @module
 */

import { putInt32 } from "../../../../world/mod.ts";
import { SCRAM_MECHANISMS, type ScramMechanism } from "../../../common/mod.ts";
import { errorCodeOf, UnauthenticatedError } from "../../../common/mod.ts";
import { type Access, parsePlain } from "../../../users/mod.ts";
import { api, ERROR_CODES, errorFields, KafkaError, NO_ERROR, RESULT } from "./api.ts";

const PLAIN = "PLAIN";
const MECHANISMS: readonly string[] = [PLAIN, ...SCRAM_MECHANISMS];
const LENGTH_BYTES = 4;
const NOTHING = new Uint8Array(0);

/** Takes a client's message, and returns the answer. `isDone`: the client has logged in. */
type Exchange = (message: Uint8Array) => Promise<{ answer: Uint8Array; isDone: boolean }>;

/** The logins of one connection. */
export class SaslLogin {
  readonly #access: Access;
  /** `null`: no handshake has begun one, or it is over. */
  #exchange: Exchange | null = null;
  #isBare = false;
  #hasFailed = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Whether the next message comes without a request around it. */
  get isBare(): boolean {
    return this.#isBare && this.#exchange !== null;
  }

  /** Whether a login was refused. The connection is closed after the answer. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Begins a login. Returns false if there is no such mechanism. */
  begin(mechanism: string, { isBare }: { isBare: boolean }): boolean {
    this.#hasFailed = !MECHANISMS.includes(mechanism);
    if (this.#hasFailed) return false;
    this.#isBare = isBare;
    this.#exchange = mechanism === PLAIN
      ? (message) => this.#logInPlain(message)
      : this.#startScram(mechanism as ScramMechanism);
    return true;
  }

  /** Takes the client's next message, and returns the answer. Rejects if the login is refused. */
  async next(message: Uint8Array): Promise<Uint8Array> {
    const exchange = this.#exchange;
    this.#exchange = null;
    try {
      if (exchange === null) {
        throw new KafkaError("ILLEGAL_SASL_STATE", "a login begins with SaslHandshake");
      }
      const { answer, isDone } = await exchange(message);
      if (!isDone) this.#exchange = exchange;
      return answer;
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  /** The same for a message without a request. Kafka's protocol has no answer to a wrong one: close the connection. */
  async nextBare(message: Uint8Array): Promise<readonly Uint8Array[]> {
    const answer = await this.next(message);
    const length = new Uint8Array(LENGTH_BYTES);
    putInt32(length, 0, answer.length);
    return [length, answer];
  }

  async #logInPlain(message: Uint8Array) {
    const login = parsePlain(message);
    // An empty name would stand for the cluster's own password, which isn't for Kafka clients.
    if (login === null || login.user === "") {
      throw new UnauthenticatedError("PLAIN needs a user's name and password");
    }
    await this.#access.logIn(login.user, login.password);
    return { answer: NOTHING, isDone: true };
  }

  #startScram(mechanism: ScramMechanism): Exchange {
    const exchange = this.#access.startScram(mechanism);
    return async (message) => ({
      answer: await exchange.next(message),
      isDone: exchange.isDone,
    });
  }
}

/** Begins a login. Version 1: SaslAuthenticate carries its messages. */
export const saslHandshake = api({
  key: 17,
  versions: [0, 1],
  flexible: Infinity,
  isNeverDelayed: true,
  request: { mechanism: "string" },
  response: { errorCode: "int16", mechanisms: ["string"] },
}, ({ mechanism }, { login, version }) => {
  const isKnown = login.begin(mechanism, { isBare: version === 0 });
  const errorCode = ERROR_CODES[isKnown ? "NONE" : "UNSUPPORTED_SASL_MECHANISM"];
  return { errorCode, mechanisms: MECHANISMS };
});

/** Takes one message of the login's mechanism. Version 1: how long the login is valid. */
export const saslAuthenticate = api({
  key: 36,
  versions: [0, 2],
  flexible: 2,
  isNeverDelayed: true,
  request: { authBytes: "bytes" },
  response: {
    ...RESULT,
    authBytes: "bytes",
    sessionLifetimeMs: { type: "int64", since: 1, default: 0 },
  },
}, async ({ authBytes }, { login }) => {
  try {
    return { ...NO_ERROR, authBytes: await login.next(authBytes) };
  } catch (error) {
    // A client may give up at an answer. After a closed connection it tries another node.
    if (errorCodeOf(error) === "unavailable") throw error;
    return { ...errorFields(error), authBytes: NOTHING };
  }
});
