/**
 * Reads the *cold* logs of a checkpoint, for recovery and verification. These are sealed logs whose
 * metadata is in a separate index on disk, the cold list. The list is scanned once. To save memory,
 * each log's list of extents is dropped, and only the space that they occupy is recorded.
 *
 * ⛔ Recovery drops a log whose record is corrupt in both copies of the list only after it has read
 * both completely (rule CL3 in docs/internals/storage.md).
 *
 * @module
 */

import type { ReadableDisk } from "../../world/mod.ts";
import { type CorruptColdListError, type Crc32c, MissingFileError } from "../common/mod.ts";
import {
  alignExtent,
  BLOCK_BYTES,
  COLD_RECORD_ALIGN_BYTES,
  type ColdListImage,
  coldRecordBody,
  coldRecordOrdinal,
  decodeLogWithoutExtents,
  type ExtentLocation,
  type FrameKey,
  FreeSpace,
  isLiveRecord,
  type LogImage,
  type StoreImage,
} from "../layout/mod.ts";
import { ColdList } from "./cold_list.ts";

/**
 * Maximum number of logs that recovery may drop: one block of records. More would suggest
 * mismatched files.
 */
const DROPPED_LOGS_MAX = BLOCK_BYTES / COLD_RECORD_ALIGN_BYTES;

/** The contents of the cold list that one checkpoint references. */
export class FoundColdLogs {
  /** File names of the copies that are corrupt or missing. */
  damaged: string[] = [];
  /** One error for each live record that is corrupt in both copies. The affected log is unknown. */
  readonly lost: CorruptColdListError[] = [];
  /** A description of each missing file, if neither copy exists. */
  missing: string[] = [];
  /** Whether both copies have the expected length and were read without an I/O error. */
  #isFullyRead = false;
  readonly #disk: ReadableDisk;
  readonly #key: FrameKey;
  readonly #image: ColdListImage | undefined;
  /** Space occupied by the logs that are still cold, by file number. */
  readonly #occupied = new Map<number, FreeSpace>();

  /** The instance is empty until {@link addTo} is called. */
  constructor(disk: ReadableDisk, { crc, image }: { crc: Crc32c; image: StoreImage }) {
    this.#disk = disk;
    this.#key = { crc, salt: image.salt };
    this.#image = image.coldList;
  }

  /** Reads the list, and adds its logs to the checkpoint's logs. @throws {DiskError} */
  async addTo(logs: LogImage[]): Promise<void> {
    if (this.#image === undefined) return;
    await this.#withList(async (list) => {
      if (list.files.length > 0) await this.#scan(list, logs);
      else this.missing = list.names.map((name) => `${name} is missing`);
      this.damaged = [...list.damaged];
      const completeFiles = list.files.filter(({ sizeBytes }) => sizeBytes >= list.lengthBytes);
      this.#isFullyRead = completeFiles.length === list.names.length && !list.hasReadError;
    });
    logs.sort((a, b) => a.id - b.id);
  }

  /**
   * Throws unless recovery can continue with what it read from the cold list, the on-disk index of
   * sealed logs. At least one of its two copies must exist. Up to {@link DROPPED_LOGS_MAX} logs
   * with unreadable records may be dropped. ⛔ Their space is then reused, so that is allowed only
   * if both copies were read completely (rule CL3 in docs/internals/storage.md).
   *
   * @throws {MissingFileError | CorruptColdListError}
   */
  assertRecoverable(): void {
    if (this.missing.length > 0) throw new MissingFileError(this.missing);
    if (this.lost.length > (this.#isFullyRead ? DROPPED_LOGS_MAX : 0)) throw this.lost[0];
  }

  /**
   * Loads the extents of each log, which makes it warm.
   * @throws {CorruptColdListError | DiskError}
   */
  async makeWarm(logs: readonly LogImage[], onLoaded?: (log: LogImage) => void): Promise<void> {
    if (logs.length === 0) return;
    await this.#withList(async (list) => {
      for (const log of logs) {
        log.extents = (await list.load(log.cold!)).extents;
        delete log.cold;
        for (const { fileNumber, sizeBytes, start } of log.extents) {
          this.#occupied.get(fileNumber)!.remove(start, start + alignExtent(sizeBytes));
        }
        onLoaded?.(log);
      }
    });
  }

  /** Returns the space occupied by all cold logs. Adjacent extents are merged. */
  ranges(): ExtentLocation[] {
    const ranges: ExtentLocation[] = [];
    for (const [fileNumber, space] of this.#occupied) {
      for (const { length, start } of space.within(0, Infinity)) {
        ranges.push({ fileNumber, start, sizeBytes: length });
      }
    }
    return ranges;
  }

  /** Bytes of a data file that belong to cold logs. */
  bytesIn(fileNumber: number): number {
    return this.#occupied.get(fileNumber)?.freeBytes ?? 0;
  }

  async #scan(list: ColdList, logs: LogImage[]): Promise<void> {
    const cursor = list.cursor();
    // The next expected ordinal, and the offset at which its record should start.
    let nextOrdinal = 0;
    let nextOffset = 0;
    const skipTo = (ordinal: number) => {
      for (let error; nextOrdinal < ordinal; nextOrdinal++) {
        if (isLiveRecord(this.#image!, nextOrdinal)) {
          this.lost.push(error ??= list.errorAt(nextOffset));
        }
      }
    };
    for (let offset = 0; offset < list.lengthBytes;) {
      const record = await cursor(offset);
      if (record === null) {
        offset += COLD_RECORD_ALIGN_BYTES;
        continue;
      }
      const ordinal = coldRecordOrdinal(record);
      skipTo(ordinal);
      if (isLiveRecord(this.#image!, ordinal)) {
        const log = decodeLogWithoutExtents(coldRecordBody(record), this.#markOccupied);
        log.cold = { ordinal, offset, lengthBytes: record.length };
        logs.push(log);
      }
      nextOrdinal = ordinal + 1;
      offset += record.length;
      nextOffset = offset;
    }
    skipTo(list.records);
  }

  readonly #markOccupied = (fileNumber: number, start: number, sizeBytes: number): void => {
    let space = this.#occupied.get(fileNumber);
    if (space === undefined) {
      space = new FreeSpace(0);
      this.#occupied.set(fileNumber, space);
    }
    space.release(start, start + alignExtent(sizeBytes));
  };

  async #withList(work: (list: ColdList) => Promise<void>): Promise<void> {
    const list = await ColdList.open(this.#disk, { end: this.#image!, key: this.#key });
    try {
      await work(list);
    } finally {
      await list.close();
    }
  }
}
