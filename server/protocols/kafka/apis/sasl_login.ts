/**
 * The SASL state of one connection. `sasl.ts` has the APIs that drive it.
 *
 * @module
 */

import { putInt32 } from "../../../../world/mod.ts";
import {
  SCRAM_MECHANISMS,
  type ScramMechanism,
  UnauthenticatedError,
} from "../../../common/mod.ts";
import { type Access, parseOauthBearer, parsePlain } from "../../../auth/mod.ts";
import { KafkaError } from "./error_table.ts";

export const PLAIN = "PLAIN";
const OAUTHBEARER = "OAUTHBEARER";
export const MECHANISMS: readonly string[] = [PLAIN, ...SCRAM_MECHANISMS, OAUTHBEARER];
/**
 * A shorter session lifetime is extended by the clock skew, in milliseconds. Otherwise clients
 * would do little but log in.
 */
const LIFETIME_MS_MIN = 2000;
export const LENGTH_BYTES = 4;
export const NOTHING = new Uint8Array(0);

/**
 * Evaluates a client token and returns the server's response. `isDone` is true once the client is
 * authenticated.
 */
export type Exchange = (message: Uint8Array) => Promise<{ response: Uint8Array; isDone: boolean }>;

/** Tracks the SASL exchange of one connection. The Kafka session owns it. */
export class SaslLogin {
  readonly #access: Access;
  /** The exchange in progress, or `null` before a handshake and after completion. */
  #exchange: Exchange | null = null;
  #isRawToken = false;
  #hasFailed = false;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Whether the next frame is a raw SASL token without a request header. */
  get isRawToken(): boolean {
    return this.#isRawToken && this.#exchange !== null;
  }

  /** Whether authentication failed. The session then closes the connection after the response. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /**
   * Returns the time within which the client must authenticate again (KIP-368). ⛔ 0 means never.
   */
  lifetimeMs(wallMs: number): number {
    if (this.#access.identity === null || this.#exchange !== null) return 0;
    const { endMs, expiryMs } = this.#access.identity;
    const leftMs = (expiryMs - wallMs < LIFETIME_MS_MIN ? endMs : expiryMs) - wallMs;
    // Clients convert it to nanoseconds or to a timer, which a larger value would overflow.
    return Math.min(Math.max(1, Math.floor(leftMs)), 2 ** 31 - 1);
  }

  /** Starts an exchange. Returns false if the mechanism is unsupported. */
  begin(mechanism: string, { isRawToken }: { isRawToken: boolean }): boolean {
    this.#hasFailed = !MECHANISMS.includes(mechanism);
    if (this.#hasFailed) return false;
    this.#isRawToken = isRawToken;
    this.#exchange = mechanism === PLAIN
      ? (message) => this.#logInPlain(message)
      : mechanism === OAUTHBEARER
      ? (message) => this.#logInBearer(message)
      : this.#startScram(mechanism as ScramMechanism);
    return true;
  }

  /** Evaluates the client's next token and returns the response. Throws if authentication fails. */
  async next(message: Uint8Array): Promise<Uint8Array> {
    const exchange = this.#exchange;
    this.#exchange = null;
    try {
      if (exchange === null) {
        throw new KafkaError("ILLEGAL_SASL_STATE", "SaslAuthenticate must follow a SaslHandshake");
      }
      const { response, isDone } = await exchange(message);
      if (!isDone) this.#exchange = exchange;
      return response;
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }

  /**
   * Like {@link next} for a raw token. This format has no error response, so on failure the caller
   * must disconnect.
   */
  async nextRawToken(message: Uint8Array): Promise<readonly Uint8Array[]> {
    const response = await this.next(message);
    const length = new Uint8Array(LENGTH_BYTES);
    putInt32(length, 0, response.length);
    return [length, response];
  }

  async #logInPlain(message: Uint8Array) {
    const login = parsePlain(message);
    // An empty username would select the cluster password, which Kafka clients must not use.
    if (login === null || login.user === "") {
      throw new UnauthenticatedError("SASL/PLAIN requires a username and a password");
    }
    await this.#access.logIn(login.user, login.password);
    return { response: NOTHING, isDone: true };
  }

  /** It refuses in one step. Several clients take the error challenge of RFC 7628 for a success. */
  async #logInBearer(message: Uint8Array) {
    const login = parseOauthBearer(message);
    if (login === null) {
      throw new UnauthenticatedError(
        "invalid SASL/OAUTHBEARER message: expected auth=Bearer and a token",
      );
    }
    await this.#access.logInWithToken(login.token, login.authzId);
    return { response: NOTHING, isDone: true };
  }

  #startScram(mechanism: ScramMechanism): Exchange {
    const exchange = this.#access.startScram(mechanism);
    return async (message) => ({
      response: await exchange.next(message),
      isDone: exchange.isDone,
    });
  }
}
