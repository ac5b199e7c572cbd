/**
 * What two nodes say after their handshake, if the network doesn't encrypt it. Whoever passes on their bytes can read them,
 * and can end the connection. But if anything is changed, left out, repeated or in another order, the next read fails.
 *
 * | offset | bytes | field |
 * | ------ | ----- | ----- |
 * | 0 | 4 | length n of the payload, little-endian |
 * | 4 | 16 m | a MAC for each 64 KiB of the payload, and for the rest |
 * | 4 + 16 m | n | payload: a part of the stream of frames |
 *
 * The nonces of the MACs are running numbers. Each direction has a key of its own, which both sides derive from the secret
 * that they have proved, and from all that they said in the handshake.
 *
 * @module
 */

import { asU32, type Connection, MalformedError, type PacketMac, putU32 } from "../../world/mod.ts";
import { packetMacByCipher } from "./proof.ts";

const MAC_BYTES = 16;
/** Nothing counts before its MAC is checked. So a MAC is for few enough bytes for a slow network. */
const CHUNK_BYTES = 64 * 1024;
/** The longest write. */
export const WRITE_BYTES_MAX: number = 1024 * 1024;
/** How much goes before it. */
export const HEAD_BYTES_MAX: number = headBytesOf(WRITE_BYTES_MAX);
const READ_BUFFER_BYTES = 4 * CHUNK_BYTES;
const KEY_BYTES = 16;

function headBytesOf(payloadBytes: number): number {
  return 4 + MAC_BYTES * Math.ceil(payloadBytes / CHUNK_BYTES);
}

/** Makes the MACs of one direction, in order. */
class PacketMacs {
  readonly #packetMac: PacketMac;
  readonly #keyAndNonce = new Uint8Array(2 * KEY_BYTES);
  readonly #nonce = new DataView(this.#keyAndNonce.buffer, KEY_BYTES);
  readonly #mac = new Uint8Array(MAC_BYTES);
  #made = 0;

  constructor(packetMac: PacketMac, key: Uint8Array) {
    this.#packetMac = packetMac;
    this.#keyAndNonce.set(key.subarray(0, KEY_BYTES));
  }

  /** The next MAC, of `bytes[start, end)`. It is valid until the next call. */
  next(bytes: Uint8Array, start: number, end: number): Uint8Array {
    this.#nonce.setFloat64(0, this.#made++, true);
    this.#packetMac(this.#keyAndNonce, bytes, asU32(start), asU32(end), this.#mac);
    return this.#mac;
  }
}

/** A connection whose bytes are those that the other side has written. */
export class AuthenticatedConnection implements Connection {
  readonly remote: string;
  readonly #connection: Connection;
  readonly #sent: PacketMacs;
  readonly #received: PacketMacs;
  readonly #in = new Uint8Array(READ_BUFFER_BYTES);
  readonly #inView = new DataView(this.#in.buffer);
  /** What has arrived and was not read yet. It begins with `#checkedBytes` that may be read. */
  #start = 0;
  #end = 0;
  #checkedBytes = 0;
  /** What follows of the current payload, and its head. */
  #uncheckedBytes = 0;
  readonly #head = new Uint8Array(HEAD_BYTES_MAX);
  #macAt = 0;

  /**
   * @param options `arrived`: what has come after the handshake already. `packetMac`: `null` if not both machines have it.
   */
  constructor(connection: Connection, { arrived, packetMac, receiveKey, sendKey }: {
    packetMac: PacketMac | null;
    sendKey: Uint8Array;
    receiveKey: Uint8Array;
    arrived: Uint8Array;
  }) {
    this.remote = connection.remote;
    this.#connection = connection;
    this.#sent = new PacketMacs(packetMac ?? packetMacByCipher, sendKey);
    this.#received = new PacketMacs(packetMac ?? packetMacByCipher, receiveKey);
    this.#in.set(arrived);
    this.#end = arrived.length;
  }

  /** @throws {MalformedError} if somebody has changed what the other side sent. */
  async read(into: Uint8Array): Promise<number | null> {
    let count = 0;
    while ((count = this.#take(into)) === 0) {
      if (this.#start > 0) this.#in.copyWithin(0, this.#start, this.#end);
      this.#end -= this.#start;
      this.#start = 0;
      const arrived = await this.#connection.read(this.#in.subarray(this.#end));
      if (arrived === null) return null;
      this.#end += arrived;
    }
    return count;
  }

  /** Copies checked bytes, and returns how many. */
  #take(into: Uint8Array): number {
    let count = 0;
    while (count < into.length && (this.#checkedBytes > 0 || this.#checkNext())) {
      const bytes = Math.min(this.#checkedBytes, into.length - count);
      into.set(this.#in.subarray(this.#start, this.#start + bytes), count);
      this.#start += bytes;
      this.#checkedBytes -= bytes;
      count += bytes;
    }
    return count;
  }

  /** Checks the next chunk; false if it hasn't arrived yet. */
  #checkNext(): boolean {
    if (this.#uncheckedBytes === 0 && !this.#readHead()) return false;
    const bytes = Math.min(this.#uncheckedBytes, CHUNK_BYTES);
    if (this.#start + bytes > this.#end) return false;
    const mac = this.#received.next(this.#in, this.#start, this.#start + bytes);
    // All of it is compared, so that the time tells nothing about the right one.
    let difference = 0;
    for (let i = 0; i < MAC_BYTES; i++) difference |= mac[i]! ^ this.#head[this.#macAt + i]!;
    if (difference !== 0) throw this.#changed();
    this.#macAt += MAC_BYTES;
    this.#uncheckedBytes -= bytes;
    this.#checkedBytes = bytes;
    return true;
  }

  #readHead(): boolean {
    if (this.#start + 4 > this.#end) return false;
    const bytes = this.#inView.getUint32(this.#start, true);
    if (bytes === 0 || bytes > WRITE_BYTES_MAX) throw this.#changed();
    const end = this.#start + headBytesOf(bytes);
    if (end > this.#end) return false;
    this.#head.set(this.#in.subarray(this.#start, end));
    this.#macAt = 4;
    this.#uncheckedBytes = bytes;
    this.#start = end;
    return true;
  }

  #changed(): MalformedError {
    return new MalformedError(
      `Somebody between this node and ${this.remote} has changed what one of them sent.`,
    );
  }

  /**
   * Writes at most {@link WRITE_BYTES_MAX}.
   *
   * @param headroomBytes So many bytes before `bytes`, in the same memory, may be overwritten. With {@link HEAD_BYTES_MAX} there,
   * it takes one write.
   */
  write(bytes: Uint8Array, headroomBytes = 0): Promise<void> {
    const { buffer, byteOffset, length } = bytes;
    const headBytes = headBytesOf(length);
    const isApart = headroomBytes < headBytes;
    const head = isApart
      ? new Uint8Array(headBytes)
      : new Uint8Array(buffer, byteOffset - headBytes, headBytes);
    putU32(head, 0, length);
    for (let from = 0, at = 4; from < length; from += CHUNK_BYTES, at += MAC_BYTES) {
      head.set(this.#sent.next(bytes, from, Math.min(length, from + CHUNK_BYTES)), at);
    }
    if (!isApart) {
      return this.#connection.write(new Uint8Array(buffer, head.byteOffset, headBytes + length));
    }
    return this.#connection.write(head).then(() => this.#connection.write(bytes));
  }

  close(): void {
    this.#connection.close();
  }
}
