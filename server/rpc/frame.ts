/**
 * Frames between nodes.
 *
 * | offset | bytes | field |
 * | ------ | ----- | ----- |
 * | 0 | 4 | length of all that follows: 8 + n, little-endian |
 * | 4 | 1 | kind, see {@link FrameKind} |
 * | 5 | 3 | method id (request, one-way), else 0: see `service.ts` |
 * | 8 | 4 | call id (request, response, error), else 0 |
 * | 12 | n | body |
 *
 * Body of an `error`: u32 code, string message, bytes detail (world/bytes.ts). Body of a `ping`: u64 time of the
 * sender's wall clock, milliseconds since 1970.
 *
 * @module
 */

import { assert, asU32, asU8, isTlsAlert, MalformedError } from "../../world/mod.ts";

/** Bytes before each body. */
export const FRAME_HEADER_BYTES = 12;
/** What the length field counts besides the body. */
const LENGTH_OVERHEAD_BYTES = FRAME_HEADER_BYTES - 4;
/** Initial buffer of a reader. */
export const READ_BUFFER_BYTES = 256 * 1024;
/**
 * A buffer that has grown for large frames is kept up to so many times its initial size: large frames often come one
 * after the other.
 */
const RETAINED_BUFFERS = 8;
/** A body of this size that arrives in parts gets memory of its own: see {@link BodyMemory}. */
const LONG_BODY_BYTES = 64 * 1024;
/** Initial buffer during the handshake. */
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

/** The fields before a body. */
export interface FrameHeader {
  kind: FrameKind;
  method: number;
  callId: number;
}

/**
 * Returns memory for a long body, so that it arrives where it is needed; `null`: it goes through the reader's buffer.
 */
export type BodyMemory = (frame: FrameHeader, bodyBytes: number) => Uint8Array | null;

/**
 * Writes a frame at `at`, and returns its end. The caller makes sure that there is room.
 *
 * @param frame `restBytes`: so many bytes of the body follow later.
 */
export function writeFrame(
  into: { bytes: Uint8Array; view: DataView; at: number },
  frame: { header: FrameHeader; body: Uint8Array; restBytes?: number },
): number {
  const { header, body, restBytes = 0 } = frame;
  const { view, at } = into;
  assert(at + FRAME_HEADER_BYTES + body.length <= into.bytes.length, "there is room for the frame");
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

/** A body that arrives in memory of its own. */
interface SeparateBody {
  readonly body: Uint8Array;
  arrivedBytes: number;
}

/**
 * Splits incoming bytes into frames, without copying: read into `space()`, call `filled(n)`, then take frames with
 * `while (next())`. The body is a view that the next `space()` call may overwrite.
 */
export class FrameReader {
  kind: FrameKind = FrameKind.ping;
  method = 0;
  callId = 0;
  /** The current frame's body. */
  body: Uint8Array = new Uint8Array(0);
  /** Whether the current body is in memory of {@link bodyMemory}: then it stays valid. */
  isBodySeparate = false;
  /** Set this to get long bodies in memory of your own. */
  bodyMemory: BodyMemory | null = null;
  #bytes: Uint8Array;
  #view: DataView;
  /** Start of the next frame. */
  #start = 0;
  /** End of the received bytes. */
  #end = 0;
  /** Length of the incomplete frame at `#start`, if its length field has arrived, else 0. */
  #wantBytes = 0;
  /** The current frame's body while it arrives in memory of its own. */
  #apart: SeparateBody | null = null;
  readonly maxBodyBytes: number;
  readonly #retainBytes: number;

  constructor(options: { bufferBytes: number; maxBodyBytes: number }) {
    this.#retainBytes = options.bufferBytes * RETAINED_BUFFERS;
    this.#bytes = new Uint8Array(options.bufferBytes);
    this.#view = new DataView(this.#bytes.buffer);
    this.maxBodyBytes = options.maxBodyBytes;
  }

  /** Free space for the next read, at least one byte. Earlier bodies become invalid. */
  space(): Uint8Array {
    if (this.#apart !== null) return this.#apart.body.subarray(this.#apart.arrivedBytes);
    const capacityBytes = this.#bytes.length;
    if (this.#start === this.#end) {
      const retained = capacityBytes > this.#retainBytes ? this.#retainBytes : capacityBytes;
      this.#moveTo(Math.max(retained, this.#wantBytes));
    } else if (this.#start + this.#wantBytes > capacityBytes) {
      // The frame doesn't fit after #start. Its length was checked, so the buffer stays bounded.
      this.#moveTo(Math.max(capacityBytes, this.#wantBytes));
    } else if (this.#start > 0 && capacityBytes - this.#end < capacityBytes / 4) {
      this.#moveTo(capacityBytes); // moving the rest is cheaper than short reads
    }
    const space = this.#bytes.subarray(this.#end);
    // What has arrived of a long body is copied to its memory: that shouldn't be much.
    return this.bodyMemory === null ? space : space.subarray(0, LONG_BODY_BYTES);
  }

  /** Call after `count` bytes were read into `space()`. */
  filled(count: number): void {
    if (this.#apart !== null) {
      this.#apart.arrivedBytes += count;
      return;
    }
    this.#end += count;
    assert(this.#end <= this.#bytes.length, "a read stays within its buffer");
  }

  /**
   * Moves to the next complete frame; false if more bytes are needed.
   *
   * @throws {MalformedError} if these bytes can't be a frame. Then nothing after them can be trusted.
   */
  next(): boolean {
    if (this.#apart !== null) return this.#nextSeparateBody(this.#apart);
    this.#wantBytes = 0;
    const at = this.#start;
    if (this.#end - at < 4) return false;
    const length = this.#view.getUint32(at, true);
    if (length < LENGTH_OVERHEAD_BYTES || length - LENGTH_OVERHEAD_BYTES > this.maxBodyBytes) {
      if (isTlsAlert(this.#bytes.subarray(at))) {
        throw new MalformedError("It speaks TLS: give all nodes --tls-cert, or none.");
      }
      throw new MalformedError(
        `A frame says it has ${length} bytes; possible are ${LENGTH_OVERHEAD_BYTES} to ` +
          `${LENGTH_OVERHEAD_BYTES + this.maxBodyBytes}.`,
      );
    }
    const frameBytes = 4 + length;
    if (this.#end - at < frameBytes) {
      if (!this.#beginSeparateBody(frameBytes - FRAME_HEADER_BYTES)) this.#wantBytes = frameBytes;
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
    if (kind < 1 || kind > LAST_KIND) throw new MalformedError(`No frame has kind ${kind}.`);
    this.kind = kind as FrameKind;
    this.method = this.#view.getUint32(at + 4, true) >>> 8;
    this.callId = this.#view.getUint32(at + 8, true);
  }

  /** Lets the incomplete frame at `#start` arrive in memory of its own, if it is long and there is some. */
  #beginSeparateBody(bodyBytes: number): boolean {
    const bodyStart = this.#start + FRAME_HEADER_BYTES;
    if (bodyBytes < LONG_BODY_BYTES || this.#end < bodyStart || !this.bodyMemory) return false;
    this.#readHeader(this.#start);
    const memory = this.bodyMemory(this, bodyBytes);
    if (memory === null) return false;
    const arrived = this.#bytes.subarray(bodyStart, this.#end);
    memory.set(arrived);
    this.#apart = { body: memory.subarray(0, bodyBytes), arrivedBytes: arrived.length };
    this.#start = this.#end;
    return true;
  }

  /** The header's fields were set when the body began: nothing else arrives in between. */
  #nextSeparateBody({ body, arrivedBytes }: SeparateBody): boolean {
    if (arrivedBytes < body.length) return false;
    this.body = body;
    this.isBodySeparate = true;
    this.#apart = null;
    return true;
  }

  /** Returns a reader for the time after the handshake, with larger bounds and the bytes that have arrived. */
  upgraded(options: { bufferBytes: number; maxBodyBytes: number }): FrameReader {
    const larger = new FrameReader(options);
    const { rest } = this;
    assert(rest.length <= options.bufferBytes, "the larger buffer holds the rest of the smaller");
    larger.#bytes.set(rest);
    larger.#end = rest.length;
    return larger;
  }

  /** What has arrived after the current frame. */
  get rest(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  /** Size of the buffer. */
  get capacityBytes(): number {
    return this.#bytes.length;
  }

  /**
   * Moves the remaining bytes to the start of a buffer of `capacityBytes`. Reuses the present buffer if it has that
   * size.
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
