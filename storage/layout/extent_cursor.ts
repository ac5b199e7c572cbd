/**
 * Walks over the frames of one extent and loads it in parts. Used for reads, recovery and verification.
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

/** What it takes to read frames. */
export interface FrameSource {
  readonly disk: Pick<Disk, "read">;
  readonly key: FrameKey;
}

/** Where a cursor starts, and what it may read. */
interface CursorOptions {
  logId: number;
  /** The end of what counts in this extent: where the next one begins, or where written records end. Default: none. */
  reach?: Readonly<LogPoint>;
  /** The point of the log at which the frame at `place` begins. */
  at: Readonly<LogPoint>;
  /** Where the first frame starts in the extent. */
  place: number;
  /** All frames end at or before this place. */
  endLocation: number;
  /** Bytes to load at a time. */
  windowBytes: number;
  /** Memory to load into, if it is large enough. */
  window?: Uint8Array | undefined;
}

/** A cursor over an extent that may have more frames than its image says. */
export function cursorOver(
  image: ExtentImage,
  store: FrameSource & { readonly files: DataFiles },
  options: Pick<CursorOptions, "at" | "logId" | "place" | "windowBytes">,
): ExtentCursor {
  const extent = new Extent({ ...image, file: store.files.get(image.fileNumber) });
  return new ExtentCursor(extent, store, { ...options, endLocation: image.sizeBytes });
}

const ENDLESS: Readonly<LogPoint> = { position: Infinity, offset: Infinity, payload: Infinity };

/** A place in an extent where a frame should begin, and the point of the log that it should begin with. */
export class ExtentCursor {
  readonly extent: Extent;
  readonly reach: Readonly<LogPoint>;
  readonly at: LogPoint;
  place: number;
  readonly endLocation: number;
  readonly #source: FrameSource;
  readonly #logId: number;
  readonly #given: Uint8Array | undefined;
  #windowBytes: number;
  #windowLocation = 0;
  #window: Uint8Array = new Uint8Array(0);
  #scanner: FrameScanner | null = null;

  constructor(extent: Extent, source: FrameSource, options: CursorOptions) {
    this.extent = extent;
    this.#source = source;
    this.reach = { ...(options.reach ?? ENDLESS) };
    this.at = { position: 0, offset: 0, payload: 0 };
    copyPoint(this.at, options.at);
    this.place = options.place;
    this.endLocation = options.endLocation;
    this.#logId = options.logId;
    this.#windowBytes = options.windowBytes;
    this.#given = options.window;
  }

  /** The header of the frame at the cursor. Valid after a verdict "frame". */
  get header(): FrameHeader {
    return this.#scanner!.header;
  }
  /** Where the frame at the cursor ends. */
  get end(): number {
    return this.#scanner!.endOf(this.place);
  }

  /** Number of loaded bytes. */
  get windowBytes(): number {
    return this.#window.length;
  }

  /** Loads more bytes at a time from now on. */
  growWindow(bytesMax: number): void {
    this.#windowBytes = Math.min(bytesMax, this.#windowBytes * 16);
  }

  /** The frame's packed records: a view of the window. */
  body(): Uint8Array {
    const start = this.place - this.#windowLocation + FRAME_HEADER_BYTES;
    return this.#window.subarray(start, start + this.header.bodyBytes);
  }

  /** The loaded part of `[from, to)` in the extent: a view of the window. */
  loaded(from: number, to: number): Uint8Array {
    const start = Math.max(0, from - this.#windowLocation);
    return this.#window.subarray(start, Math.max(start, to - this.#windowLocation));
  }

  /** Whether the frame at the cursor, just judged, has whole records, and as many as its header says. */
  isBodyComplete(): boolean {
    return this.#scanner!.isBodyComplete(this.place - this.#windowLocation);
  }

  /** Judges the frame at the cursor. `null`: more must be loaded first. */
  tryJudge(): Exclude<FrameVerdict, "short"> | null {
    if (this.#scanner === null) return null;
    const { at, place } = this;
    const verdict = this.#scanner.judge(place - this.#windowLocation, this.endLocation - place);
    if (verdict === "short") return null;
    const { firstPosition, firstOffset } = this.header;
    const isNext = firstPosition === at.position && firstOffset === at.offset;
    return verdict === "frame" && !isNext ? "bad" : verdict;
  }

  /** Judges the frame at the cursor. A frame that the end of the file cuts short is bad. */
  async judge(): Promise<Exclude<FrameVerdict, "short">> {
    const verdict = this.tryJudge();
    if (verdict !== null) return verdict;
    await this.#load(this.#windowBytes);
    const again = this.tryJudge();
    if (again !== null) return again;
    // If the extent was freed meanwhile, its file may be gone too. Readers check that before the verdict.
    if (this.extent.isGone || this.#here() < FRAME_HEADER_BYTES) return "bad";
    await this.#load(FRAME_HEADER_BYTES + this.header.bodyBytes);
    return this.tryJudge() ?? "bad";
  }

  /** Moves to the frame after the one that was just judged. */
  advance(): void {
    const { header, at } = this;
    at.position += header.count;
    at.offset += header.entryCount;
    at.payload += this.#payloadBytes();
    this.place = this.end;
  }

  /** Moves to the next valid frame, or to the extent's end. Returns the point at which the log continues. */
  async skipCorruptRange(): Promise<LogPoint> {
    const found = await this.findAfter();
    const isInside = found !== null && found.first.position < this.reach.position;
    copyPoint(this.at, isInside ? found.first : this.reach);
    this.place = isInside ? found.place : this.endLocation;
    return this.at;
  }

  /**
   * The next valid frame after the cursor. `syncedPosition` is how far the log was known to be synced
   * when any of the valid frames after the cursor was written. Loads the rest of the extent.
   */
  async findAfter(): Promise<
    { place: number; first: LogPoint; syncedPosition: number } | null
  > {
    await this.#load(this.endLocation - this.place);
    const scanner = this.#scanner!;
    const { position } = this.at;
    let found: { place: number; first: LogPoint; syncedPosition: number } | null = null;
    let at = FRAME_HEADER_BYTES;
    for (;;) {
      const place = scanner.findAfter(at, position);
      if (place < 0) return found;
      const { firstPosition, firstOffset, lag } = scanner.header;
      found ??= {
        place: this.place + place,
        first: { position: firstPosition, offset: firstOffset, payload: this.at.payload },
        syncedPosition: 0,
      };
      found.syncedPosition = Math.max(found.syncedPosition, firstPosition - lag);
      at = scanner.endOf(place);
    }
  }

  /** Whether the next `bytes` bytes from the cursor on have anything but zeroes. */
  async hasMoreWithin(bytes: number): Promise<boolean> {
    if (this.#here() < Math.min(bytes, this.endLocation - this.place)) await this.#load(bytes);
    return this.loaded(this.place, this.place + bytes).some((byte) => byte !== 0);
  }

  #payloadBytes(): number {
    const { bodyBytes, count, hasBatches } = this.header;
    return hasBatches
      ? countRecords(this.body())!.payloadBytes
      : bodyBytes - count * RECORD_HEADER_BYTES;
  }

  #here(): number {
    return this.#windowLocation + this.#window.length - this.place;
  }

  /** Loads a window that begins at the cursor. */
  async #load(bytes: number): Promise<void> {
    const { file, start } = this.extent;
    const length = Math.max(0, Math.min(bytes, this.endLocation - this.place));
    const given = this.#given;
    let window = given !== undefined && length <= given.length
      ? given.subarray(0, length)
      : new Uint8Array(length);
    if (file.disk === null) {
      window = window.subarray(0, 0);
    } else if (length > 0) {
      const fileOffset = start + this.place;
      const place = { file: file.disk, fileOffset, length };
      const read: DiskRead = { ...place, buffer: window, bufferOffset: 0, got: 0 };
      await this.#source.disk.read([read]);
      window = window.subarray(0, read.got);
    }
    this.#window = window;
    this.#windowLocation = this.place;
    const { journalEpoch, generation } = this.extent;
    this.#scanner = new FrameScanner(
      window,
      { logId: this.#logId, journalEpoch, generation },
      this.#source.key,
    );
  }
}
