/**
 * Matches bytes against the text that a user types for them. A topic doesn't record how its
 * producers serialize, so the text matches in every encoding that it can have.
 *
 * | Text                | Matches                                      |
 * | ------------------- | -------------------------------------------- |
 * | any                 | its UTF-8 bytes                              |
 * | an integer          | a signed big-endian integer of 4 or 8 bytes  |
 * | a UUID              | its 16 bytes                                 |
 * | `0x` and hex digits | those bytes                                  |
 *
 * @module
 */

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;
const ENCODER = new TextEncoder();

/** Returns a test of whether bytes are exactly one of the text's encodings. */
export function literalMatcher(text: string): (bytes: Uint8Array | null) => boolean {
  const encodings = encodingsOf(text);
  return (bytes) =>
    encodings.some((each) =>
      each.length === bytes?.length && each.every((byte, at) => byte === bytes[at])
    );
}

/** Returns the text's encodings, UTF-8 first. */
export function encodingsOf(text: string): Uint8Array[] {
  return [ENCODER.encode(text), ...hexEncodingsOf(text).map((hex) => Uint8Array.fromHex(hex))];
}

function hexEncodingsOf(text: string): string[] {
  if (UUID.test(text)) return [text.replaceAll("-", "")];
  if (/^0x[\da-f]*$/i.test(text) && text.length % 2 === 0) return [text.slice(2)];
  if (!/^-?\d{1,19}$/.test(text)) return [];
  const number = BigInt(text);
  return [32, 64].filter((bits) => BigInt.asIntN(bits, number) === number)
    .map((bits) => BigInt.asUintN(bits, number).toString(16).padStart(bits / 4, "0"));
}
