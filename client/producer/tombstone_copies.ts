/**
 * Copies tombstones to the partitions that their keys had before the topic grew (KL2 in
 * docs/internals/compaction.md). Compaction works within one partition, so a key's earlier value
 * would otherwise never be erased.
 *
 * @module
 */

import { crc32cByTables } from "../../storage/common/crc32c.ts";
import { partitionOfKey, TOMBSTONE_COPY_HEADER } from "../../wire/key_partition.ts";
import { RecordWriter } from "../../wire/record_writer.ts";
import { OutcomeUnknownError } from "../common/errors.ts";
import type { BatchSender } from "./batch_sender.ts";

/** A batch of copies ends after this many bytes, because it isn't split if a proxy rejects it. */
const BATCH_BYTES_MAX = 32 * 1024;

/** A tombstone whose key has chosen its partition. */
export interface Deletion {
  readonly key: Uint8Array;
  readonly timestampMs: number;
  /** See `ProducerInit.earlierCounts`. */
  readonly earlierCounts: readonly number[];
}

/** Copies tombstones that are stored in `partition`. @throws {OutcomeUnknownError} */
export async function sendCopies(
  deletions: Iterable<Deletion>,
  { partition, sender, topic }: { partition: number; sender: BatchSender; topic: string },
): Promise<void> {
  for (const copies of copiesOf(deletions, partition)) {
    await sender.send({ ...copies, topic, lane: "copies" }).catch(({ message }: Error) => {
      throw new OutcomeUnknownError(
        `The messages are stored, but a deleted key may still have a value in partition ${copies.partition}: ${message}`,
      );
    });
  }
}

/** Yields the batches with the copies of tombstones that are stored in the partition `origin`. */
function* copiesOf(
  deletions: Iterable<Deletion>,
  origin: number,
): Generator<{ partition: number; bytes: Uint8Array }> {
  const header = [Buffer.from(TOMBSTONE_COPY_HEADER), Buffer.from(`${origin}`)];
  const writers = new Map<number, RecordWriter>();
  const take = (partition: number) => {
    const bytes = writers.get(partition)!.finish({ leaderEpoch: 0, crc32c: crc32cByTables });
    writers.delete(partition);
    return { partition, bytes };
  };
  for (const { earlierCounts, key, timestampMs } of deletions) {
    for (const partition of new Set(earlierCounts.map((count) => partitionOfKey(key, count)))) {
      if (partition === origin) continue;
      const writer = writers.get(partition) ?? new RecordWriter();
      writers.set(partition, writer);
      writer.addFields({ offset: writer.count, timestampMs }, [key, null, ...header]);
      if (writer.lengthBytes >= BATCH_BYTES_MAX) yield take(partition);
    }
  }
  for (const partition of writers.keys()) yield take(partition);
}
