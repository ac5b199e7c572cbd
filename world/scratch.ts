/**
 * Injectable temporary files, for state that a process can rebuild. They are never synced, and end
 * with the process. Calls are synchronous, because the page cache serves nearly all of them.
 *
 * @module
 */

/** A temporary file. Any method may throw, and a read may return corrupt bytes. */
export interface ScratchFile {
  /** Fills `buffer` from `fileOffset`. The range must lie within one earlier write. */
  read(buffer: Uint8Array, fileOffset: number): void;
  /** The caller must not modify `bytes` afterwards. */
  write(bytes: Uint8Array, fileOffset: number): void;
  /**
   * Frees the space from `sizeBytes` onward. At 0, the file holds no descriptor, and the call
   * doesn't throw.
   */
  truncate(sizeBytes: number): void;
}

/** Provides temporary files. The real implementation is `scratchIn()`. */
export interface Scratch {
  newFile(): ScratchFile;
  /**
   * A secret seed for the indexes of these files, which prevents clients from choosing colliding
   * keys.
   */
  readonly hashSeed: number;
}

/** Keeps the files in memory, for simulations and for tools without a data directory. */
export const MEMORY_SCRATCH: Readonly<Scratch> = {
  hashSeed: 0,
  newFile() {
    const writes = new Map<number, Uint8Array>();
    return {
      read(buffer, fileOffset) {
        const [start, bytes] = writes.entries()
          .find(([at, { length }]) => at <= fileOffset && fileOffset < at + length)!;
        buffer.set(bytes.subarray(fileOffset - start).subarray(0, buffer.length));
      },
      write: (bytes, fileOffset) => {
        writes.set(fileOffset, bytes);
      },
      truncate(sizeBytes) {
        for (const at of writes.keys()) if (at >= sizeBytes) writes.delete(at);
      },
    };
  },
};
