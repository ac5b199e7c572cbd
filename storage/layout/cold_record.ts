/**
 * The cold list holds the images of sealed logs, so that checkpoints can reference them instead of
 * repeating them (docs/internals/storage.md).
 *
 * The list is an append-only sequence of records, mirrored in two files such as `cold-00000001-a`
 * and `cold-00000001-b`. The number is the list's generation. Each checkpoint specifies which
 * records are live.
 *
 * | bytes | field of one record |
 * | ----- | ----- |
 * | 4 | CRC-32C of all that follows |
 * | 4 + 4 | the store's salt · the list's generation |
 * | 4 | ordinal: the number of records before this one |
 * | 4 | total length of the record, a multiple of 64 |
 * | … | one log image, as in a checkpoint (checkpoint.ts), padded with zeroes |
 *
 * @module
 */

import { type ByteWriter, getU32, putU32 } from "../../world/mod.ts";
import type { FrameKey } from "./frame.ts";

/** Record alignment, which lets a reader find the next record after a corrupt one. */
export const COLD_RECORD_ALIGN_BYTES = 64;
/** Size of a record's header, in bytes. */
export const COLD_HEADER_BYTES = 20;

const SALT_AT = 4;
const GENERATION_AT = 8;
const ORDINAL_AT = 12;
const LENGTH_AT = 16;
const NUMBER_DIGITS = 8;

/** The values that identify and validate the records of one list. */
export interface ColdKey extends FrameKey {
  readonly generation: number;
}

/** Returns the file names of a list's two copies. */
export function coldFileNames(generation: number): string[] {
  const number = String(generation).padStart(NUMBER_DIGITS, "0");
  return [`cold-${number}-a`, `cold-${number}-b`];
}

/** Parses the generation from a cold list's file name. Returns `null` for other names. */
export function coldFileGeneration(name: string): number | null {
  const match = /^cold-(\d{8,9})-[ab]$/.exec(name);
  return match === null ? null : Number(match[1]);
}

/** Appends a record to `out`, and returns its length. `writeBody` appends the log image. */
export function encodeColdRecord(
  out: ByteWriter,
  { key, ordinal, writeBody }: { key: ColdKey; ordinal: number; writeBody: () => void },
): number {
  const start = out.lengthBytes;
  out.u32(0).u32(key.salt).u32(key.generation).u32(ordinal).u32(0);
  writeBody();
  while ((out.lengthBytes - start) % COLD_RECORD_ALIGN_BYTES !== 0) out.u8(0);
  const record = out.view.subarray(start);
  putU32(record, LENGTH_AT, record.length);
  putU32(record, 0, key.crc(record, SALT_AT, record.length, 0));
  return record.length;
}

/** Returns the record length from a header, or 0 if the header does not belong to this list. */
export function coldRecordLength(header: Uint8Array, key: ColdKey): number {
  if (header.length < COLD_HEADER_BYTES) return 0;
  const belongsToList = getU32(header, SALT_AT) === key.salt &&
    getU32(header, GENERATION_AT) === key.generation;
  return belongsToList ? getU32(header, LENGTH_AT) : 0;
}

/** Returns whether the bytes are exactly one valid record of this list. */
export function isColdRecord(bytes: Uint8Array, key: ColdKey): boolean {
  return bytes.length > 0 && coldRecordLength(bytes, key) === bytes.length &&
    getU32(bytes, 0) === key.crc(bytes, SALT_AT, bytes.length, 0);
}

/** Returns the record's zero-based index in its list. */
export function coldRecordOrdinal(record: Uint8Array): number {
  return getU32(record, ORDINAL_AT);
}

/** Returns a view of the record's encoded log image. */
export function coldRecordBody(record: Uint8Array): Uint8Array {
  return record.subarray(COLD_HEADER_BYTES);
}
