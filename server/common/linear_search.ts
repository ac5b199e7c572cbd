/**
 * Substring search in linear time (Knuth, Morris and Pratt, 1977).
 *
 * Use it wherever a client controls both the text and the pattern. In the worst case,
 * `String.includes()` and a naive search take time proportional to the product of both lengths,
 * which can be seconds for one message.
 *
 * @module
 */

/**
 * Length of the pattern prefix that is passed to the fast native `indexOf`. A short prefix keeps it
 * linear.
 */
const PREFIX_CHARS = 4;

/**
 * A compiled pattern of bytes or UTF-16 code units.
 *
 * @example
 * ```ts
 * const search = new LinearSearch("tea");
 * console.log(search.scan("am", search.scan("a te", 0)) === search.length); // true
 * ```
 */
export class LinearSearch {
  /** Length of the pattern. */
  readonly length: number;
  readonly #units: number[];
  readonly #prefix: string;
  /**
   * For each matched length: the longest proper prefix of the pattern that is also a suffix of the
   * match.
   */
  readonly #fallback: number[];

  constructor(pattern: string | Uint8Array) {
    this.length = pattern.length;
    this.#units = typeof pattern === "string"
      ? Array.from({ length: pattern.length }, (_, at) => pattern.charCodeAt(at))
      : Array.from(pattern);
    this.#prefix = String.fromCharCode(...this.#units.slice(0, PREFIX_CHARS));
    this.#fallback = Array.from({ length: this.length + 1 }, () => 0);
    for (let at = 1; at < this.length; at++) {
      this.#fallback[at + 1] = this.#advance(this.#fallback[at]!, this.#units[at]!);
    }
  }

  /** Whether the bytes contain the pattern. */
  isIn(bytes: Uint8Array): boolean {
    let matched = 0;
    for (let at = 0; at < bytes.length && matched < this.length; at++) {
      matched = this.#advance(matched, bytes[at]!);
    }
    return matched === this.length;
  }

  /**
   * Scans one chunk of a text.
   *
   * @param matched The result for the previous chunk, or 0.
   * @returns {@link length} if the pattern was found. Otherwise the length of a partial match at
   * the chunk's end.
   */
  scan(chunk: string, matched: number): number {
    const tailAt = chunk.length - PREFIX_CHARS;
    for (let at = 0; at < chunk.length && matched < this.length; at++) {
      if (matched === 0 && at < tailAt) {
        const found = chunk.indexOf(this.#prefix, at);
        at = found < 0 ? tailAt : found;
      }
      matched = this.#advance(matched, chunk.charCodeAt(at));
    }
    return matched;
  }

  #advance(matched: number, unit: number): number {
    while (matched > 0 && this.#units[matched] !== unit) matched = this.#fallback[matched]!;
    return this.#units[matched] === unit ? matched + 1 : 0;
  }
}
