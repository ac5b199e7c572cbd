/**
 * Maps a namespace to its subdirectory of the data directory.
 *
 * | part of the name | content |
 * | ----- | ----- |
 * | prefix | `ns-`, with which no file of a log and no reserved device name starts |
 * | each UTF-8 byte | `a-z`, `0-9`, `_` and `-` unchanged; otherwise `%` and two lowercase hex digits |
 *
 * The encoding is reversible and yields only lowercase ASCII. Names therefore stay distinct on file
 * systems that ignore case or normalize Unicode.
 *
 * ⛔ Never change the encoding. Existing namespaces would open as empty logs.
 *
 * @module
 */

/**
 * Maximum size of a namespace in UTF-8. If all bytes are escaped, the name still fits into 255
 * bytes.
 */
const NAMESPACE_BYTES_MAX = 80;

/**
 * Returns the name of a namespace's directory.
 * @throws {RangeError} if it is empty, too long or ill-formed.
 */
export function directoryNameOf(namespace: string): string {
  const bytes = new TextEncoder().encode(namespace);
  if (bytes.length === 0 || bytes.length > NAMESPACE_BYTES_MAX || !namespace.isWellFormed()) {
    throw new RangeError(
      `Invalid namespace ${JSON.stringify(namespace)}: ` +
        `expected 1 to ${NAMESPACE_BYTES_MAX} bytes of UTF-8, without lone surrogates.`,
    );
  }
  return `ns-${Array.from(bytes, escapeByte).join("")}`;
}

function escapeByte(byte: number): string {
  const character = String.fromCharCode(byte);
  return /[a-z0-9_-]/.test(character) ? character : `%${byte.toString(16).padStart(2, "0")}`;
}
