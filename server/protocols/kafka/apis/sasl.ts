/**
 * SASL authentication. SaslHandshake selects the mechanism, and SaslAuthenticate carries its
 * tokens. After a version 0 handshake, the client sends raw length-prefixed tokens instead of
 * SaslAuthenticate requests.
 *
 * @module
 */

import { errorCodeOf } from "../../../common/mod.ts";
import { api, ERROR_CODES, errorFields, NO_ERROR, RESULT } from "./api.ts";
import { MECHANISMS, NOTHING } from "./sasl_login.ts";

/** Starts authentication. With version 1, the tokens are sent in SaslAuthenticate requests. */
export const SaslHandshake = api({
  key: 17,
  versions: [0, 1],
  flexible: Infinity,
  isQuotaExempt: true,
  request: { mechanism: "string" },
  response: { errorCode: "int16", mechanisms: ["string"] },
}, ({ mechanism }, { login, version }) => {
  const isKnown = login.begin(mechanism, { isRawToken: version === 0 });
  const errorCode = ERROR_CODES[isKnown ? "NONE" : "UNSUPPORTED_SASL_MECHANISM"];
  return { errorCode, mechanisms: MECHANISMS };
});

/** Evaluates one SASL token. Version 1 adds the session lifetime. */
export const SaslAuthenticate = api({
  key: 36,
  versions: [0, 2],
  flexible: 2,
  isQuotaExempt: true,
  request: { authBytes: "bytes" },
  response: {
    ...RESULT,
    authBytes: "bytes",
    sessionLifetimeMs: { type: "int64", since: 1, default: 0 },
  },
}, async ({ authBytes }, { clock, login }) => {
  try {
    const response = await login.next(authBytes);
    return {
      ...NO_ERROR,
      authBytes: response,
      sessionLifetimeMs: login.lifetimeMs(clock.wallMs()),
    };
  } catch (error) {
    // Clients may treat an error response as fatal. Closing the connection makes them try another
    // node.
    if (errorCodeOf(error) === "unavailable") throw error;
    return { ...errorFields(error), authBytes: NOTHING };
  }
});
