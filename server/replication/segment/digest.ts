/**
 * A short digest of a replica, to compare replicas of different nodes.
 *
 * @module
 */

import type { Crc32c, Log } from "../../../storage/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import { BoundedLog } from "./bounded_log.ts";

/** Bytes of one read. */
const READ_BYTES = 1024 * 1024;

/** How long a digest that was computed during a copy is used, milliseconds. The comparison follows at once. */
const REMEMBERED_MS = 2000;

/** Two replicas with equal digests hold the same records. */
export interface Digest {
  /** Records, control records included. */
  length: number;
  /** Entries among them. */
  entries: number;
  /** CRC-32C of all packed records. */
  checksum: number;
}

/** Whether two replicas hold the same records. */
export function isSameDigest(a: Digest, b: Digest): boolean {
  return a.length === b.length && a.entries === b.entries && a.checksum === b.checksum;
}

/**
 * Reads the log up to its present end. The digest names that length, so a replica that isn't aligned with the seal differs
 * from the others.
 *
 * @throws {CorruptionError} if a frame is corrupt.
 * @throws {UnavailableError} if the log is cut during the read.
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

/** A digest that is being computed, or was. */
interface KnownDigest {
  readonly length: number;
  readonly digest: Promise<Digest>;
  /** Until when it is used again, by the clock. */
  untilMs: number;
}

/**
 * Computes the digests that other nodes ask for. ⛔ A long segment on a slow disk takes longer than they wait. Whoever asks
 * again gets the result of the same read. If each attempt began anew, beside the ones before, none would ever be answered,
 * and the replicas of a lost node never replaced.
 */
export class SharedDigests {
  readonly #crc32c: Crc32c;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #known: WeakMap<Log, KnownDigest> = new WeakMap();

  constructor({ clock, crc32c }: { clock: Pick<Clock, "nowMs">; crc32c: Crc32c }) {
    this.#clock = clock;
    this.#crc32c = crc32c;
  }

  /** Takes the digest from a caller that has just read the whole log from its extents. */
  remember(log: Log, digest: Digest): void {
    const untilMs = this.#clock.nowMs() + REMEMBERED_MS;
    this.#known.set(log, { length: digest.length, digest: Promise.resolve(digest), untilMs });
  }

  /** Fails as {@link digestOf} does. */
  of(log: Log): Promise<Digest> {
    const startMs = this.#clock.nowMs();
    const before = this.#known.get(log);
    const isValid = before?.length === log.endPosition && log.damage.length === 0;
    if (isValid && startMs < before.untilMs) return before.digest;
    const digest = digestOf(log, this.#crc32c);
    const known = { length: log.endPosition, digest, untilMs: Infinity };
    this.#known.set(log, known);
    // It is kept for as long as it has taken. After a quick one nobody asks again.
    digest.then(() => known.untilMs = 2 * this.#clock.nowMs() - startMs, () => known.untilMs = 0);
    return digest;
  }
}
