/**
 * The outgoing frames of one connection.
 *
 * @module
 */

import { HEAD_BYTES_MAX, WRITE_BYTES_MAX } from "./authenticated_connection.ts";
import { FRAME_HEADER_BYTES, type FrameHeader, FrameKind, writeFrame } from "./frame.ts";

/** Bytes of frames that may wait for one connection, if bodies have their default limit. */
const MAX_OUTGOING_BYTES = 64 * 1024 * 1024;
/** One-way messages and pings may exceed that by so much. */
const ONE_WAY_BYTES = 8 * 1024 * 1024;
const FIRST_BUFFER_BYTES = 64 * 1024;
/** A larger buffer is not kept. */
const RETAINED_BUFFER_BYTES = 2 * 1024 * 1024;
/** Buffers that are kept while nothing waits. */
const SPARE_BUFFERS_MAX = 2;

/** Bytes of frames that may wait for one connection: at least two of the largest. */
export function outgoingBytesMax(maxBodyBytes: number): number {
  return Math.max(MAX_OUTGOING_BYTES, 2 * (maxBodyBytes + FRAME_HEADER_BYTES));
}

/** Where frames are written to: a `Connection`, or an `AuthenticatedConnection`, which describes `headroomBytes`. */
export interface FrameConnection {
  write(bytes: Uint8Array, headroomBytes?: number): Promise<void>;
}

/** A long body. It is not copied, but sent from where it is. */
export interface LongBody {
  /** Its first bytes. */
  readonly head: Uint8Array;
  /** All others. They must not change before `release`. */
  readonly rest: Uint8Array;
  /** Called once, when nobody needs `rest` any more. */
  readonly release: () => void;
  /**
   * So many bytes before `rest`, in the same memory, may be overwritten. If the frame's header and `head` fit there, the
   * frame takes one write, and the other side wakes up once for it.
   */
  readonly headroomBefore?: number | undefined;
}

interface LongFrame {
  readonly header: FrameHeader;
  readonly body: LongBody;
}

interface Buffer {
  bytes: Uint8Array;
  view: DataView;
  at: number;
}

/**
 * Copies frames into one buffer while another one is being written. All frames that are queued during a write go out in
 * the next one.
 *
 * Frames with a {@link LongBody} are sent one at a time, and others that are waiting go before each of them. So a few
 * megabytes for a client don't delay an acknowledgement.
 *
 * ⛔ If more than one buffer waits, one-way messages and pings go before them. Otherwise Raft's heartbeats would wait
 * behind up to 64 MiB of records. On a slow network the cluster would lose its leader whenever a node has much to copy.
 */
export class FrameQueue {
  readonly #connection: FrameConnection;
  readonly #maxBytes: number;
  readonly #onBroken: (error: unknown) => void;
  readonly #onWritten: () => void;
  #filling = makeBuffer(FIRST_BUFFER_BYTES);
  /** Buffers that were filled before, the oldest first. */
  readonly #full: Buffer[] = [];
  /** What goes before them. */
  #urgent = makeBuffer(0);
  readonly #spare: Buffer[] = [];
  /** Bytes of copied frames that are not written yet. */
  #copiedBytes = 0;
  readonly #long: LongFrame[] = [];
  #longBytes = 0;
  #isBusy = false;
  #isClosed = false;
  #drainWaiters: { belowBytes: number; resolve: () => void }[] = [];

  /** @param options `onWritten` is called whenever the connection has taken bytes. */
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
    return this.#copiedBytes + this.#longBytes;
  }

  /** Whether it takes a frame with a body of so many bytes. */
  hasCapacityFor(bodyBytes: number, maxBytes = this.#maxBytes): boolean {
    return !this.#isClosed && this.queuedBytes + FRAME_HEADER_BYTES + bodyBytes <= maxBytes;
  }

  /** Copies and queues the frame; false if that would exceed the bound, or the connection is closed. */
  push(header: FrameHeader, body: Uint8Array): boolean {
    const mayOvertake = isOneWay(header.kind);
    // ⛔ Otherwise the requests of many clients would leave no room for heartbeats.
    const maxBytes = this.#maxBytes + (mayOvertake ? ONE_WAY_BYTES : 0);
    if (!this.hasCapacityFor(body.length, maxBytes)) return false;
    const isUrgent = this.#full.length > 0 && mayOvertake;
    this.#copy(isUrgent ? this.#urgent : this.#filling, { header, body });
    if (this.#filling.at >= WRITE_BYTES_MAX) this.#full.push(this.#takeFilling());
    this.#wake();
    return true;
  }

  /**
   * Queues a frame whose body is sent from where it is. Frames that are queued later may overtake it. Returns false as
   * {@link push} does; `release` is called in any case.
   */
  pushLong(header: FrameHeader, body: LongBody): boolean {
    const { head, rest, release } = body;
    if (!this.hasCapacityFor(head.length + rest.length)) {
      release();
      return false;
    }
    this.#long.push({ header, body });
    this.#longBytes += rest.length;
    this.#wake();
    return true;
  }

  #wake(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    // Frames that are queued in the same turn go out together.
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
    for (const { body } of this.#long.splice(0)) this.#release(body);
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
        const long = this.#long.shift();
        if (long !== undefined) await this.#writeLong(long);
        else if (full === undefined) await this.#writeBuffer(this.#takeFilling());
        if (this.#drainWaiters.length > 0) this.#wakeDrainWaiters();
      }
      this.#isBusy = false;
    } catch (error) {
      this.close();
      this.#onBroken(error);
    }
  }

  /** Returns the buffer that takes frames now. Another one takes the next frames. */
  #takeFilling(): Buffer {
    const taken = this.#filling;
    this.#filling = this.#spare.pop() ?? makeBuffer(FIRST_BUFFER_BYTES);
    return taken;
  }

  /** Writes frames that were copied. */
  async #writeBuffer(buffer: Buffer): Promise<void> {
    const { at, bytes } = buffer;
    await this.#write(bytes.subarray(0, at), HEAD_BYTES_MAX);
    this.#copiedBytes -= at;
    buffer.at = 0;
    const isKept = bytes.length >= FIRST_BUFFER_BYTES && bytes.length <= RETAINED_BUFFER_BYTES;
    if (isKept && this.#spare.length < SPARE_BUFFERS_MAX) this.#spare.push(buffer);
  }

  async #writeLong({ header, body }: LongFrame): Promise<void> {
    const { head, rest, headroomBefore = 0 } = body;
    const frame = { header, body: head, restBytes: rest.length };
    const isApart = headroomBefore < FRAME_HEADER_BYTES + head.length;
    try {
      if (isApart || this.#filling.at > 0) {
        const before = this.#takeFilling();
        if (isApart) this.#copy(before, frame);
        await this.#writeBuffer(before);
      }
      const restHeadroomBytes = headroomBefore - FRAME_HEADER_BYTES - head.length;
      if (isApart) await this.#write(rest);
      else await this.#write(withHead(rest, frame), restHeadroomBytes);
    } finally {
      this.#release(body);
    }
  }

  #release({ rest, release }: LongBody): void {
    this.#longBytes -= rest.length;
    release();
  }

  /** Writes so much at a time that one sees that the other side takes it, even on a slow link. */
  async #write(bytes: Uint8Array, headroomBytes = 0): Promise<void> {
    for (let from = 0; from < bytes.length && !this.#isClosed; from += WRITE_BYTES_MAX) {
      const piece = bytes.subarray(from, from + WRITE_BYTES_MAX);
      await this.#connection.write(piece, from === 0 ? headroomBytes : 0);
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

/** Whether the order of the frame and calls doesn't matter. */
function isOneWay(kind: FrameKind): boolean {
  return kind === FrameKind.oneway || kind === FrameKind.ping || kind === FrameKind.pong;
}

/** Writes the frame's first bytes before the others. */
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
