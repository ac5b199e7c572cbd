/**
 * Removes deleted records from a tail object that partitions share. Otherwise the object would keep them for as long as any
 * other partition needs its own pieces: a quiet partition does so for years.
 *
 * The remaining pieces are copied to a new object of the same kind, and then the original is deleted. The copy is made
 * from the original, since the nodes may no longer have records that an older restore point needs.
 *
 * @module
 */

import { concatBytes, listObjects, MalformedError, type ObjectStore } from "../../../world/mod.ts";
import {
  DataObjectWriter,
  type ObjectSource,
  type Piece,
  readBlocks,
  readTailIndex,
} from "./data_object.ts";
import { reducedTailName } from "./names.ts";

/** Maximum size of one read, in bytes, unless a single piece is larger. It bounds the memory of a copy. */
const READ_BYTES_MAX = 2 * 1024 * 1024;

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
  const { store } = parts, copy = reducedTailName(name, kept.length);
  await store.put(copy, bodyOf(parts, { kept, name }));
  // ⛔ The copy will be the only one, so it is read back first.
  const copied = await readTailIndex(parts, copy);
  const isSame = copied.length === kept.length &&
    copied.every(({ checksum }, index) => checksum === kept[index]!.checksum);
  if (!isSame) throw new MalformedError(`The object ${copy} differs from what was written.`);
  for (const run of runsOf(copied)) await readBlocks(parts, copy, run);
  // ⛔ A restore finds only what is listed.
  const listed = await Array.fromAsync(listObjects(store, copy));
  if (!listed.some((object) => object.name === copy)) return false;
  await store.delete(name);
  return true;
}

async function* bodyOf(
  source: ObjectSource,
  { kept, name }: { name: string; kept: readonly Piece[] },
): AsyncGenerator<Uint8Array> {
  const writer = new DataObjectWriter(null, source.crc32c, Infinity);
  yield writer.start;
  for (const run of runsOf(kept)) {
    const blocks = await readBlocks(source, name, run);
    for (const [index, records] of blocks.entries()) {
      writer.add(records);
      writer.endChunk(run[index]!);
    }
    // Each yield is a message to the bucket's thread, and a run can have thousands of pieces.
    yield concatBytes(blocks.map(({ bytes }) => bytes));
  }
  yield writer.end();
}

/** Divides pieces into reads. A read includes the bytes between its pieces. */
function* runsOf(pieces: readonly Piece[]): Generator<Piece[]> {
  let run: Piece[] = [];
  for (const piece of pieces) {
    if (run.length > 0 && piece.at + piece.lengthBytes - run[0]!.at > READ_BYTES_MAX) {
      yield run;
      run = [];
    }
    run.push(piece);
  }
  yield run;
}
