/**
 * SHA-256 on the runtime's thread pool, so that large blocks take no time from clients.
 *
 * @module
 */

/** Returns the digest as lower-case hex. A simulation can't use it: its timing isn't deterministic. */
export async function sha256InBackground(bytes: Uint8Array): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>);
  return new Uint8Array(digest).toHex();
}
