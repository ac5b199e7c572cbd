/**
 * Corrupts a copy of a {@link SmallStore} at one location, opens it, reads all data, and checks the
 * results.
 *
 * Allowed outcomes: all data is intact; an error that names the location; unreadable records, with
 * their location; or a log that ends early and reports that, if the corruption looks like a torn
 * write. Forbidden outcomes: a record that was not appended, a silently missing record, an
 * unrelated error, or an endless loop.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { crc32cByTables } from "../../../storage/common/mod.ts";
import { RealClock } from "../../../world/real/mod.ts";
import type { Disk } from "../../../world/mod.ts";
import { SeededRandom, type SimDrive } from "../world/mod.ts";
import {
  type BadFrame,
  batchOf,
  CorruptionError,
  ForeignDirectoryError,
  type Log,
  type LogStore,
  MissingFileError,
  openLogStore,
  RecordReader,
  type VerifyReport,
  verifyStore,
} from "../../../storage/mod.ts";
import {
  driveOf,
  SMALL_LIMITS,
  type SmallLog,
  type SmallRecord,
  type SmallStore,
} from "./small_store.ts";
import { areSame, copyRecord, startOf } from "./model_record.ts";

/** One change to one file. */
export type Corruption =
  | { kind: "flip"; file: string; at: number; bit: number }
  | { kind: "cut"; file: string; at: number };

/** The outcome of a trial, which is the worst outcome of all logs. */
export type Outcome =
  /** All data is intact. */
  | "whole"
  /** A log ended early, and the store reported it. */
  | "cut"
  /** Records are unreadable, and the errors name the location. */
  | "unreadable"
  /** The store does not open, and the error gives the reason. */
  | "refused";

const OUTCOMES: readonly Outcome[] = ["whole", "cut", "unreadable", "refused"];
/** Upper bound on the disk calls for opening and reading a small store. */
const DISK_CALLS_MAX = 5000;
/** Matches the corrupt location in an error message. */
const PLACE = /data-\d{8} (.*byte \d+|is (too short|empty))|checkpoint-[ab]/;
const JOURNAL = "catalog";

/** Describes the corruption for a failure message. */
export function describeCorruption(damage: Corruption): string {
  return damage.kind === "flip"
    ? `bit ${damage.bit} of byte ${damage.at} of ${damage.file} flipped`
    : `${damage.file} cut at ${damage.at}`;
}

/** Corrupts a copy of the store and checks it. Throws on a forbidden outcome. */
export async function runCorruptionTrial(store: SmallStore, damage: Corruption): Promise<Outcome> {
  const drive = driveOf(store.files);
  if (damage.kind === "flip") drive.flipBit(damage.file, damage.at, damage.bit);
  else drive.cutFile(damage.file, damage.at);
  try {
    return await new CorruptionTrial(store, drive, damage).run();
  } catch (error) {
    throw new Error(describeCorruption(damage), { cause: error });
  }
}

class CorruptionTrial {
  readonly #expected: SmallStore;
  readonly #drive: SimDrive;
  readonly #damage: Corruption;
  #outcome: Outcome = "whole";
  /** Serial numbers of the appends that permanently lost data. */
  readonly #lost = new Set<number>();

  constructor(expected: SmallStore, drive: SimDrive, damage: Corruption) {
    this.#expected = expected;
    this.#drive = drive;
    this.#damage = damage;
  }

  async run(): Promise<Outcome> {
    const verified = await this.#verify();
    const store = await this.#open();
    if (store === null) return this.#outcome;
    for (const [name, expected] of this.#expected.logs) {
      await this.#checkLog(store, { name, expected });
    }
    for (const { name } of store.list()) {
      // A torn journal may lose a deletion. A log that was never created must not appear.
      const isKnown = this.#expected.logs.has(name) || name === "gone";
      assert(isKnown, `log ${name} exists, but nobody created it`);
      if (name === "gone") assert(isTorn(store, JOURNAL), "a deleted log is back without a report");
    }
    // A crash tears at most one commit, because all earlier commits were synced.
    if (this.#damage.kind === "flip") assert(this.#lost.size <= 1, `lost: ${[...this.#lost]}`);
    if (this.#outcome !== "whole") {
      assert(verified === null || verified.bad.length > 0, "verify finds the damage, too");
    }
    await this.#continue(store);
    return this.#outcome;
  }

  #note(outcome: Outcome): void {
    if (OUTCOMES.indexOf(outcome) > OUTCOMES.indexOf(this.#outcome)) this.#outcome = outcome;
  }

  #lose({ append }: { append: number }): void {
    this.#note("cut");
    this.#lost.add(append);
  }

  async #verify(): Promise<VerifyReport | null> {
    const before = new Map(this.#drive.names().map((name) => [name, this.#drive.copyFile(name)]));
    const disk = bounded(this.#drive.mount());
    try {
      const report = await verifyStore({
        disk,
        clock: new RealClock(),
        crc: crc32cByTables,
        limits: SMALL_LIMITS,
      });
      assert(report !== null, "verify finds the store");
      for (const bad of report.bad) mustHavePlace(bad);
      return report;
    } catch (error) {
      mustBeRejection(error);
      return null;
    } finally {
      this.#drive.kill();
      for (const [name, bytes] of before) {
        assert(Buffer.compare(bytes, this.#drive.copyFile(name)) === 0, "verify changes nothing");
      }
    }
  }

  async #open(): Promise<LogStore | null> {
    this.#drive.kill();
    const disk = bounded(this.#drive.mount());
    const world = { disk, clock: new RealClock(), random: new SeededRandom(3) };
    try {
      return await openLogStore(world, { limits: SMALL_LIMITS });
    } catch (error) {
      mustBeRejection(error);
      this.#note("refused");
      return null;
    }
  }

  async #checkLog(
    store: LogStore,
    { name, expected }: { name: string; expected: SmallLog },
  ): Promise<void> {
    const log = store.get(name);
    const { records } = expected;
    const end = log?.endPosition ?? 0;
    const start = log?.startPosition ?? 0;
    if (end > records.length) {
      // Truncated records can reappear only if the journal's tail, which records the truncation, is
      // lost.
      assert(isTorn(store, JOURNAL), `${name} has ${end} records of ${records.length}`);
      this.#note("cut");
    }
    if (start !== expected.startPosition) {
      assert(start < expected.startPosition, `${name} begins at ${start}`);
      assert(isTorn(store, JOURNAL), `the head of ${name} is back without a report`);
      this.#note("cut");
    }
    if (end < records.length) {
      assert(isTorn(store, name) || isTorn(store, JOURNAL), `${name} ends at ${end}, unreported`);
      assert(log === undefined || !log.certain, `${name} is not complete, but certain`);
      this.#note("cut");
      for (const record of records.slice(end)) this.#lose(record);
    }
    if (log === undefined) return;
    for (let position = start; position < Math.min(end, records.length); position++) {
      if (position < expected.startPosition) continue;
      const former = isTorn(store, JOURNAL) ? expected.former.get(position) : undefined;
      await this.#checkRecord(log, position, { records, former });
    }
  }

  async #checkRecord(
    log: Log,
    position: number,
    { records, former }: { records: readonly SmallRecord[]; former: SmallRecord | undefined },
  ): Promise<void> {
    try {
      const result = await log.read(position, { maxBytes: 1, maxRecords: 1 });
      const reader = new RecordReader(result.bytes);
      assert(reader.next() && reader.positions === result.count, `one record at ${position}`);
      const got = copyRecord(reader);
      const isOne = (record: SmallRecord) => areSame(record, got);
      const record = records[position]!;
      const isFormer = !isOne(record) && former !== undefined && isOne(former);
      if (isFormer) return this.#lose(record);
      assert(isOne(record), `${log.name} at ${position}: not the record that was appended`);
      const first = startOf(records, position);
      assert.equal(result.firstPosition, first, `where the data at ${position} begins`);
      const offset = records.slice(0, first).filter(({ kind }) => kind !== "control").length;
      assert.equal(result.firstOffset, offset, `the offset at ${position} of ${log.name}`);
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      this.#note("unreadable");
      const isReported = log.damage.some(({ firstPosition, endPosition }) =>
        firstPosition <= position && position < endPosition
      );
      assert(isReported && !log.certain, `${log.name} at ${position}: unreported damage`);
      assert.match(error.message, PLACE);
    }
  }

  /** Appends to all logs. Both the old and the new records must survive a power loss. */
  async #continue(store: LogStore): Promise<void> {
    const ends = new Map<string, number>();
    const batch = batchOf(new Uint8Array(20).fill(7));
    for (const log of store.list()) {
      const end = log.endPosition;
      assert.equal(await log.append(batch), end);
      ends.set(log.name, end);
    }
    this.#drive.crash("lost");
    const again: LogStore | null = await this.#open();
    assert(again !== null, "a store that opened once opens again");
    for (const [name, end] of ends) {
      const log: Log = again.get(name)!;
      assert.equal(log.endPosition, end + 1, `${name}: the end after a second opening`);
      const result = await log.read(end, { maxBytes: 100 });
      assert.equal(result.bytes[4], 7);
    }
  }
}

function isTorn(store: LogStore, name: string): boolean {
  return store.recovery.torn.some(({ log }) => log === name);
}

function mustBeRejection(error: unknown): void {
  const isRejection = error instanceof CorruptionError || error instanceof ForeignDirectoryError ||
    error instanceof MissingFileError;
  if (!isRejection) throw error;
  assert.match(error.message, PLACE);
}

function mustHavePlace({ file, fileOffset }: BadFrame): void {
  assert.match(file, /^data-\d{8}$/);
  assert(Number.isSafeInteger(fileOffset) && fileOffset >= 0);
}

/** Limits the number of disk calls, so that an endless loop fails. */
function bounded(disk: Disk): Disk {
  let calls = 0;
  return new Proxy(disk, {
    get(target, key) {
      const value = Reflect.get(target, key);
      if (typeof value !== "function") return value;
      assert(++calls < DISK_CALLS_MAX, "a small store takes few calls to the disk");
      return value.bind(target);
    },
  });
}
