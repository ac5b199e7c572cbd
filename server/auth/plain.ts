/**
 * SASL PLAIN (RFC 4616): the client sends its username and password in clear text.
 *
 * @module
 */

const DECODER = new TextDecoder();

/** The credentials in a PLAIN message. */
export interface PlainLogin {
  readonly user: string;
  readonly password: Uint8Array;
}

/**
 * Parses `[authzid] NUL authcid NUL passwd`. Returns `null` if it is malformed or `authzid` names
 * another user.
 */
export function parsePlain(message: Uint8Array): PlainLogin | null {
  const first = message.indexOf(0);
  const second = message.indexOf(0, first + 1);
  if (first < 0 || second < 0 || message.indexOf(0, second + 1) >= 0) return null;
  const authzId = DECODER.decode(message.subarray(0, first));
  const user = DECODER.decode(message.subarray(first + 1, second));
  if (authzId !== "" && authzId !== user) return null;
  return { user, password: message.slice(second + 1) };
}
