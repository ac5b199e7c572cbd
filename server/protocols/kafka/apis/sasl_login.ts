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
import { type Access, parsePlain } from "../../../auth/mod.ts";
import { KafkaError } from "./error_table.ts";

export const PLAIN = "PLAIN";
export const MECHANISMS: readonly string[] = [PLAIN, ...SCRAM_MECHANISMS];
export const LENGTH_BYTES = 4;
export const NOTHING = new Uint8Array(0);

/** Takes a client's message, and returns the answer. `isDone`: the client has logged in. */
export type Exchange = (message: Uint8Array) => Promise<{ answer: Uint8Array; isDone: boolean }>;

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
