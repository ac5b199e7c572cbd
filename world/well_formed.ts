/**
 * Checks text that is stored as UTF-8. A JavaScript string may contain half of a surrogate pair, for example where
 * `slice` cut an emoji. UTF-8 can't express that, so an encoder writes U+FFFD instead. Then the text that is read back
 * differs, and two different topic names could become the same.
 *
 * @module
 */

/** How much of a refused text the message shows, in UTF-16 units. */
const SHOWN_LENGTH_MAX = 60;

/** Why UTF-8 can't hold the text and what to do about it, or `null` if the text is fine. */
export function textProblem(text: string, what: string): string | null {
  if (text.isWellFormed()) return null;
  const at = text.search(/\p{Surrogate}/u);
  const from = Math.max(0, at - SHOWN_LENGTH_MAX / 2);
  const to = Math.min(text.length, from + SHOWN_LENGTH_MAX);
  const shown = `${from > 0 ? "…" : ""}${JSON.stringify(text.slice(from, to))}${
    to < text.length ? "…" : ""
  }`;
  return `${what} can't be kept as it is: ${shown} has half of a surrogate pair at index ${at}, and UTF-8 has ` +
    `no bytes for that. Cut strings between characters ([...text]), or call toWellFormed() first.`;
}

/**
 * Why `value` is not acceptable as bytes, or `null` if it is. An untyped program may pass anything. Other views and
 * objects have a different length or none, so something else would be stored.
 */
export function bytesProblem(value: unknown, what: string): string | null {
  if (value instanceof Uint8Array) return null;
  // An array from another realm (a test's, an iframe's) is fine, too.
  if (ArrayBuffer.isView(value) && Object.prototype.toString.call(value) === UINT8_ARRAY) {
    return null;
  }
  return `${what} is a text or a Uint8Array, not ${
    kindOf(value)
  }: make one of it, by JSON.stringify() say.`;
}

const UINT8_ARRAY = "[object Uint8Array]";

function kindOf(value: unknown): string {
  if (value === null || typeof value !== "object") return String(value);
  return `an object (${Object.prototype.toString.call(value).slice("[object ".length, -1)})`;
}
