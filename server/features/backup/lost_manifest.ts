/**
 * Rebuilds a lost *manifest*: the bucket object that lists offloaded segments which no longer have
 * their own metadata entries (docs/internals/placement.md). The names and indexes of the segments'
 * objects give everything except the seal times and the exact sizes, which only retention uses.
 *
 * @module
 */

import { RecordReader } from "../../../storage/mod.ts";
import {
  isObjectStoreError,
  listObjects,
  MalformedError,
  suggestCommand,
} from "../../../world/mod.ts";
import type { FoldedRange, PartitionInfo, UnfoldedSegment } from "../../metadata/mod.ts";
import { decodeControl } from "../../replication/mod.ts";
import type { BackupSource } from "./backup_records.ts";
import { type Block, readBlocks, readSegmentIndex } from "./data_object.ts";
import { type Folded, readRange } from "./manifest.ts";
import {
  parseSegmentObjectName,
  type SegmentId,
  segmentIdOf,
  segmentNamesFrom,
  segmentObjectName,
} from "./names.ts";
import { isUnusable } from "./object_check.ts";

type Source = Omit<BackupSource, "clusterId">;

/**
 * Whether the manifest is missing or corrupt.
 * @throws {ObjectStoreError} if the bucket fails, or it is archived.
 */
export function isManifestLost(source: Source, folded: Folded): Promise<boolean> {
  return readRange(source, folded).then(() => false, (error) => {
    if (isUnusable(error) && !isObjectStoreError(error, "archived")) return true;
    throw error;
  });
}

/**
 * Rebuilds a lost manifest, the list of the offloaded segments behind one metadata entry, from the
 * segments' objects in the bucket. ⛔ The lost manifest had the only digests of those objects, so
 * tampering can't be detected. Call this only after an operator has decided to trust them.
 *
 * @throws {ObjectStoreError | MalformedError} also if the objects don't add up to the range.
 */
export async function segmentsFromObjects(
  source: Source,
  folded: { partition: PartitionInfo; range: FoldedRange },
): Promise<UnfoldedSegment[]> {
  const { partition, range } = folded;
  const segments: UnfoldedSegment[] = [];
  const { abortedFrom = Infinity } =
    partition.aborted.find(({ segment }) => segment === range.number) ?? {};
  let baseOffset = range.baseOffset;
  for (const id of await listNewest(source, folded)) {
    if (id.baseOffset !== baseOffset) break;
    const name = segmentObjectName(range.stored!, id);
    const { blocks, digest: { entries: count, length }, sha256 } = await readSegmentIndex(source, {
      name,
      sha256: null,
    });
    segments.push({
      number: id.segment,
      generation: id.generation,
      leader: range.leader,
      baseOffset,
      count,
      length,
      sha256,
      bytes: blocks.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0),
      sealedMs: range.sealedMs,
      timestampMsMax: blocks.at(-1)?.timestampMsMax ?? -1,
      abortedFrom: abortedFrom === Infinity ? null : await abortedFromOf(source, name, blocks),
    });
    baseOffset += count;
  }
  const endOffset = range.baseOffset + range.count!;
  const isComplete = baseOffset === endOffset && segments.length === range.manifest.segmentCount &&
    segments.reduce((sum, { length }) => sum + length, 0) === range.length &&
    // ⛔ Aborted messages must stay hidden.
    segments.some((segment) => (segment.abortedFrom ?? Infinity) <= abortedFrom);
  // Blocks include record headers, which a segment's size doesn't count.
  const ratio = Math.min(1, range.bytes! / segments.reduce((sum, { bytes }) => sum + bytes, 1));
  if (isComplete) {
    return segments.map((each) => ({ ...each, bytes: Math.floor(each.bytes * ratio) }));
  }
  throw new MalformedError(
    "the manifest can't be rebuilt, because segment objects are missing too. Restore them, or delete these and all " +
      "older messages: " + suggestCommand("walrus cli topics trim", [partition.name, endOffset]),
  );
}

/** Lists the newest generation of each segment, in order. */
async function listNewest({ store }: Source, { partition, range }: Folded): Promise<SegmentId[]> {
  const { after, partitionPrefix } = segmentNamesFrom(range.stored!, segmentIdOf(partition, range));
  const newest = new Map<number, SegmentId>();
  for await (const { name } of listObjects(store, partitionPrefix, after)) {
    const id = parseSegmentObjectName(name);
    if (id === null) continue;
    if (id.segment > range.manifest.lastNumber) break;
    if (id.generation >= (newest.get(id.segment)?.generation ?? 0)) newest.set(id.segment, id);
  }
  return [...newest.values()];
}

/**
 * Reads the first offset of the oldest aborted transaction from the segment's last control record.
 */
async function abortedFromOf(
  source: Source,
  name: string,
  blocks: readonly Block[],
): Promise<number | null> {
  // A control record has a position but no offset.
  const block = blocks.findLast(({ count, messageCount }) => count > messageCount);
  if (block === undefined) return null;
  const [records] = await readBlocks(source, name, [block]);
  const reader = new RecordReader(records!.bytes);
  let last: Uint8Array | null = null;
  while (reader.next()) if (reader.isControl) last = reader.payload();
  return last && decodeControl(last).transactions.abortedFrom;
}
