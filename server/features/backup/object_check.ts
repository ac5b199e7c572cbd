/**
 * Verifies a segment object before it becomes the only copy of the segment.
 *
 * Rule 13 is defined in docs/internals/backup.md.
 *
 * @module
 */

import { joinCrc32c } from "../../../storage/mod.ts";
import {
  isObjectStoreError,
  MalformedError,
  type ObjectHead,
  type ObjectStore,
  ObjectStoreError,
} from "../../../world/mod.ts";
import {
  type ObjectSource,
  readBlocks,
  readSegmentIndex,
  type SegmentIndex,
  type SegmentObject,
} from "./data_object.ts";

/** Number of blocks per request when an object is read back. */
const BLOCKS_PER_READ = 4;

/** Dependencies for verifying objects. */
export interface CheckSource extends ObjectSource {
  readonly store: Pick<ObjectStore, "get" | "head">;
}

/** Options of {@link verifiedIndex}. */
export interface CheckOptions {
  /**
   * Reads all blocks. ⛔ Rule 13. Set it for a suspect object, because tampering can preserve the
   * stored checksum.
   */
  readonly readsBlocks?: boolean;
}

/**
 * Verifies the object and returns its index. ⛔ The index describes only the intended content, so it
 * must match the object store's own checksum of the entire object. If the store has none, all
 * blocks are read back.
 *
 * @throws {ObjectStoreError | MalformedError} if the object is missing, archived or corrupt.
 */
export async function verifiedIndex(
  source: CheckSource,
  object: SegmentObject,
  { readsBlocks = false }: CheckOptions = {},
): Promise<SegmentIndex> {
  const { name } = object;
  const head = await requireReadable(source, name);
  const index = await readSegmentIndex(source, object);
  if (!readsBlocks && await hasMatchingChecksum(source, head, index)) return index;
  for (let at = 0; at < index.blocks.length; at += BLOCKS_PER_READ) {
    await readBlocks(source, name, index.blocks.slice(at, at + BLOCKS_PER_READ));
  }
  return index;
}

/**
 * Whether an error means that the object is missing, archived or corrupt. Such errors are not
 * retriable.
 */
export function isUnusable(error: unknown): boolean {
  return error instanceof MalformedError || isObjectStoreError(error, "missing") ||
    isObjectStoreError(error, "archived") || isObjectStoreError(error, "invalid");
}

/** Resolves to `null` if the object is missing, archived or corrupt. */
export function unlessUnusable<T>(read: Promise<T>): Promise<T | null> {
  return read.catch((error) => {
    if (isUnusable(error)) return null;
    throw error;
  });
}

/**
 * @throws {ObjectStoreError} unless the object exists in a storage class that is immediately
 * readable.
 */
export async function requireReadable({ store }: CheckSource, name: string): Promise<ObjectHead> {
  const head = await store.head(name);
  if (head === null) throw new ObjectStoreError("missing", `the object ${name} does not exist`);
  if (head.isArchived) throw new ObjectStoreError("archived", `the object ${name} is archived`);
  return head;
}

/**
 * Whether the object store's checksum matches the one computed from the header, the block checksums
 * and the index.
 */
async function hasMatchingChecksum(
  { crc32c, store }: CheckSource,
  head: ObjectHead,
  { blocks, digest }: SegmentIndex,
): Promise<boolean> {
  // Reading a small object back takes fewer requests than this check.
  if (head.crc32c === null || blocks.length <= BLOCKS_PER_READ) return false;
  const start = blocks[0]!.at;
  const end = blocks.at(-1)!.at + blocks.at(-1)!.lengthBytes;
  if (end >= head.lengthBytes) return false;
  const { bytes: before } = await store.get(head.name, { start: 0, length: start });
  const { bytes: after } = await store.get(head.name, { last: head.lengthBytes - end });
  const upToEnd = joinCrc32c(crc32c(before, 0, before.length, 0), digest.checksum, end - start);
  return crc32c(after, 0, after.length, upToEnd) === head.crc32c;
}
