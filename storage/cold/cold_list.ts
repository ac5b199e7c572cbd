/**
 * The two mirrored files of one cold list. The cold list is the on-disk index of sealed logs, which
 * keeps their metadata out of checkpoints. See `layout/cold_record.ts` for the format.
 *
 * Every read checks both copies and returns the record from a valid one. The list therefore
 * survives any corruption that does not affect the same record in both copies, and the scrub
 * detects corruption in either copy.
 *
 * @module
 */

import {
  assert,
  ByteWriter,
  type Disk,
  DiskError,
  type DiskFile,
  type ReadableDisk,
} from "../../world/mod.ts";
import { CorruptColdListError, LogClosedError } from "../common/mod.ts";
import {
  COLD_HEADER_BYTES,
  coldFileNames,
  type ColdKey,
  type ColdListImage,
  type ColdLocation,
  coldRecordBody,
  coldRecordLength,
  decodeLog,
  encodeColdRecord,
  type FrameKey,
  isColdRecord,
  type LogImage,
} from "../layout/mod.ts";
import { SalvageReader } from "../reading/mod.ts";

/** Read size of a scan, in bytes. */
const SCAN_BYTES = 1 << 20;

/** The generation and valid length of a list. */
type ColdListEnd = Omit<ColdListImage, "live">;

/**
 * Returns the record at an offset, or `null` if both copies are corrupt. ⚠ The view is valid until
 * the next call.
 */
export type ColdCursor = (offset: number) => Promise<Uint8Array | null>;

/** Cold records that are appended with one sync. */
export class ColdBatch {
  readonly out: ByteWriter = new ByteWriter();
  /** The location of each record in the list. */
  readonly places: ColdLocation[] = [];
  readonly #list: ColdList;

  constructor(list: ColdList) {
    this.#list = list;
  }

  /** Adds a record. `writeBody` encodes the log image. */
  add(writeBody: (out: ByteWriter) => void): void {
    const { key, lengthBytes: listBytes, records } = this.#list;
    const { out } = this;
    const ordinal = records + this.places.length;
    const offset = listBytes + out.lengthBytes;
    const lengthBytes = encodeColdRecord(out, { key, ordinal, writeBody: () => writeBody(out) });
    this.places.push({ ordinal, offset, lengthBytes });
  }
}

/** One generation of the cold list. Owns its open files. */
export class ColdList {
  readonly key: ColdKey;
  /**
   * Number of bytes and records that are durable in both copies. Any data beyond them is ignored.
   */
  lengthBytes: number;
  records: number;
  /** File names of the copies that are missing or contain a corrupt record. */
  readonly damaged: Set<string> = new Set();
  /** The copies that exist. */
  readonly files: DiskFile[] = [];
  /**
   * Whether a read failed with an I/O error. The affected records appear corrupt, but a later read
   * may succeed.
   */
  hasReadError = false;
  readonly #disk: ReadableDisk;
  readonly #loads = new Set<Promise<unknown>>();
  #isClosed = false;

  private constructor(disk: ReadableDisk, key: FrameKey, end: ColdListEnd) {
    this.#disk = disk;
    this.key = { ...key, generation: end.generation };
    this.lengthBytes = end.lengthBytes;
    this.records = end.records;
  }

  /** Opens the copies that exist. @throws {DiskError} */
  static open(
    disk: ReadableDisk,
    { end, key }: { end: ColdListEnd; key: FrameKey },
  ): Promise<ColdList> {
    return new ColdList(disk, key, end).#openFiles((name) =>
      disk.open(name, { create: false }).catch((error) => {
        if (error instanceof DiskError && error.code === "NotFound") return null;
        throw error;
      })
    );
  }

  /**
   * Creates an empty list. Its directory entries are durable after the first append.
   * @throws {DiskError}
   */
  static create(
    disk: Disk,
    { generation, key }: { generation: number; key: FrameKey },
  ): Promise<ColdList> {
    const list = new ColdList(disk, key, { generation, lengthBytes: 0, records: 0 });
    return list.#openFiles((name) => disk.open(name, { create: true }));
  }

  get names(): string[] {
    return coldFileNames(this.key.generation);
  }

  /**
   * Appends a batch of records to both copies of the cold list, the on-disk index of sealed logs.
   * ⛔ A checkpoint may rely on the records only once both copies are durable.
   *
   * @throws {DiskError} The valid part of the list is unchanged after an error.
   */
  async append(disk: Disk, { out, places }: ColdBatch): Promise<void> {
    assert(this.files.length === this.names.length, "both copies of the cold list must exist");
    const lengthBytes = this.lengthBytes + out.lengthBytes;
    for (const file of this.files) await disk.allocate(file, lengthBytes, out.view);
    this.lengthBytes = lengthBytes;
    this.records += places.length;
  }

  /** Reads a log with its extents. @throws {CorruptColdListError | DiskError | LogClosedError} */
  async load({ lengthBytes, offset }: ColdLocation): Promise<LogImage> {
    if (this.#isClosed) throw new LogClosedError("The log store is closed.");
    const loading = this.cursor(lengthBytes)(offset);
    this.#loads.add(loading);
    const record = await loading.finally(() => this.#loads.delete(loading));
    if (record === null) throw this.errorAt(offset);
    return decodeLog(coldRecordBody(record));
  }

  /** Creates a buffered cursor for reads at ascending offsets. */
  cursor(windowBytes: number = SCAN_BYTES): ColdCursor {
    const disk = new SalvageReader({
      read: (reads) =>
        this.#disk.read(reads).catch((error) => {
          this.hasReadError = true;
          throw error;
        }),
    });
    const windows = this.files.map((file) => new FileWindow(file, { disk, windowBytes }));
    return async (offset) => {
      let found: Uint8Array | null = null;
      for (const window of windows) {
        const length = coldRecordLength(await window.at(offset, COLD_HEADER_BYTES), this.key);
        const bytes = await window.at(offset, offset + length <= this.lengthBytes ? length : 0);
        if (isColdRecord(bytes, this.key)) found ??= bytes;
        else this.damaged.add(window.file.name);
      }
      return found;
    };
  }

  /** Returns the error for a record that is corrupt in both copies. */
  errorAt(offset: number): CorruptColdListError {
    return new CorruptColdListError(this.names, offset);
  }

  /** Waits for in-flight loads, then closes the files. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#loads);
    for (const file of this.files) await this.#disk.closeFile(file);
  }

  async #openFiles(open: (name: string) => Promise<DiskFile | null>): Promise<ColdList> {
    try {
      for (const name of this.names) {
        const file = await open(name);
        if (file === null) this.damaged.add(name);
        else this.files.push(file);
      }
      return this;
    } catch (error) {
      await this.close();
      throw error;
    }
  }
}

/** A read buffer that holds the most recently read range of a file. */
class FileWindow {
  readonly file: DiskFile;
  readonly #disk: Pick<Disk, "read">;
  #buffer: Uint8Array;
  #start = 0;
  #end = 0;

  constructor(file: DiskFile, options: { disk: Pick<Disk, "read">; windowBytes: number }) {
    this.file = file;
    this.#disk = options.disk;
    this.#buffer = new Uint8Array(Math.min(options.windowBytes, file.sizeBytes));
  }

  /** Returns a view of a range, or an empty view if the range extends past the end of the file. */
  async at(offset: number, length: number): Promise<Uint8Array> {
    const end = offset + length;
    const isInFile = end <= this.file.sizeBytes;
    if (isInFile && (offset < this.#start || end > this.#end)) await this.#read(offset, length);
    if (!isInFile || end > this.#end) return this.#buffer.subarray(0, 0);
    return this.#buffer.subarray(offset - this.#start, end - this.#start);
  }

  async #read(fileOffset: number, lengthMin: number): Promise<void> {
    if (this.#buffer.length < lengthMin) this.#buffer = new Uint8Array(lengthMin);
    const { file } = this;
    const buffer = this.#buffer;
    const length = Math.min(buffer.length, file.sizeBytes - fileOffset);
    const read = { file, fileOffset, buffer, bufferOffset: 0, length, got: 0 };
    await this.#disk.read([read]);
    this.#start = fileOffset;
    this.#end = fileOffset + read.got;
  }
}
