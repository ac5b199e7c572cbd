/**
 * Iterates over the frames of one extent through a read window. Used for reads, recovery and
 * verification.
 *
 * @module
 */

import type { ExtentImage } from "./store_image.ts";
import type { DataFiles } from "./data_files.ts";
import type { Disk, DiskRead } from "../../world/mod.ts";
import { copyPoint, Extent, type LogPoint } from "./extent.ts";
import { FRAME_HEADER_BYTES, type FrameHeader, type FrameKey } from "./frame.ts";
import { FrameScanner, type FrameVerdict } from "./frame_scan.ts";
import { countRecords, RECORD_HEADER_BYTES } from "../common/mod.ts";

/** Dependencies for reading frames. */
export interface FrameSource {
  readonly disk: Pick<Disk, "read">;
  readonly key: FrameKey;
}

/** The start point and bounds of a cursor. */
interface CursorOptions {
  logId: number;
  /**
   * End of the extent's valid records: the start of the next extent, or the written end of the log.
   * Default: none.
   */
  validEnd?: Readonly<LogPoint>;
  /** The log point of the first frame. */
  at: Readonly<LogPoint>;
  /** Byte offset of the first frame in the extent. */
  location: number;
  /** Byte offset in the extent that no frame may extend beyond. */
  endLocation: number;
  /** Read size, in bytes. */
  windowBytes: number;
  /** A buffer to read into. Used if it is large enough. */
  window?: Uint8Array | undefined;
}

/** Creates a cursor over an entire extent, which may contain more frames than its image records. */
export function cursorOver(
  image: ExtentImage,
  store: FrameSource & { readonly files: DataFiles },
  options: Pick<CursorOptions, "at" | "logId" | "location" | "windowBytes">,
): ExtentCursor {
  const extent = new Extent({ ...image, file: store.files.get(image.fileNumber) });
  return new ExtentCursor(extent, store, { ...options, endLocation: image.sizeBytes });
}

const UNBOUNDED: Readonly<LogPoint> = { position: Infinity, offset: Infinity, payload: Infinity };

/**
 * Tracks the location of the next frame in an extent, and the log point at which that frame must
 * start.
 */
export class ExtentCursor {
  readonly extent: Extent;
  readonly validEnd: Readonly<LogPoint>;
  readonly at: LogPoint;
  location: number;
  readonly endLocation: number;
  readonly #source: FrameSource;
  readonly #logId: number;
  readonly #callerBuffer: Uint8Array | undefined;
  #windowBytes: number;
  #windowLocation = 0;
  #window: Uint8Array = new Uint8Array(0);
  #scanner: FrameScanner | null = null;

  constructor(extent: Extent, source: FrameSource, options: CursorOptions) {
    this.extent = extent;
    this.#source = source;
    this.validEnd = { ...(options.validEnd ?? UNBOUNDED) };
    this.at = { position: 0, offset: 0, payload: 0 };
    copyPoint(this.at, options.at);
    this.location = options.location;
    this.endLocation = options.endLocation;
    this.#logId = options.logId;
    this.#windowBytes = options.windowBytes;
    this.#callerBuffer = options.window;
  }

  /** Header of the current frame. Valid after the verdict "frame". */
  get header(): FrameHeader {
    return this.#scanner!.header;
  }
  /** End location of the current frame. */
  get end(): number {
    return this.#scanner!.endOf(this.location);
  }

  /** Number of loaded bytes. */
  get windowBytes(): number {
    return this.#window.length;
  }

  /** Increases the read size of later loads, up to `bytesMax`. */
  growWindow(bytesMax: number): void {
    this.#windowBytes = Math.min(bytesMax, this.#windowBytes * 16);
  }

  /** Returns the current frame's encoded records, as a view of the window. */
  body(): Uint8Array {
    const start = this.location - this.#windowLocation + FRAME_HEADER_BYTES;
    return this.#window.subarray(start, start + this.header.bodyBytes);
  }

  /** Returns the loaded part of the extent's range `[from, to)`, as a view of the window. */
  loaded(from: number, to: number): Uint8Array {
    const start = Math.max(0, from - this.#windowLocation);
    return this.#window.subarray(start, Math.max(start, to - this.#windowLocation));
  }

  /**
   * Returns whether the records of the just-validated frame are complete and match the counts in
   * its header.
   */
  isBodyComplete(): boolean {
    return this.#scanner!.isBodyComplete(this.location - this.#windowLocation);
  }

  /** Validates the current frame without I/O. Returns `null` if more bytes must be loaded first. */
  tryValidate(): Exclude<FrameVerdict, "short"> | null {
    if (this.#scanner === null) return null;
    const { at, location } = this;
    const verdict = this.#scanner.validate(
      location - this.#windowLocation,
      this.endLocation - location,
    );
    if (verdict === "short") return null;
    const { firstPosition, firstOffset } = this.header;
    const isNext = firstPosition === at.position && firstOffset === at.offset;
    return verdict === "frame" && !isNext ? "bad" : verdict;
  }

  /**
   * Validates the current frame, loading it if necessary. A frame that is truncated by the end of
   * the file is bad.
   */
  async validate(): Promise<Exclude<FrameVerdict, "short">> {
    const verdict = this.tryValidate();
    if (verdict !== null) return verdict;
    await this.#load(this.#windowBytes);
    const retried = this.tryValidate();
    if (retried !== null) return retried;
    // If the extent was freed concurrently, its file may be deleted. Readers check for that before
    // using the verdict.
    if (this.extent.isFreed || this.#loadedBytesAhead() < FRAME_HEADER_BYTES) return "bad";
    await this.#load(FRAME_HEADER_BYTES + this.header.bodyBytes);
    return this.tryValidate() ?? "bad";
  }

  /** Advances past the just-validated frame. */
  advance(): void {
    const { header, at } = this;
    at.position += header.count;
    at.offset += header.entryCount;
    at.payload += this.#payloadBytes();
    this.location = this.end;
  }

  /**
   * Advances to the next valid frame or the end of the extent. Returns the point at which the log
   * continues.
   */
  async skipCorruptRange(): Promise<LogPoint> {
    const found = await this.findAfter();
    const isInside = found !== null && found.first.position < this.validEnd.position;
    copyPoint(this.at, isInside ? found.first : this.validEnd);
    this.location = isInside ? found.location : this.endLocation;
    return this.at;
  }

  /**
   * Loads the remainder of the extent, and returns the next valid frame after the cursor, or
   * `null`. Each frame stores how far its log was synced when it was written. `syncedPosition` is
   * the highest of these positions among all valid frames after the cursor.
   */
  async findAfter(): Promise<
    { location: number; first: LogPoint; syncedPosition: number } | null
  > {
    await this.#load(this.endLocation - this.location);
    const scanner = this.#scanner!;
    const { position } = this.at;
    let found: { location: number; first: LogPoint; syncedPosition: number } | null = null;
    let at = FRAME_HEADER_BYTES;
    for (;;) {
      const location = scanner.findAfter(at, position);
      if (location < 0) return found;
      const { firstPosition, firstOffset, unsyncedPositions } = scanner.header;
      found ??= {
        location: this.location + location,
        first: { position: firstPosition, offset: firstOffset, payload: this.at.payload },
        syncedPosition: 0,
      };
      found.syncedPosition = Math.max(found.syncedPosition, firstPosition - unsyncedPositions);
      at = scanner.endOf(location);
    }
  }

  #payloadBytes(): number {
    const { bodyBytes, count, hasBatches } = this.header;
    return hasBatches
      ? countRecords(this.body())!.payloadBytes
      : bodyBytes - count * RECORD_HEADER_BYTES;
  }

  #loadedBytesAhead(): number {
    return this.#windowLocation + this.#window.length - this.location;
  }

  /** Loads a window that starts at the cursor. */
  async #load(bytes: number): Promise<void> {
    const { file, start } = this.extent;
    const length = Math.max(0, Math.min(bytes, this.endLocation - this.location));
    const callerBuffer = this.#callerBuffer;
    let window = callerBuffer !== undefined && length <= callerBuffer.length
      ? callerBuffer.subarray(0, length)
      : new Uint8Array(length);
    if (file.disk === null) {
      window = window.subarray(0, 0);
    } else if (length > 0) {
      const fileOffset = start + this.location;
      const location = { file: file.disk, fileOffset, length };
      const read: DiskRead = { ...location, buffer: window, bufferOffset: 0, got: 0 };
      await this.#source.disk.read([read]);
      window = window.subarray(0, read.got);
    }
    this.#window = window;
    this.#windowLocation = this.location;
    const { journalEpoch, generation } = this.extent;
    this.#scanner = new FrameScanner(
      window,
      { logId: this.#logId, journalEpoch, generation },
      this.#source.key,
    );
  }
}
