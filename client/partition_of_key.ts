/**
 * The key partitioner for applications. Unlike the one in `wire/`, it validates its arguments.
 *
 * @module
 */

import { PARTITION_OF_KEY } from "./signatures.ts";
import { partitionOfKey as uncheckedPartitionOfKey } from "./wire/key_partition.ts";

/**
 * Returns the partition for a key, using Kafka's default partitioner. Messages with the same key
 * therefore go to the same partition, regardless of the client.
 *
 * @throws {TypeError} if the key is not a `Uint8Array`, or `partitions` is not a positive integer.
 */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  PARTITION_OF_KEY.validate(arguments);
  return uncheckedPartitionOfKey(key, partitions);
}
