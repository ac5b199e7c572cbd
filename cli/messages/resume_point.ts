/**
 * The argument of `put --resume`, which says what an interrupted load has stored.
 *
 * Usually a load ends cleanly after some line, and the argument is the number of that line. But
 * partitions are written concurrently. If one fails, the others may have stored later lines, and if
 * a node dies, the outcome of the batches in flight is unknown. The argument then continues with a
 * dot and a compressed {@link Overhang}.
 *
 * For example, partition 0 rejects line 101, and partition 1 has stored its lines up to 180. The
 * next load skips lines 1 to 100, and the lines up to 180 that belong to partition 1. It repeats an
 * unconfirmed batch with its original sequence numbers, so that the leader stores it only once.
 *
 * @module
 */

import { deflateSync, inflateSync } from "node:zlib";
import { UsageError } from "../common/mod.ts";

/** Where a load continues. */
export interface ResumePoint {
  /** This line and all before it are stored. */
  readonly line: number;
  readonly overhang: Overhang | null;
}

/** What a load has stored, or may have stored, after the line of its {@link ResumePoint}. */
export interface Overhang {
  readonly topic: string;
  readonly topicId: string;
  /** With `partitionCount`, it determines the partition of each line. */
  readonly seed: number;
  readonly partitionCount: number;
  /** The last line that the load has read, and a checksum of it. They detect a changed input. */
  readonly lastLine: number;
  readonly checksum: number;
  /** The number of stored messages up to `lastLine`. */
  readonly storedCount: number;
  /** When the outcome of the batches became unknown, in milliseconds since the Unix epoch. */
  readonly timeMs: number;
  readonly partitions: readonly PartitionOverhang[];
}

/** A partition's last stored line, and its unconfirmed batches if it has any. */
export type PartitionOverhang = readonly [
  partition: number,
  storedLine: number,
  unconfirmed?: readonly [
    producerId: string,
    epoch: number,
    sequence: number,
    counts: readonly number[],
  ],
];

/** Returns the argument of `--resume`. */
export function encodeResumePoint({ line, overhang }: ResumePoint): string {
  if (overhang === null) return `${line}`;
  return `${line}.${deflateSync(JSON.stringify([line, overhang])).toString("base64url")}`;
}

/** The inverse of {@link encodeResumePoint}. @throws {UsageError} */
export function decodeResumePoint(text: string): ResumePoint {
  const [, digits, encoded] = /^(\d{1,15})(?:\.([\w-]+))?$/.exec(text) ?? [];
  if (digits !== undefined && encoded === undefined) {
    return { line: Number(digits), overhang: null };
  }
  try {
    const [line, overhang] = JSON.parse(`${inflateSync(Buffer.from(encoded!, "base64url"))}`);
    if (line === Number(digits)) return { line, overhang };
  } catch { /* It is incomplete or mistyped. */ }
  throw new UsageError(
    "Invalid --resume: expected a number of lines, or the text that put printed.",
  );
}
