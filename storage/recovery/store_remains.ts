/**
 * Reads what is left of a store, even if it refuses to open (docs/internals/restore.md).
 * Writes nothing.
 *
 * @module
 */

import { silentLogger } from "../../world/mod.ts";
import type { FoundColdLogs } from "../cold/mod.ts";
import { type CorruptBytes, CorruptColdListError, RecordReader } from "../common/mod.ts";
import {
  CATALOG_LOG_ID,
  claimsOfHeader,
  DATA_RECORD_BYTES,
  type DataFields,
  DataFiles,
  DataRecords,
  decodeCatalogRecord,
  FRAME_HEADER_BYTES,
  type LogImage,
  newLogImage,
  readDataRecord,
  resolveLimits,
} from "../layout/mod.ts";
import { SalvageReader } from "../reading/mod.ts";
import { cursorOfRun, findFrameRuns, type FrameRun, frameRunsOf } from "./frame_runs.ts";
import { type FoundCheckpoint, readCheckpoint, recover } from "./recovery.ts";
import type { RecoveryDeps } from "./tail_scan.ts";
import type { VerifyWorld } from "./verify_store.ts";

/** The prefix of the names of logs whose real names were lost with the journal. */
export const UNNAMED_LOG_PREFIX = "unnamed/";

type Point = CorruptBytes["first"];

/** Adjacent intact records, or a corrupt range. */
export type LogPart = Point & { readonly bytes: Uint8Array } | { readonly corrupt: CorruptBytes };

/** What is left of one log. */
export interface LogRemains {
  /** The furthest point that the log is known to have reached. */
  readonly end: Point;
  /** Yields the parts in log order. They may overlap, and may leave gaps. */
  parts(): AsyncGenerator<LogPart>;
}

interface FoundLog {
  readonly image: LogImage;
  /** The records that the image doesn't locate. */
  readonly runs: FrameRun[];
  readonly journaled: DataRecords[];
}

/** Owns the open data files of a store that is only read. */
export class StoreRemains {
  readonly logs: Map<string, LogRemains> = new Map();
  /** A description of each damaged file or index. */
  readonly problems: string[] = [];
  /** Identifies the frames in which a flipped bit was corrected so far. */
  readonly correctedFrames: Set<string> = new Set();
  /** If set, any log may lack its last records, and whole logs may be missing. */
  isJournalDamaged = false;
  readonly #deps: RecoveryDeps;
  readonly #cold: FoundColdLogs;
  readonly #journalEpoch: number;
  readonly #found = new Map<number, FoundLog>();

  private constructor(deps: RecoveryDeps, { cold, image }: FoundCheckpoint) {
    this.#journalEpoch = image.journalEpoch;
    const onCorrected = (frame: string) => this.correctedFrames.add(frame);
    this.#deps = { ...deps, key: { ...deps.key, onCorrected } };
    this.#cold = cold;
  }

  /**
   * Returns `null` if the directory contains no store.
   *
   * @throws {ForeignDirectoryError | MissingFileError} if no checkpoint can be read.
   */
  static async open({ clock, crc, disk, ...world }: VerifyWorld): Promise<StoreRemains | null> {
    const checkpoint = await readCheckpoint(disk, crc);
    if (checkpoint === null) return null;
    const { cold, image: { logs, salt } } = checkpoint;
    const limits = resolveLimits(world.limits);
    const files = await DataFiles.open(disk, limits);
    const deps = { disk: new SalvageReader(disk), files, limits, key: { crc, salt } };
    const store = new StoreRemains(deps, checkpoint);
    const journalStart = logs.find(({ id }) => id === CATALOG_LOG_ID)?.knownEnd.position ?? 0;
    try {
      const { catalogCorruption, image, journaled, missing, report } = await recover(
        checkpoint,
        files,
        {
          ...deps,
          ...store.#deps.key,
          clock,
          logger: silentLogger,
          bootId: "",
          isReadOnly: true,
        },
      );
      store.problems.push(...cold.missing, ...missing);
      if (cold.lost.length > 0) store.problems.push("the index of sealed logs is corrupt");
      if (catalogCorruption !== null) store.problems.push("the journal is corrupt");
      store.isJournalDamaged = catalogCorruption !== null ||
        (missing.length > 0 && !report.clean) ||
        image.sequence < checkpoint.lastCommit.checkpointSequence - 1;
      if (store.isJournalDamaged) journaled.clear();
      for (const log of image.logs.filter(({ id }) => id !== CATALOG_LOG_ID)) {
        store.#found.set(log.id, { image: log, runs: [], journaled: journaled.get(log.id) ?? [] });
      }
      if (store.isJournalDamaged) {
        await store.#search((id) => store.#logOf(id, image), {
          epoch: image.journalEpoch,
          journalStart,
        });
      }
      for (const log of [...store.#found.values()].sort((a, b) => a.image.id - b.image.id)) {
        store.logs.set(log.image.name, { end: endOf(log), parts: () => store.#partsOf(log) });
      }
      return store;
    } catch (error) {
      await files.close();
      throw error;
    }
  }

  close(): Promise<void> {
    return this.#deps.files.close();
  }

  /**
   * Adds the copies of a damaged log's records that are still in freed parts of the journal. Reads
   * all data files.
   */
  async searchCopiesOf(name: string): Promise<void> {
    const log = this.#found.values().find(({ image }) => image.name === name);
    if (log === undefined) return;
    // Each start of the store begins a new journal (an *epoch*). ⛔ Use the copies in an earlier
    // journal only up to the position where the log's extents of that epoch end. A crash may have
    // cut off the later records, and the next epoch has then given their positions to other
    // records.
    const ends = new Map<number, number>();
    for (const run of frameRunsOf(log.image)) {
      const cursor = cursorOfRun(run, this.#deps);
      while (await cursor.validate() === "frame") cursor.advance();
      if (cursor.at.position < run.end.position) {
        ends.set(run.extent.journalEpoch, run.end.position);
      }
    }
    ends.set(this.#journalEpoch, Infinity);
    for (const [epoch, endPosition] of ends) {
      await this.#search((id) => id === log.image.id ? log : undefined, { epoch, endPosition });
    }
  }

  /** Returns `undefined` for a log that was deleted before the journal's gap. */
  #logOf(id: number, { nextLogId }: { nextLogId: number }): FoundLog | undefined {
    if (id >= nextLogId && !this.#found.has(id)) {
      const image = newLogImage(id, `${UNNAMED_LOG_PREFIX}${id}`, null);
      this.#found.set(id, { image, runs: [], journaled: [] });
    }
    return this.#found.get(id);
  }

  /**
   * Finds the frames of one journal epoch without the catalog, and reads the journal past its gaps.
   */
  async #search(
    logOf: (id: number) => FoundLog | undefined,
    options: { epoch: number; journalStart?: number; endPosition?: number },
  ): Promise<void> {
    const { endPosition = Infinity, epoch, journalStart = 0 } = options;
    const runs = await findFrameRuns(this.#deps, epoch);
    const deleted = new Set<number>();
    for (const run of runs.sort((a, b) => a.extent.first.position - b.extent.first.position)) {
      const end = { ...run.end, position: Math.min(run.end.position, endPosition) };
      if (run.extent.first.position < endPosition) logOf(run.logId)?.runs.push({ ...run, end });
      if (run.logId !== CATALOG_LOG_ID || run.end.position <= journalStart) continue;
      for await (const part of this.#read(run)) {
        if ("corrupt" in part) continue;
        const { bytes } = part;
        const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
        for (const reader = new RecordReader(bytes); reader.next();) {
          const data = readDataRecord(view, reader);
          const record = data === null ? decodeCatalogRecord(reader.payload()) : null;
          const log = logOf((data ?? record)!.logId);
          if (log === undefined) continue;
          if (data !== null && data.position + data.count <= endPosition) {
            this.#addData(log, data, reader.payload().subarray(DATA_RECORD_BYTES));
          }
          if (record?.kind === "created") log.image.name = record.name;
          if (record?.kind === "deleted") deleted.add(record.logId);
        }
      }
    }
    for (const id of deleted) this.#found.delete(id);
  }

  #addData({ journaled }: FoundLog, fields: DataFields, bytes: Uint8Array): void {
    const sizes = { bytes: bytes.length, bytesMax: this.#deps.limits.frameBytesTarget };
    if (!journaled.at(-1)?.isFollowedBy(fields, sizes)) journaled.push(new DataRecords(fields));
    journaled.at(-1)!.add(bytes, fields);
  }

  async *#partsOf({ image, journaled, runs }: FoundLog): AsyncGenerator<LogPart> {
    // Load into a copy, so that only one cold log's extents are in memory at a time.
    const log = { ...image };
    await this.#cold.makeWarm(log.cold === undefined ? [] : [log]).catch((error) => {
      if (!(error instanceof CorruptColdListError)) throw error;
    });
    const searched = new Set(runs.map(({ extent }) => extent.generation));
    const listed = frameRunsOf(log).filter(({ extent }) => !searched.has(extent.generation));
    const startOf = (each: FrameRun | DataRecords) =>
      ("extent" in each ? each.extent.first : each).position;
    for (const each of [...listed, ...runs, ...journaled].sort((a, b) => startOf(a) - startOf(b))) {
      if ("extent" in each) yield* this.#read(each);
      else if (each.count > 0) {
        yield { position: each.position, offset: each.offset, bytes: each.bytes };
      }
    }
  }

  async *#read(run: FrameRun): AsyncGenerator<LogPart> {
    const cursor = cursorOfRun(run, this.#deps);
    const { key } = this.#deps;
    while (cursor.at.position < run.end.position) {
      const first = { ...cursor.at };
      const { location } = cursor;
      if (await cursor.validate() === "frame" && cursor.isBodyComplete()) {
        yield { ...first, bytes: firstRecordsOf(cursor.body(), run.end.position - first.position) };
        cursor.advance();
        continue;
      }
      const next = { ...await cursor.skipCorruptRange() };
      const all = cursor.loaded(location, cursor.location);
      if (all.length <= FRAME_HEADER_BYTES) continue;
      const frame = claimsOfHeader(all, key);
      const bytes = all.subarray(FRAME_HEADER_BYTES);
      // ⛔ A rejected frame with a valid checksum is stale, and may belong to another log.
      const isStale = frame.bodyBytes <= bytes.length &&
        key.crc(bytes, 0, frame.bodyBytes, frame.seed) === frame.checksum;
      if (!isStale) yield { corrupt: { first, next, bytes, frame, isUnreadable: false } };
    }
  }
}

function endOf({ image, journaled, runs }: FoundLog): Point {
  const ends: Point[] = [
    image.knownEnd,
    ...runs.map(({ end }) => end),
    ...journaled.map((data) => ({
      position: data.position + data.count,
      offset: data.offset + data.entryCount,
    })),
  ];
  return ends.reduce((last, end) => end.position > last.position ? end : last);
}

/** Omits the records that a truncation has left in their frame. */
function firstRecordsOf(body: Uint8Array, positions: number): Uint8Array {
  const reader = new RecordReader(body);
  for (let count = 0; reader.next(); count += reader.positions) {
    if (count >= positions) return body.subarray(0, reader.recordStart);
  }
  return body;
}
