/**
 * A four-byte hash of the username, stored in each produced batch (`setWriterTag()`). Partition
 * leaders use it to limit how much of a partition's producer state one user can occupy.
 *
 * @module
 */

import { crc32cByTables } from "../../../storage/mod.ts";
import { wrapInt32 } from "../../../world/mod.ts";
import { ANONYMOUS } from "../../metadata/mod.ts";

const ENCODER = new TextEncoder();

/** Returns the user's tag. Users whose tags collide count against the same limit. */
export function writerTagOf(user: string): number {
  if (user === ANONYMOUS) return 0;
  const name = ENCODER.encode(user);
  return wrapInt32(crc32cByTables(name, 0, name.length, 0));
}
