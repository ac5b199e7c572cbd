/**
 * Short writes with their sync, started and collected on the main thread. `durable_writer.c` says how, and why.
 *
 * @module
 */

import { assert, asU32, asU53 } from "../world/mod.ts";
import type { Transfer } from "./job.ts";
import type { Library } from "./shim_symbols.ts";

// Results of the shim. 0 is success; others are negative errnos, those of a sync minus SYNC_FAILED.
const SYNC_FAILED = 100_000;
const RUNNING = -(2 ** 31);
const REFUSED = RUNNING + 1;

/**
 * What has become of a write. `done`: it is durable. `refused`: it has not begun, since it is empty, or the kernel takes
 * nothing now. EAGAIN of a write may also mean that it wrote only a part. After a failed write there is no sync.
 */
export type DurableResult =
  | "running"
  | "refused"
  | "done"
  | { op: "write" | "sync"; errno: number };

/** Does one write at a time. */
export class DurableWriter {
  /** It becomes readable when a write has a result. */
  readonly fd: number;
  readonly #library: Library;
  #pointer: Deno.PointerValue;
  /** The bytes that are being written. This reference keeps their memory alive while the kernel uses it. */
  #bytes: Uint8Array | null = null;

  constructor(library: Library, { pointer, fd }: { pointer: Deno.PointerValue; fd: number }) {
    this.#library = library;
    this.#pointer = pointer;
    this.fd = fd;
  }

  /**
   * Starts a write, and a sync of `fd`. Whole blocks are written through `directFd`, if there is one. Blocks for `waitUs`
   * microseconds at most, and returns the result if there is one by then.
   */
  start(
    { fd, directFd }: { fd: number; directFd: number | null },
    { fileOffset, buffer, bufferOffset, length }: Transfer,
    waitUs: number,
  ): DurableResult {
    assert(this.#pointer !== null, "a writer is open while it is used");
    assert(this.#bytes === null, "a writer does one write at a time");
    assert(
      fileOffset >= 0 && bufferOffset >= 0 && length >= 0 && bufferOffset + length <= buffer.length,
      "a write lies inside its buffer",
    );
    this.#bytes = buffer;
    return this.#note(
      this.#library.symbols.walrus_writer_start(
        this.#pointer,
        directFd ?? -1,
        fd,
        asU53(fileOffset),
        buffer as Uint8Array<ArrayBuffer>,
        asU32(bufferOffset),
        asU32(length),
        waitUs,
      ),
    );
  }

  /** The result of the running write. */
  result(): DurableResult {
    assert(this.#bytes !== null, "a write is running");
    return this.#note(this.#library.symbols.walrus_writer_result(this.#pointer));
  }

  /** The same, as soon as there is one. This takes a thread of the runtime. */
  async finished(): Promise<DurableResult> {
    return this.#note(await this.#library.symbols.walrus_writer_wait(this.#pointer));
  }

  close(): void {
    assert(this.#bytes === null, "a writer is idle when it is closed");
    if (this.#pointer !== null) this.#library.symbols.walrus_writer_close(this.#pointer);
    this.#pointer = null;
  }

  #note(result: number): DurableResult {
    if (result === RUNNING) return "running";
    this.#bytes = null;
    if (result === 0) return "done";
    if (result === REFUSED) return "refused";
    const isSync = result <= -SYNC_FAILED;
    return { op: isSync ? "sync" : "write", errno: isSync ? -SYNC_FAILED - result : -result };
  }
}
