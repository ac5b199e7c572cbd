/**
 * How a connection logs in: SaslHandshake names the mechanism, SaslAuthenticate carries its messages. After a handshake
 * of version 0, they come without a request around them, each with its length before it.
 *
 * @module
 */

import { errorCodeOf } from "../../../common/mod.ts";
import { api, ERROR_CODES, errorFields, NO_ERROR, RESULT } from "./api.ts";
import { MECHANISMS, NOTHING } from "./sasl_login.ts";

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
