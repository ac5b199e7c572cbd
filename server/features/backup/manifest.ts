/**
 * A segment manifest: the object that lists the segments of a *folded range*, which is one metadata
 * entry for many offloaded segments (`metadata/backup/folds.ts`). It contains no messages, and its
 * content does not depend on the node, the prefix or the partition.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4, 1 | `WLRM`, format: {@link BUCKET_FORMAT} |
 * | | for each segment, in order: |
 * | 4, 4, 4 | number, generation, leader |
 * | 8, 8, 8, 8 | base offset, message count, record count, payload bytes |
 * | 8 | seal time |
 * | 8, 8 | largest timestamp, first offset of the oldest aborted transaction; each plus 1, or 0 for none |
 * | 32 | SHA-256 of its object's index |
 *
 * ⛔ Metadata has the SHA-256 of the entire manifest, so tampering with it or with its segments is
 * detected.
 *
 * The comments below cite rule U1 of docs/internals/backup.md, and M8 of
 * docs/internals/restore.md.
 *
 * @module
 */

import {
  bisect,
  ByteWriter,
  getU64,
  MalformedError,
  SHA256_BYTES,
  sha256Field,
  sha256Of,
  timestamp,
} from "../../../world/mod.ts";
import {
  type FoldedRange,
  type FoldedSegment,
  MANIFEST_SEGMENTS_MAX,
  type MetadataState,
  offloadedSegment,
  type PartitionInfo,
} from "../../metadata/mod.ts";
import type { RangeSegments, SegmentTarget } from "../../replication/mod.ts";
import {
  BUCKET_FORMAT,
  type ObjectSource,
  ReplacedObjectError,
  validateBucketFormat,
} from "./data_object.ts";
import { manifestObjectName, parseManifestName, parseSegmentObjectName } from "./names.ts";

const MAGIC = 0x4d524c57;
const HEAD_BYTES = 5;
/** Byte position of each field in a row. */
const AT = {
  number: 0,
  generation: 4,
  leader: 8,
  baseOffset: 12,
  count: 20,
  length: 28,
  bytes: 36,
  sealedMs: 44,
  timestampMsMax: 52,
  abortedFrom: 60,
  sha256: 68,
} as const;
const ROW_BYTES = AT.sha256 + SHA256_BYTES;
/** U1. Size limit for reading a manifest, in bytes. */
const MANIFEST_BYTES_MAX = HEAD_BYTES + MANIFEST_SEGMENTS_MAX * ROW_BYTES;

/** A folded range and its partition. */
export interface Folded {
  readonly partition: Pick<PartitionInfo, "topicEpoch" | "name">;
  readonly range: FoldedRange;
}

/** The name and expected digest of a manifest object. */
export interface ManifestObject {
  readonly name: string;
  readonly sha256: string;
}

/** Returns the manifest object of a range. `prefix` defaults to the one in metadata. */
export function manifestObjectOf(
  { partition: { topicEpoch, name: partition }, range }: Folded,
  prefix: string = range.stored!,
): ManifestObject {
  const { manifest: { sequence } } = range;
  const sha256 = range.sha256!;
  return { name: manifestObjectName(prefix, { partition, topicEpoch, sequence, sha256 }), sha256 };
}

/**
 * Describes a missing object. Adds the offset range for a manifest, or returns `null` if it is no
 * longer needed.
 */
export function describeMissing(state: MetadataState, name: string): string | null {
  const { partitions } = state;
  const id = parseManifestName(name);
  const segment = parseSegmentObjectName(name);
  if (id === null) return segment !== null && state.isGone(segment) ? null : name;
  const range = partitions.get(id.partition)?.segments.find(({ sha256 }) => sha256 === id.sha256);
  if (range === undefined) return null;
  const { baseOffset, count } = range;
  return `${name} (offsets ${baseOffset} to ${baseOffset + count! - 1} of ${id.partition})`;
}

/**
 * The reverse of {@link describeMissing}: returns the segment that such a description refers to.
 * For a manifest, it returns the manifest's first segment.
 */
export function missingSegmentOf(
  { partitions }: MetadataState,
  text: string,
): SegmentTarget | null {
  const id = parseManifestName(text.split(" ")[0]!);
  if (id === null) return parseSegmentObjectName(text);
  const range = partitions.get(id.partition)?.segments.find(({ sha256 }) => sha256 === id.sha256);
  return range ? { partition: id.partition, segment: range.number } : null;
}

/** Encodes adjacent offloaded segments. */
export function encodeManifest(segments: readonly FoldedSegment[]): Uint8Array {
  const writer = new ByteWriter(HEAD_BYTES + segments.length * ROW_BYTES);
  writer.u32(MAGIC).u8(BUCKET_FORMAT);
  for (const segment of segments) {
    writer.u32(segment.number).u32(segment.generation).u32(segment.leader).u64(segment.baseOffset);
    writer.u64(segment.count!).u64(segment.length!).u64(segment.bytes!).u64(segment.sealedMs);
    timestamp.write(writer, segment.timestampMsMax);
    writer.u64((segment.abortedFrom ?? -1) + 1);
    sha256Field.write(writer, segment.sha256!);
  }
  return writer.view;
}

/** Reads a manifest and verifies its digest. @throws {ObjectStoreError | MalformedError} */
export async function readManifest(
  { sha256: hash = (bytes) => Promise.resolve(sha256Of(bytes)), store }: ObjectSource,
  { name, sha256 }: ManifestObject,
): Promise<Manifest> {
  const { bytes } = await store.get(name, { bytesMax: MANIFEST_BYTES_MAX });
  if (await hash(bytes) === sha256) return new Manifest(bytes);
  throw new ReplacedObjectError(`The object ${name} is not the manifest that the cluster wrote.`);
}

/** Reads the segments of a range. @throws {ObjectStoreError | MalformedError} */
export async function readRange(
  source: ObjectSource,
  folded: Folded,
  prefix?: string,
): Promise<RangeSegments> {
  return (await readManifest(source, manifestObjectOf(folded, prefix))).segmentsOf(folded.range);
}

/**
 * An encoded manifest. Rows are decoded on demand, because decoding all would use four times the
 * memory.
 */
export class Manifest {
  readonly lengthBytes: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #rows: number;

  /**
   * Parses a manifest, and checks that its segments are consistent with each other. A matching
   * SHA-256 is no reason to skip that (rule U4 in docs/internals/backup.md): a restore reads
   * the expected digest from the bucket too, so an attacker could have forged both.
   *
   * @throws {MalformedError}
   */
  constructor(bytes: Uint8Array) {
    this.lengthBytes = bytes.length;
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#rows = (bytes.length - HEAD_BYTES) / ROW_BYTES;
    if (!Number.isInteger(this.#rows) || this.#rows < 1) throw invalid("length");
    if (this.#view.getUint32(0, true) !== MAGIC) throw invalid("header");
    validateBucketFormat(bytes[4]!);
    for (let row = 0; row < this.#rows; row++) {
      const isNext = row === 0 || (this.#u32(row, AT.number) > this.#u32(row - 1, AT.number) &&
        this.#u64(row, AT.baseOffset) === this.#endOf(row - 1));
      if (!isNext || this.#u64(row, AT.count) > this.#u64(row, AT.length)) throw invalid("segment");
    }
  }

  /**
   * Returns the segments that remain in `range`.
   * @throws {MalformedError} if the manifest does not match the range.
   */
  segmentsOf(range: FoldedRange): RangeSegments {
    const { baseOffset, count, manifest: { lastNumber, segmentCount }, number } = range;
    const last = this.#rows - 1;
    const first = this.#rows - segmentCount;
    const matchesRange = first >= 0 && first <= last && this.#u32(first, AT.number) === number &&
      this.#u32(last, AT.number) === lastNumber && this.#u64(first, AT.baseOffset) === baseOffset &&
      this.#endOf(last) === baseOffset + count!;
    if (!matchesRange) throw invalid("range of segments");
    // ⛔ A restore moves seal times forward, so that retention doesn't delete the restored data at
    // once (rule M8 in docs/internals/restore.md). It changes them only in metadata, so this
    // manifest still has the old ones. Compute the difference, and add it to each segment's seal
    // time. It is never negative, so no segment becomes older.
    const shiftMs = Math.max(
      0,
      range.sealedMs - this.#u64(last, AT.sealedMs),
      range.manifest.first.sealedMs - this.#u64(first, AT.sealedMs),
    );
    const decode = (row: number) => this.#decode(row, { shiftMs, range });
    const lastWhere = (isAtOrBefore: (row: number) => boolean) =>
      first + Math.max(0, bisect(segmentCount, (at) => isAtOrBefore(first + at)) - 1);
    return {
      all: () => Array.from({ length: segmentCount }, (_, at) => decode(first + at)),
      reaching: (timestampMs) =>
        Array(segmentCount).keys().filter((at) => {
          const largestMs = this.#u64(first + at, AT.timestampMsMax) - 1;
          return largestMs < 0 || largestMs >= timestampMs;
        }).map((at) => decode(first + at)),
      at: (offset) => decode(lastWhere((row) => this.#u64(row, AT.baseOffset) <= offset)),
      withNumber: (segmentNumber) => {
        const row = lastWhere((row) => this.#u32(row, AT.number) <= segmentNumber);
        return this.#u32(row, AT.number) === segmentNumber ? decode(row) : undefined;
      },
      aborting: ({ end, start }) => {
        const found: FoldedSegment[] = [];
        for (let row = last; row >= first && this.#endOf(row) > start; row--) {
          const abortedFrom = this.#u64(row, AT.abortedFrom) - 1;
          if (abortedFrom >= 0 && abortedFrom < end) found.push(decode(row));
        }
        return found.reverse();
      },
    };
  }

  #decode(row: number, { range, shiftMs }: { range: FoldedRange; shiftMs: number }): FoldedSegment {
    const abortedFrom = this.#u64(row, AT.abortedFrom) - 1;
    const sha256At = HEAD_BYTES + row * ROW_BYTES + AT.sha256;
    return offloadedSegment({
      number: this.#u32(row, AT.number),
      generation: this.#u32(row, AT.generation),
      leader: this.#u32(row, AT.leader),
      baseOffset: this.#u64(row, AT.baseOffset),
      count: this.#u64(row, AT.count),
      length: this.#u64(row, AT.length),
      bytes: this.#u64(row, AT.bytes),
      sealedMs: Math.min(range.sealedMs, this.#u64(row, AT.sealedMs) + shiftMs),
      timestampMsMax: this.#u64(row, AT.timestampMsMax) - 1,
      abortedFrom: abortedFrom < 0 ? null : abortedFrom,
      sha256: this.#bytes.subarray(sha256At, sha256At + SHA256_BYTES).toHex(),
    }, range.stored!);
  }

  #endOf(row: number): number {
    return this.#u64(row, AT.baseOffset) + this.#u64(row, AT.count);
  }

  #u32(row: number, at: number): number {
    return this.#view.getUint32(HEAD_BYTES + row * ROW_BYTES + at, true);
  }

  #u64(row: number, at: number): number {
    const value = getU64(this.#view, HEAD_BYTES + row * ROW_BYTES + at);
    if (!Number.isSafeInteger(value)) throw invalid("number");
    return value;
  }
}

function invalid(what: string): MalformedError {
  return new MalformedError(`A segment manifest has an invalid ${what}.`);
}
