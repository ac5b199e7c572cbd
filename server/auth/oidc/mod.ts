/**
 * Verifies the tokens of OpenID Connect providers. Only a node with an issuer loads this folder and
 * its libraries.
 *
 * - `provider.ts` sends the requests to a provider.
 * - `issuer_keys.ts` keeps its signing keys, also while it is down.
 * - `token_verifier.ts` maps a token to an identity.
 * - `sign_on.ts` logs a browser in at the provider.
 *
 * @module
 */

export * from "./token_verifier.ts";
export type { SignOn } from "./sign_on.ts";
