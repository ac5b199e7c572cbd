/**
 * Escapes untrusted text for a terminal or a log. Control characters could move the cursor, change
 * the window title or hide lines, and Unicode bidirectional controls could reorder the surrounding
 * text.
 *
 * @module
 */

/** All control characters, Unicode line separators and bidirectional controls. */
const UNPRINTABLE = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu;
/** The unprintable characters that JSON does not escape. */
const UNPRINTABLE_IN_JSON = /[\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;
const NAMED_ESCAPES: Record<string, string> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** The text on one line, with escapes for unprintable characters: `\n`, `\x1b`, `\u202e`. */
export function printableText(text: string): string {
  return text.replace(
    UNPRINTABLE,
    (unit) => NAMED_ESCAPES[unit] ?? (unit < "\u0080" ? hexEscape(unit) : unicodeEscape(unit)),
  );
}

/** Like `JSON.stringify`, with unprintable characters escaped. Parsing it gives the same value. */
export function printableJson(value: unknown, options: { indent?: number } = {}): string {
  return JSON.stringify(value, null, options.indent).replace(UNPRINTABLE_IN_JSON, unicodeEscape);
}

/**
 * Matches a token up to its last `@`, after `scheme://` or `user:`. A secret key may contain `/`.
 */
const USER_INFO = /(?<![^\s'"=(])(?:([a-z][\w+.-]*:\/\/)(?!\/)|[^\s'"=(:@]*:(?!\/\/))\S*@/gi;

/** Redacts the user name and password of each URL in the text: `https://***@example.com`. */
export function withoutUrlSecrets(text: string): string {
  return text.includes("@") ? text.replace(USER_INFO, "$1***@") : text;
}

function hexEscape(unit: string): string {
  return `\\x${unit.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

function unicodeEscape(unit: string): string {
  return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Returns the message of any thrown value. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
