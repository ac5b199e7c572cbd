/**
 * A fresh look at a segment's object, before it becomes the only copy.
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

/** Blocks of one request, where an object is read back. */
const BLOCKS_PER_READ = 4;

/** What looks at objects. */
export interface CheckSource extends ObjectSource {
  readonly store: Pick<ObjectStore, "get" | "head">;
}

/** Options of {@link checkedIndexOf}. */
export interface CheckOptions {
  /** ⛔ Rule 13. Set it for a suspect object: the store's checksum is from the upload, and a forgery keeps it. */
  readonly readsBlocks?: boolean;
}

/**
 * Checks the object, and returns its index. ⛔ An index says only what was meant to be uploaded. So the
 * store's own checksum of the whole object must agree with it. If the store keeps none, all blocks are read back.
 *
 * @throws {ObjectStoreError | MalformedError} if it is missing, archived or damaged.
 */
export async function checkedIndexOf(
  source: CheckSource,
  object: SegmentObject,
  { readsBlocks = false }: CheckOptions = {},
): Promise<SegmentIndex> {
  const { name } = object;
  const head = await mustBeReadable(source, name);
  const index = await readSegmentIndex(source, object);
  if (!readsBlocks && await hasMatchingChecksum(source, head, index)) return index;
  for (let at = 0; at < index.blocks.length; at += BLOCKS_PER_READ) {
    await readBlocks(source, name, index.blocks.slice(at, at + BLOCKS_PER_READ));
  }
  return index;
}

/** Whether a look has failed since the object is missing, archived or damaged. Another look won't help. */
export function isUnusable(error: unknown): boolean {
  return error instanceof MalformedError || isObjectStoreError(error, "missing") ||
    isObjectStoreError(error, "archived") || isObjectStoreError(error, "invalid");
}

/** @throws {ObjectStoreError} unless the object is there now, in a storage class that can be read at once. */
export async function mustBeReadable({ store }: CheckSource, name: string): Promise<ObjectHead> {
  const head = await store.head(name);
  if (head === null) throw new ObjectStoreError("missing", `there is no object ${name}`);
  if (head.isArchived) throw new ObjectStoreError("archived", `the object ${name} is archived`);
  return head;
}

/** Whether the store's checksum is that of the object's beginning, the records that its index names, and its end. */
async function hasMatchingChecksum(
  { crc32c, store }: CheckSource,
  head: ObjectHead,
  { blocks, digest }: SegmentIndex,
): Promise<boolean> {
  // A short one is read back with fewer requests.
  if (head.crc32c === null || blocks.length <= BLOCKS_PER_READ) return false;
  const start = blocks[0]!.at, end = blocks.at(-1)!.at + blocks.at(-1)!.lengthBytes;
  if (end >= head.lengthBytes) return false;
  const { bytes: before } = await store.get(head.name, { start: 0, length: start });
  const { bytes: after } = await store.get(head.name, { last: head.lengthBytes - end });
  const upToEnd = joinCrc32c(crc32c(before, 0, before.length, 0), digest.checksum, end - start);
  return crc32c(after, 0, after.length, upToEnd) === head.crc32c;
}
