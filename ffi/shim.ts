/**
 * Bindings for the native shim. Each `openShim` call loads the library and returns a separate
 * `Shim`.
 *
 * @module
 */

import { getSystemErrorName } from "node:util";
import { assert, asU32 } from "../world/mod.ts";
import { buildShim } from "./build.ts";
import { DurableWriter } from "./durable_writer.ts";
import { Job } from "./job.ts";
import { type Library, SHIM_ABI, SYMBOLS } from "./shim_symbols.ts";

/** Owns one io_uring. Runs one I/O batch at a time. */
export class Ring {
  readonly #library: Library;
  #pointer: Deno.PointerValue;
  /** The in-flight batch. The reference keeps its memory alive while the kernel uses it. */
  #running: Job | null = null;

  constructor(library: Library, pointer: Deno.PointerValue) {
    this.#library = library;
    this.#pointer = pointer;
  }

  /**
   * Performs the batch's writes, then its syncs. The caller must check `job.failure()` afterwards.
   */
  async commit(job: Job): Promise<void> {
    this.#start(job);
    await this.#library.symbols.walrus_commit(this.#pointer, job.doubles, job.transfers, job.syncs);
    this.#running = null;
  }

  /**
   * Performs the batch's reads. The caller must check `job.failure()` and `job.remaining(i)`
   * afterwards.
   */
  async read(job: Job): Promise<void> {
    this.#start(job);
    await this.#library.symbols.walrus_read(this.#pointer, job.doubles, job.transfers);
    this.#running = null;
  }

  close(): void {
    assert(this.#running === null, "the ring must be idle when it is closed");
    if (this.#pointer !== null) this.#library.symbols.walrus_ring_close(this.#pointer);
    this.#pointer = null;
  }

  #start(job: Job): void {
    assert(this.#pointer !== null, "the ring must be open");
    assert(this.#running === null, "only one batch may be in flight per ring");
    this.#running = job;
  }
}

/**
 * The largest base page size of the supported platforms. `madvise` needs an address at a page
 * boundary.
 */
const PAGE_BYTES_MAX = 64 * 1024;

/** Owns the loaded library, and wraps its disk and checksum functions. */
export class Shim {
  /** Path of the loaded shared object. */
  readonly path: string;
  readonly #library: Library;
  /** Checked by assertions, because a call into an unloaded library would crash the process. */
  #isOpen = true;
  readonly #addresses = new WeakMap<ArrayBufferLike, number>();

  constructor(path: string, library: Library) {
    this.path = path;
    this.#library = library;
  }

  /**
   * Returns the CRC-32C of `bytes[start, end)`, continuing from `seed` (initially 0). Uses the
   * CPU's CRC instruction if available. This is a bound function, so it can be passed as a value.
   */
  readonly crc32c = (bytes: Uint8Array, start: number, end: number, seed: number): number => {
    this.#check(bytes, start, end);
    return this.#library.symbols.walrus_crc32c(bytes as Uint8Array<ArrayBuffer>, start, end, seed);
  };

  /**
   * Opens a ring of `entries` slots, or returns why the kernel rejected it. A plain ring needs no
   * io_uring.
   */
  openRing(
    entries: number,
    { isPlain = false }: { isPlain?: boolean } = {},
  ): { ok: true; ring: Ring } | { ok: false; reason: string } {
    const errno = new Int32Array(1);
    const pointer = this.#library.symbols.walrus_ring_open(entries, Number(isPlain), errno);
    if (pointer !== null) return { ok: true, ring: new Ring(this.#library, pointer) };
    return { ok: false, reason: explainRejection(errnoName(errno[0]!)) };
  }

  /** Opens a writer for inline commits. Returns `null` if io_uring is unavailable or too old. */
  openWriter(): DurableWriter | null {
    const result = new Int32Array(1);
    const pointer = this.#library.symbols.walrus_writer_open(result);
    return pointer === null ? null : new DurableWriter(this.#library, { pointer, fd: result[0]! });
  }

  /** Creates an empty I/O batch for this shim's rings. */
  newJob(capacity?: number): Job {
    return new Job((buffer) => this.#addressOf(buffer), capacity);
  }

  /**
   * Performs the batch's reads on this thread, from the page cache only. Returns true if all reads
   * completed. Otherwise the caller must add the reads to the batch anew, and run it with a `Ring`,
   * which can wait for the disk.
   */
  readCached(job: Job): boolean {
    return this.#library.symbols.walrus_read_cached(job.doubles, job.transfers) === job.transfers;
  }

  /** Allocates a zeroed, garbage-collected buffer that is aligned to `alignmentBytes`. */
  newAlignedBuffer(lengthBytes: number, alignmentBytes: number): Uint8Array<ArrayBuffer> {
    const backing = new ArrayBuffer(lengthBytes + alignmentBytes);
    const skip = (alignmentBytes - this.#addressOf(backing) % alignmentBytes) % alignmentBytes;
    return new Uint8Array(backing, skip, lengthBytes);
  }

  /** Allocates a zeroed, garbage-collected buffer in huge pages, if the kernel has them. */
  newHugeBuffer(lengthBytes: number): Uint8Array<ArrayBuffer> {
    const bytes = this.newAlignedBuffer(lengthBytes, PAGE_BYTES_MAX);
    this.#library.symbols.walrus_advise_huge(bytes, lengthBytes);
    return bytes;
  }

  /**
   * Allocates blocks for `[offset, offset + length)` of a file, and extends the file if necessary.
   * Returns `null`, or the name of the system error.
   */
  async reserve(fd: number, offset: number, length: number): Promise<string | null> {
    const errno = await this.#library.symbols.walrus_fallocate(fd, offset, length);
    return errno === 0 ? null : errnoName(errno);
  }

  /** Makes writes that exceed `ulimit -f` fail with EFBIG instead of killing the process. */
  surviveSizeLimit(): void {
    this.#library.symbols.walrus_survive_size_limit();
  }

  /** Unloads the library. Its rings must be closed first. Any later use fails an assertion. */
  close(): void {
    assert(this.#isOpen, "the shim must not be closed twice");
    this.#isOpen = false;
    this.#library.close();
  }

  #check(bytes: Uint8Array, start: number, end: number): void {
    assert(this.#isOpen, "the shim must be open");
    assert(
      start >= 0 && start <= end && asU32(end) <= bytes.length,
      "the range must be within its buffer",
    );
  }

  /**
   * Returns the buffer's address. It is cached, because the lookup is slow and an `ArrayBuffer`
   * never moves.
   */
  #addressOf(buffer: ArrayBufferLike): number {
    let address = this.#addresses.get(buffer);
    if (address === undefined) {
      const pointer = Deno.UnsafePointer.of(buffer as ArrayBuffer);
      address = Number(Deno.UnsafePointer.value(pointer));
      this.#addresses.set(buffer, address);
    }
    return address;
  }
}

/** Returns the symbolic name of an errno, such as `EIO`. */
export function errnoName(errno: number): string {
  try {
    return getSystemErrorName(-errno) ?? `errno ${errno}`;
  } catch {
    return `errno ${errno}`;
  }
}

/** The shim, or the reason why it is unavailable. */
export type OpenShimResult = { ok: true; shim: Shim } | { ok: false; reason: string };

/**
 * Loads the prebuilt shim at `path` or `$WALRUS_SHIM`. If neither is set, loads the output of
 * `buildShim`, and builds it first if necessary (this takes less than a second). A previous build
 * that fails to load is rebuilt.
 */
export async function openShim(options: { path?: string } = {}): Promise<OpenShimResult> {
  if (!("Deno" in globalThis)) return { ok: false, reason: "the native shim requires Deno" };
  const prebuilt = options.path ?? prebuiltPath();
  if (prebuilt !== undefined) return open(prebuilt, tryLoad(prebuilt));
  const build = await buildShim();
  if (!build.ok) return build;
  let library = tryLoad(build.path);
  const isLoadFailure = library instanceof Error && !(library instanceof Deno.errors.NotCapable);
  if (isLoadFailure && !build.built && (await buildShim({ force: true })).ok) {
    library = tryLoad(build.path);
  }
  return open(build.path, library);
}

function tryLoad(path: string): Library | Error {
  try {
    return Deno.dlopen(path, SYMBOLS);
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}

function open(path: string, library: Library | Error): OpenShimResult {
  if (library instanceof Error) {
    const reason = library.message.replace(/^(Could not open library: )+/, "");
    return { ok: false, reason: `failed to load the shim: ${reason}` };
  }
  const abi = library.symbols.walrus_abi();
  if (abi !== SHIM_ABI) {
    library.close();
    return {
      ok: false,
      reason: `the shim ${path} has ABI version ${abi}, expected ${SHIM_ABI}`,
    };
  }
  return { ok: true, shim: new Shim(path, library) };
}

function prebuiltPath(): string | undefined {
  try {
    return Deno.env.get("WALRUS_SHIM") || undefined;
  } catch {
    return undefined;
  }
}

function explainRejection(error: string): string {
  switch (error) {
    case "EPERM":
      return "io_uring is not permitted (EPERM: check the container's seccomp profile and kernel.io_uring_disabled)";
    case "ENOSYS":
      return "this kernel does not support io_uring (ENOSYS)";
    default:
      return `failed to set up io_uring (${error})`;
  }
}
