/**
 * The footer is the last block of each data file. It identifies the file, so that recovery can
 * detect a replacement: an empty file, a file of another store, or a copy of another file of this
 * store.
 *
 * Every sector of the block contains the same bytes, so that the loss of one sector is harmless:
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

import { ByteReader, ByteWriter, getU32, putU32 } from "../../world/mod.ts";
import { crc32cByTables } from "../common/mod.ts";
import { EXTENT_ALIGN_BYTES } from "./limits.ts";
import { SECTOR_BYTES } from "./lost_sector.ts";

/** Size of the footer, in bytes. Extents never overlap it. */
export const FILE_FOOTER_BYTES: number = EXTENT_ALIGN_BYTES;

const MAGIC = new TextEncoder().encode("WALRUSDF");
const CRC_AT = MAGIC.length;
const BODY_AT = CRC_AT + 4;
const END = BODY_AT + 4 + 16;

/** The identity of a data file. */
export interface FileIdentity {
  number: number;
  storeId: string;
}

/** Encodes the footer of a new file. */
export function encodeFileFooter({ number, storeId }: FileIdentity): Uint8Array {
  const sector = new ByteWriter(END).raw(MAGIC).u32(0).u32(number).uuid(storeId).copy();
  putU32(sector, CRC_AT, crc32cByTables(sector, BODY_AT, END, 0));
  const block = new Uint8Array(FILE_FOOTER_BYTES);
  for (let at = 0; at < block.length; at += SECTOR_BYTES) block.set(sector, at);
  return block;
}

/**
 * Decodes a footer. Returns `empty` if it is all zeroes (file creation did not complete), or `null`
 * if corrupt.
 */
export function decodeFileFooter(block: Uint8Array): FileIdentity | "empty" | null {
  for (let at = 0; at + END <= block.length; at += SECTOR_BYTES) {
    const sector = block.subarray(at, at + END);
    const isValid = MAGIC.every((byte, index) => sector[index] === byte) &&
      getU32(sector, CRC_AT) === crc32cByTables(sector, BODY_AT, END, 0);
    if (!isValid) continue;
    const from = new ByteReader(sector.subarray(BODY_AT));
    return { number: from.u32(), storeId: from.uuid() };
  }
  return block.every((byte) => byte === 0) ? "empty" : null;
}
