/**
 * Parses the byte examples in docs/reference/text-protocol.md: requests and responses in
 * hexadecimal.
 *
 * @module
 */

/** A request and its response, with their length bytes. */
export interface ByteExample {
  request: Uint8Array;
  /** `null`: this byte can have any value. */
  answer: (number | null)[];
  /** Whether the example shows only the beginning of the response. */
  isOpen: boolean;
  /** The line number of the request, from 1. */
  line: number;
}

interface Frame {
  bytes: (number | null)[];
  line: number;
}

/** Bytes separated by one space. Text after two spaces is a comment. */
const HEX_LINE = /^((?:(?:[0-9a-f]{2}|\.\.)(?: |$))+)(?: |$)/;
const HEAD_BYTES = 4;

/**
 * All examples of a document, in order. @throws {Error} for incomplete frames, and for a request
 * without a response.
 */
export function byteExamplesOf(markdown: string): ByteExample[] {
  const frames = framesOf(markdown);
  if (frames.length % 2 !== 0) {
    throw new Error(`${frames.length} frames: a request has no response.`);
  }
  return Array.from({ length: frames.length / 2 }, (_, i) => {
    const [request, answer] = [frames[2 * i]!, frames[2 * i + 1]!];
    if (request.bytes.includes(null)) {
      throw new Error(`Line ${request.line}: the request has unknown bytes.`);
    }
    return {
      request: Uint8Array.from(request.bytes as number[]),
      answer: answer.bytes,
      isOpen: answer.bytes[0] === null,
      line: request.line,
    };
  });
}

function framesOf(markdown: string): Frame[] {
  const frames: Frame[] = [];
  /**
   * How many bytes the last frame still lacks. Infinity: it ends before the next line without
   * bytes.
   */
  let missing = 0;
  for (const [i, text] of markdown.split("\n").entries()) {
    const bytes = bytesOf(text, { min: missing > 0 ? 1 : HEAD_BYTES });
    if (bytes === null) {
      if (missing === Infinity) missing = 0;
      if (missing > 0) throw new Error(`Line ${i + 1}: the frame above lacks ${missing} bytes.`);
      continue;
    }
    if (missing > 0) {
      frames.at(-1)!.bytes.push(...bytes);
      missing -= bytes.length;
    } else {
      frames.push({ bytes, line: i + 1 });
      missing = bytes[0] === null ? Infinity : lengthOf(bytes) + HEAD_BYTES - bytes.length;
    }
    if (missing < 0) throw new Error(`Line ${i + 1}: the frame is ${-missing} bytes too long.`);
  }
  return frames;
}

function bytesOf(text: string, { min }: { min: number }): (number | null)[] | null {
  const tokens = HEX_LINE.exec(text)?.[1]?.trim().split(" ") ?? [];
  if (tokens.length < min) return null;
  return tokens.map((token) => token === ".." ? null : Number.parseInt(token, 16));
}

function lengthOf(bytes: readonly (number | null)[]): number {
  return bytes.slice(0, HEAD_BYTES).reduceRight((sum: number, byte) => sum * 256 + byte!, 0);
}

/** Whether `got`, with its length bytes, is the example's response. */
export function isAnswer(got: Uint8Array, { answer, isOpen }: ByteExample): boolean {
  const hasLength = isOpen ? got.length > answer.length : got.length === answer.length;
  return hasLength && answer.every((byte, i) => byte === null || byte === got[i]);
}
