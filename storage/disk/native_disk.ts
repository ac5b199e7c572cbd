/**
 * The disk backend of the native shim, with or without io_uring. There are three kinds of commits:
 *
 * - **Cached**: a small commit without a sync, in the library. The main thread copies it to the
 *   page cache, which is faster than waking another thread. The copy can block while the kernel
 *   throttles dirty pages, so a node never does this.
 * - **Inline**: one write to one file, and its sync. This is the common case unless many logs are
 *   busy. The main thread submits both requests itself, which takes two thirds of the CPU time of
 *   waking another thread. It needs io_uring.
 * - **Threaded**: all other commits, and inline commits that the kernel rejects. One shim call on a
 *   runtime thread performs all writes and syncs.
 *
 * Each batch of reads is also one shim call on a runtime thread.
 *
 * @module
 */

import * as fs from "node:fs";
import {
  type DurableResult,
  type DurableWriter,
  errnoName,
  type Job,
  type JobFailure,
  type Ring,
  type Shim,
} from "../../ffi/mod.ts";
import {
  assert,
  type Clock,
  DIRECT_BLOCK_BYTES,
  type Disk,
  type DiskFile,
  type DiskRead,
  type DiskWrite,
} from "../../world/mod.ts";
import { monotonicMs, setImmediate } from "../../world/real/timers.ts";
import { AdaptiveWait } from "./adaptive_wait.ts";
import { openDescriptor } from "./calls.ts";
import { DirectoryDisk, type DirectoryDiskOptions } from "./directory.ts";
import { diskError } from "./disk_errors.ts";
import {
  markWritten,
  onCommitEnded,
  onCommitStarted,
  type OpenFile,
  release,
} from "./open_file.ts";

/** Queue depth of the commit ring. A larger commit takes several submissions within one call. */
export const COMMIT_RING_ENTRIES = 256;
/** Queue depth of the ring for writes outside commits. */
const WRITE_RING_ENTRIES = 64;
/** Queue depth of each read ring. */
export const READ_RING_ENTRIES = 64;
/** Maximum number of read batches in flight. Each occupies a runtime thread. */
const READ_RINGS_MAX = 4;
/**
 * While commits are running, a large read starts only if the reads in flight have fewer bytes than
 * this. Otherwise a commit would queue behind many of them at the device. The limit admits two
 * reads of a consumer with a backlog, which is enough to keep the device busy.
 */
const READ_IN_FLIGHT_BYTES_MAX = 1536 * 1024;
/** Reads up to this size are not held back, in bytes. */
const SMALL_READ_BYTES_MAX = 128 * 1024;
/** Time after a commit for which more are expected, in milliseconds. */
const COMMITS_EXPECTED_MS = 1000;

/**
 * Reads up to this size are first attempted from the page cache on the main thread, which takes at
 * most 10 µs.
 */
const CACHED_READ_BYTES_MAX = 64 * 1024;
/**
 * Reads up to this size are first attempted from the page cache on the main thread, which takes at
 * most 0.2 ms. This limit replaces the smaller {@link CACHED_READ_BYTES_MAX} in two cases:
 *
 * - No other read is in flight, so a thread would add no parallelism.
 * - Other reads are already waiting for their turn at the disk.
 */
const SINGLE_READ_BYTES_MAX = 2 * 1024 * 1024;
/** Maximum number of reads in a batch that is attempted from the page cache. */
const CACHED_READS_MAX = 16;
/** A commit up to this size goes through the page cache if it does not sync. */
const CACHED_WRITE_BYTES_MAX = 256 * 1024;
/** Maximum size of an inline commit. Larger commits are faster in chunks, on another thread. */
const INLINE_COMMIT_BYTES_MAX = 512 * 1024;
/**
 * Minimum size of a buffer in huge pages. It excludes staging buffers, of which an idle store
 * touches little.
 */
const HUGE_BUFFER_BYTES_MIN = 6 * 1024 * 1024;
/** Maximum time that the main thread blocks on an inline commit, in microseconds. */
const INLINE_COMMIT_WAIT_US_MAX = 200;

const EINTR = 4;
const EAGAIN = 11;
const EINVAL = 22;
const EOPNOTSUPP = 95;

/** Notifies the main thread when a descriptor becomes readable. */
export interface Watcher {
  /** Returns a function that stops watching. `onReady` may be called spuriously. */
  watch(fd: number, onReady: () => void): () => void;
}

/** A ring and its reusable I/O batch. */
interface Worker {
  ring: Ring;
  job: Job;
}

/** The reads of one `read` call, waiting for a ring. */
interface WaitingReads {
  reads: readonly DiskRead[];
  resolve: () => void;
  reject: (error: unknown) => void;
  /** Whether the call was part of a failed batch, and must be retried in a batch of its own. */
  needsOwnBatch: boolean;
}

/** A {@link Disk} based on the shim. Owns the rings. Created by `openDisk`. */
export class NativeDisk extends DirectoryDisk implements Disk {
  override readonly backend: "io_uring" | "file";
  readonly #shim: Shim;
  readonly #commitRing: Ring;
  readonly #commitJob: Job;
  readonly #cachedJob: Job;
  readonly #cachedWriteBytesMax: number;
  readonly #idleReaders: Worker[] = [];
  /** The ring for writes outside commits. Opened on first use. */
  #writer: Worker | null = null;
  #readerCount = 0;
  /** `null` without io_uring, or if the kernel is too old. */
  readonly #inlineCommits: InlineCommits | null;
  /**
   * Whether direct writes are enabled. False after one was rejected, or if the file system lacks
   * `fallocate`.
   */
  #useDirect = true;
  #waitingReads: WaitingReads[] = [];
  /**
   * The large reads that wait for {@link READ_IN_FLIGHT_BYTES_MAX}, and the size of the admitted
   * ones.
   */
  readonly #heldReads: { lengthBytes: number; admit: () => void }[] = [];
  #admittedBytes = 0;
  #lastCommitMs = -Infinity;
  /**
   * The writes of the in-flight commit. The reference keeps their buffers alive while the kernel
   * reads them.
   */
  #inFlightWrites: readonly DiskWrite[] | null = null;
  /** The promise of the most recent commit. */
  #lastCommit: Promise<void> = Promise.resolve();

  constructor(
    options: DirectoryDiskOptions & {
      shim: Shim;
      backend: "io_uring" | "file";
      commitRing: Ring;
      readRing: Ring;
      watcher: Watcher | null;
      prefersPageCache?: boolean;
    },
  ) {
    super(options);
    this.backend = options.backend;
    this.#shim = options.shim;
    this.#commitRing = options.commitRing;
    this.#commitJob = options.shim.newJob(COMMIT_RING_ENTRIES);
    this.#cachedJob = options.shim.newJob(CACHED_READS_MAX);
    this.#cachedWriteBytesMax = options.prefersPageCache ? Infinity : CACHED_WRITE_BYTES_MAX;
    this.#addReader(options.readRing);
    const clock = {
      nowMs: monotonicMs,
      soon: (task: () => void) => {
        setImmediate(task);
      },
    };
    const writer = options.isReadOnly || this.backend === "file" ? null : options.shim.openWriter();
    this.#inlineCommits = writer && new InlineCommits({ writer, watcher: options.watcher, clock });
  }

  newBuffer(lengthBytes: number): Uint8Array {
    if (lengthBytes >= HUGE_BUFFER_BYTES_MIN) return this.#shim.newHugeBuffer(lengthBytes);
    return this.#shim.newAlignedBuffer(lengthBytes, DIRECT_BLOCK_BYTES);
  }

  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    if (writes.length === 0 && syncs.length === 0) return Promise.resolve();
    let opening: Promise<void> | undefined;
    try {
      assert(this.#inFlightWrites === null, "only one commit may be in flight");
      this.assertWritable();
      opening = this.descriptors.acquire(writes, syncs);
    } catch (error) {
      return Promise.reject(error);
    }
    this.#inFlightWrites = writes;
    if (opening === undefined) {
      this.#lastCommit = this.#commit(writes, syncs);
      return this.#lastCommit;
    }
    this.#lastCommit = opening.then(() => this.#commit(writes, syncs), (error) => {
      this.#inFlightWrites = null;
      throw error;
    });
    return this.#lastCommit;
  }

  #commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    onCommitStarted(syncs);
    this.#lastCommitMs = monotonicMs();
    if (this.#inlineCommits === null || !this.#useDirect) return this.#runThreaded(writes, syncs);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const isInline = this.#inlineCommits.start(writes, syncs, (outcome) => {
      if (outcome === "repeat") {
        void this.#runThreaded(writes, syncs).then(resolve, reject);
        return;
      }
      this.#release(writes, syncs, outcome === "done");
      if (outcome === "done") return resolve();
      const { op, errno } = outcome;
      reject(this.recordFailure(diskError(errnoName(errno), op, syncs[0]!.name)));
    });
    return isInline ? promise : this.#runThreaded(writes, syncs);
  }

  /**
   * Writes through the page cache, on another thread.
   *
   * Writes to a file that a commit is writing wait for that commit, which may use direct I/O.
   * Otherwise, if a program such as a backup reads the file, one large page of the cache (a folio)
   * may cover the ranges of both writes. The kernel then cannot invalidate the commit's stale
   * cached bytes, and reports that as a failed sync (EIO).
   */
  override async write(writes: readonly DiskWrite[]): Promise<void> {
    this.assertWritable();
    const lastCommit = this.#lastCommit;
    const committingFiles = new Set(this.#inFlightWrites?.map(({ file }) => file));
    const opening = this.descriptors.acquire(writes, []);
    if (opening !== undefined) await opening;
    try {
      await this.#writeThreaded(writes.filter(({ file }) => !committingFiles.has(file)));
      const deferredWrites = writes.filter(({ file }) => committingFiles.has(file));
      if (deferredWrites.length === 0) return;
      await lastCommit.catch(() => {}); // the commit's caller handles a failure
      await this.#writeThreaded(deferredWrites);
    } finally {
      markWritten(writes);
      release(writes, []);
    }
  }

  async #writeThreaded(writes: readonly DiskWrite[]): Promise<void> {
    if (writes.length === 0) return;
    const writer = this.#writer ??= this.#openWriter();
    if (writer === null) {
      // No memory or descriptor is available for another ring, so write synchronously.
      for (const write of writes) this.writeOnMainThread(write);
      return;
    }
    const { ring, job } = writer;
    job.clear();
    for (const write of writes) job.addTransfer({ fd: write.file.handle }, write);
    await ring.commit(job);
    const failure = job.failure();
    if (failure === null) return;
    throw diskError(errnoName(failure.errno), "write", writes[failure.index]!.file.name);
  }

  override async read(reads: readonly DiskRead[]): Promise<void> {
    if (reads.length === 0) return;
    const opening = this.descriptors.acquire(reads, []);
    if (opening !== undefined) await opening;
    if (this.#maybeReadCached(reads)) return release(reads, []);
    const lengthBytes = lengthOf(reads);
    if (lengthBytes <= SMALL_READ_BYTES_MAX) return await this.#readThreaded(reads);
    await new Promise<void>((resolve) => {
      const admit = () => resolve(this.#readThreaded(reads));
      this.#heldReads.push({ lengthBytes, admit });
      this.#admitReads();
    }).finally(() => {
      this.#admittedBytes -= lengthBytes;
      this.#admitReads();
    });
  }

  #admitReads(): void {
    const hasCommits = this.#inFlightWrites !== null ||
      monotonicMs() - this.#lastCommitMs < COMMITS_EXPECTED_MS;
    const bytesMax = hasCommits ? READ_IN_FLIGHT_BYTES_MAX : Infinity;
    while (this.#heldReads.length > 0 && this.#admittedBytes < bytesMax) {
      const { admit, lengthBytes } = this.#heldReads.shift()!;
      this.#admittedBytes += lengthBytes;
      admit();
    }
  }

  #readThreaded(reads: readonly DiskRead[]): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waitingReads.push({ reads, resolve, reject, needsOwnBatch: false });
      this.#maybeRead();
    });
  }

  protected override closeBackend(): void {
    this.#inlineCommits?.close();
    this.#commitRing.close();
    this.#writer?.ring.close();
    for (const { ring } of this.#idleReaders) ring.close();
  }

  protected override openDirect(path: string): Promise<number | null> {
    return openDescriptor(path, fs.constants.O_RDWR | fs.constants.O_DIRECT).catch(() => null);
  }

  protected override avoidDirectWrites(): void {
    this.#useDirect = false;
  }

  /** Performs a threaded commit. */
  async #runThreaded(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    let failure: JobFailure | null | undefined;
    try {
      failure = await this.#runCommit(writes, syncs);
      if (failure?.op === "write" && failure.errno === EINVAL && this.#useDirect) {
        // The file system supports direct writes, but requires a different alignment.
        this.#useDirect = false;
        failure = await this.#runCommit(writes, syncs);
      }
    } finally {
      this.#release(writes, syncs, failure === null);
    }
    if (failure === null) return;
    const file = failure.op === "write" ? writes[failure.index]!.file : syncs[failure.index]!;
    throw this.recordFailure(diskError(errnoName(failure.errno), failure.op, file.name));
  }

  #release(writes: readonly DiskWrite[], syncs: readonly DiskFile[], isDone: boolean): void {
    onCommitEnded(writes, isDone ? syncs : []);
    release(writes, syncs);
    this.#inFlightWrites = null;
  }

  async #runCommit(
    writes: readonly DiskWrite[],
    syncs: readonly DiskFile[],
  ): Promise<JobFailure | null> {
    const job = this.#commitJob;
    job.clear();
    let allowsDirect = this.#useDirect;
    // Without a sync, nothing waits for the device, so a copy to the page cache is enough.
    if (syncs.length === 0 && lengthOf(writes) <= this.#cachedWriteBytesMax) allowsDirect = false;
    for (const write of writes) {
      const { handle, directFd } = write.file as OpenFile;
      const isDirect = allowsDirect && write.throughCache !== true;
      job.addTransfer({ fd: handle, directFd: isDirect ? directFd : null }, write);
    }
    for (const file of syncs) job.addSync(file.handle);
    await this.#commitRing.commit(job);
    return job.failure();
  }

  /**
   * Attempts the reads from the page cache. For small reads, this is cheaper than waking another
   * thread.
   */
  #maybeReadCached(reads: readonly DiskRead[]): boolean {
    const lengthBytes = lengthOf(reads);
    const isOnlyRead = this.#idleReaders.length === this.#readerCount;
    const wouldBeHeld = this.#heldReads.length > 0;
    const limitBytes = isOnlyRead || wouldBeHeld ? SINGLE_READ_BYTES_MAX : CACHED_READ_BYTES_MAX;
    if (reads.length > CACHED_READS_MAX || lengthBytes > limitBytes) return false;
    const job = this.#cachedJob;
    job.clear();
    for (const read of reads) job.addTransfer({ fd: read.file.handle }, read);
    if (!this.#shim.readCached(job)) return false;
    for (const read of reads) read.got = read.length;
    return true;
  }

  #openWriter(): Worker | null {
    const opened = this.#shim.openRing(WRITE_RING_ENTRIES, { isPlain: this.backend === "file" });
    return opened.ok ? { ring: opened.ring, job: this.#shim.newJob(WRITE_RING_ENTRIES) } : null;
  }

  #addReader(ring: Ring): void {
    this.#idleReaders.push({ ring, job: this.#shim.newJob(READ_RING_ENTRIES) });
    this.#readerCount++;
  }

  /** Dispatches as many waiting calls as fit into one batch to an idle ring. */
  #maybeRead(): void {
    if (this.#waitingReads.length === 0) return;
    if (this.#idleReaders.length === 0 && this.#readerCount < READ_RINGS_MAX) {
      // If another ring cannot be opened (no memory or descriptors), continue with the existing
      // ones.
      const opened = this.#shim.openRing(READ_RING_ENTRIES, { isPlain: this.backend === "file" });
      if (opened.ok) this.#addReader(opened.ring);
    }
    const reader = this.#idleReaders.pop();
    if (reader !== undefined) void this.#runReads(reader, this.#takeWaiting());
  }

  #takeWaiting(): WaitingReads[] {
    let calls = 1;
    let transfers = this.#waitingReads[0]!.reads.length;
    while (calls < this.#waitingReads.length && !this.#waitingReads[calls - 1]!.needsOwnBatch) {
      const { reads, needsOwnBatch } = this.#waitingReads[calls]!;
      transfers += reads.length;
      if (needsOwnBatch || transfers > READ_RING_ENTRIES) break;
      calls++;
    }
    return this.#waitingReads.splice(0, calls);
  }

  async #runReads(reader: Worker, batch: WaitingReads[]): Promise<void> {
    const { ring, job } = reader;
    job.clear();
    for (const { reads } of batch) {
      for (const read of reads) job.addTransfer({ fd: read.file.handle }, read);
    }
    await ring.read(job);
    const failure = job.failure();
    this.#idleReaders.push(reader);
    if (failure !== null && batch.length > 1) {
      // One bad block must not fail the other calls in its batch, so retry each call separately.
      this.#waitingReads.unshift(...batch.map((call) => ({ ...call, needsOwnBatch: true })));
    } else {
      let index = 0;
      for (const { reads, resolve, reject } of batch) {
        for (const read of reads) read.got = read.length - job.remaining(index++);
        release(reads, []);
        if (failure === null) resolve();
        else reject(diskError(errnoName(failure.errno), "read", reads[failure.index]!.file.name));
      }
    }
    this.#maybeRead();
  }
}

/** The outcome of an inline commit. `repeat` means that it must be retried as a threaded commit. */
export type InlineOutcome = "done" | "repeat" | { op: "write" | "sync"; errno: number };

/** Runs the inline commits of one `NativeDisk`, one at a time. Owns the `DurableWriter`. */
export class InlineCommits {
  readonly #writer: Pick<DurableWriter, "fd" | "start" | "result" | "finished" | "close">;
  /**
   * Decides whether the main thread blocks until an *inline* commit completes: one that it
   * submitted itself, instead of passing it to another thread. It is `null` if the event loop is
   * notified of completions. Without such notifications, an inline commit is the faster kind only
   * if the main thread may block.
   */
  readonly #wait: AdaptiveWait | null;
  readonly #unwatch: (() => void) | undefined;
  #onDone: ((outcome: InlineOutcome) => void) | null = null;
  /** Whether the kernel or the file system has rejected inline commits as unsupported. */
  #isUnsupported = false;

  constructor(
    options: {
      writer: Pick<DurableWriter, "fd" | "start" | "result" | "finished" | "close">;
      watcher: Watcher | null;
      clock: Pick<Clock, "nowMs" | "soon">;
    },
  ) {
    const { writer, watcher, clock } = options;
    this.#writer = writer;
    this.#unwatch = watcher?.watch(writer.fd, () => this.#onReady());
    this.#wait = watcher === null ? new AdaptiveWait(clock) : null;
  }

  /**
   * Starts an inline commit, or returns false if it is not eligible. Calls `onDone` once, possibly
   * synchronously.
   */
  start(
    writes: readonly DiskWrite[],
    syncs: readonly DiskFile[],
    onDone: (outcome: InlineOutcome) => void,
  ): boolean {
    if (this.#isUnsupported || writes.length !== 1 || syncs.length !== 1) return false;
    const write = writes[0]!;
    const { handle: fd, directFd } = write.file as OpenFile;
    if (write.file !== syncs[0] || write.length > INLINE_COMMIT_BYTES_MAX) return false;
    if (this.#wait?.mayWait() === false) return false;
    const waitUs = this.#wait === null ? 0 : INLINE_COMMIT_WAIT_US_MAX;
    const files = { fd, directFd: write.throughCache ? null : directFd };
    const result = this.#writer.start(files, write, waitUs);
    if (result === "refused") return false;
    this.#onDone = onDone;
    const rest = this.#wait?.recordWait(result !== "running") ?? null;
    if (result === "running") {
      if (this.#wait !== null) void this.#writer.finished().then((late) => this.#finish(late));
    } else if (rest === null) this.#finish(result);
    else void rest.then(() => this.#finish(result));
    return true;
  }

  close(): void {
    this.#unwatch?.();
    this.#writer.close();
  }

  #onReady(): void {
    // `#onDone` is `null` if the commit already completed in `start`.
    if (this.#onDone !== null) this.#finish(this.#writer.result());
  }

  #finish(result: DurableResult): void {
    if (result === "running") return;
    const onDone = this.#onDone!;
    this.#onDone = null;
    onDone(this.#outcomeOf(result));
  }

  /**
   * Decides whether a commit that the main thread submitted itself is done, has failed, or must be
   * repeated on another thread. ⛔ A failed sync is never repeated. A write is repeated only if its
   * error does not indicate a disk fault.
   */
  #outcomeOf(result: Exclude<DurableResult, "running">): InlineOutcome {
    if (result === "done") return result;
    if (result === "refused") return "repeat";
    const { op, errno } = result;
    if (op === "sync") return result;
    if (errno === EINVAL || errno === EOPNOTSUPP) this.#isUnsupported = true;
    return this.#isUnsupported || errno === EINTR || errno === EAGAIN ? "repeat" : result;
  }
}

function lengthOf(transfers: readonly (DiskRead | DiskWrite)[]): number {
  let bytes = 0;
  for (const { length } of transfers) bytes += length;
  return bytes;
}
