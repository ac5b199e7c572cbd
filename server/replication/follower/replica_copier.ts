/**
 * Copies what this node's replicas lack from other nodes, and replaces corrupt replicas of sealed segments.
 *
 * ⛔ A corrupt replica stays until the new copy is complete, durable, and equal to another node's replica. Its good
 * frames may be the last ones: the other node may be lost before it has sent everything, or have a corrupt frame
 * itself, elsewhere.
 *
 * A log can't be renamed. So the new copy gets a log of its own (the replacement), and at the end it is copied once
 * more, on this disk. If the process dies meanwhile, the next one finds the replacement and continues.
 *
 * @module
 */

import { DiskFullError, type Log } from "../../../storage/mod.ts";
import { type Clock, Semaphore, sleep } from "../../../world/mod.ts";
import {
  READ_BYTES_MAX,
  RemoteCorruptionError,
  shareBytes,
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
import { mustHaveSpaceToComplete } from "./copy_space.ts";
import { type LocatedBatch, Replica } from "./replica.ts";
import type { ReplicasParts } from "./replicas_parts.ts";

/** Slices that a node takes at the same time. The Raft leader keeps this limit. It is low, so that clients aren't slowed down. */
export const SLOTS_PER_NODE = 2;
/** How long to wait before one piece tries a full disk again, milliseconds. */
const DISK_SPACE_RETRY_MS = 5000;
/**
 * How long to wait before a corrupt replica is copied anew on a full disk, milliseconds. Until then clients can use what
 * room there is.
 */
const REPLACEMENT_RETRY_MS = 10_000;

/** Where a replica gets the records that it lacks. */
export interface CopySource {
  /** A node that has them. */
  from: number;
  end: number;
  /** A log on this disk with the same records. It is used instead of the node. */
  replacement?: Log;
  /** This node's own corrupt log. Its good frames are used where the other node's replica is corrupt too. */
  corrupt?: Log;
  /** Nobody waits for this copy, so others go first. */
  isBackground?: boolean;
}

/** A part of a sealed segment's copy. It begins where the replica ends. */
export interface CopySlice extends Pick<CopySource, "end" | "from"> {
  /** No piece is requested that is expected to begin after this number of bytes. */
  maxBytes: number;
}

/** What a slice has copied. */
export interface CopiedSlice {
  /** The replica is durable up to here. */
  position: number;
  bytes: number;
}

/** One per node. */
export class ReplicaCopier {
  readonly #parts: Omit<ReplicasParts, "fences">;
  readonly #limiter: CopyLimiter;
  /** Pieces of a slice that are requested, or not durable yet, at the same time. Half of them may wait for the disk. */
  readonly #inFlightMax: number;
  /**
   * Replaces one corrupt replica at a time. A lost file may have had a piece of each, and copies of all of them at
   * once would fill the disk.
   */
  readonly #replacements = new Semaphore(1);

  constructor(parts: Omit<ReplicasParts, "fences">) {
    this.#parts = parts;
    // Slices get up to half of the memory, and the copies that nobody waits for get the rest.
    const pieces = Math.floor((parts.copyBytesMax ?? shareBytes("copies")) / READ_BYTES_MAX);
    this.#inFlightMax = Math.max(1, Math.floor(pieces / 2 / SLOTS_PER_NODE));
    this.#limiter = new CopyLimiter(parts.clock, pieces - SLOTS_PER_NODE * this.#inFlightMax);
  }

  /**
   * Makes the replica exactly what was sealed, without a corrupt frame. Call it only within `Replica.repair`. If it fails,
   * or the process dies, the next call continues.
   */
  async complete(replica: Replica, source: CopySource): Promise<void> {
    await this.prepare(replica, source);
    await this.copyUpTo(replica, source);
  }

  /** The first part of {@link complete}: afterwards the replica only lacks records. */
  async prepare(replica: Replica, source: CopySource): Promise<void> {
    await replica.cut(source.end);
    const replace = () => this.#replaceIfCorrupt(replica, source);
    await (replica.log?.damage.length ? this.#replacements.take(replace) : replace());
  }

  /** Copies one piece after the other. Hundreds of these may run side by side. */
  async copyUpTo(replica: Replica, source: CopySource): Promise<void> {
    const copy = async () => {
      // Not from a replacement: the corrupt replica has just left its space.
      if (source.isBackground && !source.replacement) {
        const sealedBytes = segmentWith(this.#parts.metadata(), replica)?.bytes ?? 0;
        await mustHaveSpaceToComplete(this.#parts, sealedBytes - (replica.log?.payloadBytes ?? 0));
      }
      const position = replica.extent.end, placed = await this.#readChunk(replica, source);
      mustBeginAt(placed, { position, replica, from: source.from });
      await this.#appendChunk(replica, placed, source);
    };
    await replica.settle();
    while (replica.extent.end < source.end) {
      await (source.isBackground ? this.#limiter.take(copy) : copy());
    }
    this.#endCopy(replica, source.end);
  }

  /** Copies a slice, with several pieces in flight. The Raft leader limits how many slices a node takes at a time. */
  async copySlice(replica: Replica, slice: CopySlice): Promise<CopiedSlice> {
    const { end: start } = await replica.settle();
    const appends: Promise<unknown>[] = [];
    let bytes = 0;
    try {
      for await (const placed of this.#pieces(replica, { ...slice, start, appends })) {
        bytes += placed.batch.bytes.length;
        appends.push(handled(this.#appendChunk(replica, placed, slice)));
        if (appends.length > this.#inFlightMax / 2) await appends.shift();
      }
    } finally {
      // A full disk takes appends back, and then the next piece doesn't fit. The first error names the cause.
      await Promise.allSettled(appends);
      await Promise.all(appends);
    }
    const position = replica.extent.end;
    this.#endCopy(replica, position);
    return { position, bytes };
  }

  /** Requests as many pieces ahead as the rest of the slice will have, judging by the last piece. */
  async *#pieces(
    replica: Replica,
    slice: CopySlice & { start: number; appends: readonly unknown[] },
  ): AsyncIterable<LocatedBatch> {
    const { appends, end, from, maxBytes, start } = slice, { target } = replica;
    const requests: Promise<LocatedBatch>[] = [];
    for (let position = start, bytes = 0, piece = 0, ahead = 1; position < end;) {
      while (requests.length < Math.min(ahead, this.#inFlightMax - appends.length)) {
        const place = from === BUCKET ? { position } : { position: start, piece: piece++ };
        requests.push(handled(this.#parts.others.copy(from, { ...target, ...place, end })));
      }
      if (requests.length === 0) return;
      const placed = await requests.shift()!;
      mustBeginAt(placed, { position, replica, from });
      const { bytes: { length }, count } = placed.batch;
      yield placed;
      position += count;
      bytes += length;
      ahead = Math.ceil(Math.min((end - position) / count, (maxBytes - bytes) / length));
      // Reads of the bucket have a read-ahead of their own.
      if (from === BUCKET) ahead = Math.min(ahead, 1);
    }
  }

  #endCopy(replica: Replica, position: number): void {
    const { partition, segment } = replica;
    mustNotBeDeleted(this.#parts.metadata(), replica);
    if (replica.isDeleted) throw new UnavailableError(`${partition}/${segment} was deleted here`);
    replica.emitSynced(position);
  }

  /**
   * Appends at once, or throws at once. Resolves when the piece is durable. ⛔ Appends nothing beyond a seal that is known
   * here: a second recovery may ask for more records.
   */
  #appendChunk(replica: Replica, placed: LocatedBatch, { from }: CopySource): Promise<unknown> {
    const { partition, segment } = replica, { batch, position } = placed;
    if (position > replica.extent.end) {
      throw new UnavailableError(`this node's disk took back a part of ${partition}/${segment}`);
    }
    const metadata = this.#parts.metadata();
    mustNotBeDeleted(metadata, replica);
    const sealed = segmentWith(metadata, replica)?.length ?? null;
    if (sealed !== null && position + batch.count > sealed) {
      throw new UnavailableError(`${partition}/${segment} is sealed at ${sealed} records already`);
    }
    return replica.append(placed, { copiedFrom: from });
  }

  /** Reads the next records for a replica. */
  async #readChunk(
    { target, extent: { end: position } }: Replica,
    { corrupt, end, from, replacement }: CopySource,
  ): Promise<LocatedBatch> {
    const readHere = async (log: Log, maxBytes: number) => ({
      position,
      batch: await new BoundedLog(log, end).readAppendsAt(position, maxBytes),
    });
    if (replacement) return await readHere(replacement, READ_BYTES_MAX);
    try {
      return await this.#parts.others.copy(from, { ...target, position, end });
    } catch (error) {
      if (!(error instanceof RemoteCorruptionError) || corrupt === undefined) throw error;
      // As little as possible: the next frame may be corrupt here and good there.
      return await readHere(corrupt, 1);
    }
  }

  async #replaceIfCorrupt(replica: Replica, source: CopySource): Promise<void> {
    const { logger, metadata, store } = this.#parts;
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
      logger.log("warn", "a corrupt replica is copied anew", { partition, segment, from });
      await replica.discard();
    }
    // Without a corrupt replica, an earlier process left the replacement: complete, or only begun.
    if (replacement.log && replacement.extent.end === source.end) {
      await this.copyUpTo(replica, { ...source, replacement: replacement.log });
      await replica.settle();
      // ⛔ Read it back before the replacement is deleted.
      await replica.log!.syncToExtents();
      await digestOf(replica.log!, this.#parts.crc32c);
    }
    await replacement.discard();
  }

  async #makeReplacement(replacement: Replica, source: CopySource): Promise<void> {
    const { clock, crc32c, others } = this.#parts;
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
    // ⛔ Read it back even if there is nothing to compare it with: the corrupt replica is deleted next.
    const own = await digestOf(replacement.log!, crc32c);
    const theirs = await others.digest(source.from, replacement.target).catch((error) => {
      // The other replica is corrupt too. Then the checksums of the copied frames must do.
      if (error instanceof RemoteCorruptionError) return null;
      throw error;
    });
    if (theirs === null || isSameDigest(theirs, own)) return;
    await replacement.discard();
    throw new Error(`the new copy is not equal to the replica of node ${source.from}`);
  }
}

function mustBeginAt(
  placed: LocatedBatch,
  { from, position, replica }: { position: number; replica: Replica; from: number },
): void {
  if (placed.position === position && placed.batch.count > 0) return;
  const { partition, segment } = replica;
  throw new Error(`node ${from} does not hold ${partition}/${segment} from ${position} on`);
}

/** Returns the promise. Its rejection is not an unhandled one if nobody awaits it. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

/** The segment that has this log now. Not the one that had it before compaction, or that may get it. */
export function segmentWith(
  metadata: MetadataState,
  { generation = 0, partition, segment }: SegmentTarget,
): SegmentInfo | undefined {
  const known = metadata.partitions.get(partition);
  const info = known && segmentOf(known, segment);
  return info?.generation === generation ? info : undefined;
}

/** A request that was delayed for long must not create a deleted segment again. */
export function mustNotBeDeleted(metadata: MetadataState, target: SegmentTarget): void {
  if (!metadata.isGone(target)) return;
  throw new UnavailableError(`${target.partition}/${target.segment} was trimmed or deleted`);
}

/**
 * Limits how this node copies pieces of sealed segments that it lacks, where nobody waits for them.
 *
 * A node that was down for long may lack thousands. Requested all at once, they would fill the memory of both nodes,
 * and more than 64 MiB of them break the connection, again and again. And if this node's disk is full, every piece
 * would be sent only to be thrown away.
 */
export class CopyLimiter {
  readonly #clock: Clock;
  readonly #turns: Semaphore;
  /** When the next piece may try a full disk. `null` while there is room. */
  #nextTryMs: number | null = null;

  /** @param chunksMax Pieces that are copied at the same time. */
  constructor(clock: Clock, chunksMax: number) {
    this.#clock = clock;
    this.#turns = new Semaphore(chunksMax);
  }

  /**
   * Runs `copy`, which copies one piece, when it is its turn.
   *
   * @throws {DiskFullError} also without a try, if another piece has just found no room.
   */
  take(copy: () => Promise<void>): Promise<void> {
    return this.#turns.take(async () => {
      const isTrial = this.#nextTryMs !== null;
      if (isTrial) this.#mayTry();
      try {
        await copy();
        this.#nextTryMs = null;
      } catch (error) {
        if (error instanceof DiskFullError) this.#waitForDiskSpace();
        // The piece didn't get to the disk, for example because no node has it. Let another one try next: this one
        // might always be first.
        else if (isTrial) this.#nextTryMs = this.#clock.nowMs();
        throw error;
      }
    });
  }

  #mayTry(): void {
    if (this.#clock.nowMs() < this.#nextTryMs!) {
      throw new DiskFullError("There was no room on disk a moment ago.");
    }
    // The other pieces wait for the result of this one.
    this.#waitForDiskSpace();
  }

  #waitForDiskSpace(): void {
    this.#nextTryMs = this.#clock.nowMs() + DISK_SPACE_RETRY_MS;
  }
}
