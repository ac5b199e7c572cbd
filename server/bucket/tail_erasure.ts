/**
 * Removes deleted records from a tail object that partitions share. Otherwise the object would keep them for as long as any
 * other partition needs its own pieces: a quiet partition does so for years.
 *
 * The remaining pieces are copied to a new object of the same kind, and then the original is deleted. The copy is made
 * from the original, since the nodes may no longer have records that an older restore point needs.
 *
 * @module
 */

import { ByteWriter, listObjects, MalformedError, type ObjectStore } from "../../world/mod.ts";
import {
  DataObjectWriter,
  type ObjectSource,
  type Piece,
  readBlocks,
  readTailIndex,
} from "./data_object.ts";
import { reducedTailName } from "./names.ts";

/** What the copy is made with. */
export interface TailErasureParts extends ObjectSource {
  readonly store: Pick<ObjectStore, "delete" | "get" | "list" | "put">;
}

/**
 * Replaces a shared tail object by one that has only some of its pieces.
 *
 * @param kept ⛔ All pieces that are not gone in the oldest restore point, in the object's order. At least one.
 * @returns false if the bucket doesn't list the copy yet. The original stays then.
 * @throws {ObjectStoreError | MalformedError} The original stays.
 */
export async function reduceTail(
  parts: TailErasureParts,
  { kept, name }: { name: string; kept: readonly Piece[] },
): Promise<boolean> {
  const { crc32c, store } = parts, copy = reducedTailName(name, kept.length);
  const writer = new DataObjectWriter(null, crc32c, Infinity);
  const body = new ByteWriter().raw(writer.start);
  for (const [index, records] of (await readBlocks(parts, name, kept)).entries()) {
    writer.add(records);
    writer.endPiece(kept[index]!);
    body.raw(records.bytes);
  }
  await store.put(copy, body.raw(writer.end()).view);
  // ⛔ The copy will be the only one, so it is read back first.
  const copied = await readTailIndex(parts, copy);
  const isSame = copied.length === kept.length &&
    copied.every(({ checksum }, index) => checksum === kept[index]!.checksum);
  if (!isSame) throw new MalformedError(`The object ${copy} differs from what was written.`);
  await readBlocks(parts, copy, copied);
  // ⛔ A restore finds only what is listed.
  const listed = await Array.fromAsync(listObjects(store, copy));
  if (!listed.some((object) => object.name === copy)) return false;
  await store.delete(name);
  return true;
}
