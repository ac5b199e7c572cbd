/**
 * Integrity protection for inter-node connections without TLS, after the handshake. A man in the
 * middle can read the traffic and close the connection. If it modifies, drops, replays or reorders
 * bytes, the next read fails.
 *
 * | offset | bytes | field |
 * | ------ | ----- | ----- |
 * | 0 | 4 | length n of the payload, little-endian |
 * | 4 | 16 m | one MAC for each chunk of the payload (64 KiB, except the last) |
 * | 4 + 16 m | n | payload: a slice of the frame stream |
 *
 * MAC nonces are sequence numbers. Each direction has a separate key, which both sides derive from
 * the authenticated secret and the handshake transcript.
 *
 * @module
 */

import { concatBytes, type Connection, MalformedError, putU32 } from "../../world/mod.ts";
import { packetMacOf } from "./proof.ts";

const MAC_BYTES = 16;
/**
 * Bytes per MAC. No data is delivered before its MAC is verified, so chunks must be small for slow
 * networks.
 */
const CHUNK_BYTES = 64 * 1024;
/** Maximum size of a write. */
export const WRITE_BYTES_MAX: number = 1024 * 1024;
/** Maximum size of the header that precedes a write. */
export const HEAD_BYTES_MAX: number = headBytesOf(WRITE_BYTES_MAX);
const READ_BUFFER_BYTES = 4 * CHUNK_BYTES;
const KEY_BYTES = 16;
const NONCE_BYTES = 12;

function headBytesOf(payloadBytes: number): number {
  return 4 + MAC_BYTES * Math.ceil(payloadBytes / CHUNK_BYTES);
}

/** Computes the sequence of MACs for one direction. */
class PacketMacs {
  readonly #key: Uint8Array;
  readonly #nonce = new Uint8Array(NONCE_BYTES);
  readonly #nonceView = new DataView(this.#nonce.buffer);
  #sequence = 0;

  constructor(key: Uint8Array) {
    // The cipher's key is the first half, twice.
    this.#key = concatBytes([key.subarray(0, KEY_BYTES), key.subarray(0, KEY_BYTES)]);
  }

  /** Returns the next MAC, over `bytes[start, end)`. */
  next(bytes: Uint8Array, start: number, end: number): Uint8Array {
    this.#nonceView.setFloat64(0, this.#sequence++, true);
    return packetMacOf(bytes.subarray(start, end), { key: this.#key, nonce: this.#nonce });
  }
}

/** Wraps a connection, adds MACs to outgoing data and verifies incoming data. */
export class AuthenticatedConnection implements Connection {
  readonly remote: string;
  readonly #connection: Connection;
  readonly #sendMacs: PacketMacs;
  readonly #receiveMacs: PacketMacs;
  readonly #in = new Uint8Array(READ_BUFFER_BYTES);
  readonly #inView = new DataView(this.#in.buffer);
  /** The range of `#in` that is received but unread. Its first `#verifiedBytes` are verified. */
  #start = 0;
  #end = 0;
  #verifiedBytes = 0;
  /** Unverified bytes that remain in the current payload, and that payload's header. */
  #unverifiedBytes = 0;
  readonly #head = new Uint8Array(HEAD_BYTES_MAX);
  #macAt = 0;

  /** @param options `arrived`: bytes already received after the handshake. */
  constructor(connection: Connection, { arrived, receiveKey, sendKey }: {
    sendKey: Uint8Array;
    receiveKey: Uint8Array;
    arrived: Uint8Array;
  }) {
    this.remote = connection.remote;
    this.#connection = connection;
    this.#sendMacs = new PacketMacs(sendKey);
    this.#receiveMacs = new PacketMacs(receiveKey);
    this.#in.set(arrived);
    this.#end = arrived.length;
  }

  /** @throws {MalformedError} if the data was modified in transit. */
  async read(into: Uint8Array): Promise<number | null> {
    let count = 0;
    while (true) {
      count = this.#copyVerified(into);
      if (count !== 0) break;
      if (this.#start > 0) this.#in.copyWithin(0, this.#start, this.#end);
      this.#end -= this.#start;
      this.#start = 0;
      const arrived = await this.#connection.read(this.#in.subarray(this.#end));
      if (arrived === null) return null;
      this.#end += arrived;
    }
    return count;
  }

  /** Copies verified bytes, and returns their number. */
  #copyVerified(into: Uint8Array): number {
    let count = 0;
    while (count < into.length && (this.#verifiedBytes > 0 || this.#verifyNext())) {
      const bytes = Math.min(this.#verifiedBytes, into.length - count);
      into.set(this.#in.subarray(this.#start, this.#start + bytes), count);
      this.#start += bytes;
      this.#verifiedBytes -= bytes;
      count += bytes;
    }
    return count;
  }

  /** Verifies the next chunk. Returns false if it has not fully arrived. */
  #verifyNext(): boolean {
    if (this.#unverifiedBytes === 0 && !this.#readHead()) return false;
    const bytes = Math.min(this.#unverifiedBytes, CHUNK_BYTES);
    if (this.#start + bytes > this.#end) return false;
    const mac = this.#receiveMacs.next(this.#in, this.#start, this.#start + bytes);
    // Compare in constant time, so that timing reveals nothing about the correct MAC.
    let difference = 0;
    for (let i = 0; i < MAC_BYTES; i++) difference |= mac[i]! ^ this.#head[this.#macAt + i]!;
    if (difference !== 0) throw this.#integrityError();
    this.#macAt += MAC_BYTES;
    this.#unverifiedBytes -= bytes;
    this.#verifiedBytes = bytes;
    return true;
  }

  #readHead(): boolean {
    if (this.#start + 4 > this.#end) return false;
    const bytes = this.#inView.getUint32(this.#start, true);
    if (bytes === 0 || bytes > WRITE_BYTES_MAX) throw this.#integrityError();
    const end = this.#start + headBytesOf(bytes);
    if (end > this.#end) return false;
    this.#head.set(this.#in.subarray(this.#start, end));
    this.#macAt = 4;
    this.#unverifiedBytes = bytes;
    this.#start = end;
    return true;
  }

  #integrityError(): MalformedError {
    return new MalformedError(
      `Integrity check failed: data from ${this.remote} was modified in transit.`,
    );
  }

  /**
   * Writes at most {@link WRITE_BYTES_MAX}.
   *
   * @param headroomBytes Number of bytes before `bytes` in its buffer that may be overwritten. If
   * the header fits there ({@link HEAD_BYTES_MAX} always suffices), a single write is enough.
   */
  write(bytes: Uint8Array, headroomBytes = 0): Promise<void> {
    const { buffer, byteOffset, length } = bytes;
    const headBytes = headBytesOf(length);
    const isSeparate = headroomBytes < headBytes;
    const head = isSeparate
      ? new Uint8Array(headBytes)
      : new Uint8Array(buffer, byteOffset - headBytes, headBytes);
    putU32(head, 0, length);
    for (let from = 0, at = 4; from < length; from += CHUNK_BYTES, at += MAC_BYTES) {
      head.set(this.#sendMacs.next(bytes, from, Math.min(length, from + CHUNK_BYTES)), at);
    }
    if (!isSeparate) {
      return this.#connection.write(new Uint8Array(buffer, head.byteOffset, headBytes + length));
    }
    return this.#connection.write(head).then(() => this.#connection.write(bytes));
  }

  close(): void {
    this.#connection.close();
  }
}
