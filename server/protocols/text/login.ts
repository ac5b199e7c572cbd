/**
 * Reads the login of a new text client, before its session serves anything.
 *
 * @module
 */

import { parseRequest, Request, ResponseWriter } from "../../../client/wire/mod.ts";
import { MAX_PASSWORD_BYTES, UnauthenticatedError } from "../../common/mod.ts";
import type { Access } from "../../auth/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";

/** Length of the length field of a frame. */
const HEAD_BYTES = 4;
/** Longest frame that can be an `AUTH`. A longer one is refused after its length field. */
const AUTH_FRAME_BYTES_MAX = 2 * MAX_PASSWORD_BYTES;
/** These texts are in spec/PROTOCOL.md. */
const NEEDED = "password required: send AUTH <password> first";
const WRONG = "wrong password, or no such user: closing the connection";

/**
 * Reads requests until the password. Every other one is refused with a response of its own, and takes no memory, however
 * long it is. Returns false if the client left, or gave a wrong password.
 */
export async function logIn(connection: ClientConnection, access: Access): Promise<boolean> {
  const requests = new UnauthenticatedRequests();
  const responses = new ResponseWriter();
  for (;;) {
    const count = await connection.read(requests.space());
    if (count === null) return false;
    requests.filled(count);
    while (requests.next()) {
      if (requests.password === null) {
        responses.error(NEEDED);
        continue;
      }
      const refusal = await rejectionOf(access, requests.password);
      const isRight = refusal === null;
      if (isRight) responses.ok();
      else responses.error(refusal);
      await connection.write(responses.bytes);
      if (!isRight) return false;
      const rest = requests.rest();
      connection.unread(rest);
      // ⛔ L3: these requests were read before their user was known.
      if (rest.length > 0) await connection.awaitQuota();
      return true;
    }
    if (responses.lengthBytes > 0) await connection.write(responses.bytes);
    responses.clear();
  }
}

/** Logs the client in; if that fails, returns what it is told. */
async function rejectionOf(access: Access, secret: Uint8Array): Promise<string | null> {
  try {
    await access.logInWith(secret);
    return null;
  } catch (error) {
    return error instanceof UnauthenticatedError ? WRONG : errorText(error);
  }
}

/** Splits the input of an unknown client into requests. Only an `AUTH` is buffered until it is complete. */
class UnauthenticatedRequests {
  /** The password in the present request, if that is an `AUTH`. */
  password: Uint8Array | null = null;
  readonly #bytes = new Uint8Array(HEAD_BYTES + AUTH_FRAME_BYTES_MAX);
  readonly #request = new Request();
  #filled = 0;
  /** Where the next request begins. This may be after the buffered bytes, while a long request is skipped. */
  #at = 0;

  /** Free space for the next read, at least one byte. */
  space(): Uint8Array {
    const passed = Math.min(this.#at, this.#filled);
    this.#bytes.copyWithin(0, passed, this.#filled);
    this.#filled -= passed;
    this.#at -= passed;
    return this.#bytes.subarray(this.#filled);
  }

  filled(count: number): void {
    this.#filled += count;
  }

  /** Moves to the next request; false if more bytes are needed. */
  next(): boolean {
    const start = this.#at + HEAD_BYTES;
    if (start > this.#filled) return false;
    const length = new DataView(this.#bytes.buffer).getUint32(this.#at, true);
    const end = start + length;
    const isLong = length > AUTH_FRAME_BYTES_MAX;
    if (!isLong && end > this.#filled) return false;
    const isPassword = !isLong && parseRequest(this.#bytes, start, end, this.#request) === "AUTH";
    const { payloadStart, payloadEnd } = this.#request;
    this.password = isPassword ? this.#bytes.subarray(payloadStart, payloadEnd) : null;
    this.#at = end;
    return true;
  }

  /** Returns what has arrived after the present request. */
  rest(): Uint8Array {
    return this.#bytes.slice(this.#at, this.#filled);
  }
}
