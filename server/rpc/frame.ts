/**
 * The framing of inter-node messages.
 *
 * | offset | bytes | field |
 * | ------ | ----- | ----- |
 * | 0 | 4 | length of the remainder: 8 + n, little-endian |
 * | 4 | 1 | kind, see {@link FrameKind} |
 * | 5 | 3 | method id (request, one-way), else 0: see `service.ts` |
 * | 8 | 4 | call id (request, response, error), else 0 |
 * | 12 | n | body |
 *
 * Body of an `error`: u32 code, string message, bytes detail (world/bytes.ts). Body of a `ping`:
 * the sender's wall clock, as u64 Unix time in milliseconds.
 *
 * @module
 */

import { assert, asU32, asU8, isTlsAlert, MalformedError } from "../../world/mod.ts";

/** Size of the frame header. */
export const FRAME_HEADER_BYTES = 12;
/** Header bytes that the length field includes. */
const LENGTH_OVERHEAD_BYTES = FRAME_HEADER_BYTES - 4;
/** Initial size of a reader's buffer. */
export const READ_BUFFER_BYTES = 256 * 1024;
/**
 * A grown buffer is retained up to this multiple of its initial size, because large frames often
 * arrive in a row.
 */
const RETAINED_BUFFERS = 8;
/**
 * Minimum size of a partially received body that is read into a separate buffer. See
 * {@link BodyMemory}.
 */
const LARGE_BODY_BYTES = 64 * 1024;
/** Initial size of the buffer during the handshake. */
export const HANDSHAKE_BUFFER_BYTES = 4 * 1024;

/** The kind of a frame. The numbers are part of the protocol. */
export const FrameKind = {
  request: 1,
  response: 2,
  error: 3,
  oneway: 4,
  ping: 5,
  pong: 6,
  hello: 7,
  welcome: 8,
  refused: 9,
  challenge: 10,
  proof: 11,
} as const;
/** One of {@link FrameKind}'s numbers. */
export type FrameKind = typeof FrameKind[keyof typeof FrameKind];

const LAST_KIND = FrameKind.proof;

/** The header fields of a frame. */
export interface FrameHeader {
  kind: FrameKind;
  method: number;
  callId: number;
}

/**
 * Allocates the destination buffer for a large body, which avoids a copy. Returns `null` to use the
 * reader's buffer.
 */
export type BodyMemory = (frame: FrameHeader, bodyBytes: number) => Uint8Array | null;

/**
 * Writes a frame into the buffer at `into.at`, and returns its end position. The caller must ensure
 * that it fits.
 *
 * @param frame `restBytes` is the number of further body bytes that the caller sends after `body`.
 * They count toward the length in the header.
 */
export function writeFrame(
  into: { bytes: Uint8Array; view: DataView; at: number },
  frame: { header: FrameHeader; body: Uint8Array; restBytes?: number },
): number {
  const { header, body, restBytes = 0 } = frame;
  const { view, at } = into;
  assert(at + FRAME_HEADER_BYTES + body.length <= into.bytes.length, "the frame fits the buffer");
  view.setUint32(at, asU32(LENGTH_OVERHEAD_BYTES + body.length + restBytes), true);
  view.setUint32(at + 4, asU32(header.method * 256 + asU8(header.kind)), true);
  view.setUint32(at + 8, asU32(header.callId), true);
  into.bytes.set(body, at + FRAME_HEADER_BYTES);
  return at + FRAME_HEADER_BYTES + body.length;
}

/** Encodes a single frame. */
export function encodeFrame(header: FrameHeader, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(FRAME_HEADER_BYTES + body.length);
  writeFrame({ bytes, view: new DataView(bytes.buffer), at: 0 }, { header, body });
  return bytes;
}

/** A body that is being received into a separate buffer. */
interface SeparateBody {
  readonly body: Uint8Array;
  receivedBytes: number;
}

/**
 * Splits incoming bytes into frames without copying. Read into `space()`, call `filled(n)`, then
 * consume frames with `while (next())`. The body is a view that the next `space()` call may
 * overwrite.
 */
export class FrameReader {
  kind: FrameKind = FrameKind.ping;
  method = 0;
  callId = 0;
  /** The current frame's body. */
  body: Uint8Array = new Uint8Array(0);
  /**
   * Whether the current body is in a buffer from {@link bodyMemory}, and therefore remains valid.
   */
  isBodySeparate = false;
  /** Optional allocator for large bodies. */
  bodyMemory: BodyMemory | null = null;
  #bytes: Uint8Array;
  #view: DataView;
  /** Start of the next frame. */
  #start = 0;
  /** End of the received bytes. */
  #end = 0;
  /** Length of the incomplete frame at `#start`, if its length field has arrived, else 0. */
  #neededBytes = 0;
  /** The current frame's body while it is being received into a separate buffer. */
  #separateBody: SeparateBody | null = null;
  readonly maxBodyBytes: number;
  readonly #retainBytes: number;

  constructor(options: { bufferBytes: number; maxBodyBytes: number }) {
    this.#retainBytes = options.bufferBytes * RETAINED_BUFFERS;
    this.#bytes = new Uint8Array(options.bufferBytes);
    this.#view = new DataView(this.#bytes.buffer);
    this.maxBodyBytes = options.maxBodyBytes;
  }

  /** Returns at least one byte of free space for the next read. Invalidates earlier bodies. */
  space(): Uint8Array {
    if (this.#separateBody !== null) {
      return this.#separateBody.body.subarray(this.#separateBody.receivedBytes);
    }
    const capacityBytes = this.#bytes.length;
    if (this.#start === this.#end) {
      const retained = capacityBytes > this.#retainBytes ? this.#retainBytes : capacityBytes;
      this.#moveTo(Math.max(retained, this.#neededBytes));
    } else if (this.#start + this.#neededBytes > capacityBytes) {
      // The frame does not fit after #start. Its length was validated, so the buffer stays bounded.
      this.#moveTo(Math.max(capacityBytes, this.#neededBytes));
    } else if (this.#start > 0 && capacityBytes - this.#end < capacityBytes / 4) {
      this.#moveTo(capacityBytes); // compacting is cheaper than small reads
    }
    const space = this.#bytes.subarray(this.#end);
    // Limit the read, because the received prefix of a large body must be copied to its separate
    // buffer.
    return this.bodyMemory === null ? space : space.subarray(0, LARGE_BODY_BYTES);
  }

  /** Call after `count` bytes were read into `space()`. */
  filled(count: number): void {
    if (this.#separateBody !== null) {
      this.#separateBody.receivedBytes += count;
      return;
    }
    this.#end += count;
    assert(this.#end <= this.#bytes.length, "a read stays within its buffer");
  }

  /**
   * Advances to the next complete frame. Returns false if more bytes are needed.
   *
   * @throws {MalformedError} if the bytes are not a valid frame. The rest of the stream is then
   * unusable.
   */
  next(): boolean {
    if (this.#separateBody !== null) return this.#nextSeparateBody(this.#separateBody);
    this.#neededBytes = 0;
    const at = this.#start;
    if (this.#end - at < 4) return false;
    const length = this.#view.getUint32(at, true);
    if (length < LENGTH_OVERHEAD_BYTES || length - LENGTH_OVERHEAD_BYTES > this.maxBodyBytes) {
      if (isTlsAlert(this.#bytes.subarray(at))) {
        throw new MalformedError("The peer uses TLS: set --tls-cert on all nodes or on none.");
      }
      throw new MalformedError(
        `Invalid frame length ${length}: expected ${LENGTH_OVERHEAD_BYTES} to ` +
          `${LENGTH_OVERHEAD_BYTES + this.maxBodyBytes} bytes.`,
      );
    }
    const frameBytes = 4 + length;
    if (this.#end - at < frameBytes) {
      if (!this.#beginSeparateBody(frameBytes - FRAME_HEADER_BYTES)) this.#neededBytes = frameBytes;
      return false;
    }
    this.#readHeader(at);
    this.body = this.#bytes.subarray(at + FRAME_HEADER_BYTES, at + frameBytes);
    this.isBodySeparate = false;
    this.#start = at + frameBytes;
    return true;
  }

  #readHeader(at: number): void {
    const kind = this.#view.getUint8(at + 4);
    if (kind < 1 || kind > LAST_KIND) throw new MalformedError(`Unknown frame kind ${kind}.`);
    this.kind = kind as FrameKind;
    this.method = this.#view.getUint32(at + 4, true) >>> 8;
    this.callId = this.#view.getUint32(at + 8, true);
  }

  /**
   * Switches the incomplete frame at `#start` to a separate buffer, if it is large and a buffer is
   * available.
   */
  #beginSeparateBody(bodyBytes: number): boolean {
    const bodyStart = this.#start + FRAME_HEADER_BYTES;
    if (bodyBytes < LARGE_BODY_BYTES || this.#end < bodyStart || !this.bodyMemory) return false;
    this.#readHeader(this.#start);
    const memory = this.bodyMemory(this, bodyBytes);
    if (memory === null) return false;
    const prefix = this.#bytes.subarray(bodyStart, this.#end);
    memory.set(prefix);
    this.#separateBody = { body: memory.subarray(0, bodyBytes), receivedBytes: prefix.length };
    this.#start = this.#end;
    return true;
  }

  /**
   * The header fields are still valid from the start of the body, because frames are not
   * interleaved.
   */
  #nextSeparateBody({ body, receivedBytes }: SeparateBody): boolean {
    if (receivedBytes < body.length) return false;
    this.body = body;
    this.isBodySeparate = true;
    this.#separateBody = null;
    return true;
  }

  /**
   * Returns a reader with larger limits for use after the handshake. It takes over the unread
   * bytes.
   */
  upgraded(options: { bufferBytes: number; maxBodyBytes: number }): FrameReader {
    const larger = new FrameReader(options);
    const { rest } = this;
    assert(rest.length <= options.bufferBytes, "the unread bytes fit the new buffer");
    larger.#bytes.set(rest);
    larger.#end = rest.length;
    return larger;
  }

  /** The bytes received after the current frame. */
  get rest(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** Size of the buffer. */
  get capacityBytes(): number {
    return this.#bytes.length;
  }

  /**
   * Moves the unread bytes to the start of a buffer of `capacityBytes`. Reuses the current buffer
   * if it has that size.
   */
  #moveTo(capacityBytes: number): void {
    if (capacityBytes === this.#bytes.length) {
      this.#bytes.copyWithin(0, this.#start, this.#end);
    } else {
      const moved = new Uint8Array(capacityBytes);
      moved.set(this.#bytes.subarray(this.#start, this.#end));
      this.#bytes = moved;
      this.#view = new DataView(moved.buffer);
    }
    this.#end -= this.#start;
    this.#start = 0;
  }
}
