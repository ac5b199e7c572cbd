/**
 * The memory that a Kafka response holds until it is sent.
 *
 * @module
 */

import type { Reservation } from "../../common/mod.ts";

/** Owns the borrowed buffers and the reservation of one response. The sender returns them as the client reads. */
export class ResponseBuffers {
  reservation: Reservation | null = null;
  #borrowed: { release: () => void; buffer: ArrayBufferLike | undefined }[] = [];

  /** Calls `release` once `buffer` is sent, or by default the entire response. */
  readonly add = (release: () => void, buffer?: ArrayBufferLike): void => {
    this.#borrowed.push({ release, buffer });
  };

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
