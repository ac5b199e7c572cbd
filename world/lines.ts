/**
 * Splits a byte stream into lines, or into records with another delimiter.
 *
 * @module
 */

import { copyShort } from "./bytes.ts";

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const NEWLINE: Readonly<Uint8Array> = Uint8Array.of(LINE_FEED);
/** Text has no zero byte among this many first bytes. Compressed data and UTF-16 have one. */
const PROBE_BYTES = 1024;
/** A larger buffer is replaced once the line that needed it has ended. */
const RETAINED_BYTES_MAX = 2 * 1024 * 1024;

/** The size of the text that is searched at a time. A larger string would be costly garbage. */
const SEARCHED_BYTES = 64 * 1024;

/** Options of a {@link LineReader}. */
export interface LineOptions {
  /**
   * The bytes that end a record. All other bytes are then kept. Default: the input is text, whose
   * lines end with LF or CRLF, and whose leading byte order mark is not data.
   */
  readonly delimiter?: Uint8Array | undefined;
  /** Maximum length of a line, in bytes. Default: no limit. */
  readonly lengthBytesMax?: number;
  /** Whether a longer line is shortened, to a little more than that. Default: it is an error. */
  readonly shortensLines?: boolean;
}

/** Splitting the input at line feeds would give garbage. The message has the cause. */
export class NotTextError extends Error {
  override readonly name = "NotTextError";
}

/**
 * A cursor over lines, which allocates nothing for a line. After each {@link push}, and after
 * {@link finish}, call `while (lines.next()) use(lines.bytes, lines.start, lines.end)`. The bytes
 * are valid until the next push.
 */
export class LineReader {
  bytes: Uint8Array = new Uint8Array(0);
  /** Start and end of the current line in `bytes`, without its delimiter. */
  start = 0;
  end = 0;
  /** The number of the current line, from 1. */
  number = 0;
  /** As Latin-1. */
  readonly #delimiter: string;
  readonly #isText: boolean;
  readonly #lengthBytesMax: number;
  readonly #shortensLines: boolean;
  /** `bytes` is the filled part of this buffer. */
  #buffer: Uint8Array = this.bytes;
  /** Start of the next line. */
  #next = 0;
  /** The next line's delimiter doesn't start before this position. */
  #searched = 0;
  /** `bytes` from `#textAt`, as Latin-1. A string's search is three times as fast as an array's. */
  #text = "";
  #textAt = 0;
  #isFinished = false;

  constructor({ delimiter, lengthBytesMax = Infinity, shortensLines = false }: LineOptions = {}) {
    this.#delimiter = latin1Of(delimiter ?? NEWLINE);
    this.#isText = delimiter === undefined;
    this.#lengthBytesMax = lengthBytesMax;
    this.#shortensLines = shortensLines;
  }

  /** The number of bytes after the last line. */
  get restBytes(): number {
    return this.bytes.length - this.#next;
  }

  /** Copies the next part of the input. @throws {NotTextError} before the first line. */
  push(chunk: Uint8Array): void {
    const rest = this.bytes.subarray(this.#next);
    const length = rest.length + chunk.length;
    const capacity = this.#buffer.length;
    if (length > capacity || capacity > Math.max(RETAINED_BYTES_MAX, 4 * length)) {
      this.#buffer = new Uint8Array(length + rest.length);
      this.#buffer.set(rest);
    } else if (this.#next > 0) this.#buffer.copyWithin(0, this.#next, this.bytes.length);
    this.#buffer.set(chunk, rest.length);
    this.bytes = this.#buffer.subarray(0, length);
    this.#searched -= this.#next;
    this.#next = 0;
    this.#text = "";
    this.#textAt = 0;
    if (!this.#isText || this.number > 0) return;
    const zeroAt = this.bytes.subarray(0, PROBE_BYTES).indexOf(0);
    if (zeroAt < 0) return;
    throw new NotTextError(
      `byte ${zeroAt + 1} of the input is zero, so it is not UTF-8 text: ` +
        "decompress it if it is compressed, or convert it if it is UTF-16",
    );
  }

  /** Marks the end of the input. Any bytes after the last delimiter then form a final line. */
  finish(): void {
    this.#isFinished = true;
  }

  /**
   * Advances to the next line. Returns false if it needs more input.
   * @throws {RangeError} as soon as a line exceeds `lengthBytesMax`.
   * @throws {NotTextError} if the lines of a text end with only CR.
   */
  next(): boolean {
    const { bytes } = this;
    const found = this.#findDelimiter();
    const hasMark = this.number === 0 && this.#isText &&
      bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf;
    const start = hasMark ? 3 : this.#next;
    const end = found < 0 ? bytes.length : found;
    const isLong = end - start > this.#lengthBytesMax;
    if (found < 0 && this.number === 0 && this.#isText && (isLong || this.#isFinished)) {
      if (bytes.subarray(0, end - 1).includes(CARRIAGE_RETURN)) {
        throw new NotTextError("the input has CR, but no LF: convert it with tr '\\r' '\\n'");
      }
    }
    if (isLong) {
      if (!this.#shortensLines) {
        throw new RangeError(`The line exceeds the limit of ${this.#lengthBytesMax} bytes.`);
      }
      // The last bytes may be the start of a delimiter. One more byte stays, in case it is a CR.
      const keptFrom = found < 0 && !this.#isFinished ? this.#searched : end;
      if (this.#maybeDrop(start + this.#lengthBytesMax + 2, keptFrom)) return this.next();
    }
    if (found < 0 && (!this.#isFinished || start === end)) return false;
    const isCrlf = this.#isText && found > start && bytes[found - 1] === CARRIAGE_RETURN;
    this.start = start;
    this.end = isCrlf ? end - 1 : end;
    this.number++;
    this.#next = found < 0 ? end : end + this.#delimiter.length;
    this.#searched = this.#next;
    return true;
  }

  /** Removes a part of the current line. Returns false if that part is empty. */
  #maybeDrop(start: number, end: number): boolean {
    if (end <= start) return false;
    this.bytes = this.bytes.copyWithin(start, end).subarray(0, this.bytes.length - (end - start));
    this.#searched = start;
    this.#textAt = start;
    this.#text = "";
    return true;
  }

  #findDelimiter(): number {
    const delimiter = this.#delimiter;
    for (;;) {
      const found = this.#text.indexOf(delimiter, this.#searched - this.#textAt);
      if (found >= 0) return this.#textAt + found;
      const textEnd = this.#textAt + this.#text.length;
      this.#searched = Math.max(this.#searched, textEnd - delimiter.length + 1);
      if (textEnd === this.bytes.length) return -1;
      this.#textAt = this.#searched;
      const end = this.#textAt + delimiter.length + SEARCHED_BYTES;
      this.#text = latin1Of(this.bytes.subarray(this.#textAt, end));
    }
  }
}

function latin1Of({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}

/** Returns the first position of `wanted` in `bytes` at or after `from`, or -1. */
export function indexOfBytes(bytes: Uint8Array, wanted: Uint8Array, from = 0): number {
  for (let at = bytes.indexOf(wanted[0]!, from); at >= 0; at = bytes.indexOf(wanted[0]!, at + 1)) {
    let matched = 1;
    while (matched < wanted.length && bytes[at + matched] === wanted[matched]) matched++;
    if (matched === wanted.length) return at;
  }
  return -1;
}

/**
 * Yields the exact bytes between the line feeds of `source`. The caller owns the returned arrays.
 *
 * @throws {RangeError} as soon as a line exceeds `lengthBytesMax`, without buffering the remainder.
 */
export async function* readLines(
  source: AsyncIterable<Uint8Array>,
  options: Pick<LineOptions, "lengthBytesMax"> = {},
): AsyncGenerator<Uint8Array> {
  const lines = new LineReader({ ...options, delimiter: NEWLINE });
  for await (const chunk of source) {
    lines.push(chunk);
    while (lines.next()) yield copyShort(lines.bytes.subarray(lines.start, lines.end));
  }
  lines.finish();
  if (lines.next()) yield lines.bytes.slice(lines.start, lines.end);
}
