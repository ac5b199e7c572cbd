/**
 * The cold list: the images of sealed logs, which checkpoints refer to instead of repeating them (spec/DECISIONS.md, 106).
 *
 * The list is a sequence of records in two files with the same content, `cold-00000001-a` and `cold-00000001-b`. The
 * number is the list's generation. Records are only appended. A checkpoint says which of them count.
 *
 * | bytes | field of one record |
 * | ----- | ----- |
 * | 4 | CRC-32C of all that follows |
 * | 4 + 4 | the store's salt · the list's generation |
 * | 4 | ordinal: the number of records before this one |
 * | 4 | length of the whole record, a multiple of 64 |
 * | … | one log, as in a checkpoint (checkpoint.ts), and zeroes |
 *
 * @module
 */

import { type ByteWriter, getU32, putU32 } from "../../world/mod.ts";
import type { FrameKey } from "./frame.ts";

/** Records begin at multiples of this, so that a reader finds the next one behind a damaged one. */
export const COLD_RECORD_ALIGN_BYTES = 64;
/** Bytes before a record's log. */
export const COLD_HEADER_BYTES = 20;

const SALT_AT = 4;
const GENERATION_AT = 8;
const ORDINAL_AT = 12;
const LENGTH_AT = 16;
const NUMBER_DIGITS = 8;

/** What all records of one list have in common. */
export interface ColdKey extends FrameKey {
  readonly generation: number;
}

/** The names of the two copies of a list. */
export function coldFileNames(generation: number): string[] {
  const number = String(generation).padStart(NUMBER_DIGITS, "0");
  return [`cold-${number}-a`, `cold-${number}-b`];
}

/** The generation in the name of a cold list's file; `null` for other names. */
export function coldFileGeneration(name: string): number | null {
  const match = /^cold-(\d{8,9})-[ab]$/.exec(name);
  return match === null ? null : Number(match[1]);
}

/** Appends a record to `out`, and returns its length. `writeBody` appends the log. */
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

/** The length of the record that begins with these bytes; 0 if they are no header of this list. */
export function coldRecordLength(header: Uint8Array, key: ColdKey): number {
  if (header.length < COLD_HEADER_BYTES) return 0;
  const isOfList = getU32(header, SALT_AT) === key.salt &&
    getU32(header, GENERATION_AT) === key.generation;
  return isOfList ? getU32(header, LENGTH_AT) : 0;
}

/** Whether the bytes are exactly one undamaged record of this list. */
export function isColdRecord(bytes: Uint8Array, key: ColdKey): boolean {
  return bytes.length > 0 && coldRecordLength(bytes, key) === bytes.length &&
    getU32(bytes, 0) === key.crc(bytes, SALT_AT, bytes.length, 0);
}

/** The number of records before this one. */
export function coldRecordOrdinal(record: Uint8Array): number {
  return getU32(record, ORDINAL_AT);
}

/** The encoded log of a record: a view. */
export function coldRecordBody(record: Uint8Array): Uint8Array {
  return record.subarray(COLD_HEADER_BYTES);
}
