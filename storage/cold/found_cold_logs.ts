/**
 * The cold logs of a checkpoint, for recovery and verification. It reads the list once, and keeps of each log only its
 * image without extents. Of the extents it keeps only which space they take.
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

/** Maximum number of logs that a start drops: the records of one block. More suggest that the files are the wrong ones. */
const DROPPED_LOGS_MAX = BLOCK_BYTES / COLD_RECORD_ALIGN_BYTES;

/** What one checkpoint's cold list has. */
export class FoundColdLogs {
  /** Names of the copies that are damaged or missing. */
  damaged: string[] = [];
  /** One for each record that counts and is damaged in both copies. Its log is unknown. */
  readonly lost: CorruptColdListError[] = [];
  /** What is wrong if no copy exists. */
  missing: string[] = [];
  /** Both copies have their length, and were read without an error. */
  #isFullyRead = false;
  readonly #disk: ReadableDisk;
  readonly #key: FrameKey;
  readonly #image: ColdListImage | undefined;
  /** By file number: the space of the logs that are still cold. */
  readonly #taken = new Map<number, FreeSpace>();

  /** Without a call of {@link addTo} it has no logs. */
  constructor(disk: ReadableDisk, { crc, image }: { crc: Crc32c; image: StoreImage }) {
    this.#disk = disk;
    this.#key = { crc, salt: image.salt };
    this.#image = image.coldList;
  }

  /** Reads the list, and adds its logs to those of the checkpoint. @throws {DiskError} */
  async addTo(logs: LogImage[]): Promise<void> {
    if (this.#image === undefined) return;
    await this.#withList(async (list) => {
      if (list.files.length > 0) await this.#scan(list, logs);
      else this.missing = list.names.map((name) => `${name} is missing`);
      this.damaged = [...list.damaged];
      const whole = list.files.filter(({ sizeBytes }) => sizeBytes >= list.lengthBytes);
      this.#isFullyRead = whole.length === list.names.length && !list.hasReadError;
    });
    logs.sort((a, b) => a.id - b.id);
  }

  /**
   * ⛔ C3. A start drops the log of a lost record, and its space is overwritten. So the record must be lost for good.
   *
   * @throws {MissingFileError | CorruptColdListError}
   */
  mustBeUsable(): void {
    if (this.missing.length > 0) throw new MissingFileError(this.missing);
    if (this.lost.length > (this.#isFullyRead ? DROPPED_LOGS_MAX : 0)) throw this.lost[0];
  }

  /** Gives logs their extents, one by one. They are ordinary logs afterwards. @throws {CorruptColdListError | DiskError} */
  async thaw(logs: readonly LogImage[], onThawed?: (log: LogImage) => void): Promise<void> {
    if (logs.length === 0) return;
    await this.#withList(async (list) => {
      for (const log of logs) {
        log.extents = (await list.load(log.cold!)).extents;
        delete log.cold;
        for (const { fileNumber, sizeBytes, start } of log.extents) {
          this.#taken.get(fileNumber)!.claim(start, start + alignExtent(sizeBytes));
        }
        onThawed?.(log);
      }
    });
  }

  /** The space of all cold logs. Adjacent extents are joined. */
  ranges(): ExtentLocation[] {
    const ranges: ExtentLocation[] = [];
    for (const [fileNumber, space] of this.#taken) {
      for (const { length, start } of space.within(0, Infinity)) {
        ranges.push({ fileNumber, start, sizeBytes: length });
      }
    }
    return ranges;
  }

  /** Bytes of a data file that belong to cold logs. */
  bytesIn(fileNumber: number): number {
    return this.#taken.get(fileNumber)?.freeBytes ?? 0;
  }

  async #scan(list: ColdList, logs: LogImage[]): Promise<void> {
    const cursor = list.cursor();
    // The ordinal that is due, and where its record should begin.
    let due = 0, dueOffset = 0;
    const skipTo = (ordinal: number) => {
      for (let error; due < ordinal; due++) {
        if (isLiveRecord(this.#image!, due)) this.lost.push(error ??= list.errorAt(dueOffset));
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
        const log = decodeLogWithoutExtents(coldRecordBody(record), this.#take);
        log.cold = { ordinal, offset, lengthBytes: record.length };
        logs.push(log);
      }
      due = ordinal + 1;
      dueOffset = offset += record.length;
    }
    skipTo(list.records);
  }

  readonly #take = (fileNumber: number, start: number, sizeBytes: number): void => {
    let space = this.#taken.get(fileNumber);
    if (space === undefined) this.#taken.set(fileNumber, space = new FreeSpace(0));
    space.give(start, start + alignExtent(sizeBytes));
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
