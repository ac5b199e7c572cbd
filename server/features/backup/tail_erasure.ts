/**
 * Removes deleted records from a shared *tail object*: a bucket object with ranges (chunks) of many
 * partitions' segments. Otherwise they would remain for as long as any other partition needs its
 * chunks in the object, which can be years for an idle partition.
 *
 * The remaining chunks are copied to a new object of the same kind, and the original is then
 * deleted. The copy is read from the original, because the nodes may no longer have the records
 * that an older restore point needs.
 *
 * @module
 */

import { concatBytes, listObjects, MalformedError, type ObjectStore } from "../../../world/mod.ts";
import {
  type Chunk,
  DataObjectWriter,
  type ObjectSource,
  readBlocks,
  readTailIndex,
} from "./data_object.ts";
import { reducedTailName } from "./names.ts";

/**
 * Maximum size of one read, in bytes, unless a single chunk is larger. It bounds the memory used by
 * a copy.
 */
const READ_BYTES_MAX = 2 * 1024 * 1024;

/** Dependencies of {@link reduceTail}. */
export interface TailErasureDeps extends ObjectSource {
  readonly store: Pick<ObjectStore, "delete" | "get" | "list" | "put">;
}

/**
 * Replaces a bucket object that holds ranges (chunks) of many segments with a copy that contains
 * only the chunks `kept`.
 *
 * @param kept ⛔ All chunks that are not obsolete in the oldest restore point, in object order. Must
 * not be empty.
 * @returns false if the bucket does not list the copy yet, in which case the original is kept.
 * @throws {ObjectStoreError | MalformedError} The original is kept.
 */
export async function reduceTail(
  deps: TailErasureDeps,
  { kept, name }: { name: string; kept: readonly Chunk[] },
): Promise<boolean> {
  const { store } = deps;
  const copy = reducedTailName(name, kept.length);
  await store.put(copy, bodyOf(deps, { kept, name }));
  // ⛔ Verify the copy by reading it back, because it is about to become the only one.
  const copied = await readTailIndex(deps, copy);
  const isSame = copied.length === kept.length &&
    copied.every(({ checksum }, index) => checksum === kept[index]!.checksum);
  if (!isSame) throw new MalformedError(`The object ${copy} differs from what was written.`);
  for (const run of runsOf(copied)) await readBlocks(deps, copy, run);
  // ⛔ A restore finds only listed objects.
  const listed = await Array.fromAsync(listObjects(store, copy));
  if (!listed.some((object) => object.name === copy)) return false;
  await store.delete(name);
  return true;
}

async function* bodyOf(
  source: ObjectSource,
  { kept, name }: { name: string; kept: readonly Chunk[] },
): AsyncGenerator<Uint8Array> {
  const writer = new DataObjectWriter(null, source.crc32c, Infinity);
  yield writer.start;
  for (const run of runsOf(kept)) {
    const blocks = await readBlocks(source, name, run);
    for (const [index, records] of blocks.entries()) {
      writer.add(records);
      writer.endChunk(run[index]!);
    }
    // Yield the blocks of one read together. Each yield is a message to the bucket's worker thread,
    // and one read can have thousands of chunks.
    yield concatBytes(blocks.map(({ bytes }) => bytes));
  }
  yield writer.end();
}

/** Groups chunks into reads. A read includes the bytes between its chunks. */
function* runsOf(chunks: readonly Chunk[]): Generator<Chunk[]> {
  let run: Chunk[] = [];
  for (const chunk of chunks) {
    if (run.length > 0 && chunk.at + chunk.lengthBytes - run[0]!.at > READ_BYTES_MAX) {
      yield run;
      run = [];
    }
    run.push(chunk);
  }
  yield run;
}
