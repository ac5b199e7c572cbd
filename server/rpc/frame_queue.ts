/**
 * The send queue of one connection.
 *
 * @module
 */

import { HEAD_BYTES_MAX, WRITE_BYTES_MAX } from "./authenticated_connection.ts";
import { FRAME_HEADER_BYTES, type FrameHeader, FrameKind, writeFrame } from "./frame.ts";

/** Maximum size of one connection's queued frames, at the default body size limit. */
const MAX_OUTGOING_BYTES = 64 * 1024 * 1024;
/** Additional capacity that is reserved for one-way messages and pings. */
const ONE_WAY_BYTES = 8 * 1024 * 1024;
const FIRST_BUFFER_BYTES = 64 * 1024;
/** Maximum size of a pooled buffer. */
const RETAINED_BUFFER_BYTES = 2 * 1024 * 1024;
/** Maximum number of pooled buffers. */
const SPARE_BUFFERS_MAX = 2;

/**
 * Returns the capacity of a send queue in bytes. It holds at least two frames of the maximum size.
 */
export function outgoingBytesMax(maxBodyBytes: number): number {
  return Math.max(MAX_OUTGOING_BYTES, 2 * (maxBodyBytes + FRAME_HEADER_BYTES));
}

/**
 * The destination of frames: a `Connection` or an `AuthenticatedConnection`, which documents
 * `headroomBytes`.
 */
export interface FrameConnection {
  write(bytes: Uint8Array, headroomBytes?: number): Promise<void>;
}

/** A large body that is sent without copying. */
export interface LargeBody {
  /** The first bytes of the body. */
  readonly head: Uint8Array;
  /** The remainder. It must not be modified before `release` is called. */
  readonly rest: Uint8Array;
  /** Called once, when `rest` is no longer needed. */
  readonly release: () => void;
  /**
   * Number of bytes that may be overwritten just before `rest`, in the same buffer. If the frame
   * header and the body's first bytes (`head`) fit there, they are copied there. The frame then
   * needs only one write and one wakeup of the receiver.
   */
  readonly headroomBefore?: number | undefined;
}

interface LargeFrame {
  readonly header: FrameHeader;
  readonly body: LargeBody;
}

interface Buffer {
  bytes: Uint8Array;
  view: DataView;
  at: number;
}

/**
 * Double-buffers outgoing frames: all frames that are queued during a write are batched into the
 * next write.
 *
 * Frames with a {@link LargeBody} are sent one at a time, and other queued frames go before each of
 * them. A large response for a client therefore does not delay an acknowledgement.
 *
 * If more than one buffer is queued, one-way messages and pings take priority. Otherwise Raft
 * heartbeats would wait behind up to 64 MiB of records, and on a slow network heavy replication
 * would cost the cluster its leader.
 */
export class FrameQueue {
  readonly #connection: FrameConnection;
  readonly #maxBytes: number;
  readonly #onBroken: (error: unknown) => void;
  readonly #onWritten: () => void;
  #filling = makeBuffer(FIRST_BUFFER_BYTES);
  /** Full buffers that wait to be written, oldest first. */
  readonly #full: Buffer[] = [];
  /** Priority frames, which are written before the full buffers. */
  #urgent = makeBuffer(0);
  readonly #spare: Buffer[] = [];
  /** Bytes of copied frames that are not written yet. */
  #copiedBytes = 0;
  readonly #largeFrames: LargeFrame[] = [];
  #largeBytes = 0;
  #isBusy = false;
  #isClosed = false;
  #drainWaiters: { belowBytes: number; resolve: () => void }[] = [];

  /** @param options `onWritten` is called after each completed write. */
  constructor(
    connection: FrameConnection,
    options: { maxBytes: number; onBroken: (error: unknown) => void; onWritten: () => void },
  ) {
    this.#connection = connection;
    this.#maxBytes = options.maxBytes;
    this.#onBroken = options.onBroken;
    this.#onWritten = options.onWritten;
  }

  /** Bytes that are queued or being written. */
  get queuedBytes(): number {
    return this.#copiedBytes + this.#largeBytes;
  }

  /** Whether a frame with a body of this size fits in the queue. */
  hasCapacityFor(bodyBytes: number, maxBytes = this.#maxBytes): boolean {
    return !this.#isClosed && this.queuedBytes + FRAME_HEADER_BYTES + bodyBytes <= maxBytes;
  }

  /** Copies and queues a frame. Returns false if the queue is full or closed. */
  push(header: FrameHeader, body: Uint8Array): boolean {
    const mayOvertake = isOneWay(header.kind);
    // Reserve capacity, or client requests could fill the queue and block heartbeats.
    const maxBytes = this.#maxBytes + (mayOvertake ? ONE_WAY_BYTES : 0);
    if (!this.hasCapacityFor(body.length, maxBytes)) return false;
    const isUrgent = this.#full.length > 0 && mayOvertake;
    this.#copy(isUrgent ? this.#urgent : this.#filling, { header, body });
    if (this.#filling.at >= WRITE_BYTES_MAX) this.#full.push(this.#takeFilling());
    this.#wake();
    return true;
  }

  /**
   * Queues a frame without copying its body. Later frames may overtake it. Returns false if the
   * queue is full or closed. `body.release` is called once the body is no longer needed, which is
   * immediately if the result is false.
   */
  pushLarge(header: FrameHeader, body: LargeBody): boolean {
    const { head, rest, release } = body;
    if (!this.hasCapacityFor(head.length + rest.length)) {
      release();
      return false;
    }
    this.#largeFrames.push({ header, body });
    this.#largeBytes += rest.length;
    this.#wake();
    return true;
  }

  #wake(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    // Batch the frames that are queued in the same event loop turn.
    queueMicrotask(() => this.#writeAll());
  }

  /** Resolves when less than `belowBytes` are queued, or the queue is closed. */
  drained(belowBytes: number): Promise<void> {
    if (this.#isClosed || this.queuedBytes < belowBytes) return Promise.resolve();
    return new Promise((resolve) => this.#drainWaiters.push({ belowBytes, resolve }));
  }

  /** Drops all queued frames. */
  close(): void {
    this.#isClosed = true;
    for (const buffer of [this.#filling, this.#urgent, ...this.#full.splice(0)]) {
      this.#copiedBytes -= buffer.at;
      buffer.at = 0;
    }
    for (const { body } of this.#largeFrames.splice(0)) this.#release(body);
    this.#wakeDrainWaiters();
  }

  async #writeAll(): Promise<void> {
    try {
      while (this.queuedBytes > 0 && !this.#isClosed) {
        if (this.#urgent.at > 0) {
          const urgent = this.#urgent;
          this.#urgent = makeBuffer(0);
          await this.#writeBuffer(urgent);
        }
        const full = this.#full.shift();
        if (full !== undefined) await this.#writeBuffer(full);
        const large = this.#largeFrames.shift();
        if (large !== undefined) await this.#writeLarge(large);
        else if (full === undefined) await this.#writeBuffer(this.#takeFilling());
        if (this.#drainWaiters.length > 0) this.#wakeDrainWaiters();
      }
      this.#isBusy = false;
    } catch (error) {
      this.close();
      this.#onBroken(error);
    }
  }

  /** Returns the buffer that is being filled, and replaces it with an empty one. */
  #takeFilling(): Buffer {
    const taken = this.#filling;
    this.#filling = this.#spare.pop() ?? makeBuffer(FIRST_BUFFER_BYTES);
    return taken;
  }

  /** Writes a buffer of copied frames. */
  async #writeBuffer(buffer: Buffer): Promise<void> {
    const { at, bytes } = buffer;
    await this.#write(bytes.subarray(0, at), HEAD_BYTES_MAX);
    this.#copiedBytes -= at;
    buffer.at = 0;
    const isReusable = bytes.length >= FIRST_BUFFER_BYTES && bytes.length <= RETAINED_BUFFER_BYTES;
    if (isReusable && this.#spare.length < SPARE_BUFFERS_MAX) this.#spare.push(buffer);
  }

  async #writeLarge({ header, body }: LargeFrame): Promise<void> {
    const { head, rest, headroomBefore = 0 } = body;
    const frame = { header, body: head, restBytes: rest.length };
    const isSeparate = headroomBefore < FRAME_HEADER_BYTES + head.length;
    try {
      if (isSeparate || this.#filling.at > 0) {
        const before = this.#takeFilling();
        if (isSeparate) this.#copy(before, frame);
        await this.#writeBuffer(before);
      }
      const restHeadroomBytes = headroomBefore - FRAME_HEADER_BYTES - head.length;
      if (isSeparate) await this.#write(rest);
      else await this.#write(withHead(rest, frame), restHeadroomBytes);
    } finally {
      this.#release(body);
    }
  }

  #release({ rest, release }: LargeBody): void {
    this.#largeBytes -= rest.length;
    release();
  }

  /** Writes in bounded chunks, so that progress is observable even on a slow link. */
  async #write(bytes: Uint8Array, headroomBytes = 0): Promise<void> {
    for (let from = 0; from < bytes.length && !this.#isClosed; from += WRITE_BYTES_MAX) {
      const chunk = bytes.subarray(from, from + WRITE_BYTES_MAX);
      await this.#connection.write(chunk, from === 0 ? headroomBytes : 0);
      this.#onWritten();
    }
  }

  #copy(into: Buffer, frame: Parameters<typeof writeFrame>[1]): void {
    const frameBytes = FRAME_HEADER_BYTES + frame.body.length;
    const end = into.at + frameBytes;
    if (end > into.bytes.length) {
      const grown = makeBuffer(Math.max(end, into.bytes.length * 2));
      grown.bytes.set(into.bytes.subarray(0, into.at));
      into.bytes = grown.bytes;
      into.view = grown.view;
    }
    into.at = writeFrame(into, frame);
    this.#copiedBytes += frameBytes;
  }

  #wakeDrainWaiters(): void {
    const waiters = this.#drainWaiters;
    this.#drainWaiters = [];
    for (const waiter of waiters) {
      if (this.#isClosed || this.queuedBytes < waiter.belowBytes) waiter.resolve();
      else this.#drainWaiters.push(waiter);
    }
  }
}

/** Whether the frame may be reordered relative to requests and responses. */
function isOneWay(kind: FrameKind): boolean {
  return kind === FrameKind.oneway || kind === FrameKind.ping || kind === FrameKind.pong;
}

/** Writes the frame header and the body's head into the headroom before `rest`. */
function withHead(
  rest: Uint8Array,
  frame: { header: FrameHeader; body: Uint8Array; restBytes: number },
): Uint8Array {
  const headBytes = FRAME_HEADER_BYTES + frame.body.length;
  const { buffer, byteOffset, length } = rest;
  const bytes = new Uint8Array(buffer, byteOffset - headBytes, headBytes + length);
  writeFrame({ bytes, view: new DataView(buffer, bytes.byteOffset), at: 0 }, frame);
  return bytes;
}

function makeBuffer(capacityBytes: number): Buffer {
  const bytes = new Uint8Array(new ArrayBuffer(HEAD_BYTES_MAX + capacityBytes), HEAD_BYTES_MAX);
  return { bytes, view: new DataView(bytes.buffer, HEAD_BYTES_MAX), at: 0 };
}
