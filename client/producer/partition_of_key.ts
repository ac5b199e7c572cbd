/**
 * The key partitioner for applications. Unlike the one in `wire/`, it validates its arguments.
 *
 * @module
 */

import { PARTITION_OF_KEY } from "../calls/signatures.ts";
import { partitionOfKey as uncheckedPartitionOfKey } from "../../wire/key_partition.ts";

/**
 * Returns the partition for a key, as Kafka's Java client does by default. A key keeps its
 * partition while the number of partitions is unchanged, and all producers use this partitioner.
 * librdkafka's default is another one.
 *
 * @throws {TypeError} if the key is not a `Uint8Array`, or `partitions` is not a positive integer.
 */
export function partitionOfKey(key: Uint8Array, partitions: number): number {
  PARTITION_OF_KEY.validate(arguments);
  return uncheckedPartitionOfKey(key, partitions);
}
