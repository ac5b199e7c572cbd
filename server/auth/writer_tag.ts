/**
 * Names a user in four bytes, for the shares of a partition's producers (`setWriterTag()`).
 *
 * @module
 */

import { crc32cByTables } from "../../storage/mod.ts";
import { wrapInt32 } from "../../world/mod.ts";
import { ANONYMOUS } from "../metadata/mod.ts";

const ENCODER = new TextEncoder();

/** Returns the user's tag. Two users with the same tag have one share. */
export function writerTagOf(user: string): number {
  if (user === ANONYMOUS) return 0;
  const name = ENCODER.encode(user);
  return wrapInt32(crc32cByTables(name, 0, name.length, 0));
}
