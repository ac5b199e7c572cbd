/**
 * SHA-256 on the runtime's thread pool, so that hashing large blocks does not block the event loop.
 *
 * @module
 */

/**
 * Returns the digest as lowercase hex. Simulations cannot use it, because its timing is not
 * deterministic.
 */
export async function sha256InBackground(bytes: Uint8Array): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>);
  return new Uint8Array(digest).toHex();
}
