/**
 * Replica digests, which are used to compare a segment's replicas across nodes.
 *
 * @module
 */

import type { Crc32c, Log } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { BoundedLog } from "./bounded_log.ts";

/** Size of one read, in bytes. */
const READ_BYTES = 1024 * 1024;

/**
 * How long a digest computed during a copy is cached, in milliseconds. The comparison immediately
 * follows the copy.
 */
const CACHE_TTL_MS = 2000;

/** Two replicas with equal digests hold the same records. */
export interface Digest {
  /** Number of log records, including control records. */
  length: number;
  /** Number of messages. */
  entries: number;
  /** CRC-32C of all encoded records. */
  checksum: number;
}

/** Whether two replicas hold the same records. */
export function isSameDigest(a: Digest, b: Digest): boolean {
  return a.length === b.length && a.entries === b.entries && a.checksum === b.checksum;
}

/**
 * Computes the digest (length, message count and checksum) of all records up to the current log
 * end. A replica that is still longer or shorter than its sealed segment therefore has a different
 * digest from the others.
 *
 * @throws {CorruptionError} if a frame is corrupt.
 * @throws {UnavailableError} if the log is truncated during the read.
 */
export async function digestOf(log: Log, crc32c: Crc32c): Promise<Digest> {
  const length = log.endPosition;
  const entries = log.endOffset;
  const bounded = new BoundedLog(log, length);
  let checksum = 0;
  for (let position = log.startPosition; position < length;) {
    const run = await bounded.readAt(position, { maxBytes: READ_BYTES });
    checksum = crc32c(run.bytes, 0, run.bytes.length, checksum);
    position += run.count;
  }
  return { length, entries, checksum };
}

/** A cached digest, which may still be in progress. */
interface CachedDigest {
  readonly length: number;
  readonly digest: Promise<Digest>;
  /** When the cache entry expires. */
  untilMs: number;
}

/**
 * Computes and caches the digests that other nodes request. A large segment on a slow disk takes
 * longer than the RPC timeout, so retries share the read in progress. If each retry started another
 * read, none would finish in time, and the replicas of a lost node would never be replaced.
 */
export class SharedDigests {
  readonly #crc32c: Crc32c;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #cached: WeakMap<Log, CachedDigest> = new WeakMap();

  constructor({ clock, crc32c }: { clock: Pick<Clock, "nowMs">; crc32c: Crc32c }) {
    this.#clock = clock;
    this.#crc32c = crc32c;
  }

  /** Caches a digest from a caller that has just read the complete log from disk. */
  remember(log: Log, digest: Digest): void {
    const untilMs = this.#clock.nowMs() + CACHE_TTL_MS;
    this.#cached.set(log, { length: digest.length, digest: Promise.resolve(digest), untilMs });
  }

  /** Returns the log's digest. Throws like {@link digestOf}. */
  of(log: Log): Promise<Digest> {
    const startMs = this.#clock.nowMs();
    const previous = this.#cached.get(log);
    const isValid = previous?.length === log.endPosition && log.damage.length === 0;
    if (isValid && startMs < previous.untilMs) return previous.digest;
    const digest = digestOf(log, this.#crc32c);
    const cached = { length: log.endPosition, digest, untilMs: Infinity };
    this.#cached.set(log, cached);
    // Cache the digest for as long as it took to compute, because only slow computations cause
    // retries.
    digest.then(() => cached.untilMs = 2 * this.#clock.nowMs() - startMs, () => cached.untilMs = 0);
    return digest;
  }
}
