/**
 * The last block of each data file. It tells which file this is, so that another one in its place is recognized: an
 * empty one, one of another store, or a copy of another file of this store.
 *
 * Each sector of the block has the same bytes, so that a lost one does no harm:
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 8 | `WALRUSDF` |
 * | 4 | CRC-32C of all that follows |
 * | 4 | the file's number |
 * | 16 | store id |
 *
 * @module
 */

import { ByteReader, ByteWriter, putU32 } from "../../world/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { EXTENT_ALIGN_BYTES } from "./limits.ts";
import { SECTOR_BYTES } from "./lost_sector.ts";

/** Extents end before it. */
export const FILE_FOOTER_BYTES: number = EXTENT_ALIGN_BYTES;

const MAGIC = new TextEncoder().encode("WALRUSDF");
const CRC_AT = MAGIC.length;
const BODY_AT = CRC_AT + 4;
const END = BODY_AT + 4 + 16;

/** Which file this is. */
export interface FileIdentity {
  number: number;
  storeId: string;
}

/** The last block of a new file. */
export function encodeFileFooter({ number, storeId }: FileIdentity): Uint8Array {
  const sector = new ByteWriter(END).raw(MAGIC).u32(0).u32(number).uuid(storeId).copy();
  putU32(sector, CRC_AT, crc32cByTables(sector, BODY_AT, END, 0));
  const block = new Uint8Array(FILE_FOOTER_BYTES);
  for (let at = 0; at < block.length; at += SECTOR_BYTES) block.set(sector, at);
  return block;
}

/** Reads a file's last block. `empty`: it has only zeroes, as before the file was made. `null`: it is damaged. */
export function decodeFileFooter(block: Uint8Array): FileIdentity | "empty" | null {
  for (let at = 0; at + END <= block.length; at += SECTOR_BYTES) {
    const sector = block.subarray(at, at + END);
    const view = new DataView(sector.buffer, sector.byteOffset, END);
    const isWhole = MAGIC.every((byte, index) => sector[index] === byte) &&
      view.getUint32(CRC_AT, true) === crc32cByTables(sector, BODY_AT, END, 0);
    if (!isWhole) continue;
    const from = new ByteReader(sector.subarray(BODY_AT));
    return { number: from.u32(), storeId: from.uuid() };
  }
  return block.every((byte) => byte === 0) ? "empty" : null;
}
