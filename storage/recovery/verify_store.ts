/**
 * Reads an entire store and reports corruption. Optionally passes all readable entries to a visitor
 * (`walrus dump`). Writes nothing.
 *
 * @module
 */

import { type Clock, type Logger, type ReadableDisk, silentLogger } from "../../world/mod.ts";
import {
  appendsFrom,
  CATALOG_LOG_ID,
  dataFileName,
  DataFiles,
  type Extent,
  ExtentCursor,
  findExtentOverlaps,
  type FrameSource,
  type IntakeLog,
  type LogImage,
  type LogPoint,
  newLogImage,
  readIntake,
  resolveLimits,
  type StorageLimits,
} from "../layout/mod.ts";
import {
  type CorruptRange,
  type Crc32c,
  payloadBytesOf,
  type RecordBatch,
  RecordReader,
} from "../common/mod.ts";
import { LogState, toCorruptRange } from "../writing/mod.ts";
import { readCheckpoint, recover } from "./recovery.ts";
import { SalvageReader } from "../reading/mod.ts";

/** Dependencies and options of {@link verifyStore}. */
export interface VerifyWorld {
  disk: ReadableDisk;
  clock: Clock;
  crc: Crc32c;
  logger?: Logger;
  bootId?: string;
  limits?: Partial<StorageLimits>;
}

/** An unreadable range of a log. */
export interface BadFrame extends CorruptRange {
  log: string;
  /**
   * Why the range is unreadable. `corrupt`: stored data was damaged. `torn`: a crash left an
   * incomplete write at the end of the log, which loses no acknowledged data. Corruption of a log's
   * very last frame can look the same, and is then reported as `torn`.
   */
  kind: "corrupt" | "torn";
}

/** The bounds and size of a verified log. */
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

/** The result of {@link verifyStore}. */
export interface VerifyReport {
  /** Whether the previous process shut down cleanly. */
  clean: boolean;
  logs: VerifiedLog[];
  bad: BadFrame[];
  /** Byte ranges that belong to two logs. See `extent_overlaps.ts`. */
  overlaps: { logs: readonly [string, string]; file: string; fileOffset: number; bytes: number }[];
  /**
   * A description of each missing or truncated data file. The node refuses to start until they are
   * restored.
   */
  missing: string[];
  /**
   * Name of a corrupt or missing checkpoint or cold list copy. No data is lost, because the other
   * copy suffices.
   */
  badIndex: string | null;
  files: number;
  fileBytes: number;
  bytesRead: number;
  durationMs: number;
}

/** A complete log record: a single entry or a batch of messages. */
export type VisitedEntry = Pick<
  RecordReader,
  "bytes" | "recordStart" | "start" | "end" | "positions" | "isBatch" | "isBlank"
>;

/** Receives the entries that verification reads. */
export interface EntryVisitor {
  /** Returns the names of the logs to read, in order. */
  choose(names: readonly string[]): readonly string[];
  /**
   * Receives the record whose first message is at `offset`. Called in log order. ⚠
   * `bytes[recordStart, end)` is valid only during the call.
   */
  take(log: string, offset: number, entry: VisitedEntry): void;
  /**
   * Receives the payload of a control record, in order with the entries. ⚠ It is valid only during
   * the call.
   */
  takeControl?(payload: Uint8Array): void;
  /** Receives the bytes read so far, and an estimate of their total. */
  onProgress?: ((bytes: number, totalBytes: number) => void) | undefined;
}

/** Read size, in bytes. */
const WINDOW_BYTES = 1 << 20;

/**
 * Verifies every frame of every log. Returns `null` if the directory contains no store.
 *
 * A corrupt journal is reported as corruption of the log `catalog`. The other logs are then
 * verified in the state that replay reached.
 *
 * @param visitor If `null`, all logs are verified, in any order.
 * @throws {ForeignDirectoryError} if no checkpoint can be read.
 */
export async function verifyStore(
  world: VerifyWorld,
  visitor: EntryVisitor | null = null,
): Promise<VerifyReport | null> {
  const { disk, clock, crc, logger = silentLogger, bootId = "" } = world;
  const startMs = clock.nowMs();
  const limits = resolveLimits(world.limits);
  const checkpoint = await readCheckpoint(disk, crc);
  if (checkpoint === null) return null;
  const files = await DataFiles.open(disk, limits);
  const reads = new SalvageReader(disk);
  try {
    const readOnly = { disk: reads, clock, logger, crc, limits, bootId, isReadOnly: true };
    const recovered = await recover(checkpoint, files, readOnly);
    const { image, journaled, catalogCorruption, missing, report } = recovered;
    const key = { crc, salt: image.salt };
    const verifier = new Verifier({ disk: reads, files, key }, visitor);
    const logs: VerifiedLog[] = [];
    const { cold } = checkpoint;
    const foundIntake = await readIntake(disk, { crc, id: image.intakeId });
    const intake = foundIntake?.logs ?? new Map<string, IntakeLog>();
    const known = new Set(image.logs.map(({ name }) => name));
    const onlyInIntake = [...intake.keys()].filter((name) => !known.has(name))
      .map((name, index) => newLogImage(image.nextLogId + index, name, null));
    const selected = selectLogs([...image.logs, ...onlyInIntake], visitor);
    for (const { knownEnd, start } of selected) {
      verifier.totalBytes += knownEnd.payload - start.payload;
    }
    for (const selectedLog of selected) {
      // Load into a copy, so that only one cold log's extents are in memory at a time.
      const log = { ...selectedLog };
      if (log.cold !== undefined) await cold.makeWarm([log]);
      logs.push(await verifier.verify(log, journaled.get(log.id) ?? [], intake.get(log.name)));
    }
    const torn = report.torn.concat(foundIntake?.torn ?? []).map((
      { position, ...location },
    ): BadFrame => (
      { ...location, firstPosition: position, endPosition: position, kind: "torn" }
    ));
    const journal: BadFrame[] = catalogCorruption === null
      ? []
      : [{ log: "catalog", ...catalogCorruption, kind: "corrupt" }];
    const lost = [...new Set(cold.lost)].map(({ file, fileOffset, log }): BadFrame => (
      { log, file, fileOffset, firstPosition: 0, endPosition: 0, kind: "corrupt" }
    ));
    const overlaps = findExtentOverlaps(image.logs).map(({ fileNumber, length, logs, start }) => (
      { logs, file: dataFileName(fileNumber), fileOffset: start, bytes: length }
    ));
    const isColdListComplete = lost.length + cold.missing.length === 0;
    return {
      clean: report.clean,
      logs,
      bad: [...journal, ...lost, ...torn, ...verifier.bad],
      overlaps,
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

function selectLogs(logs: readonly LogImage[], visitor: EntryVisitor | null): LogImage[] {
  const userLogs = logs.filter(({ id }) => id !== CATALOG_LOG_ID);
  if (visitor === null) return userLogs;
  const byName = new Map(userLogs.map((log) => [log.name, log]));
  return visitor.choose([...byName.keys()]).map((name) => byName.get(name)!);
}

class Verifier {
  readonly bad: BadFrame[] = [];
  bytesRead = 0;
  /** The payload of the selected logs. */
  totalBytes = 0;
  readonly #source: FrameSource & { files: DataFiles };
  readonly #visitor: EntryVisitor | null;

  constructor(source: FrameSource & { files: DataFiles }, visitor: EntryVisitor | null) {
    this.#source = source;
    this.#visitor = visitor;
  }

  async verify(
    image: LogImage,
    inJournal: readonly RecordBatch[],
    inIntake: IntakeLog | undefined,
  ): Promise<VerifiedLog> {
    const log = new LogState(image, { files: this.#source.files, durability: "each" });
    const endOffset = inJournal.reduce((end, { entryCount }) => end + entryCount, log.endOffset);
    const journaled = inJournal.concat(inIntake ? appendsFrom(inIntake, endOffset) : []);
    let frames = journaled.length;
    // The records of the journal and the intake were validated when they were read.
    for (const record of journaled) {
      const { bytes, count, entryCount } = record;
      this.bytesRead += bytes.length;
      log.endPosition += count;
      log.endOffset += entryCount;
      log.endPayload += payloadBytesOf(record)!;
    }
    // Report corrupt ranges whose extent was freed because it contained nothing else.
    const freedRanges = log.damaged.filter(({ first }) => log.extentAt(first.position) < 0);
    for (const damage of freedRanges) {
      this.bad.push({ log: log.name, ...toCorruptRange(damage), kind: "corrupt" });
    }
    for (const [index, extent] of log.extents.entries()) {
      frames += await this.#verifyExtent(log, { index, extent });
    }
    const at = { ...log.extentsWritten };
    for (const { bytes, count, entryCount } of journaled) {
      this.#visitRecords(log, { at, bytes, endPosition: log.endPosition });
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
    const validEnd = log.extentEnd(index);
    const cursor = new ExtentCursor(extent, this.#source, {
      logId: log.id,
      validEnd,
      at: extent.first,
      location: 0,
      endLocation: extent.usedBytes,
      windowBytes: WINDOW_BYTES,
    });
    let frames = 0;
    while (cursor.at.position < validEnd.position) {
      const verdict = cursor.tryValidate() ?? await cursor.validate();
      if (verdict === "frame" && cursor.isBodyComplete()) {
        frames++;
        this.bytesRead += cursor.header.bodyBytes;
        this.#visitor?.onProgress?.(this.bytesRead, Math.max(this.bytesRead, this.totalBytes));
        this.#visitRecords(log, {
          at: cursor.at,
          bytes: cursor.body(),
          endPosition: validEnd.position,
        });
        cursor.advance();
        continue;
      }
      const firstPosition = cursor.at.position;
      const fileOffset = extent.start + cursor.location;
      const { position: endPosition } = await cursor.skipCorruptRange();
      if (endPosition <= log.start.position) continue; // The range was trimmed.
      const file = extent.file.name;
      const range = { firstPosition, endPosition, file, fileOffset };
      this.bad.push({ log: log.name, ...range, kind: "corrupt" });
    }
    return frames;
  }

  /** Passes records to the visitor, except those that were trimmed or truncated. */
  #visitRecords(
    log: LogState,
    { at, bytes, endPosition }: { at: Readonly<LogPoint>; bytes: Uint8Array; endPosition: number },
  ): void {
    if (this.#visitor === null) return;
    const reader = new RecordReader(bytes);
    let { position, offset } = at;
    while (position < endPosition && reader.next()) {
      const isWanted = position >= log.start.position;
      if (isWanted && reader.isControl) this.#visitor.takeControl?.(reader.payload());
      else if (isWanted) this.#visitor.take(log.name, offset, reader);
      position += reader.positions;
      offset += reader.offsets;
    }
  }
}
