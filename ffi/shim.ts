/**
 * The shim's bindings. Each `openShim` call loads the library and returns a separate `Shim`.
 *
 * @module
 */

import { getSystemErrorName } from "node:util";
import { assert, asU32 } from "../world/mod.ts";
import { buildShim } from "./build.ts";
import { DurableWriter } from "./durable_writer.ts";
import { Job } from "./job.ts";
import { type Library, SHIM_ABI, SYMBOLS } from "./shim_symbols.ts";

/** An io_uring. It runs one job at a time, which is asserted. */
export class Ring {
  readonly #library: Library;
  #pointer: Deno.PointerValue;
  /** The running job. This reference keeps its memory alive while the kernel uses it. */
  #running: Job | null = null;

  constructor(library: Library, pointer: Deno.PointerValue) {
    this.#library = library;
    this.#pointer = pointer;
  }

  /** Does the job's writes, then its syncs. Check `job.failure()` afterwards. */
  async commit(job: Job): Promise<void> {
    this.#start(job);
    await this.#library.symbols.walrus_commit(this.#pointer, job.doubles, job.transfers, job.syncs);
    this.#running = null;
  }

  /** Does the job's reads. Check `job.failure()` and `job.remaining(i)` afterwards. */
  async read(job: Job): Promise<void> {
    this.#start(job);
    await this.#library.symbols.walrus_read(this.#pointer, job.doubles, job.transfers);
    this.#running = null;
  }

  close(): void {
    assert(this.#running === null, "a ring is idle when it is closed");
    if (this.#pointer !== null) this.#library.symbols.walrus_ring_close(this.#pointer);
    this.#pointer = null;
  }

  #start(job: Job): void {
    assert(this.#pointer !== null, "a ring is open while it is used");
    assert(this.#running === null, "a ring runs one job at a time");
    this.#running = job;
  }
}

/** The loaded shim. */
export class Shim {
  /** The shared object that was loaded. */
  readonly path: string;
  readonly #library: Library;
  /** A call into an unloaded library would crash the process, so we assert this. */
  #isOpen = true;
  readonly #addresses = new WeakMap<ArrayBufferLike, number>();

  constructor(path: string, library: Library) {
    this.path = path;
    this.#library = library;
  }

  /**
   * CRC-32C of `bytes[start, end)`, continued from `seed` (0 at the start). Uses the processor's instruction if it has
   * one. This is a bound function, so it can be passed as a value.
   */
  readonly crc32c = (bytes: Uint8Array, start: number, end: number, seed: number): number => {
    this.#check(bytes, start, end);
    return this.#library.symbols.walrus_crc32c(bytes as Uint8Array<ArrayBuffer>, start, end, seed);
  };

  /** The same with the shim's tables. For tests, and for processors without the instruction. */
  readonly crc32cSoftware = (
    bytes: Uint8Array,
    start: number,
    end: number,
    seed: number,
  ): number => {
    this.#check(bytes, start, end);
    return this.#library.symbols.walrus_crc32c_software(
      bytes as Uint8Array<ArrayBuffer>,
      start,
      end,
      seed,
    );
  };

  /** Opens a ring for `entries` requests at once, or returns why the kernel refuses it. */
  openRing(entries: number): { ok: true; ring: Ring } | { ok: false; reason: string } {
    const errno = new Int32Array(1);
    const pointer = this.#library.symbols.walrus_ring_open(entries, errno);
    if (pointer !== null) return { ok: true, ring: new Ring(this.#library, pointer) };
    return { ok: false, reason: explainRefusal(errnoName(errno[0]!)) };
  }

  /** Opens a writer for short commits; `null` if the kernel has no io_uring, or an old one. */
  openWriter(): DurableWriter | null {
    const result = new Int32Array(1);
    const pointer = this.#library.symbols.walrus_writer_open(result);
    return pointer === null ? null : new DurableWriter(this.#library, { pointer, fd: result[0]! });
  }

  /** An empty job for this shim's rings. */
  newJob(capacity?: number): Job {
    return new Job((buffer) => this.#addressOf(buffer), capacity);
  }

  /**
   * Does the job's reads on this thread if the page cache has all their bytes. Returns true if all reads are done. If
   * it returns false, fill the job again and pass it to a ring.
   */
  readCached(job: Job): boolean {
    return this.#library.symbols.walrus_read_cached(job.doubles, job.transfers) === job.transfers;
  }

  /** Zeroed, garbage-collected memory that starts at a multiple of `alignmentBytes`. */
  newAlignedBuffer(lengthBytes: number, alignmentBytes: number): Uint8Array<ArrayBuffer> {
    const whole = new ArrayBuffer(lengthBytes + alignmentBytes);
    const skip = (alignmentBytes - this.#addressOf(whole) % alignmentBytes) % alignmentBytes;
    return new Uint8Array(whole, skip, lengthBytes);
  }

  /** Like `target.set(source, at)`, but past the processor's caches. They must not overlap. */
  copyUncached(target: Uint8Array, at: number, source: Uint8Array): void {
    this.#check(target, at, at + source.length);
    const { walrus_copy_uncached: copy } = this.#library.symbols;
    copy(target as Uint8Array<ArrayBuffer>, at, source as Uint8Array<ArrayBuffer>, source.length);
  }

  /** Reserves blocks for `[offset, offset + length)` of a file, and extends the file if it is shorter. */
  async reserve(
    fd: number,
    offset: number,
    length: number,
  ): Promise<{ ok: true } | { ok: false; error: string }> {
    const errno = await this.#library.symbols.walrus_fallocate(fd, offset, length);
    return errno === 0 ? { ok: true } : { ok: false, error: errnoName(errno) };
  }

  /** From now on a write that reaches `ulimit -f` fails with EFBIG instead of ending the process. */
  surviveSizeLimit(): void {
    this.#library.symbols.walrus_survive_size_limit();
  }

  /** Unloads the library. Close its rings first. Any later use is an assertion error. */
  close(): void {
    assert(this.#isOpen, "the shim is closed once");
    this.#isOpen = false;
    this.#library.close();
  }

  #check(bytes: Uint8Array, start: number, end: number): void {
    assert(this.#isOpen, "the shim is open while it is used");
    assert(
      start >= 0 && start <= end && asU32(end) <= bytes.length,
      "a range lies inside its bytes",
    );
  }

  /** Caches the address: an `ArrayBuffer` never moves, and looking it up is slow. */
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

/** The errno's name in C, like `EIO`. */
export function errnoName(errno: number): string {
  try {
    return getSystemErrorName(-errno) ?? `errno ${errno}`;
  } catch {
    return `errno ${errno}`;
  }
}

/** The shim, or why it is not available. */
export type OpenShimResult = { ok: true; shim: Shim } | { ok: false; reason: string };

/**
 * Loads the prebuilt shim at `path` or in the environment variable `WALRUS_SHIM`. Without either, it uses the shim that
 * `buildShim` built from the source beside this file, or builds it now (this takes less than a second). A built shim
 * that can't be loaded is built again.
 */
export async function openShim(options: { path?: string } = {}): Promise<OpenShimResult> {
  const prebuilt = options.path ?? prebuiltPath();
  if (prebuilt !== undefined) return open(prebuilt, tryLoad(prebuilt));
  const build = await buildShim();
  if (!build.ok) return build;
  let library = tryLoad(build.path);
  const mayBeCorrupt = library instanceof Error && !(library instanceof Deno.errors.NotCapable);
  if (mayBeCorrupt && !build.built && (await buildShim({ isAnew: true })).ok) {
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
    return { ok: false, reason: `the shim can't be loaded: ${reason}` };
  }
  const abi = library.symbols.walrus_abi();
  if (abi !== SHIM_ABI) {
    library.close();
    return {
      ok: false,
      reason: `the shim ${path} is for another version (${abi}, need ${SHIM_ABI})`,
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

function explainRefusal(error: string): string {
  switch (error) {
    case "EPERM":
      return "io_uring is forbidden here (EPERM: a container's seccomp profile or kernel.io_uring_disabled)";
    case "ENOSYS":
      return "this kernel has no io_uring (ENOSYS)";
    default:
      return `io_uring can't be set up (${error})`;
  }
}
