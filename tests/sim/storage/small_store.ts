/**
 * A store of a few KiB with an example of every structure: several logs, frames in extents and in
 * the journal, a journal with a second extent, multi-frame appends, all kinds of records, a
 * truncated tail, a trimmed head, a deleted log, and checkpoints. Tests corrupt its files.
 *
 * @module
 */

import { RealClock } from "../../../world/real/mod.ts";
import { SeededRandom, SimDrive } from "../world/mod.ts";
import {
  type Log,
  type LogStore,
  openLogStore,
  RecordBatchBuilder,
  type StorageLimits,
} from "../../../storage/mod.ts";
import { addRecord, type ModelRecord, pushPositions, type RecordKind } from "./model_record.ts";
import { TINY_LIMITS } from "../../helpers/storage/tiny_limits.ts";

/** How the store was stopped. */
export type SmallStoreEnd =
  /** Closed cleanly. */
  | "closed"
  /** Killed. The newest frame is in the journal. */
  | "killed"
  /** Killed. The newest frame is in its log's own extent. */
  | "killedInExtents";

/** One acknowledged record. */
export interface SmallRecord extends ModelRecord {
  /** The serial number of the record's append, across all logs. */
  append: number;
}

/** The records that a log must have. */
export interface SmallLog {
  startPosition: number;
  /** All records by position, including trimmed ones. A batch appears once per message. */
  records: SmallRecord[];
  /** Truncated records by position. They may reappear if the journal loses the truncation. */
  former: ReadonlyMap<number, SmallRecord>;
}

/** A store that was stopped. */
export interface SmallStore {
  files: ReadonlyMap<string, Uint8Array>;
  logs: ReadonlyMap<string, SmallLog>;
}

/** Limits that keep the entire store at a few KiB. */
export const SMALL_LIMITS: StorageLimits = {
  ...TINY_LIMITS,
  fileBytesMin: 16 * 1024,
  fileBytesMax: 16 * 1024,
  extentBytesMax: 4 * 1024,
  frameBytesTarget: 256,
  extentWriteBytesMin: 400,
  checkpointEveryBytes: 1024 * 1024,
  checkpointEveryJournalBytesMin: 1024 * 1024,
  checkpointEveryJournalBytes: 1024 * 1024,
  indexStrideBytes: 256,
  recoveryProbeBytes: 128,
  zeroAheadBytes: 0,
};

/** Opens the store of a drive. Kills the process that had it open. */
function openSmall(drive: SimDrive): Promise<LogStore> {
  drive.kill();
  const world = { disk: drive.mount(), clock: new RealClock(), random: new SeededRandom(2) };
  return openLogStore(world, { limits: SMALL_LIMITS });
}

/** Returns a drive that contains these files. */
export function driveOf(files: ReadonlyMap<string, Uint8Array>): SimDrive {
  const drive = new SimDrive({ clock: new RealClock(), random: new SeededRandom(1) });
  for (const [name, bytes] of files) drive.putFile(name, bytes);
  return drive;
}

/** Builds the store in two sessions. */
export async function makeSmallStore(end: SmallStoreEnd): Promise<SmallStore> {
  const maker = new SmallStoreMaker();
  await maker.open();
  for (const name of ["x", "y", "gone"]) maker.create(name);
  for (const bytes of [30, 60, 450]) await maker.append("x", [bytes]);
  await maker.append("y", [500]);
  await maker.append("gone", [20]);
  await maker.append("x", [20, 30, 40]);
  await maker.append("x", [10], "control");
  await maker.append("x", [9], "control");
  await maker.close();
  // The appends of the second session are only in the journal and in the logs' tails.
  await maker.open();
  for (const bytes of [410, 8, 120]) await maker.append("x", [bytes]);
  await maker.append("y", [420]);
  await maker.append("y", [430, 60]);
  await maker.append("y", [25]);
  await maker.truncateLogTail("y", 2);
  await maker.append("y", [35, 410], "batch");
  await maker.trimHead("x", 4);
  await maker.delete("gone");
  maker.create("z");
  for (let round = 0; round < 18; round++) await maker.append("z", [50 + 7 * round % 90]);
  await maker.append("z", [150, 180, 90]);
  await maker.append("z", [12], "control");
  await maker.append("z", [24, 90], "batch");
  await maker.append("z", [31], "blank");
  await maker.append("y", [9], "control");
  for (const bytes of [70, 33]) await maker.append("z", [bytes]);
  await maker.append("z", [9], "control");
  // The two preceding appends are in the journal. Only the extent shows that the log continues.
  await maker.append("x", [444]);
  await maker.append("z", [21]);
  if (end === "killedInExtents") await maker.append("y", [460]);
  if (end === "closed") await maker.close();
  return maker.done();
}

class SmallStoreMaker {
  readonly #drive = new SimDrive({ clock: new RealClock(), random: new SeededRandom(1) });
  readonly #logs = new Map<string, SmallLog>();
  readonly #random = new SeededRandom("payloads");
  #appends = 0;
  #store!: LogStore;

  async open(): Promise<void> {
    this.#store = await openSmall(this.#drive);
  }

  async close(): Promise<void> {
    await this.#store.close();
  }

  create(name: string): void {
    this.#store.create(name);
    this.#logs.set(name, { startPosition: 0, records: [], former: new Map() });
  }

  async append(
    name: string,
    lengths: readonly number[],
    kind: RecordKind = "entry",
  ): Promise<void> {
    const builder = new RecordBatchBuilder();
    this.#appends++;
    for (const length of lengths) {
      const payload = new Uint8Array(length);
      // No zeroes, so that no payload looks like unused space.
      for (let at = 0; at < length; at++) payload[at] = 1 + this.#random.below(255);
      const hasMessages = kind === "batch" || kind === "blank";
      const record = {
        kind,
        payload,
        positions: hasMessages ? 3 : 1,
        timestampMs: hasMessages ? this.#appends : -1,
        append: this.#appends,
      };
      addRecord(builder, record);
      pushPositions(this.#logs.get(name)!.records, record);
    }
    await this.#log(name).append(builder);
  }

  async truncateLogTail(name: string, position: number): Promise<void> {
    this.#appends++;
    await this.#log(name).truncateTail(position);
    const log = this.#logs.get(name)!;
    const gone = log.records.splice(position);
    log.former = new Map(gone.map((record, index) => [position + index, record]));
  }

  async trimHead(name: string, position: number): Promise<void> {
    this.#appends++;
    await this.#log(name).trimHead(position);
    this.#logs.get(name)!.startPosition = position;
  }

  async delete(name: string): Promise<void> {
    this.#appends++;
    await this.#store.delete(name);
    this.#logs.delete(name);
  }

  done(): SmallStore {
    this.#drive.kill();
    const files = this.#drive.names().map((name) => [name, this.#drive.copyFile(name)] as const);
    return { files: new Map(files), logs: this.#logs };
  }

  #log(name: string): Log {
    return this.#store.get(name)!;
  }
}
