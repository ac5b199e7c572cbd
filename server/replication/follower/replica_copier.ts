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
import { type Clock, sleep } from "../../../world/mod.ts";
import { READ_BYTES_MAX, RemoteCorruptionError, UnavailableError } from "../../common/mod.ts";
import { type MetadataState, type SegmentInfo, segmentOf } from "../../metadata/mod.ts";
import {
  BoundedLog,
  type Digest,
  digestOf,
  isSameDigest,
  replacementLogName,
  type SegmentTarget,
} from "../segment/mod.ts";
import { type PlacedBatch, Replica } from "./replica.ts";
import type { ReplicasParts } from "./replicas.ts";

/** Pieces that are copied at the same time where nobody waits for them. */
const COPIES_MAX = 16;
/** How long to wait before one piece tries a full disk again, milliseconds. */
const ROOM_RETRY_MS = 5000;
/**
 * How long to wait before a corrupt replica is copied anew on a full disk, milliseconds. Until then clients can use what
 * room there is.
 */
const REPLACEMENT_RETRY_MS = 10_000;

/** The replicas on other nodes. */
export interface OtherReplicas {
  /** Reads records from a position on. @throws {RemoteCorruptionError} */
  copy(
    node: number,
    place: SegmentTarget & { position: number; end: number },
  ): Promise<PlacedBatch>;
  /** @throws {RemoteCorruptionError} */
  digest(node: number, target: SegmentTarget): Promise<Digest>;
}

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

/** One per node. */
export class ReplicaCopier {
  readonly #parts: Omit<ReplicasParts, "fences">;
  readonly #limiter: CopyLimiter;
  /**
   * Replaces one corrupt replica at a time. A lost file may have had a piece of each, and copies of all of them at
   * once would fill the disk.
   */
  readonly #replacements = new Semaphore(1);

  constructor(parts: Omit<ReplicasParts, "fences">) {
    this.#parts = parts;
    this.#limiter = new CopyLimiter(parts.clock);
  }

  /**
   * Makes the replica exactly what was sealed, without a corrupt frame. Call it only within `Replica.repair`. If it fails,
   * or the process dies, the next call continues.
   */
  async complete(replica: Replica, source: CopySource): Promise<void> {
    await replica.cut(source.end);
    const replace = () => this.#replaceIfCorrupt(replica, source);
    await (replica.log?.damage.length ? this.#replacements.take(replace) : replace());
    await this.copyUpTo(replica, source);
  }

  /** ⛔ Copies nothing beyond a seal that is known here: a second recovery may ask for more records. */
  async copyUpTo(replica: Replica, source: CopySource): Promise<void> {
    const { partition, segment } = replica;
    const copy = () => this.#copyPiece(replica, source);
    await replica.settle();
    while (replica.extent.end < source.end) {
      await (source.isBackground ? this.#limiter.take(copy) : copy());
    }
    mustNotBeDeleted(this.#parts.metadata(), replica);
    if (replica.isDeleted) throw new UnavailableError(`${partition}/${segment} was deleted here`);
    replica.emitSynced(source.end);
  }

  async #copyPiece(replica: Replica, source: CopySource): Promise<void> {
    const { partition, segment } = replica;
    const { from } = source;
    const position = replica.extent.end;
    const placed = await this.#readPiece(replica, source);
    if (placed.position !== position || placed.batch.count === 0) {
      throw new Error(`node ${from} does not hold ${partition}/${segment} from ${position} on`);
    }
    const metadata = this.#parts.metadata();
    mustNotBeDeleted(metadata, replica);
    const sealed = segmentWith(metadata, replica)?.length ?? null;
    if (sealed !== null && position + placed.batch.count > sealed) {
      throw new UnavailableError(`${partition}/${segment} is sealed at ${sealed} records already`);
    }
    await replica.append(placed, { copiedFrom: from });
  }

  /** Reads the next records for a replica. */
  async #readPiece(
    { target, extent: { end: position } }: Replica,
    { corrupt, end, from, replacement }: CopySource,
  ): Promise<PlacedBatch> {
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

/** Limits how many tasks run at the same time. The others wait, and run in the order in which they came. */
class Semaphore {
  #free: number;
  readonly #queue: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  /** Runs the work when it is its turn. */
  async take<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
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
  readonly #turns = new Semaphore(COPIES_MAX);
  /** When the next piece may try a full disk. `null` while there is room. */
  #nextTryMs: number | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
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
        if (error instanceof DiskFullError) this.#waitForRoom();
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
    this.#waitForRoom();
  }

  #waitForRoom(): void {
    this.#nextTryMs = this.#clock.nowMs() + ROOM_RETRY_MS;
  }
}
