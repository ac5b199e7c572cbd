/**
 * Proves that a resumed load has the input of the interrupted one, except for the line that failed.
 *
 * The checksum covers the exact bytes from the start of the first line to the end of the last,
 * without that one's delimiter. A node rejects a line only after later ones were read. So the lines
 * without an outcome are kept, and the checksum can still be split into the parts around that line.
 *
 * @module
 */

import { crc32 } from "node:zlib";
import { LineReader } from "../../world/mod.ts";
import { FailureError } from "../common/mod.ts";

/** Copies of at least this size reuse their buffers, because large garbage is costly. */
const SPARE_BYTES_MIN = 64 * 1024;
const SPARES_MAX = 20;
const NO_BYTES = new Uint8Array(0);

/** The checksum of the lines 1 to `lastLine`. */
export interface InputCheck {
  readonly lastLine: number;
  /** With `exempt`, it covers only the lines before that one. */
  readonly checksum: number;
  /** A line that may change, and the checksum of the lines after it. */
  readonly exempt: { readonly line: number; readonly checksumAfter: number } | null;
}

/** The check of a load that has read nothing. */
export const NO_CHECK: InputCheck = { lastLine: 0, checksum: 0, exempt: null };

/** Consecutive lines, without the last one's delimiter. */
export interface Lines {
  readonly lastLine: number;
  readonly bytes: Uint8Array;
  readonly lastDelimiter: Uint8Array;
}

interface KeptLines extends Lines {
  readonly firstLine: number;
  /** The checksum before these lines, and the delimiter that precedes them. */
  readonly before: { readonly checksum: number; readonly delimiter: Uint8Array };
  /** The start and the end of each line, once they were needed. */
  bounds: { start: number; end: number }[] | null;
}

/** The input differs from the one that the progress file describes. */
export class ChangedInputError extends FailureError {}

/** Owns the running checksum of one input, and the bytes of its lines without an outcome. */
export class InputChecksum {
  /** The size of the kept lines. */
  keptBytes = 0;
  readonly #delimiter: Uint8Array | undefined;
  readonly #kept: KeptLines[] = [];
  readonly #spares: ArrayBufferLike[] = [];
  /** `null` once the input has matched it. */
  #expected: InputCheck | null;
  #checksumAfter = 0;
  #checksum = 0;
  #lastLine = 0;
  #lastDelimiter: Uint8Array = NO_BYTES;

  constructor(
    { delimiter, expected }: { delimiter: Uint8Array | undefined; expected: InputCheck },
  ) {
    this.#delimiter = delimiter;
    this.#expected = expected.lastLine === 0 ? null : expected;
  }

  get isVerified(): boolean {
    return this.#expected === null;
  }

  /** The next call of {@link add} must not go beyond this line. */
  get lastLineMax(): number {
    const { exempt, lastLine } = this.#expected ?? { exempt: null, lastLine: Infinity };
    if (exempt === null || exempt.line <= this.#lastLine) return lastLine;
    return Math.max(exempt.line - 1, this.#lastLine + 1);
  }

  /** Adds the next lines. @throws {ChangedInputError} */
  add(lines: Lines, { isKept }: { isKept: boolean }): void {
    const { bytes, lastLine } = lines;
    const firstLine = this.#lastLine + 1;
    const before = { checksum: this.#checksum, delimiter: this.#lastDelimiter };
    this.#checksum = continued(before, bytes);
    this.#lastLine = lastLine;
    this.#lastDelimiter = lines.lastDelimiter.slice();
    if (isKept) {
      const copy = { bytes: this.#copy(bytes), lastDelimiter: this.#lastDelimiter };
      this.#kept.push({ ...copy, before, bounds: null, firstLine, lastLine });
      this.keptBytes += bytes.length;
    }
    if (this.#expected === null) return;
    const { checksum, exempt, lastLine: end } = this.#expected;
    const lastBefore = exempt === null ? end : exempt.line - 1;
    if (lastLine === lastBefore && this.#checksum !== checksum) throw changed(1, lastBefore);
    if (exempt !== null && firstLine > exempt.line) {
      const delimiter = firstLine === exempt.line + 1 ? NO_BYTES : before.delimiter;
      this.#checksumAfter = continued({ checksum: this.#checksumAfter, delimiter }, bytes);
    }
    if (lastLine < end) return;
    if (exempt && this.#checksumAfter !== exempt.checksumAfter) throw changed(exempt.line + 1, end);
    this.#expected = null;
  }

  /** Frees the lines up to this one. */
  dropUpTo(line: number): void {
    while (this.#kept.length > 0 && this.#kept[0]!.lastLine <= line) {
      const { buffer, length } = this.#kept.shift()!.bytes;
      this.keptBytes -= length;
      if (length >= SPARE_BYTES_MIN && this.#spares.length < SPARES_MAX) this.#spares.push(buffer);
    }
  }

  /** The check of all lines so far. */
  get check(): InputCheck {
    return { lastLine: this.#lastLine, checksum: this.#checksum, exempt: null };
  }

  /** Returns the check of the lines up to `lastLine`, except for a kept one. */
  checkWithout(line: number, lastLine: number): InputCheck {
    const own = this.#partWith(line);
    const { before, bytes, firstLine } = own;
    const checksum = line === firstLine
      ? before.checksum
      : continued(before, bytes.subarray(0, this.#boundsOf(own, line - 1).end));
    if (lastLine <= line) return { lastLine: line - 1, checksum, exempt: null };
    let checksumAfter = 0;
    for (const part of this.#kept) {
      const from = Math.max(part.firstLine, line + 1);
      const to = Math.min(part.lastLine, lastLine);
      if (from > to) continue;
      const delimiter = from === line + 1 ? NO_BYTES : part.before.delimiter;
      const range = part.bytes.subarray(
        this.#boundsOf(part, from).start,
        this.#boundsOf(part, to).end,
      );
      checksumAfter = continued({ checksum: checksumAfter, delimiter }, range);
    }
    return { lastLine, checksum, exempt: { line, checksumAfter } };
  }

  /** Returns a kept line. */
  lineAt(line: number): Uint8Array {
    const part = this.#partWith(line);
    const { end, start } = this.#boundsOf(part, line);
    return part.bytes.subarray(start, end);
  }

  #partWith(line: number): KeptLines {
    return this.#kept.find(({ lastLine }) => line <= lastLine)!;
  }

  #boundsOf(part: KeptLines, line: number): { start: number; end: number } {
    if (part.bounds === null) {
      const lines = new LineReader({ delimiter: this.#delimiter });
      lines.number = 1; // The checks of an input's start don't apply.
      lines.push(part.bytes);
      lines.push(part.lastDelimiter);
      lines.finish();
      part.bounds = [];
      while (lines.next()) part.bounds.push({ start: lines.start, end: lines.end });
    }
    return part.bounds[line - part.firstLine]!;
  }

  #copy(bytes: Uint8Array): Uint8Array {
    if (bytes.length < SPARE_BYTES_MIN) return bytes.slice();
    const spare = this.#spares.pop();
    const fits = spare !== undefined && spare.byteLength >= bytes.length;
    const buffer = fits ? spare : new ArrayBuffer(bytes.length + SPARE_BYTES_MIN);
    const copy = new Uint8Array(buffer, 0, bytes.length);
    copy.set(bytes);
    return copy;
  }
}

function continued({ checksum, delimiter }: KeptLines["before"], bytes: Uint8Array): number {
  // For an empty array, some versions of zlib return 0 instead of the seed.
  for (const part of [delimiter, bytes]) if (part.length > 0) checksum = crc32(part, checksum);
  return checksum;
}

function changed(firstLine: number, lastLine: number): Error {
  return new ChangedInputError(
    `Lines ${firstLine} to ${lastLine} of the input differ from those of the unfinished load.`,
  );
}
