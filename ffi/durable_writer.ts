/**
 * Small synced writes that the main thread submits and reaps. See `durable_writer.c` for the
 * design.
 *
 * @module
 */

import { assert, asU32, asU53 } from "../world/mod.ts";
import type { Transfer } from "./job.ts";
import type { Library } from "./shim_symbols.ts";

// Result codes of the shim: 0 on success, -errno for a failed write, -errno - SYNC_FAILED for a
// failed sync.
const SYNC_FAILED = 100_000;
const RUNNING = -(2 ** 31);
const REFUSED = RUNNING + 1;

/**
 * The state of a write and its sync. `done`: the data is durable. `refused`: the write was not
 * started, because it is empty or the kernel accepted no request. An object says which step failed.
 * A short write is reported as EAGAIN. The sync does not run after a failed write.
 */
export type DurableResult =
  | "running"
  | "refused"
  | "done"
  | { op: "write" | "sync"; errno: number };

/** Owns a dedicated io_uring for the inline commits of `NativeDisk`. Runs one write at a time. */
export class DurableWriter {
  /** Descriptor that becomes readable when a write completes. */
  readonly fd: number;
  readonly #library: Library;
  #pointer: Deno.PointerValue;
  /** Buffer of the in-flight write. The reference keeps it alive while the kernel uses it. */
  #bytes: Uint8Array | null = null;

  constructor(library: Library, { pointer, fd }: { pointer: Deno.PointerValue; fd: number }) {
    this.#library = library;
    this.#pointer = pointer;
    this.fd = fd;
  }

  /**
   * Starts a write, followed by a sync of `fd`. Block-aligned writes use `directFd` if it is set.
   * Blocks for at most `waitUs` microseconds, and returns `running` if the write has not completed
   * by then.
   */
  start(
    { fd, directFd }: { fd: number; directFd: number | null },
    { fileOffset, buffer, bufferOffset, length }: Transfer,
    waitUs: number,
  ): DurableResult {
    assert(this.#pointer !== null, "the writer must be open");
    assert(this.#bytes === null, "only one write may be in flight");
    assert(
      fileOffset >= 0 && bufferOffset >= 0 && length >= 0 && bufferOffset + length <= buffer.length,
      "the write must be within its buffer",
    );
    this.#bytes = buffer;
    return this.#decodeResult(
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

  /** Polls the in-flight write without blocking. */
  result(): DurableResult {
    assert(this.#bytes !== null, "a write must be in flight");
    return this.#decodeResult(this.#library.symbols.walrus_writer_result(this.#pointer));
  }

  /** Waits for the in-flight write to complete. Occupies a runtime thread until then. */
  async finished(): Promise<DurableResult> {
    return this.#decodeResult(await this.#library.symbols.walrus_writer_wait(this.#pointer));
  }

  close(): void {
    assert(this.#bytes === null, "the writer must be idle when it is closed");
    if (this.#pointer !== null) this.#library.symbols.walrus_writer_close(this.#pointer);
    this.#pointer = null;
  }

  #decodeResult(result: number): DurableResult {
    if (result === RUNNING) return "running";
    this.#bytes = null;
    if (result === 0) return "done";
    if (result === REFUSED) return "refused";
    const isSync = result <= -SYNC_FAILED;
    return { op: isSync ? "sync" : "write", errno: isSync ? -SYNC_FAILED - result : -result };
  }
}
