/**
 * Validates strings that are stored as UTF-8. A JavaScript string may contain a lone surrogate, for
 * example after `slice` splits an emoji. UTF-8 cannot represent it, so an encoder substitutes
 * U+FFFD. The string then changes on a round trip, and two different topic names could collide.
 *
 * @module
 */

/** Maximum length of the excerpt in an error message, in UTF-16 code units. */
const EXCERPT_LENGTH_MAX = 60;

/** Returns an error message if the string cannot be encoded as UTF-8, or `null` if it can. */
export function textProblem(text: string, what: string): string | null {
  if (text.isWellFormed()) return null;
  const at = text.search(/\p{Surrogate}/u);
  const from = Math.max(0, at - EXCERPT_LENGTH_MAX / 2);
  const to = Math.min(text.length, from + EXCERPT_LENGTH_MAX);
  const ellipsis = to < text.length ? "…" : "";
  const excerpt = `${from > 0 ? "…" : ""}${JSON.stringify(text.slice(from, to))}${ellipsis}`;
  return `${what} cannot be encoded as UTF-8: ${excerpt} has a lone surrogate at index ${at}. ` +
    `Split strings at code points ([...text]), or call toWellFormed() first.`;
}

/**
 * Returns an error message if `value` is not a `Uint8Array`, or `null` if it is. JavaScript callers
 * may pass anything. Another typed array or an `ArrayBuffer` would be stored incorrectly, because
 * its `length` is not its size in bytes.
 */
export function bytesProblem(value: unknown, what: string): string | null {
  if (value instanceof Uint8Array) return null;
  // Also accept an array from another realm, such as a test runner or an iframe.
  if (ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === UINT8_ARRAY) {
    return null;
  }
  const kind = kindOf(value);
  const advice = ArrayBuffer.isView(value)
    ? "pass new Uint8Array(view.buffer, view.byteOffset, view.byteLength)"
    : value instanceof ArrayBuffer
    ? "pass new Uint8Array(buffer)"
    : "serialize it first, for example with JSON.stringify()";
  return `${what} must be a string or a Uint8Array, not ${kind}: ${advice}.`;
}

const UINT8_ARRAY = "[object Uint8Array]";

function kindOf(value: unknown): string {
  if (value === null || typeof value !== "object") return String(value);
  return `an object (${Object.prototype.toString.call(value).slice("[object ".length, -1)})`;
}
