/**
 * Reads a group's committed offset through a node's broker.
 *
 * @module
 */

import type { Broker } from "../../../server/broker/mod.ts";

/** Returns the committed offset, or `null` if the group has none in the partition. */
export async function committedOffset(
  broker: Broker,
  group: string,
  partition: string,
): Promise<number | null> {
  const position = (await broker.groups.fetchOffsets(group, [partition])).get(partition);
  if (position instanceof Error) throw position;
  return position?.offset ?? null;
}
