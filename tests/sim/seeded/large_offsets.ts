/**
 * Starts a simulated partition at the offsets that it would reach after years.
 *
 * @module
 */

import { RecordBatchBuilder } from "../../../storage/mod.ts";
import { keyedBatch } from "../../helpers/records/mod.ts";
import type { DirectedCluster } from "../directed_cluster.ts";

/** Start offsets just below the limits of 31 and 32 bits. */
export const FIRST_OFFSETS: readonly number[] = [0, 2 ** 31 - 5, 2 ** 32 - 5, 2 ** 51 - 5];

/** Gap sizes, in offsets. */
export const LARGE_GAPS: readonly number[] = [2 ** 31 - 1, 2 ** 32 - 1, 2 ** 32, 2 ** 33 + 1];

/** See {@link importTopic}. */
export interface ImportedTopic {
  /** Default: `t`. */
  readonly topic?: string;
  /** The log start offset if the topic has no messages. */
  readonly firstOffset: number;
  /** Each of these offsets gets a message with the key `old-OFFSET` and the value `imported`. */
  readonly offsets?: readonly number[];
  readonly settings?: Record<string, string>;
}

/** Creates a single-partition topic through an import on the first node. */
export function importTopic(
  { administer }: DirectedCluster,
  { firstOffset, offsets = [], settings = {}, topic = "t" }: ImportedTopic,
): Promise<void> {
  return administer(async ({ imports }) => {
    const id = await imports.begin(topic, { partitions: 1, settings });
    await imports.append(id, { partition: 0, offset: firstOffset, bytes: new Uint8Array(0) });
    for (const offset of offsets) {
      const records = new RecordBatchBuilder();
      const batch = keyedBatch([{ key: `old-${offset}`, value: "imported" }]);
      records.addBatch(batch, { messages: 1, timestampMs: 0 });
      await imports.append(id, { partition: 0, offset, bytes: records.bytes });
    }
    await imports.finish(id);
  });
}
