/**
 * Authenticates a new text protocol client before its session serves any request.
 * docs/internals/memory.md defines rule L3.
 *
 * @module
 */

import { CLOSING_SUFFIX, parseRequest, Request, ResponseWriter } from "../../../wire/mod.ts";
import {
  MAX_PASSWORD_BYTES,
  TOKEN_BYTES_MAX,
  TOKEN_USER,
  UnauthenticatedError,
} from "../../common/mod.ts";
import type { Access } from "../../auth/mod.ts";
import type { ClientConnection } from "../mod.ts";
import { errorText } from "./error_text.ts";

/** Size of a frame's length prefix, in bytes. */
const HEAD_BYTES = 4;
/**
 * Maximum size of an `AUTH` frame, in bytes. A larger frame is rejected based on its length prefix.
 */
const AUTH_FRAME_BYTES_MAX = TOKEN_BYTES_MAX + MAX_PASSWORD_BYTES;
/** Initial size of the buffer, in bytes. It fits a password. */
const BUFFER_BYTES_MIN = HEAD_BYTES + 2 * MAX_PASSWORD_BYTES;
/** These error messages are part of the text protocol. Clients match on them. */
const LOGIN_REQUIRED = "password required: send AUTH <password> first";
const LOGIN_FAILED = `invalid username or password${CLOSING_SUFFIX}`;

/**
 * Reads requests until `AUTH`. Each other request gets an error response and uses no memory,
 * regardless of its size. Returns false if the client disconnects or authentication fails.
 */
export async function logIn(
  connection: ClientConnection,
  access: Pick<Access, "logInWith">,
): Promise<boolean> {
  const requests = new UnauthenticatedRequests();
  const responses = new ResponseWriter();
  for (;;) {
    const count = await connection.read(requests.space());
    if (count === null) return false;
    requests.filled(count);
    while (requests.next()) {
      if (requests.password === null) {
        responses.error(LOGIN_REQUIRED);
        continue;
      }
      const rejection = await rejectionOf(access, requests.password);
      const isValid = rejection === null;
      if (isValid) responses.ok();
      else responses.error(rejection);
      await connection.write(responses.bytes);
      if (!isValid) return false;
      const rest = requests.rest();
      connection.unread(rest);
      // L3: throttle here, because these requests were read before the user was known.
      if (rest.length > 0) await connection.awaitQuota();
      return true;
    }
    if (responses.lengthBytes > 0) await connection.write(responses.bytes);
    responses.clear();
  }
}

/** Authenticates the client. Returns the error message on failure, or `null` on success. */
async function rejectionOf(
  access: Pick<Access, "logInWith">,
  secret: Uint8Array,
): Promise<string | null> {
  try {
    await access.logInWith(secret);
    return null;
  } catch (error) {
    const isToken = new TextDecoder().decode(secret).startsWith(`${TOKEN_USER} `);
    return error instanceof UnauthenticatedError && !isToken ? LOGIN_FAILED : errorText(error);
  }
}

/**
 * Splits an unauthenticated client's input into requests. Frames that are too large for `AUTH` are
 * not buffered.
 */
class UnauthenticatedRequests {
  /** The password of the current request, or `null` if it isn't `AUTH`. */
  password: Uint8Array | null = null;
  #bytes = new Uint8Array(BUFFER_BYTES_MIN);
  readonly #request = new Request();
  #filled = 0;
  /**
   * Position of the next request. It may be beyond the buffered bytes while a large request is
   * being skipped.
   */
  #at = 0;

  /** Returns the free space for the next read, at least one byte. */
  space(): Uint8Array {
    const passed = Math.min(this.#at, this.#filled);
    this.#bytes.copyWithin(0, passed, this.#filled);
    this.#filled -= passed;
    this.#at -= passed;
    if (this.#filled === this.#bytes.length) {
      const lengthBytes = Math.min(2 * this.#filled, HEAD_BYTES + AUTH_FRAME_BYTES_MAX);
      this.#bytes = new Uint8Array(this.#bytes.buffer.transfer(lengthBytes));
    }
    return this.#bytes.subarray(this.#filled);
  }

  filled(count: number): void {
    this.#filled += count;
  }

  /** Advances to the next request. Returns false if more bytes are needed. */
  next(): boolean {
    const start = this.#at + HEAD_BYTES;
    if (start > this.#filled) return false;
    const length = new DataView(this.#bytes.buffer).getUint32(this.#at, true);
    const end = start + length;
    const isLarge = length > AUTH_FRAME_BYTES_MAX;
    if (!isLarge && end > this.#filled) return false;
    const isPassword = !isLarge && parseRequest(this.#bytes, start, end, this.#request) === "AUTH";
    const { payloadStart, payloadEnd } = this.#request;
    this.password = isPassword ? this.#bytes.subarray(payloadStart, payloadEnd) : null;
    this.#at = end;
    return true;
  }

  /** Returns the buffered bytes that follow the current request. */
  rest(): Uint8Array {
    return this.#bytes.slice(this.#at, this.#filled);
  }
}
