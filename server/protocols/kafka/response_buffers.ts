/**
 * The memory that a Kafka response holds until it is sent.
 *
 * @module
 */

import type { BufferPool, Reservation } from "../../common/mod.ts";
import { WireWriter, ZERO_COPY_BYTES_MIN } from "./codec/mod.ts";

/** Typical size of a response's fields, excluding records, in bytes. */
const FIELD_BYTES = { response: 512, partition: 40 };

/**
 * Owns the borrowed buffers and the reservation of one response. The sender returns them as the
 * client reads.
 */
export class ResponseBuffers {
  reservation: Reservation | null = null;
  #borrowed: { release: () => void; buffer: ArrayBufferLike | undefined }[] = [];

  /** Calls `release` once `buffer` is sent, or by default the entire response. */
  readonly add = (release: () => void, buffer?: ArrayBufferLike): void => {
    this.#borrowed.push({ release, buffer });
  };

  /**
   * Returns a writer on a pooled buffer. It has room for the small records, which the encoder
   * copies.
   */
  newWriter(pool: BufferPool): WireWriter {
    let lengthBytes = FIELD_BYTES.response;
    for (const { buffer } of this.#borrowed) {
      const recordBytes = buffer?.byteLength ?? 0;
      lengthBytes += FIELD_BYTES.partition + (recordBytes <= ZERO_COPY_BYTES_MIN ? recordBytes : 0);
    }
    const { bytes, release } = pool.lease(lengthBytes);
    this.add(release, bytes.buffer);
    return new WireWriter(bytes);
  }

  /** Releases all memory except the buffers that are still unsent. */
  keepOnly(buffers: ReadonlySet<ArrayBufferLike>): void {
    this.#borrowed = this.#borrowed.filter(({ buffer, release }) => {
      const isNeeded = buffer === undefined || buffers.has(buffer);
      if (!isNeeded) release();
      return isNeeded;
    });
    const bytes = sizeOfBuffers(buffers);
    if (bytes < (this.reservation?.bytes ?? 0)) this.reservation!.resize(bytes);
  }

  release(): void {
    for (const { release } of this.#borrowed.splice(0)) release();
    this.reservation?.release();
  }
}

/** Returns the total size of the buffers, in bytes. */
export function sizeOfBuffers(buffers: ReadonlySet<ArrayBufferLike>): number {
  return buffers.values().reduce((sum, { byteLength }) => sum + byteLength, 0);
}
