/**
 * The two files of one cold list. `layout/cold_record.ts` shows their bytes.
 *
 * Each read looks at both copies, and takes each record from a copy in which it is valid. So the list survives any damage
 * that doesn't hit the same record twice, and the scrub's reads find damage in either copy.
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

/** Bytes that a scan reads at a time. */
const SCAN_BYTES = 1 << 20;

/** The valid part of a list. */
type ColdListEnd = Omit<ColdListImage, "live">;

/** Returns the record at an offset; `null` if both copies are damaged there. ⚠ It is valid until the next call. */
export type ColdCursor = (offset: number) => Promise<Uint8Array | null>;

/** Records that are appended together. */
export class ColdBatch {
  readonly out: ByteWriter = new ByteWriter();
  /** One for each record. */
  readonly places: ColdLocation[] = [];
  readonly #list: ColdList;

  constructor(list: ColdList) {
    this.#list = list;
  }

  /** Adds a record. `writeBody` appends its log. */
  add(writeBody: (out: ByteWriter) => void): void {
    const { key, lengthBytes: listBytes, records } = this.#list, { out } = this;
    const ordinal = records + this.places.length, offset = listBytes + out.lengthBytes;
    const lengthBytes = encodeColdRecord(out, { key, ordinal, writeBody: () => writeBody(out) });
    this.places.push({ ordinal, offset, lengthBytes });
  }
}

/** One generation of the list, with its open files. */
export class ColdList {
  readonly key: ColdKey;
  /** Bytes and records that are durable in both copies. What follows in the files doesn't count. */
  lengthBytes: number;
  records: number;
  /** Names of the copies that are missing, or in which a read has found a damaged record. */
  readonly damaged: Set<string> = new Set();
  /** The copies that exist. */
  readonly files: DiskFile[] = [];
  /** The disk has failed a read. Such bytes look corrupt, but a later read may get them. */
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

  /** Creates an empty list. Its names are durable after the first append. @throws {DiskError} */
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

  /** ⛔ The records count only when they are durable in both copies. @throws {DiskError} The list is unchanged then. */
  async append(disk: Disk, { out, places }: ColdBatch): Promise<void> {
    assert(this.files.length === this.names.length, "both copies of a cold list are written");
    const lengthBytes = this.lengthBytes + out.lengthBytes;
    for (const file of this.files) await disk.allocate(file, lengthBytes, out.view);
    this.lengthBytes = lengthBytes;
    this.records += places.length;
  }

  /** Reads a log with its extents. @throws {CorruptColdListError | DiskError | LogClosedError} */
  async load({ lengthBytes, offset }: ColdLocation): Promise<LogImage> {
    if (this.#isClosed) throw new LogClosedError("The store is closed.");
    const loading = this.cursor(lengthBytes)(offset);
    this.#loads.add(loading);
    const record = await loading.finally(() => this.#loads.delete(loading));
    if (record === null) throw this.errorAt(offset);
    return decodeLog(coldRecordBody(record));
  }

  /** Makes a cursor for ascending offsets, with a read window of the given size. */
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

  /** The error for a record that is damaged in both copies. */
  errorAt(offset: number): CorruptColdListError {
    return new CorruptColdListError(this.names, offset);
  }

  /** Waits for the loads in flight, and closes the files. */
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

/** The part of a file that was read last. */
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

  /** A view of a range; empty if the file ends before the range does. */
  async at(offset: number, length: number): Promise<Uint8Array> {
    const end = offset + length, isInFile = end <= this.file.sizeBytes;
    if (isInFile && (offset < this.#start || end > this.#end)) await this.#read(offset, length);
    if (!isInFile || end > this.#end) return this.#buffer.subarray(0, 0);
    return this.#buffer.subarray(offset - this.#start, end - this.#start);
  }

  async #read(fileOffset: number, lengthMin: number): Promise<void> {
    if (this.#buffer.length < lengthMin) this.#buffer = new Uint8Array(lengthMin);
    const { file } = this, buffer = this.#buffer;
    const length = Math.min(buffer.length, file.sizeBytes - fileOffset);
    const read = { file, fileOffset, buffer, bufferOffset: 0, length, got: 0 };
    await this.#disk.read([read]);
    this.#start = fileOffset;
    this.#end = fileOffset + read.got;
  }
}
