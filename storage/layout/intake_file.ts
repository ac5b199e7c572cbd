/**
 * The files of the library's intake (`library/intake.ts`). Each is overwritten from its start,
 * again and again. Integers are little-endian.
 *
 * | bytes | field |
 * | ----- | ----- |
 * | 4 + 8 | a random number for this use of the file · the intake's id, as a double |
 * | … | *rounds*: CRC-32C (4), length of the records (4), records |
 * | 4 + 4 | *end marker*: the last round's checksum again · 0. The next round overwrites it. |
 *
 * A round's checksum covers its length and its records, and continues the checksum of the previous
 * round, or of the first 12 bytes. So the first invalid round ends the file, whether it is torn or
 * remains from an earlier use. If that place has no end marker, the file has a *torn tail*: a crash
 * or damage has taken rounds. The files of 0.8.0 have no end marker.
 *
 * A backup that is copied over a crashed directory leaves that directory's intake in place. Its
 * read positions would consume the backup's entries. So each pair of files has a random id, which
 * the checkpoint repeats. ⛔ A file with another id is *stale*, and is never replayed.
 *
 * | bytes | field of a record |
 * | ----- | ----- |
 * | 4 | the log's index among the names in this file, or 2^32 − 1 if the record adds a name |
 * | 4 | n, the length of the content |
 * | 8 | an offset, as a double |
 * | n | the name in UTF-8; or the entries from that offset on (`common/record_batch.ts`); or nothing, if the offset is a read position |
 *
 * @module
 */

import { asU32, type Random, type ReadableDisk } from "../../world/mod.ts";
import { type Crc32c, type RecordBatch, RecordReader, type RecoveryReport } from "../common/mod.ts";

/** The intake alternates between these files. */
export const INTAKE_NAMES: readonly string[] = ["intake-a", "intake-b"];

/** Stands for any intake of 0.8.0. Its files have a small counter in place of the id. */
export const LEGACY_INTAKE_ID = 0;
/** The ids are above every counter of 0.8.0. */
const ID_MIN = 2 ** 52;

const ID_AT = 4;
const FILE_HEADER_BYTES = 12;
const ROUND_HEADER_BYTES = 8;
/** The size of the end marker, which must be written with each round. */
export const INTAKE_END_BYTES: number = ROUND_HEADER_BYTES;
const RECORD_HEADER_BYTES = 16;
const NEW_NAME = 2 ** 32 - 1;
/** An upper bound of the headers, the name and the end marker around a record's content. */
export const INTAKE_OVERHEAD_BYTES_MAX = 1024;

/** Returns the id for a new pair of files. It has 52 random bits. */
export function newIntakeId(random: Random): number {
  return ID_MIN + random.below(2 ** 20) * 2 ** 32 + random.nextU32();
}

/** Encodes the content of one intake file in memory. */
export class IntakeWriter {
  readonly bytes: Uint8Array;
  /** The end of the records. */
  end = 0;
  readonly #view: DataView;
  readonly #crc: Crc32c;
  /** The index of each name. */
  readonly #names: Map<string, number> = new Map();
  /** The end of the last finished round, or 0. */
  #finishedEnd = 0;
  /** Where the header of the unfinished round is, or -1. */
  #roundStart = -1;
  #checksum = 0;

  constructor(sizeBytes: number, { crc, id }: { crc: Crc32c; id: number }) {
    this.bytes = new Uint8Array(sizeBytes);
    this.#view = new DataView(this.bytes.buffer);
    this.#view.setFloat64(ID_AT, id, true);
    this.#crc = crc;
  }

  /** Discards all records. */
  restart(salt: number): void {
    this.#view.setUint32(0, asU32(salt), true);
    this.#checksum = headerChecksumOf(this.bytes, this.#crc);
    this.#names.clear();
    this.#finishedEnd = 0;
    this.end = FILE_HEADER_BYTES;
  }

  /** Adds a record to the current round. Its content ends at {@link end}. */
  add(logName: string, offset: number, content: Uint8Array): void {
    if (this.#roundStart < 0) {
      this.#roundStart = this.end;
      this.end += ROUND_HEADER_BYTES;
    }
    let index = this.#names.get(logName);
    if (index === undefined) {
      index = this.#names.size;
      this.#names.set(logName, index);
      this.#put(NEW_NAME, 0, new TextEncoder().encode(logName));
    }
    this.#put(index, offset, content);
  }

  /** Ends the round. Returns the start of the bytes to write. The end marker is at {@link end}. */
  finishRound(): number {
    const at = this.#roundStart;
    const start = this.#finishedEnd;
    this.#view.setUint32(at + 4, asU32(this.end - at - ROUND_HEADER_BYTES), true);
    this.#checksum = this.#crc(this.bytes, at + 4, this.end, this.#checksum);
    this.#view.setUint32(at, asU32(this.#checksum), true);
    this.#view.setUint32(this.end, asU32(this.#checksum), true);
    this.#view.setUint32(this.end + 4, 0, true);
    this.#roundStart = -1;
    this.#finishedEnd = this.end;
    return start;
  }

  #put(index: number, offset: number, content: Uint8Array): void {
    const at = this.end;
    this.#view.setUint32(at, asU32(index), true);
    this.#view.setUint32(at + 4, asU32(content.length), true);
    this.#view.setFloat64(at + 8, offset, true);
    this.bytes.set(content, at + RECORD_HEADER_BYTES);
    this.end = at + RECORD_HEADER_BYTES + content.length;
  }
}

/** One append in the intake. */
export interface IntakeAppend extends RecordBatch {
  readonly firstOffset: number;
}

/** What the intake has for one log. */
export interface IntakeLog {
  /** Oldest first. */
  readonly appends: IntakeAppend[];
  /** The highest read position, or 0. */
  readOffset: number;
}

/** The content of a directory's intake files. */
export interface FoundIntake {
  /** By log name. */
  readonly logs: Map<string, IntakeLog>;
  /** The names of the stale files. */
  readonly stale: string[];
  /** The torn tails. `position` is the number of intact rounds in the file. */
  readonly torn: RecoveryReport["torn"];
}

/**
 * Reads the intake whose id the checkpoint has. Returns `null` if there are no files.
 *
 * @throws {DiskError}
 */
export async function readIntake(
  disk: Pick<ReadableDisk, "readSmall">,
  { crc, id }: { crc: Crc32c; id: number | undefined },
): Promise<FoundIntake | null> {
  const files = await Promise.all(INTAKE_NAMES.map((name) => disk.readSmall(name)));
  if (files.every((bytes) => bytes === null)) return null;
  const found: FoundIntake = { logs: new Map(), stale: [], torn: [] };
  const { logs } = found;
  for (const [index, file] of INTAKE_NAMES.entries()) {
    const bytes = files[index];
    // A file has only zeroes until its first round.
    if (!bytes?.some((byte) => byte !== 0)) continue;
    const isOwn = bytes.length >= FILE_HEADER_BYTES && idOf(bytes) === id;
    const { hasEndMarker, ...end } = decodeFile(bytes, { crc, logs: isOwn ? logs : new Map() });
    // Only the checksum of the first round tells another id from a damaged one.
    if (id === undefined || (!isOwn && end.position > 0)) found.stale.push(file);
    else if (!hasEndMarker && id !== LEGACY_INTAKE_ID) {
      found.torn.push({ log: "intake", file, ...end });
    }
  }
  for (const { appends } of logs.values()) appends.sort((a, b) => a.firstOffset - b.firstOffset);
  return found;
}

/**
 * ⛔ 0.8.0 replays every round that is valid with seed 0, also beside a restored backup. So a file
 * with an id uses seed 1.
 */
function headerChecksumOf(bytes: Uint8Array, crc: Crc32c): number {
  return crc(bytes, 0, FILE_HEADER_BYTES, idOf(bytes) === LEGACY_INTAKE_ID ? 0 : 1);
}

function idOf(bytes: Uint8Array): number {
  const id = new DataView(bytes.buffer, bytes.byteOffset).getFloat64(ID_AT, true);
  return id < ID_MIN ? LEGACY_INTAKE_ID : id;
}

/**
 * Returns the appends that continue a log. The log already has the earlier ones. ⛔ Those after a
 * gap are dropped: a power loss has taken their predecessors.
 */
export function appendsFrom({ appends }: IntakeLog, endOffset: number): IntakeAppend[] {
  return appends.filter(({ entryCount, firstOffset }) => {
    if (firstOffset !== endOffset) return false;
    endOffset += entryCount;
    return true;
  });
}

/** Adds the valid rounds to `logs`. Returns their number as `position`, and where they end. */
function decodeFile(
  bytes: Uint8Array,
  { crc, logs }: { crc: Crc32c; logs: Map<string, IntakeLog> },
): { position: number; fileOffset: number; hasEndMarker: boolean } {
  const end = { position: 0, fileOffset: 0, hasEndMarker: false };
  if (bytes.length < FILE_HEADER_BYTES) return end;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const named: IntakeLog[] = [];
  let checksum = headerChecksumOf(bytes, crc);
  for (let at = FILE_HEADER_BYTES; at + ROUND_HEADER_BYTES <= bytes.length;) {
    const roundEnd = at + ROUND_HEADER_BYTES + view.getUint32(at + 4, true);
    end.hasEndMarker = roundEnd === at + INTAKE_END_BYTES && view.getUint32(at, true) === checksum;
    if (end.hasEndMarker || roundEnd > bytes.length) break;
    checksum = crc(bytes, at + 4, roundEnd, checksum);
    if (checksum !== view.getUint32(at, true)) break;
    end.position++;
    end.fileOffset = roundEnd;
    for (at += ROUND_HEADER_BYTES; at < roundEnd;) {
      const index = view.getUint32(at, true);
      const offset = view.getFloat64(at + 8, true);
      const start = at + RECORD_HEADER_BYTES;
      at = start + view.getUint32(at + 4, true);
      const content = bytes.subarray(start, at);
      if (index === NEW_NAME) {
        const name = new TextDecoder().decode(content);
        if (!logs.has(name)) logs.set(name, { appends: [], readOffset: 0 });
        named.push(logs.get(name)!);
        continue;
      }
      const log = named[index]!;
      let count = 0;
      for (const reader = new RecordReader(content); reader.next();) count++;
      if (count === 0) log.readOffset = Math.max(log.readOffset, offset);
      else log.appends.push({ firstOffset: offset, bytes: content, count, entryCount: count });
    }
  }
  return end;
}
