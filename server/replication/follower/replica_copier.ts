/**
 * Copies missing records from other nodes to the local replicas, and replaces corrupt replicas of
 * sealed segments.
 *
 * ⛔ A corrupt replica is retained until the new copy is complete, durable and verified. Its intact
 * frames may be the only ones left: the source node may fail during the copy, or have a corrupt
 * frame at another position. The new copy is read back, and its digest must equal that of the
 * source's replica. If that replica is corrupt too, only the frames' checksums are verified.
 *
 * A log can't be renamed. The new copy is therefore written to a separate log (the replacement),
 * and then copied locally to the original name. After a crash, the next process finds the
 * replacement and resumes.
 *
 * @module
 */

import { CorruptionError, DiskFullError, type Log } from "../../../storage/mod.ts";
import { assert, type Clock, Semaphore, sleep } from "../../../world/mod.ts";
import {
  poolBytes,
  READ_BYTES_MAX,
  RemoteCorruptionError,
  UnavailableError,
} from "../../common/mod.ts";
import { type MetadataState, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  BoundedLog,
  BUCKET,
  digestOf,
  isSameDigest,
  replacementLogName,
  type SegmentTarget,
} from "../segment/mod.ts";
import { requireSpaceToComplete } from "./copy_space.ts";
import { type LocatedBatch, Replica } from "./replica.ts";
import type { KeptTails } from "./kept_tails.ts";
import type { ReplicasDeps } from "./replicas_parts.ts";
import { Flow } from "../flow_control/mod.ts";

/**
 * Maximum number of concurrent {@link CopySlice} requests per node, enforced by the Raft leader. It
 * is low to protect client traffic.
 */
export const SLOTS_PER_NODE = 2;
/** Backoff before one chunk is retried on a full disk, in milliseconds. */
const DISK_SPACE_RETRY_MS = 5000;
/**
 * Backoff before the replacement of a corrupt replica is retried on a full disk, in milliseconds.
 * Clients can use the remaining space in the meantime.
 */
const REPLACEMENT_RETRY_MS = 10_000;

/** The source of a replica's missing records. */
export interface CopySource {
  /** The source node. */
  from: number;
  end: number;
  /** A local log with the same records. If set, it is read instead of the source node. */
  replacement?: Log;
  /** The local corrupt log. Its intact frames are used where the source replica is also corrupt. */
  corrupt?: Log;
  /** Whether no caller waits for this copy, so that it has low priority. */
  isBackground?: boolean;
}

/** One step in the copy of a sealed segment. It starts at the replica's log end. */
export interface CopySlice extends Pick<CopySource, "end" | "from"> {
  /** Size limit in bytes. A chunk is requested only if it is expected to start within the limit. */
  maxBytes: number;
}

/** The result of copying a slice. */
export interface CopiedSlice {
  /** The replica's durable position. */
  position: number;
  bytes: number;
}

/**
 * Copies records into the local replicas, within the node's memory limit for copies. Called by
 * `Replicas`.
 */
export class ReplicaCopier {
  readonly #deps: Omit<ReplicasDeps, "fences">;
  readonly #limiter: CopyLimiter;
  /**
   * Maximum number of chunks that one `copySlice` call has in flight: requested from the source
   * node, or received but not yet durable. At most half of them wait for the local disk, so that
   * the network stays busy.
   */
  readonly #inFlightMax: number;
  /**
   * Limits replacement to one corrupt replica at a time. One lost data file can corrupt many
   * replicas, and copying all of them concurrently would fill the disk.
   */
  readonly #replacements = new Semaphore(1);
  readonly #tails: KeptTails;

  constructor(deps: Omit<ReplicasDeps, "fences">, tails: KeptTails) {
    this.#tails = tails;
    this.#deps = deps;
    // Slices get up to half of the memory. Background copies get the remainder.
    const chunks = Math.floor((deps.copyBytesMax ?? poolBytes("copies")) / READ_BYTES_MAX);
    this.#inFlightMax = Math.max(1, Math.floor(chunks / 2 / SLOTS_PER_NODE));
    this.#limiter = new CopyLimiter(deps.clock, chunks - SLOTS_PER_NODE * this.#inFlightMax);
  }

  /**
   * Makes the replica identical to the sealed segment, with no corrupt frames. Call it only within
   * `Replica.repair`. After a failure or a crash, the next call resumes.
   */
  async complete(replica: Replica, source: CopySource): Promise<void> {
    await this.prepare(replica, source);
    await this.copyUpTo(replica, source);
  }

  /**
   * The first step of {@link complete}: truncates the replica, and replaces it if corrupt. It may
   * stay incomplete.
   */
  async prepare(replica: Replica, source: CopySource): Promise<void> {
    await this.#tails.maybeKeep(replica, segmentWith(this.#deps.metadata(), replica));
    await replica.truncate(source.end).catch((error) => {
      // The sealed end is in a corrupt frame. The replacement ends there.
      if (!(error instanceof CorruptionError)) throw error;
    });
    const replace = () => this.#replaceIfCorrupt(replica, source);
    await (replica.log?.damage.length ? this.#replacements.take(replace) : replace());
  }

  /** Copies chunks sequentially. Hundreds of these calls may run concurrently. */
  async copyUpTo(replica: Replica, source: CopySource): Promise<void> {
    const copy = async () => {
      // A copy from a replacement needs no check: deleting the corrupt replica has just freed the
      // space.
      if (source.isBackground && !source.replacement) {
        const sealedBytes = segmentWith(this.#deps.metadata(), replica)?.bytes ?? 0;
        await requireSpaceToComplete(this.#deps, sealedBytes - (replica.log?.payloadBytes ?? 0));
      }
      const position = replica.extent.end;
      const located = await this.#readChunk(replica, source);
      validateChunkStart(located, { position, replica, from: source.from });
      const { durable } = await this.#admitChunk(replica, located, source);
      await durable;
    };
    await replica.settle();
    while (replica.extent.end < source.end) {
      await (source.isBackground ? this.#limiter.take(copy) : copy());
    }
    this.#endCopy(replica, source.end);
  }

  /**
   * Copies a slice, with several chunks in flight. The Raft leader limits the concurrent slices per
   * node.
   */
  async copySlice(replica: Replica, slice: CopySlice): Promise<CopiedSlice> {
    const { end: start } = await replica.settle();
    const appends: Promise<unknown>[] = [];
    let bytes = 0;
    try {
      for await (const located of this.#chunks(replica, { ...slice, start, appends })) {
        bytes += located.batch.bytes.length;
        await this.#deps.clock.scheduler.next("background");
        const { durable } = await this.#admitChunk(replica, located, slice);
        appends.push(durable);
        if (appends.length > this.#inFlightMax / 2) await appends.shift();
      }
    } finally {
      // A full disk rolls appends back, so the following chunks fail too. Report the first error,
      // which is the cause.
      await Promise.allSettled(appends);
      await Promise.all(appends);
    }
    const position = replica.extent.end;
    this.#endCopy(replica, position);
    return { position, bytes };
  }

  /**
   * Yields the slice's chunks. Prefetches the remainder of the slice, estimated from the size of
   * the last chunk.
   */
  async *#chunks(
    replica: Replica,
    slice: CopySlice & { start: number; appends: readonly unknown[] },
  ): AsyncIterable<LocatedBatch> {
    const { appends, end, from, maxBytes, start } = slice;
    const { target } = replica;
    const requests: Promise<LocatedBatch>[] = [];
    for (let position = start, bytes = 0, chunk = 0, ahead = 1; position < end;) {
      while (requests.length < Math.min(ahead, this.#inFlightMax - appends.length)) {
        const place = from === BUCKET ? { position } : { position: start, chunk: chunk++ };
        requests.push(markHandled(this.#deps.others.copy(from, { ...target, ...place, end })));
      }
      if (requests.length === 0) return;
      const located = await requests.shift()!;
      validateChunkStart(located, { position, replica, from });
      const { bytes: { length }, count } = located.batch;
      yield located;
      position += count;
      bytes += length;
      ahead = Math.ceil(Math.min((end - position) / count, (maxBytes - bytes) / length));
      // Bucket reads have their own read-ahead.
      if (from === BUCKET) ahead = Math.min(ahead, 1);
    }
  }

  #endCopy(replica: Replica, position: number): void {
    const { partition, segment } = replica;
    requireNotDeleted(this.#deps.metadata(), replica);
    if (replica.isDeleted) {
      throw new UnavailableError(
        `the local replica of segment ${segment} of ${partition} was deleted`,
      );
    }
    replica.emit?.({ kind: "sync", length: position });
  }

  /** Resolves when flow control has admitted the chunk, and the log has copied it. */
  async #admitChunk(
    replica: Replica,
    located: LocatedBatch,
    source: CopySource,
  ): Promise<{ durable: Promise<unknown> }> {
    const { copies } = this.#deps.flowControl;
    const ticket = await copies.acquire(new Flow({ isBackground: true }), {
      key: "",
      lengthBytes: located.batch.bytes.length,
    });
    try {
      const durable = this.#appendChunk(replica, located, source);
      durable.then(() => copies.release(ticket, true), () => copies.release(ticket, false));
      return { durable };
    } catch (error) {
      copies.release(ticket, false);
      throw error;
    }
  }

  /**
   * Appends a chunk from another node to the replica, and resolves when it is durable. The append
   * starts, or the call throws, synchronously. It throws if the chunk would leave a gap, or if
   * metadata shows the segment as deleted, or as sealed before the chunk's end. The last case
   * arises if two recoveries run concurrently, and the one with the shorter length seals first.
   */
  #appendChunk(replica: Replica, located: LocatedBatch, { from }: CopySource): Promise<unknown> {
    const { partition, segment } = replica;
    const { batch, position } = located;
    if (position > replica.extent.end) {
      throw new UnavailableError(
        `an earlier append to segment ${segment} of ${partition} was rolled back`,
      );
    }
    const metadata = this.#deps.metadata();
    requireNotDeleted(metadata, replica);
    const sealed = segmentWith(metadata, replica)?.length ?? null;
    if (sealed !== null && position + batch.count > sealed) {
      throw new UnavailableError(
        `segment ${segment} of ${partition} is already sealed at ${sealed} log records`,
      );
    }
    return replica.append(located, { copiedFrom: from });
  }

  /** Reads the next records for a replica. */
  async #readChunk(
    { target, extent: { end: position } }: Replica,
    { corrupt, end, from, replacement }: CopySource,
  ): Promise<LocatedBatch> {
    const readLocal = async (log: Log, maxBytes: number) => ({
      position,
      batch: await new BoundedLog(log, end).readAppendsAt(position, maxBytes),
    });
    if (replacement) return await readLocal(replacement, READ_BYTES_MAX);
    try {
      return await this.#deps.others.copy(from, { ...target, position, end });
    } catch (error) {
      if (!(error instanceof RemoteCorruptionError) || corrupt === undefined) throw error;
      // Read as little as possible: the next frame may be corrupt locally and intact on the source
      // node.
      return await readLocal(corrupt, 1);
    }
  }

  async #replaceIfCorrupt(replica: Replica, source: CopySource): Promise<void> {
    const { logger, metadata, store } = this.#deps;
    const { partition, segment } = replica;
    const isCorrupt = (replica.log?.damage.length ?? 0) > 0;
    const name = replacementLogName(replica);
    if (!isCorrupt && !store.get(name)) return;
    const durability = metadata().partitions.get(partition)?.topic.durability ?? null;
    const replacement = new Replica(store, { ...replica.target, durability, name });
    if (replacement.log?.damage.length) await replacement.discard();
    if (isCorrupt) {
      await this.#makeReplacement(replacement, { ...source, corrupt: replica.log! });
      const { from } = source;
      logger.log("warn", "replacing a corrupt replica", { partition, segment, from });
      assert(
        replacement.log!.durablePosition >= source.end,
        "a corrupt replica is deleted only when its replacement is complete and durable",
      );
      await replica.discard();
    }
    // If the replica isn't corrupt, the replacement is left over from an earlier process, and may
    // be incomplete.
    if (replacement.log && replacement.extent.end === source.end) {
      await this.copyUpTo(replica, { ...source, replacement: replacement.log });
      await replica.settle();
      // ⛔ Verify the copy by reading it back before the replacement is deleted.
      await replica.log!.syncToExtents();
      await digestOf(replica.log!, this.#deps.crc32c);
    }
    await replacement.discard();
  }

  async #makeReplacement(replacement: Replica, source: CopySource): Promise<void> {
    const { clock, crc32c, others } = this.#deps;
    try {
      await this.copyUpTo(replacement, source);
      await replacement.settle();
      await replacement.log!.syncToExtents();
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      await replacement.discard();
      await sleep(clock, REPLACEMENT_RETRY_MS);
      throw error;
    }
    // ⛔ Read it back even if there is no digest to compare with: the corrupt replica is deleted
    // next.
    const own = await digestOf(replacement.log!, crc32c);
    const remote = await others.digest(source.from, replacement.target).catch((error) => {
      // The source replica is also corrupt. Rely on the checksums of the copied frames.
      if (error instanceof RemoteCorruptionError) return null;
      throw error;
    });
    if (remote === null || isSameDigest(remote, own)) return;
    await replacement.discard();
    const { partition, segment } = replacement;
    throw new Error(
      `the new copy of segment ${segment} of ${partition} differs from the replica on node ${source.from}`,
    );
  }
}

function validateChunkStart(
  located: LocatedBatch,
  { from, position, replica }: { position: number; replica: Replica; from: number },
): void {
  if (located.position === position && located.batch.count > 0) return;
  const { partition, segment } = replica;
  throw new Error(
    `node ${from} has no log records at position ${position} in segment ${segment} of ${partition}`,
  );
}

/** Suppresses the unhandled rejection of a promise that may never be awaited. */
function markHandled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

/**
 * Returns the target's segment, or `undefined` if the target is an earlier or later generation of
 * it.
 */
export function segmentWith(
  metadata: MetadataState,
  { generation = 0, partition, segment }: SegmentTarget,
): SegmentInfo | undefined {
  const partitionInfo = metadata.partitions.get(partition);
  const info = partitionInfo && segmentOf(partitionInfo, segment);
  return info?.generation === generation ? info : undefined;
}

/** Throws if the segment was deleted, so that a delayed request can't recreate it. */
export function requireNotDeleted(metadata: MetadataState, target: SegmentTarget): void {
  if (!metadata.isGone(target)) return;
  throw new UnavailableError(`segment ${target.segment} of ${target.partition} was deleted`);
}

/**
 * Limits background copies of sealed segments. Called by `ReplicaCopier`.
 *
 * After a long outage, a node may be missing thousands of chunks. Requesting all of them
 * concurrently would exhaust the memory of both nodes, and more than 64 MiB in flight would
 * repeatedly break the connection. On a full disk, every chunk would be transferred only to be
 * discarded.
 */
export class CopyLimiter {
  readonly #clock: Clock;
  readonly #permits: Semaphore;
  /** When the next chunk may be tried on a full disk. `null` while the disk has free space. */
  #nextTryMs: number | null = null;

  /** @param chunksMax Maximum number of chunks that are copied concurrently. */
  constructor(clock: Clock, chunksMax: number) {
    this.#clock = clock;
    this.#permits = new Semaphore(chunksMax);
  }

  /**
   * Runs `copy`, which copies one chunk, when a permit is available.
   *
   * @throws {DiskFullError} also without running `copy`, during the backoff after a full disk.
   */
  take(copy: () => Promise<void>): Promise<void> {
    return this.#permits.take(async () => {
      const isProbe = this.#nextTryMs !== null;
      if (isProbe) this.#beginRetry();
      try {
        await copy();
        this.#nextTryMs = null;
      } catch (error) {
        if (error instanceof DiskFullError) this.#waitForDiskSpace();
        // While the disk is full, only one copy per backoff period may test it for space
        // (`isProbe`). This one failed for another reason, for example because no node has the
        // chunk. So let another copy try at once. Otherwise one unavailable chunk could use up
        // every test.
        else if (isProbe) this.#nextTryMs = this.#clock.nowMs();
        throw error;
      }
    });
  }

  #beginRetry(): void {
    if (this.#clock.nowMs() < this.#nextTryMs!) {
      throw new DiskFullError("The replica copy was postponed because the local disk is full.");
    }
    // Block the other chunks until this attempt has a result.
    this.#waitForDiskSpace();
  }

  #waitForDiskSpace(): void {
    this.#nextTryMs = this.#clock.nowMs() + DISK_SPACE_RETRY_MS;
  }
}
