/**
 * Reads a whole store and reports what is damaged. Can pass all readable entries on (`walrus dump`).
 * Changes nothing.
 *
 * @module
 */

import { type Clock, type Logger, type ReadableDisk, silentLogger } from "../../world/mod.ts";
import {
  CATALOG_LOG_ID,
  DataFiles,
  type DataRecords,
  type Extent,
  ExtentCursor,
  type FrameSource,
  type LogImage,
  type LogPoint,
  resolveLimits,
  type StorageLimits,
} from "../layout/mod.ts";
import { type CorruptRange, type Crc32c, payloadBytesOf, RecordReader } from "../common/mod.ts";
import { LogState, toCorruptRange } from "../writing/mod.ts";
import { readCheckpoint, recover } from "./recovery.ts";
import { SalvageReader } from "../reading/mod.ts";

/** What verification needs. */
export interface VerifyWorld {
  disk: ReadableDisk;
  clock: Clock;
  crc: Crc32c;
  logger?: Logger;
  bootId?: string;
  limits?: Partial<StorageLimits>;
}

/** A range that can't be read. */
export interface BadFrame extends CorruptRange {
  log: string;
  /**
   * `torn`: the end of a log as a crash leaves it. Nothing acknowledged is lost then. But if the very last
   * frame of a log becomes corrupt, it looks the same.
   */
  kind: "corrupt" | "torn";
}

/** One log and its size. */
export interface VerifiedLog {
  name: string;
  startPosition: number;
  endPosition: number;
  startOffset: number;
  endOffset: number;
  payloadBytes: number;
  frames: number;
  certain: boolean;
}

/** What verification found. */
export interface VerifyReport {
  /** The last process closed the store properly. */
  clean: boolean;
  logs: VerifiedLog[];
  bad: BadFrame[];
  /** Data files that are missing or too short, each with what is wrong. No node starts before they are back. */
  missing: string[];
  /** A checkpoint, or a copy of the cold list, that is damaged or missing. Nothing is lost: the other one is enough. */
  badIndex: string | null;
  files: number;
  fileBytes: number;
  bytesRead: number;
  durationMs: number;
}

/** A whole record that was read: an entry, or several messages. */
export type VisitedEntry = Pick<
  RecordReader,
  "bytes" | "recordStart" | "start" | "end" | "positions" | "isBatch" | "isBlank"
>;

/** Receives the entries that verification reads. */
export interface EntryVisitor {
  /** Returns the names of the logs to read, in order. */
  choose(names: readonly string[]): readonly string[];
  /**
   * Takes the log's record whose first message is at `offset`. Called in order. ⚠ `bytes[recordStart, end)` is valid
   * until it returns.
   */
  take(log: string, offset: number, entry: VisitedEntry): void;
}

/** Bytes to read at a time. */
const WINDOW_BYTES = 1 << 20;

/**
 * Checks every frame of every log; `null` if the directory has no store.
 *
 * A corrupt journal is reported as damage of the log `catalog`. The other logs are then checked as far as
 * the journal is known.
 *
 * @param taker `null`: checks all logs, in any order.
 * @throws {ForeignDirectoryError} if no checkpoint can be read.
 */
export async function verifyStore(
  world: VerifyWorld,
  taker: EntryVisitor | null = null,
): Promise<VerifyReport | null> {
  const { disk, clock, crc, logger = silentLogger, bootId = "" } = world;
  const startMs = clock.nowMs();
  const limits = resolveLimits(world.limits);
  const checkpoint = await readCheckpoint(disk, crc);
  if (checkpoint === null) return null;
  const files = await DataFiles.open(disk, limits);
  const reads = new SalvageReader(disk);
  try {
    const { image, journaled, catalogCorruption, missing, report } = await recover(
      checkpoint,
      files,
      {
        disk: reads,
        clock,
        logger,
        crc,
        limits,
        bootId,
        isReadOnly: true,
      },
    );
    const key = { crc, salt: image.salt };
    const verifier = new Verifier({ disk: reads, files, key }, taker);
    const logs: VerifiedLog[] = [];
    const { cold } = checkpoint;
    for (const chosen of chosenOf(image.logs, taker)) {
      // A copy, so that only one cold log has its extents in memory.
      const log = { ...chosen };
      if (log.cold !== undefined) await cold.thaw([log]);
      logs.push(await verifier.verify(log, journaled.get(log.id) ?? []));
    }
    const torn = report.torn.map(({ position, ...place }): BadFrame => (
      { ...place, firstPosition: position, endPosition: position, kind: "torn" }
    ));
    const journal: BadFrame[] = catalogCorruption === null
      ? []
      : [{ log: "catalog", ...catalogCorruption, kind: "corrupt" }];
    const lost = [...new Set(cold.lost)].map(({ file, fileOffset, log }): BadFrame => (
      { log, file, fileOffset, firstPosition: 0, endPosition: 0, kind: "corrupt" }
    ));
    const isColdListComplete = lost.length + cold.missing.length === 0;
    return {
      clean: report.clean,
      logs,
      bad: [...journal, ...lost, ...torn, ...verifier.bad],
      missing: [...cold.missing, ...missing],
      badIndex: checkpoint.damaged[0] ?? (isColdListComplete ? cold.damaged[0] : null) ?? null,
      files: files.count,
      fileBytes: files.totalBytes,
      bytesRead: verifier.bytesRead,
      durationMs: clock.nowMs() - startMs,
    };
  } finally {
    await files.close();
  }
}

function chosenOf(logs: readonly LogImage[], taker: EntryVisitor | null): LogImage[] {
  const users = logs.filter(({ id }) => id !== CATALOG_LOG_ID);
  if (taker === null) return users;
  const byName = new Map(users.map((log) => [log.name, log]));
  return taker.choose([...byName.keys()]).map((name) => byName.get(name)!);
}

class Verifier {
  readonly bad: BadFrame[] = [];
  bytesRead = 0;
  readonly #source: FrameSource & { files: DataFiles };
  readonly #taker: EntryVisitor | null;

  constructor(source: FrameSource & { files: DataFiles }, taker: EntryVisitor | null) {
    this.#source = source;
    this.#taker = taker;
  }

  async verify(image: LogImage, journaled: readonly DataRecords[]): Promise<VerifiedLog> {
    const log = new LogState(image, { files: this.#source.files, durability: "each" });
    let frames = journaled.length;
    // The journal's frames were checked when it was replayed.
    for (const record of journaled) {
      const { bytes, count, entryCount } = record;
      this.bytesRead += bytes.length;
      log.endPosition += count;
      log.endOffset += entryCount;
      log.endPayload += payloadBytesOf(record)!;
    }
    // Damage in an extent that no longer exists, because nothing else was left in it.
    const gone = log.damaged.filter(({ first }) => log.extentAt(first.position) < 0);
    for (const damage of gone) {
      this.bad.push({ log: log.name, ...toCorruptRange(damage), kind: "corrupt" });
    }
    for (const [index, extent] of log.extents.entries()) {
      frames += await this.#verifyExtent(log, { index, extent });
    }
    const at = { ...log.extentsWritten };
    for (const { bytes, count, entryCount } of journaled) {
      this.#handOut(log, { at, bytes, endPosition: log.endPosition });
      at.position += count;
      at.offset += entryCount;
    }
    return {
      name: log.name,
      startPosition: log.start.position,
      endPosition: log.endPosition,
      startOffset: log.start.offset,
      endOffset: log.endOffset,
      payloadBytes: log.endPayload - log.start.payload,
      frames,
      certain: !log.isUncertain && !this.bad.some((bad) => bad.log === log.name),
    };
  }

  async #verifyExtent(
    log: LogState,
    { index, extent }: { index: number; extent: Extent },
  ): Promise<number> {
    const reach = log.extentEnd(index);
    const cursor = new ExtentCursor(extent, this.#source, {
      logId: log.id,
      reach,
      at: extent.first,
      place: 0,
      endLocation: extent.usedBytes,
      windowBytes: WINDOW_BYTES,
    });
    let frames = 0;
    while (cursor.at.position < reach.position) {
      const verdict = cursor.tryJudge() ?? await cursor.judge();
      if (verdict === "frame" && cursor.isBodyComplete()) {
        frames++;
        this.bytesRead += cursor.header.bodyBytes;
        this.#handOut(log, { at: cursor.at, bytes: cursor.body(), endPosition: reach.position });
        cursor.advance();
        continue;
      }
      const firstPosition = cursor.at.position;
      const fileOffset = extent.start + cursor.place;
      const { position: endPosition } = await cursor.skipCorruptRange();
      if (endPosition <= log.start.position) continue; // trimmed
      const file = extent.file.name;
      const range = { firstPosition, endPosition, file, fileOffset };
      this.bad.push({ log: log.name, ...range, kind: "corrupt" });
    }
    return frames;
  }

  /** Passes on the entries among the records, except trimmed and cut ones. */
  #handOut(
    log: LogState,
    { at, bytes, endPosition }: { at: Readonly<LogPoint>; bytes: Uint8Array; endPosition: number },
  ): void {
    if (this.#taker === null) return;
    const reader = new RecordReader(bytes);
    let { position, offset } = at;
    while (position < endPosition && reader.next()) {
      const isWanted = !reader.isControl && position >= log.start.position;
      if (isWanted) this.#taker.take(log.name, offset, reader);
      position += reader.positions;
      offset += reader.offsets;
    }
  }
}
