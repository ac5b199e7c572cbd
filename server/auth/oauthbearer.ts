/**
 * SASL OAUTHBEARER (RFC 7628): the client sends a bearer token.
 *
 * @module
 */

/** Parses the client's message, and ignores its extensions. Returns `null` if it is malformed. */
export function parseOauthBearer(message: Uint8Array): { token: string; authzId: string } | null {
  const [header, ...pairs] = new TextDecoder().decode(message).split("\x01");
  const gs2 = /^[ny],(?:a=([^,]*))?,$/.exec(header!);
  const [, token] =
    /^auth=bearer +(\S+)\s*$/i.exec(pairs.find((pair) => pair.startsWith("auth=")) ?? "") ?? [];
  if (gs2 === null || token === undefined) return null;
  return { token, authzId: (gs2[1] ?? "").replaceAll("=2C", ",").replaceAll("=3D", "=") };
}
