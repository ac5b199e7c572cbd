/**
 * Checks that all clients encode a user name or password identically. Some clients normalize
 * strings with SASLprep (RFC 4013), which turns "①" into "1", for example. Most clients do not.
 *
 * @module
 */

/**
 * Control and invisible characters, separators other than space, and characters that RFC 4013
 * removes or forbids.
 */
const UNSAFE = /[\p{C}\p{Zl}\p{Zp}\u1680\u034f\u1806\u180b-\u180d\ufe00-\ufe0f\ufff9-\uffff]/u;

/**
 * Whether SASLprep leaves the string unchanged. Reject other names and passwords when they are set.
 */
export function isSaslText(text: string): boolean {
  return text.isWellFormed() && text === text.normalize("NFKC") && !UNSAFE.test(text);
}
