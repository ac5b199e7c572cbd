/**
 * The disk through io_uring. There are two kinds of commits:
 *
 * - **Short**: one write to one file, and its sync. That is what a node commits unless many of its logs are busy.
 *   The main thread gives both to the kernel itself. That takes two thirds of the processor time of waking another
 *   thread for it.
 * - **Long**: all others, and short ones that the kernel doesn't take. One call into the shim writes and syncs everything,
 *   on a thread of the runtime.
 *
 * Each batch of reads is one such call, too.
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

/** Number of requests that the commit ring takes at a time. A larger commit takes several rounds in one call. */
export const COMMIT_RING_ENTRIES = 256;
/** The same for writes beside commits. */
const WRITE_RING_ENTRIES = 64;
/** The same for reads. */
export const READ_RING_ENTRIES = 64;
/** Number of read batches in flight. Each holds one of the runtime's threads while it waits. */
const READ_RINGS_MAX = 4;

/** Reads up to this size are first tried on the main thread, from the page cache. That takes 10 µs at most. */
const CACHED_READ_BYTES_MAX = 64 * 1024;
/** The same while nothing else is read: then another thread could do nothing at the same time. Takes 0.2 ms at most. */
const SINGLE_READ_BYTES_MAX = 2 * 1024 * 1024;
/** The same for the number of reads. */
const CACHED_READS_MAX = 16;
/** A commit up to this size goes through the page cache if it does not sync. */
const CACHED_WRITE_BYTES_MAX = 256 * 1024;
/** Longer commits are faster in pieces, by another thread. */
const SHORT_COMMIT_BYTES_MAX = 512 * 1024;
/** Shorter copies are not worth a call into the shim. */
const UNCACHED_COPY_BYTES_MIN = 4 * 1024;
/** The longest time that the main thread waits for a short commit, in microseconds. */
const SHORT_COMMIT_WAIT_US_MAX = 200;

const EINTR = 4;
const EAGAIN = 11;
const EINVAL = 22;
const EOPNOTSUPP = 95;

/** Tells when a descriptor becomes readable, on the main thread. */
export interface Watcher {
  /** Returns a function that ends this. It may also call `onReady` when nothing has changed. */
  watch(fd: number, onReady: () => void): () => void;
}

/** A ring and the job that it runs. */
interface Worker {
  ring: Ring;
  job: Job;
}

/** The reads of one `read` call, waiting for a ring. */
interface WaitingReads {
  reads: readonly DiskRead[];
  resolve: () => void;
  reject: (error: unknown) => void;
  /** It shared a job that failed, so it gets its own job now. */
  alone: boolean;
}

/** {@link Disk} on the shim. Made by `openDisk`. */
export class UringDisk extends DirectoryDisk implements Disk {
  override readonly backend = "io_uring";
  readonly #shim: Shim;
  readonly #commitRing: Ring;
  readonly #commitJob: Job;
  readonly #cachedJob: Job;
  readonly #idleReaders: Worker[] = [];
  /** For writes beside commits. Opened by the first of them. */
  #writer: Worker | null = null;
  #readers = 0;
  /** `null` if the kernel is too old. */
  readonly #shortCommits: ShortCommits | null;
  /** False after a direct write was refused, or if the file system has no `fallocate`. */
  #direct = true;
  #waiting: WaitingReads[] = [];
  /** Keeps a reference to the buffers of the commit in flight, because the kernel reads from them. */
  #committing: readonly DiskWrite[] | null = null;
  /** The last commit. */
  #committed: Promise<void> = Promise.resolve();

  constructor(
    options: DirectoryDiskOptions & {
      shim: Shim;
      commitRing: Ring;
      readRing: Ring;
      watcher: Watcher | null;
    },
  ) {
    super(options);
    this.#shim = options.shim;
    this.#commitRing = options.commitRing;
    this.#commitJob = options.shim.newJob(COMMIT_RING_ENTRIES);
    this.#cachedJob = options.shim.newJob(CACHED_READS_MAX);
    this.#addReader(options.readRing);
    const clock = {
      nowMs: () => performance.now(),
      soon: (task: () => void) => void setImmediate(task),
    };
    const writer = options.isReadOnly ? null : options.shim.openWriter();
    this.#shortCommits = writer && new ShortCommits({ writer, watcher: options.watcher, clock });
  }

  newBuffer(lengthBytes: number): Uint8Array {
    return this.#shim.newAlignedBuffer(lengthBytes, DIRECT_BLOCK_BYTES);
  }

  copyToBuffer(buffer: Uint8Array, at: number, source: Uint8Array): void {
    if (source.length < UNCACHED_COPY_BYTES_MIN) buffer.set(source, at);
    else this.#shim.copyUncached(buffer, at, source);
  }

  commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    if (writes.length === 0 && syncs.length === 0) return Promise.resolve();
    let opening: Promise<void> | undefined;
    try {
      assert(this.#committing === null, "one commit is in flight at a time");
      this.mustTakeChanges();
      opening = this.descriptors.acquire(writes, syncs);
    } catch (error) {
      return Promise.reject(error);
    }
    this.#committing = writes;
    if (opening === undefined) return this.#committed = this.#commit(writes, syncs);
    return this.#committed = opening.then(() => this.#commit(writes, syncs), (error) => {
      this.#committing = null;
      throw error;
    });
  }

  #commit(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    onCommitStarted(syncs);
    if (this.#shortCommits === null || !this.#direct) return this.#commitLong(writes, syncs);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const isShort = this.#shortCommits.start(writes, syncs, (outcome) => {
      if (outcome === "repeat") return void this.#commitLong(writes, syncs).then(resolve, reject);
      this.#release(writes, syncs, outcome === "done");
      if (outcome === "done") return resolve();
      const { op, errno } = outcome;
      reject(this.recordFailure(diskError(errnoName(errno), op, syncs[0]!.name)));
    });
    return isShort ? promise : this.#commitLong(writes, syncs);
  }

  /**
   * Through the page cache, on another thread.
   *
   * ⛔ Never beside a commit to the same file, which may bypass the cache. If somebody reads the file meanwhile, for
   * example for a backup, the cache may hold both places in one large page. Then the kernel can't drop the old bytes of
   * the commit, and reports that as a failed sync (EIO).
   */
  override async write(writes: readonly DiskWrite[]): Promise<void> {
    this.mustTakeChanges();
    const committed = this.#committed;
    const busy = new Set(this.#committing?.map(({ file }) => file));
    const opening = this.descriptors.acquire(writes, []);
    if (opening !== undefined) await opening;
    try {
      await this.#writeCached(writes.filter(({ file }) => !busy.has(file)));
      const later = writes.filter(({ file }) => busy.has(file));
      if (later.length === 0) return;
      await committed.catch(() => {}); // its caller learns of a failure
      await this.#writeCached(later);
    } finally {
      markWritten(writes);
      release(writes, []);
    }
  }

  async #writeCached(writes: readonly DiskWrite[]): Promise<void> {
    if (writes.length === 0) return;
    const writer = this.#writer ??= this.#openWriter();
    if (writer === null) {
      // No memory or no descriptor for another ring.
      for (const write of writes) this.writeHere(write);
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
    await new Promise<void>((resolve, reject) => {
      this.#waiting.push({ reads, resolve, reject, alone: false });
      this.#maybeRead();
    });
  }

  protected override closeBackend(): void {
    this.#shortCommits?.close();
    this.#commitRing.close();
    this.#writer?.ring.close();
    for (const { ring } of this.#idleReaders) ring.close();
  }

  protected override openDirect(path: string): Promise<number | null> {
    return openDescriptor(path, fs.constants.O_RDWR | fs.constants.O_DIRECT).catch(() => null);
  }

  protected override avoidDirectWrites(): void {
    this.#direct = false;
  }

  /** Does any commit, on another thread. */
  async #commitLong(writes: readonly DiskWrite[], syncs: readonly DiskFile[]): Promise<void> {
    let failure: JobFailure | null | undefined;
    try {
      failure = await this.#runCommit(writes, syncs);
      if (failure?.op === "write" && failure.errno === EINVAL && this.#direct) {
        // The file system allows direct writes, but requires another alignment.
        this.#direct = false;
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
    this.#committing = null;
  }

  async #runCommit(
    writes: readonly DiskWrite[],
    syncs: readonly DiskFile[],
  ): Promise<JobFailure | null> {
    const job = this.#commitJob;
    job.clear();
    let mayBeDirect = this.#direct;
    // Without a sync nobody waits for the device: a copy into the page cache is enough.
    if (syncs.length === 0 && lengthOf(writes) <= CACHED_WRITE_BYTES_MAX) mayBeDirect = false;
    for (const write of writes) {
      const { handle, directFd } = write.file as OpenFile;
      const isDirect = mayBeDirect && write.throughCache !== true;
      job.addTransfer({ fd: handle, directFd: isDirect ? directFd : null }, write);
    }
    for (const file of syncs) job.addSync(file.handle);
    await this.#commitRing.commit(job);
    return job.failure();
  }

  /** Tries to read from the page cache. For small reads that is cheaper than waking another thread. */
  #maybeReadCached(reads: readonly DiskRead[]): boolean {
    const lengthBytes = lengthOf(reads);
    const isAlone = this.#idleReaders.length === this.#readers;
    const limitBytes = isAlone ? SINGLE_READ_BYTES_MAX : CACHED_READ_BYTES_MAX;
    if (reads.length > CACHED_READS_MAX || lengthBytes > limitBytes) return false;
    const job = this.#cachedJob;
    job.clear();
    for (const read of reads) job.addTransfer({ fd: read.file.handle }, read);
    if (!this.#shim.readCached(job)) return false;
    for (const read of reads) read.got = read.length;
    return true;
  }

  #openWriter(): Worker | null {
    const opened = this.#shim.openRing(WRITE_RING_ENTRIES);
    return opened.ok ? { ring: opened.ring, job: this.#shim.newJob(WRITE_RING_ENTRIES) } : null;
  }

  #addReader(ring: Ring): void {
    this.#idleReaders.push({ ring, job: this.#shim.newJob(READ_RING_ENTRIES) });
    this.#readers++;
  }

  /** Gives waiting calls to an idle ring, as many in one job as fit into it. */
  #maybeRead(): void {
    if (this.#waiting.length === 0) return;
    if (this.#idleReaders.length === 0 && this.#readers < READ_RINGS_MAX) {
      // If no further ring can be opened (memory, descriptors), the existing ones must do.
      const opened = this.#shim.openRing(READ_RING_ENTRIES);
      if (opened.ok) this.#addReader(opened.ring);
    }
    const reader = this.#idleReaders.pop();
    if (reader !== undefined) void this.#runReads(reader, this.#takeWaiting());
  }

  #takeWaiting(): WaitingReads[] {
    let calls = 1;
    let transfers = this.#waiting[0]!.reads.length;
    while (calls < this.#waiting.length && !this.#waiting[calls - 1]!.alone) {
      const { reads, alone } = this.#waiting[calls]!;
      transfers += reads.length;
      if (alone || transfers > READ_RING_ENTRIES) break;
      calls++;
    }
    return this.#waiting.splice(0, calls);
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
      // One bad block must not fail the calls that share its job, so each is tried again alone.
      this.#waiting.unshift(...batch.map((call) => ({ ...call, alone: true })));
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

/** How a short commit ended. `repeat`: it must be done again, as a long one. */
export type ShortOutcome = "done" | "repeat" | { op: "write" | "sync"; errno: number };

/** The short commits of one disk. There is one at a time. */
export class ShortCommits {
  readonly #writer: Pick<DurableWriter, "fd" | "start" | "result" | "finished" | "close">;
  /** Without a watcher, another thread is only slower if the main thread can wait in place. */
  readonly #wait: AdaptiveWait | null;
  readonly #unwatch: (() => void) | undefined;
  #onDone: ((outcome: ShortOutcome) => void) | null = null;
  /** The kernel or the file system has no such writes. */
  #isRefused = false;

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

  /** Starts the commit, or returns false if it isn't a short one. Calls `onDone` once, possibly before it returns. */
  start(
    writes: readonly DiskWrite[],
    syncs: readonly DiskFile[],
    onDone: (outcome: ShortOutcome) => void,
  ): boolean {
    if (this.#isRefused || writes.length !== 1 || syncs.length !== 1) return false;
    const write = writes[0]!;
    const { handle: fd, directFd } = write.file as OpenFile;
    if (write.file !== syncs[0] || write.length > SHORT_COMMIT_BYTES_MAX) return false;
    if (this.#wait?.mayWait() === false) return false;
    const waitUs = this.#wait === null ? 0 : SHORT_COMMIT_WAIT_US_MAX;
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
    // `null`: the result was there at once.
    if (this.#onDone !== null) this.#finish(this.#writer.result());
  }

  #finish(result: DurableResult): void {
    if (result === "running") return;
    const onDone = this.#onDone!;
    this.#onDone = null;
    onDone(this.#outcomeOf(result));
  }

  /** ⛔ A failed sync is final. A write may be repeated if its failure says nothing about the disk. */
  #outcomeOf(result: Exclude<DurableResult, "running">): ShortOutcome {
    if (result === "done") return result;
    if (result === "refused") return "repeat";
    const { op, errno } = result;
    if (op === "sync") return result;
    if (errno === EINVAL || errno === EOPNOTSUPP) this.#isRefused = true;
    return this.#isRefused || errno === EINTR || errno === EAGAIN ? "repeat" : result;
  }
}

function lengthOf(transfers: readonly (DiskRead | DiskWrite)[]): number {
  let bytes = 0;
  for (const { length } of transfers) bytes += length;
  return bytes;
}
