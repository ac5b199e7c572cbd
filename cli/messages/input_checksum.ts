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
import { bisect, concatBytes, LineReader } from "../../world/mod.ts";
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
  /** A line that may change, its own checksum, and that of the lines after it. */
  readonly exempt: Readonly<Record<"line" | "checksum" | "checksumAfter", number>> | null;
  /**
   * The length of the last line, if the input has ended without a delimiter. The program that wrote
   * the input may have failed there, so that line may be longer the next time.
   */
  readonly cutBytes?: number | undefined;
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
  /** Whether the line with `InputCheck.cutBytes` is longer in this input. */
  wasCut = false;
  readonly #delimiter: Uint8Array | undefined;
  readonly #kept: KeptLines[] = [];
  readonly #spares: ArrayBufferLike[] = [];
  /** `null` once the input has matched it. */
  #expected: InputCheck | null;
  #checksumAfter = 0;
  #checksum = 0;
  #lastLine = 0;
  #cutBytes: number | undefined;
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
    if (this.#expected === null) return Infinity;
    const { cutBytes, exempt, lastLine } = this.#expected;
    // These lines are compared on their own.
    const single = [exempt?.line, cutBytes && lastLine].find((line) => line! > this.#lastLine);
    return single === undefined ? lastLine : Math.max(single - 1, this.#lastLine + 1);
  }

  /** Adds the next lines. @throws {ChangedInputError} */
  add(lines: Lines, { isKept }: { isKept: boolean }): void {
    const { bytes, lastLine } = lines;
    const firstLine = this.#lastLine + 1;
    const before = { checksum: this.#checksum, delimiter: this.#lastDelimiter };
    this.#checksum = continued(before, bytes);
    this.#lastLine = lastLine;
    this.#lastDelimiter = lines.lastDelimiter.slice();
    this.#cutBytes = lines.lastDelimiter.length === 0 ? bytes.length : undefined;
    const cutBytes = lastLine === this.#expected?.lastLine ? this.#expected.cutBytes : undefined;
    if (isKept || cutBytes !== undefined) {
      const copy = { bytes: this.#copy(bytes), lastDelimiter: this.#lastDelimiter };
      this.#kept.push({ ...copy, before, bounds: null, firstLine, lastLine });
      this.keptBytes += bytes.length;
    }
    if (this.#expected === null) return;
    const { checksum, exempt, lastLine: end } = this.#expected;
    const lastBefore = exempt === null ? end : exempt.line - 1;
    const known = cutBytes === undefined
      ? bytes
      : concatBytes([bytes, lines.lastDelimiter]).subarray(0, cutBytes);
    this.wasCut = cutBytes !== undefined && cutBytes !== bytes.length;
    if (lastLine === lastBefore && continued(before, known) !== checksum) {
      throw changed(1, lastBefore);
    }
    if (exempt !== null && firstLine > exempt.line) {
      const delimiter = firstLine === exempt.line + 1 ? NO_BYTES : before.delimiter;
      this.#checksumAfter = continued({ checksum: this.#checksumAfter, delimiter }, known);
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

  /** Returns the check of the lines up to this one. The next line must be kept, or not read yet. */
  checkUpTo(lastLine: number): InputCheck {
    if (lastLine === this.#lastLine) {
      return { lastLine, checksum: this.#checksum, exempt: null, cutBytes: this.#cutBytes };
    }
    const part = this.#partWith(lastLine + 1);
    const checksum = lastLine < part.firstLine
      ? part.before.checksum
      : continued(part.before, part.bytes.subarray(0, this.#boundsOf(part, lastLine).end));
    return { lastLine, checksum, exempt: null };
  }

  /** Returns the check of the lines up to `lastLine`, except for a kept one. */
  checkWithout(line: number, lastLine: number): InputCheck {
    const before = this.checkUpTo(line - 1);
    if (lastLine <= line) return before;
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
    const cutBytes = lastLine === this.#lastLine ? this.#cutBytes : undefined;
    const exempt = { line, checksum: crc32(this.lineAt(line)), checksumAfter };
    return { ...before, lastLine, exempt, cutBytes };
  }

  /** Returns a kept line. */
  lineAt(line: number): Uint8Array {
    const part = this.#partWith(line);
    const { end, start } = this.#boundsOf(part, line);
    return part.bytes.subarray(start, end);
  }

  #partWith(line: number): KeptLines {
    return this.#kept[bisect(this.#kept.length, (index) => this.#kept[index]!.lastLine < line)]!;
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
    `Lines ${firstLine} to ${lastLine} of the input differ from those of the recorded load.`,
  );
}
