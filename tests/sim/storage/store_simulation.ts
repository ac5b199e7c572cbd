/**
 * Runs random operations on a store on a simulated drive, and compares it with {@link LogModel}.
 * The store repeatedly crashes, is killed or is closed, and is then reopened and checked. The seed
 * determines the entire run.
 *
 * @module
 */

import assert from "node:assert/strict";
import { type Disk, DiskError, enableSlowAssertions, type Random } from "../../../world/mod.ts";
import { SeededRandom, SimClock, SimDrive } from "../world/mod.ts";
import { dataFileNumber } from "../../../storage/layout/mod.ts";
import {
  type Crc32c,
  crc32cByTables,
  DiskFullError,
  type FsyncPolicy,
  type Log,
  type LogStore,
  MissingFileError,
  openLogStore,
  payloadBytesOf,
  RecordBatchBuilder,
  type StorageLimits,
  StoreFailedError,
} from "../../../storage/mod.ts";
import type { ReserveOptions } from "../../../storage/writing/mod.ts";
import { positionOf } from "../../helpers/storage/mod.ts";
import { mustMatchVerified, type VerifiedLogs, verifyClosedStore } from "./closed_store.ts";
import { ErasureModel } from "./erasure_model.ts";
import { ColdListCorruption, contentOf, maybeCorruptCheckpoint } from "./index_corruption.ts";
import { compareRecords, LogModel, type OpenChange, recordsOf } from "./log_model.ts";
import { addRecord, startOf } from "./model_record.ts";
import { RandomBatches } from "./random_batches.ts";
import { mustHaveOneOwner } from "./space_owners.ts";
import { withSlowMoves } from "./slow_moves.ts";
import { bypassLimits, TINY_LIMITS } from "../../helpers/storage/tiny_limits.ts";

/** Simulation options that don't depend on the seed. */
export interface SimulationOptions {
  limits?: Partial<StorageLimits>;
  /** Wraps the store's disk, to plant bugs. */
  wrapDisk?: (disk: Disk) => Disk;
  crc?: Crc32c;
  /** The durability of all logs. Default: random. */
  durability?: FsyncPolicy;
  /**
   * The free space of the drive changes while the store runs. It may be full when the store is
   * opened.
   */
  withFullDisk?: boolean;
  /** Writes may fail for lack of space even if no file grows. */
  withRefusedWrites?: boolean;
  /** With either of the previous two options: also truncates, trims and deletes logs. */
  withRefusedChanges?: boolean;
  /** With `withFullDisk`: the store has a reserve that grows with it, as the library's does. */
  withReserve?: boolean;
  /** Syncs and writes fail sometimes. Then the process restarts, or the power fails. */
  withFailingDisk?: boolean;
  /** One of the two checkpoints may be corrupted after the store has stopped. */
  withCorruptCheckpoint?: boolean;
  /**
   * Eraser passes run concurrently with other operations, and more logs are deleted. Hole punching
   * fails sometimes.
   */
  withErasure?: boolean;
  /**
   * Logs are sealed, and become cold. One copy of the cold list may be corrupted. Requires
   * `withErasure`.
   */
  withSeals?: boolean;
  /**
   * Writes only entries and control records, to replay regression seeds that predate the other
   * record types.
   */
  isPlain?: boolean;
}

const NAMES = ["a", "b", "c", "d", "e", "f", "g", "h"];
/** Number of sessions. Each session opens, uses and stops the store. */
const SESSIONS = 4;
/** Maximum number of operations per session. */
const OPERATIONS_PER_SESSION = 40;
/** Maximum number of steps that a process keeps running after its store has failed. */
const STEPS_AFTER_FAILURE = 100;
/** Free space of a drive that is not full, with `withReserve`. */
const PLENTY_BYTES = 1024 * 1024;
/** An extent must hold several huge entries, or it would leave no unused end for the reserve. */
const RESERVE_LIMITS = {
  extentBytesMax: 256 * 1024,
  fileBytesMin: 256 * 1024,
  fileBytesMax: 256 * 1024,
};
const DURABILITIES: FsyncPolicy[] = ["each", "each", "each", "none", { ms: 5 }];

/** A store and its model, driven by one seed. */
export class StoreSimulation {
  readonly random: SeededRandom;
  readonly clock = new SimClock();
  readonly drive: SimDrive;
  readonly transcript: string[] = [];
  /** Total number of cold logs found at startup. */
  coldLogsFound = 0;
  readonly #options: SimulationOptions;
  readonly #coldCorruption: ColdListCorruption | null;
  readonly #batches: RandomBatches;
  readonly #durability: FsyncPolicy;
  readonly #limits: StorageLimits;
  readonly #reserve: ReserveOptions;
  readonly #moves: SeededRandom;
  readonly #absences: SeededRandom;
  readonly #erasure = new ErasureModel();
  #models = new Map<string, LogModel>();
  #store!: LogStore;
  /** The store from its start until its process ends, and otherwise `null`. */
  #running: LogStore | null = null;
  /** Whether the model was compared with the running store, and follows it. */
  #isOperating = false;
  #boot = 1;
  #failure: unknown = null;
  /** The store has been created. */
  #isMade = false;
  /**
   * Whether the last session was killed. Its writes are in the page cache, and durable once the
   * store is reopened.
   */
  #wasKilled = false;
  /** No write was in flight when the store last stopped. */
  #wasQuiet = false;
  #hasDropped = false; // the page cache dropped what a failed sync had left, while the store was being opened
  /** Number of drive failures before the last accepted append. */
  #failuresPassed = 0;
  /** The torn locations that the last recovery found in the journal. */
  #journalTorn: LogStore["recovery"]["torn"] = [];

  constructor(seed: string | number, options: SimulationOptions = {}) {
    this.random = new SeededRandom(seed);
    this.#options = options;
    this.#batches = new RandomBatches(this.random, { isPlain: options.isPlain ?? false });
    this.#durability = options.durability ?? this.#pick(DURABILITIES);
    const drawn = options.isPlain ? {} : checkpointLimits(this.random.fork("limits"));
    const lone = this.random.fork("lone").below(2) === 0
      ? { singleLogBytesMin: 320, zeroAheadBytes: 2 ** 18, delayedCycleBytesMin: 1000 }
      : {};
    const bypass = options.isPlain ? {} : bypassLimits(this.random.fork("bypass"));
    const prefill = options.isPlain ? {} : { prefillBytesMax: 2 ** 16 };
    const roomy = options.withReserve ? RESERVE_LIMITS : {};
    const varied = { ...drawn, ...lone, ...bypass, ...prefill, ...roomy };
    this.#limits = { ...TINY_LIMITS, ...varied, ...options.limits };
    this.#reserve = reserveOptions(this.random.fork("reserve"));
    this.#moves = this.random.fork("moves");
    this.#absences = this.random.fork("absences");
    this.#coldCorruption = options.withSeals
      ? new ColdListCorruption(this.random.fork("cold"))
      : null;
    this.drive = new SimDrive({
      clock: this.clock,
      random: this.random.fork("drive"),
      latencyMs: { min: 0, max: 1 },
    });
    if (options.withErasure) this.drive.canPunch = this.random.below(4) > 0;
  }

  /** Runs the simulation. Throws if the store differs from the model. */
  async run(): Promise<void> {
    // The store catches errors, and reports them like the disk faults that this simulation expects.
    const broken: Error[] = [];
    const disable = enableSlowAssertions((error) => broken.push(error));
    await this.#runSessions().finally(() => {
      disable();
      if (broken.length > 0) throw broken[0];
    });
  }

  async #runSessions(): Promise<void> {
    for (let session = 0; session < SESSIONS; session++) await this.#runSession();
    await this.#until(this.#open()).catch(async (error) => {
      // A write may have failed in the background, and only this open detects it.
      if (!this.#isPlannedFault(error)) throw error;
      this.drive.kill();
      await this.#until(this.#open());
    });
    await this.#checkAll();
    if (this.#options.withErasure) {
      this.drive.capacityBytes = Infinity;
      await this.#until(this.#erase({ mustSucceed: true }));
      if (this.#failure !== null) throw this.#failure;
      await this.#checkAll();
    }
    await this.#isClosed();
  }

  /** Closes the store. Returns whether that succeeded. */
  async #isClosed(): Promise<boolean> {
    const isDone = await this.#until(this.#store.close()).then(() => true, (error) => {
      if (!this.#isPlannedFault(error)) this.#ignorePlanned(error);
      return false;
    });
    return isDone && this.#store.failure === null;
  }

  async #runSession(): Promise<void> {
    await this.#start();
    this.#checkJournal();
    await this.#checkAll();
    this.#isOperating = true;
    const operations = this.random.below(OPERATIONS_PER_SESSION);
    const { withFailingDisk, isPlain } = this.#options;
    for (let index = 0; index < operations && this.#store.failure === null; index++) {
      await this.#operate();
      if (this.#failure !== null) throw this.#failure;
      if (this.#options.withFullDisk) this.#changeFreeSpace();
      if (this.#options.withRefusedWrites) this.#maybeRefuse();
      if (withFailingDisk && !isPlain && this.#moves.below(200) === 0) {
        this.drive.failWriteBack();
        this.#note("a write in the background failed");
      }
    }
    if (this.#failure !== null) throw this.#failure;
    const { failure } = this.#store;
    this.drive.clearFaults();
    // Rejected writes reach the disk, and are synced, before the callers get the rejection.
    const isUnsettled = this.drive.hasLostWrites || this.drive.failures > this.#failuresPassed ||
      this.#options.withRefusedWrites === true &&
        [...this.#models.values()].some((model) =>
          model.refusals.length > 0 || model.acknowledged < model.end
        );
    this.#wasQuiet = failure === null && this.drive.isSynced && !isUnsettled;
    if (failure !== null) return await this.#endFailed();
    const end = this.random.below(10);
    if (end < 2) {
      this.drive.capacityBytes = Infinity;
      await this.#settleAll();
      if (!await this.#isClosed()) {
        // The kernel reported earlier lost writes only now.
        this.#wasQuiet = false;
        return await this.#endFailed();
      }
      for (const model of this.#models.values()) {
        model.acknowledged = model.end;
        model.durable = model.acknowledged;
      }
      for (const model of this.#models.values()) model.isDurable = true;
      this.#note("close");
      this.drive.kill();
    } else if (end < 4) {
      this.#kill();
    } else {
      this.#crash();
    }
    this.#maybeCorruptColdList({ mayLose: true });
    if (!this.#options.withCorruptCheckpoint) return;
    const corrupted = maybeCorruptCheckpoint(this.drive, this.random);
    if (corrupted !== null) this.#note(`${corrupted} is corrupt`);
  }

  /** Opens the store. Power losses and kills may interrupt this several times. */
  async #start(): Promise<void> {
    const { withFullDisk, withFailingDisk } = this.#options;
    const planFaults = () => {
      this.drive.capacityBytes = this.#plentyOfSpace();
      if (withFullDisk && this.#isMade) this.#changeFreeSpace();
      if (!withFailingDisk || this.random.below(3) === 0) return;
      const op = this.random.below(4) === 0 ? "write" : "sync";
      this.drive.fail({ op, code: "Io", after: this.random.below(30) });
    };
    let hasLost = this.drive.hasLostWrites;
    if (this.#isMade && !this.#options.isPlain) await this.#startWithoutFiles();
    while (this.random.below(5) === 0) {
      planFaults();
      this.#wasQuiet = false;
      this.#open().catch(() => {});
      await this.#steps(this.random.below(40));
      this.drive.clearFaults();
      this.#note("interrupted");
      if (this.random.below(3) === 0) this.drive.kill();
      else this.#crash();
    }
    for (let isOpen = false; !isOpen;) {
      this.#hasDropped = false;
      hasLost ||= this.drive.hasLostWrites;
      const seen = this.random.below(4) === 0 ? await this.#verify() : null;
      planFaults();
      const opening = this.#open();
      if (withFailingDisk && this.random.below(4) === 0) {
        opening.catch(() => {});
        await this.#steps(this.random.below(20));
        this.#dropPages();
      }
      isOpen = await this.#until(opening).then(() => true, (error) => {
        if (!this.#isPlannedFault(error)) throw error;
        this.#note("the opening failed");
        this.#wasQuiet = false;
        this.drive.clearFaults();
        if (this.random.below(3) > 0) this.drive.kill();
        else this.#crash();
        if (this.random.below(4) === 0) this.#dropPages();
        return false;
      });
      // Recovery reads only what is on disk.
      if (isOpen && seen !== null && !this.#hasDropped && !hasLost) {
        mustMatchVerified(this.#store, seen);
      }
    }
    this.#isMade = true;
    this.coldLogsFound += this.#store.stats.coldLogs;
    // Appends that were acknowledged without a sync may be lost then.
    if (!this.#wasKilled || hasLost) return;
    for (const model of this.#models.values()) {
      model.durable = model.acknowledged;
      if (model.acknowledged > 0) model.isDurable = true;
    }
    this.#wasKilled = false;
  }

  /**
   * Sometimes hides data files for one start. That start must not change anything. The store may
   * open only if it needs none of the hidden files.
   */
  async #startWithoutFiles(): Promise<void> {
    const random = this.#absences;
    if (random.below(4) > 0) return;
    const files = this.drive.names().filter((name) => dataFileNumber(name) !== null);
    const absent = random.below(2) === 0 ? files : files.filter(() => random.below(3) === 0);
    this.#note(`${absent.join(", ")} not there`);
    const restoreCluster = absent.map((name) => this.drive.hideFile(name));
    const before = contentOf(this.drive);
    const isRefused = await this.#until(this.#open()).then(() => false, (error) => {
      if (error instanceof MissingFileError) return true;
      if (!this.#isPlannedFault(error)) throw error;
      return false;
    });
    this.drive.kill();
    if (!isRefused) this.#wasQuiet = false;
    else assert.deepEqual(contentOf(this.drive), before, "a refused start changes nothing");
    for (const bring of restoreCluster) bring();
  }

  async #verify(): Promise<VerifiedLogs | null> {
    const disk = this.drive.mount();
    const { crc = crc32cByTables } = this.#options;
    const seen = await this.#until(verifyClosedStore({
      disk,
      clock: this.clock,
      crc,
      limits: this.#limits,
      bootId: `boot ${this.#boot}`,
    }));
    await this.#until(disk.close());
    return seen;
  }

  /** Acts like an operator after a failure: restarts the process or the machine. */
  async #endFailed(): Promise<void> {
    this.#note("failed");
    // The process keeps running until an operator intervenes.
    if (!this.#options.isPlain) await this.#steps(this.#moves.below(STEPS_AFTER_FAILURE));
    if (this.random.below(4) === 0) return this.#crash();
    this.#kill();
    if (this.random.below(3) === 0) this.#dropPages();
  }

  /** The page cache drops clean pages. After a failed sync some of them are not on disk. */
  #dropPages(): void {
    if (!this.drive.dropCleanPages()) return;
    this.#note("pages are dropped");
    this.#hasDropped = true;
    // Records that were acknowledged without a sync may be lost after a failed one.
    for (const model of this.#models.values()) model.acknowledged = model.durable;
  }

  #kill(): void {
    this.#note("kill");
    this.drive.kill();
    this.#wasKilled = true;
  }

  #crash(): void {
    this.#note("crash");
    this.#boot++;
    this.#wasKilled = false;
    this.drive.crash(this.#pick([undefined, "subset", "sectors"] as const));
  }

  #changeFreeSpace(): void {
    if (this.random.below(4) > 0) return;
    this.drive.capacityBytes = this.random.below(2) === 0
      ? this.#plentyOfSpace()
      : this.drive.usedBytes + this.random.below(48) * 1024;
  }

  #plentyOfSpace(): number {
    return this.#options.withReserve ? this.drive.usedBytes + PLENTY_BYTES : Infinity;
  }

  #maybeRefuse(): void {
    if (this.random.below(8) > 0) return;
    const [after, times] = [this.random.below(8), 1 + this.random.below(3)];
    this.drive.fail({ op: "write", code: "NoSpace", after, times });
    // Copy-on-write file systems can also fail an operation between its system calls.
    if (after < 4) {
      this.drive.fail({ op: "allocate", code: "NoSpace", step: after % 2 ? 1 : 2, times });
    }
  }

  async #open(): Promise<void> {
    this.#running = null;
    this.#isOperating = false;
    const mounted = this.drive.mount();
    const { wrapDisk, crc, isPlain } = this.#options;
    const disk = isPlain
      ? mounted
      : withSlowMoves(mounted, { clock: this.clock, random: this.#moves });
    this.#store = await openLogStore({
      disk: wrapDisk ? wrapDisk(disk) : disk,
      clock: this.clock,
      random: this.random,
      ...(crc ? { crc } : {}),
    }, {
      limits: this.#limits,
      durability: this.#durability,
      bootId: `boot ${this.#boot}`,
      ...(this.#options.withReserve && { reserve: this.#reserve }),
    });
    this.#running = this.#store;
  }

  async #operate(): Promise<void> {
    if (this.#options.withErasure) await this.#maybeErase();
    if (this.#options.withSeals && this.#store.failure === null) await this.#maybeSeal();
    if (this.#options.withReserve && this.random.below(2) === 0) await this.#appendBurst();
    if (this.#store.failure !== null) return;
    const what = this.random.below(100);
    if (what < 62) return await this.#append();
    if (what < 72) return await this.#steps(this.random.below(12));
    if (what < 82) return await this.#read();
    if (what < 86) return await this.#sync();
    if (what < 91) return await this.#change("truncate");
    if (what < 95) return await this.#change("trim");
    if (what < 97) return await this.#change("delete");
    await this.#settleAll();
  }

  /** May seal a log, even while its appends or other changes are in flight. */
  async #maybeSeal(): Promise<void> {
    const what = this.random.below(100);
    const logs = this.#store.list();
    if (what < 25 && logs.length > 0) {
      const log = this.#pick(logs);
      this.#note(`seal ${log.name}`);
      this.#models.get(log.name)!.wasSealed = true;
      log.seal();
    } else if (what < 35) await this.#until(this.#erase());
    else if (what < 37) this.#maybeCorruptColdList({ mayLose: false });
    else if (what < 43) await this.#change("truncate");
  }

  #maybeCorruptColdList(options: { mayLose: boolean }): void {
    const name = this.#coldCorruption?.maybeCorrupt(this.drive, options) ?? null;
    if (name !== null) this.#note(`${name} is damaged`);
  }

  async #maybeErase(): Promise<void> {
    const what = this.random.below(100);
    if (what < 8) await this.#change("delete");
    else if (what < 9) this.drive.fail({ op: "punch", code: "Io" });
    else if (what < 17) void this.#erase();
    else if (what < 19) await this.#until(this.#erase());
    else if (what < 40) await this.#steps(this.random.below(40));
  }

  /**
   * Runs an eraser pass, and never rejects. A pass may fail because of a fault, or a concurrent
   * change to the logs.
   */
  async #erase({ mustSucceed = false } = {}): Promise<void> {
    const succeeded = this.#erasure.beginPass();
    this.#note("erase");
    try {
      await this.#store.erase();
      this.#note("erase done");
      succeeded();
      this.#erasure.check(this.drive);
    } catch (error) {
      const { name, message } = error as Error;
      const isBug = mustSucceed || name === "AssertionError" || name === "TypeError";
      if (isBug && !this.#isPlanned(error) && !this.#isPlannedFault(error)) this.#failure ??= error;
      this.#note(`erase failed: ${message}`);
    }
  }

  /** Huge appends give several logs new extents in one cycle. Small ones arrive during it. */
  async #appendBurst(): Promise<void> {
    for (let left = 1 + this.random.below(3); left > 0; left--) {
      this.#startAppend({ isHuge: true });
    }
    for (let left = this.random.below(4); left > 0; left--) {
      await this.#steps(1);
      this.#startAppend();
    }
    await this.#settleAll();
    // A failed store can't create the log that the change may pick.
    if (this.#store.failure !== null) return;
    // Without a consumer, the reserve would soon reject everything.
    if (this.#store.unusedBytes < RESERVE_LIMITS.extentBytesMax / 2) {
      await this.#change(this.#pick(["trim", "delete"] as const));
    }
  }

  async #append(): Promise<void> {
    if (!this.#startAppend()) return;
    if (this.random.below(3) === 0) await this.#steps(1);
    if (this.#store.backlogged) await this.#until(this.#store.drained());
  }

  /** Returns false if the log that it picks can't be appended to. */
  #startAppend(size: { isHuge?: boolean } = {}): boolean {
    if (this.#store.failure !== null) return false;
    // A cycle that needs no I/O to fail rejects its appends between two steps.
    if (this.#options.withReserve) this.#adoptRejections();
    const model = this.#model();
    if (model.change !== null) return false;
    const log = this.#logOf(model);
    if (log.isSealed) {
      assert(model.wasSealed, `nobody has sealed ${model.name}`);
      return false;
    }
    const batch = this.#batches.next(size);
    const builder = new RecordBatchBuilder();
    for (const record of batch) addRecord(builder, record);
    const position = model.end;
    assert.equal(log.endPosition, position, `${model.name}: the end before an append`);
    const records = model.records;
    model.append(batch);
    if (this.#options.withErasure) this.#erasure.recordAppend(model, batch);
    const end = model.end;
    this.#note(`append ${model.name} ${position} +${batch.length}`);
    const appendResult = log.append(builder);
    // The reserve rejects an append at once, so the next one takes its position.
    const isRefused = log.endPosition === position && this.#store.failure === null;
    if (isRefused && this.#options.withReserve) model.cut(position);
    appendResult.then((at) => {
      assert.equal(at, position, `${model.name}: the position of an append`);
      model.acknowledged = Math.max(model.acknowledged, end);
      this.#failuresPassed = this.drive.failures;
      for (const each of this.#models.values()) each.clearRejections({ isSynced: model.isEach });
      if (model.isEach) model.durable = Math.max(model.durable, end);
      if (model.isEach) model.isDurable = true;
    }).catch((error) => {
      if (this.#isPlanned(error)) return;
      if (!(error instanceof DiskFullError)) return this.#failure ??= error;
      // All waiting appends are also rejected, and the log is rolled back to its end before them.
      if (model.records === records && model.end > log.endPosition) {
        model.refuse(log.endPosition);
      }
    });
    return true;
  }

  async #sync(): Promise<void> {
    const model = this.#model();
    if (model.change !== null) return;
    const [end, log] = [model.end, this.#logOf(model)];
    const last = model.records[end - 1];
    const done = log.sync().then(() => {
      // The records may have been rejected in the meantime, and others may have their positions.
      if (log.endPosition < end || model.records[end - 1] !== last) return;
      model.durable = Math.max(model.durable, end);
      model.isDurable = true;
    }, this.#ignorePlanned);
    if (this.random.below(2) === 0) await this.#until(done);
  }

  /** Truncates, trims or deletes a log, and sometimes waits for the result. */
  async #change(kind: OpenChange["kind"]): Promise<void> {
    const model = this.#model();
    const { withFullDisk, withRefusedWrites, withRefusedChanges } = this.#options;
    const isLeftOut = (withFullDisk || withRefusedWrites) && !withRefusedChanges;
    if (model.change !== null || isLeftOut) return;
    const log = this.#logOf(model);
    await this.#settle(model);
    const { start, end } = model;
    const asked = start + this.random.below(end - start + 1);
    const position = startOf(model.records, asked);
    model.change = kind === "delete" ? { kind } : { kind, position };
    this.#note(`${kind} ${model.name} ${position}`);
    const done = kind === "truncate"
      ? log.truncateTail(asked)
      : kind === "trim"
      ? log.trimHead(asked)
      : this.#store.delete(model.name);
    const answered = done.then(() => {
      model.change = null;
      this.#note(`${kind} ${model.name} done`);
      if (kind === "delete") this.#erasure.recordDeletion(model);
      if (kind === "truncate") model.cut(position);
      else if (kind === "trim") model.start = Math.max(model.start, position);
      else if (this.#models.get(model.name) === model) this.#models.delete(model.name);
    }).catch((error) => {
      if (this.#isPlanned(error)) return;
      if (!(error instanceof DiskFullError)) return this.#failure ??= error;
      this.#note(`${kind} ${model.name} refused`);
      // A rejected truncation is visible immediately, or did not happen. Other changes are resolved
      // at the next open.
      if (kind !== "truncate") return;
      model.change = null;
      if (log.endPosition < model.end) model.refuse(position, { isCut: true });
    });
    if (this.random.below(3) > 0) await this.#until(answered);
  }

  async #read(): Promise<void> {
    const model = this.#model();
    if (model.change !== null || model.end === model.start) return;
    const log = this.#logOf(model);
    const { end, durable } = model;
    const position = model.start + this.random.below(end - model.start);
    const maxBytes = this.random.below(3000);
    const result = await this.#until(log.read(position, { maxBytes }));
    if (position < durable) assert(result.count > 0, `${model.name}: nothing at ${position}`);
    compareRecords(model, result);
    if (result.count > 0 && model.records[position]!.kind !== "control" && model.end === end) {
      const first = startOf(model.records, position);
      assert.equal(
        result.firstPosition,
        first,
        `${model.name}: where the data at ${position} begins`,
      );
      const offset = model.offsetAt(position);
      assert.equal(result.firstOffset, offset - (position - first), `${model.name}: its offset`);
      assert.equal(await this.#until(positionOf(log, offset)), position, "by offset");
      const same = await this.#until(log.readFromOffset(offset, { maxBytes }));
      compareRecords(model, same);
      const tail = log.readTail(offset, { maxBytes, allocate: (length) => new Uint8Array(length) });
      if (tail !== null) compareRecords(model, tail);
      assert.equal(same.firstPosition, first, `${model.name}: where the data at ${offset} begins`);
    }
  }

  /**
   * If the store found a torn journal and had no space to start a new one, the next open must find
   * the same tear. That keeps the logs uncertain, because no checkpoint could record it.
   */
  #checkJournal(): void {
    const torn = this.#store.recovery.torn.filter(({ log }) => log === "catalog");
    if (this.#wasQuiet && torn.length > 0) {
      assert.deepEqual(torn, this.#journalTorn, "a journal that nobody wrote to has not changed");
    }
    this.#journalTorn = torn;
  }

  /** Compares the entire store with the model after it is opened. */
  async #checkAll(): Promise<void> {
    this.#note(`check: ${this.#store.recovery.torn.length} torn`);
    assert.deepEqual(this.#store.recovery.damaged, [], "nothing is corrupt on this drive");
    this.#erasure.check(this.drive);
    for (const model of [...this.#models.values()]) await this.#check(model);
    for (const { name } of this.#store.list()) {
      assert(this.#models.has(name), `log ${name} exists, but nobody created it`);
    }
  }

  async #check(model: LogModel): Promise<void> {
    const { name, change } = model;
    const log = this.#store.get(name);
    if (log === undefined) {
      const mayBeGone = change?.kind === "delete" || !model.isDurable;
      assert(mayBeGone, `log ${name} is gone`);
      assert(change?.kind === "delete" || model.durable === 0, `log ${name} is gone with entries`);
      this.#models.delete(name);
      this.#erasure.recordDeletion(model);
      return;
    }
    const isForgotten = model.isUncertain && log.certain;
    assert(!isForgotten, `${name} was uncertain, and is certain again`);
    // If pages changed only during this open, a full disk prevents recording that for the next one.
    model.isUncertain = !log.certain && !this.#hasDropped;
    if (model.refusals.length > 0) model.maybeRetryElsewhere(await this.#until(recordsOf(log)));
    model.refusals = [];
    const end = log.endPosition;
    const isCut = change?.kind === "truncate" && end === change.position;
    if (!isCut) {
      assert(end >= model.durable, `${name} ends at ${end}, ${model.durable} were durable`);
      assert(end <= model.end, `${name} ends at ${end}, only ${model.end} were appended`);
      assert(model.batchEnds.has(end), `${name} ends at ${end}, in the middle of a batch`);
      const isWhole = end >= model.acknowledged;
      assert(isWhole || !log.certain, `${name} lost acknowledged records, but is certain`);
    }
    const start = log.startPosition;
    const isTrimmed = change?.kind === "trim" && start === Math.max(model.start, change.position);
    assert(start === model.start || isTrimmed, `${name} begins at ${start}, not ${model.start}`);
    model.start = start;
    model.cut(end);
    model.acknowledged = end;
    model.durable = end;
    model.isDurable = true;
    model.change = null;
    assert.equal(log.endOffset, model.offsetAt(end), `${name}: entries`);
    assert.equal(log.startOffset, model.offsetAt(start), `${name}: first entry`);
    await this.#readThrough(model, log);
  }

  async #readThrough(model: LogModel, log: Log): Promise<void> {
    let payload = 0;
    for (let position = model.start; position < model.end;) {
      const result = await this.#until(log.read(position, { maxBytes: 2000 }));
      assert(result.count > 0, `${model.name}: nothing at ${position}`);
      compareRecords(model, result);
      position = result.firstPosition + result.count;
    }
    for (const record of new Set(model.records.slice(model.start))) {
      const builder = new RecordBatchBuilder();
      addRecord(builder, record);
      payload += payloadBytesOf(builder)!;
    }
    assert.equal(log.payloadBytes, payload, `${model.name}: payload bytes`);
    const last = model.records.findLastIndex(({ kind }, at) =>
      kind === "control" && at >= model.start
    );
    const control = await this.#until(log.lastControl());
    assert.equal(control?.position ?? -1, last, `${model.name}: the last control record`);
  }

  #model(): LogModel {
    // Fewer logs get larger extents before the disk is full.
    const name = this.#pick(this.#options.withReserve ? NAMES.slice(0, 4) : NAMES);
    let model = this.#models.get(name);
    if (model === undefined) {
      const own = this.#options.durability === undefined && this.random.below(4) === 0
        ? this.#pick(DURABILITIES)
        : undefined;
      model = new LogModel(name, { isEach: (own ?? this.#durability) === "each" });
      this.#models.set(name, model);
      this.#store.create(name, own === undefined ? {} : { durability: own });
    }
    return model;
  }

  #logOf(model: LogModel): Log {
    const log = this.#store.get(model.name);
    assert(log !== undefined, `log ${model.name} exists`);
    return log;
  }

  #pick<T>(values: readonly T[]): T {
    return values[this.random.below(values.length)]!;
  }

  #note(line: string): void {
    this.transcript.push(line);
  }

  async #settle(model: LogModel): Promise<void> {
    await this.#until(this.#logOf(model).sync().catch(this.#ignorePlanned));
  }

  async #settleAll(): Promise<void> {
    for (const model of [...this.#models.values()]) {
      while (model.change !== null) if (!await this.#step()) break;
      if (this.#store.get(model.name) !== undefined) await this.#settle(model);
    }
  }

  /** Whether the error is an injected disk fault during the store's startup. */
  #isPlannedFault(error: unknown): boolean {
    return this.#options.withFailingDisk === true && error instanceof DiskError &&
      error.code === "Io";
  }

  /** Whether the error is an injected disk fault, which makes the operation's outcome unknown. */
  #isPlanned(error: unknown): boolean {
    return this.#options.withFailingDisk === true && error instanceof StoreFailedError;
  }

  readonly #ignorePlanned = (error: unknown): void => {
    if (!this.#isPlanned(error) && !(error instanceof DiskFullError)) throw error;
  };

  async #steps(count: number): Promise<void> {
    for (let index = 0; index < count; index++) if (!await this.#step()) return;
  }

  /** Runs the next task, and checks the store's space. Returns false if there is no task. */
  async #step(): Promise<boolean> {
    const hasRun = await this.clock.step();
    if (this.#running?.failure !== null) return hasRun;
    mustHaveOneOwner(this.#running);
    if (this.#options.withReserve && this.#isOperating) this.#adoptRejections();
    return hasRun;
  }

  /**
   * A log rolls a rejected control record back at once, but its caller learns of that only after
   * the reserve file is deleted. The model must not wait that long.
   */
  #adoptRejections(): void {
    for (const model of this.#models.values()) {
      const end = this.#store.get(model.name)?.endPosition ?? model.end;
      if (model.change === null && end >= model.acknowledged && end < model.end) model.refuse(end);
    }
  }

  /** Advances the clock until the promise settles. */
  async #until<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const watch = () => {
      isSettled = true;
    };
    promise.then(watch, watch);
    for (let idle = 0; !isSettled && idle < 3;) {
      if (!await this.#step()) idle++;
    }
    assert(isSettled, "every operation ends while the disk works");
    return await promise;
  }
}

/**
 * Returns a reserve like the library's. In three of four stores, its file exceeds `PLENTY_BYTES`,
 * so a free range of a data file must stand in for it.
 */
function reserveOptions(random: Random): ReserveOptions {
  const min = random.below(4) === 0 ? 32 * 1024 : 16 * PLENTY_BYTES;
  return {
    bytes: 128 * 1024,
    aheadBytes: { min, max: 4 * min },
    growsWithStore: true,
    mayUseReserve: (_log, isControl) => isControl,
  };
}

/**
 * In two of three stores, checkpoints are always due, and wait many commit cycles for older records
 * to leave the journal. Most crashes, truncations, trims and deletions therefore happen during a
 * checkpoint.
 */
function checkpointLimits(random: Random): Partial<StorageLimits> {
  if (random.below(3) === 0) return { busyLogBytesMin: 1 << random.below(10) };
  const every = 1024 << random.below(3);
  return {
    cycleMoveBytesMin: 1,
    cycleMoveBytesMax: 1 + random.below(1024),
    checkpointEveryJournalBytesMin: every,
    checkpointEveryJournalBytes: every,
    checkpointLogsPerStep: 1 + random.below(4),
    busyLogBytesMin: 64 << random.below(6),
    indexPointsMax: 1 << random.below(8),
  };
}

/**
 * Runs one simulated store per seed. Throws at the first failure, with the command that reproduces
 * it.
 */
export async function runSeeds(
  seeds: Iterable<number>,
  options: SimulationOptions = {},
): Promise<void> {
  for (const seed of seeds) {
    await new StoreSimulation(seed, options).run().catch((error) => {
      throw new Error(`Seed ${seed} fails. To repeat it: ${commandOf(seed, options)}`, {
        cause: error,
      });
    });
  }
}

/** Returns the first of `count` seeds that fails, or `null`. */
export async function firstFailure(
  count: number,
  options: SimulationOptions,
): Promise<number | null> {
  for (let seed = 1; seed <= count; seed++) {
    const isGood = await new StoreSimulation(seed, options).run().then(() => true, () => false);
    if (!isGood) return seed;
  }
  return null;
}

/** The command that runs one seed. */
export function commandOf(seed: number, options: SimulationOptions): string {
  return `deno run -A tests/sim/storage/main.ts ${seed} 1` +
    (options.withFullDisk ? " --full-disk" : "") +
    (options.withRefusedWrites ? " --refused-writes" : "") +
    (options.withRefusedChanges ? " --refused-changes" : "") +
    (options.withReserve ? " --reserve" : "") +
    (options.withFailingDisk ? " --failing-disk" : "") +
    (options.withCorruptCheckpoint ? " --rotten-index" : "") +
    (options.withErasure ? " --erasure" : "") +
    (options.withSeals ? " --seals" : "") +
    (options.isPlain ? " --plain" : "") +
    (options.limits?.extentWriteBytesMin === 0 ? " --no-journal-data" : "");
}
