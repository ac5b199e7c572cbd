/**
 * The first cluster of a simulation, with its clients and their history. It notes each change of its bucket, so that it can
 * be restored as if it had burnt down at any time.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import {
  listRestorePoints,
  parseRestorePointName,
  readRestorePoint,
} from "../../../server/features/backup/mod.ts";
import { RestoreError } from "../../../server/features/backup/restore/mod.ts";
import { crc32cByTables as crc32c } from "../../../storage/mod.ts";
import { sleep } from "../../../world/mod.ts";
import type { BucketRequest, SimObject } from "../world/mod.ts";
import { checkNothingLacks, checkRestored, checkTruth, type Seen } from "./checks.ts";
import { Clients, type Topics } from "./clients.ts";
import { BucketHistory } from "./history.ts";
import { look } from "./look.ts";
import { RestoredSite } from "./restored_site.ts";
import { BrokenPromiseError, Site, type SiteOptions } from "./site.ts";

/** One change of the bucket. */
export interface BucketChange {
  readonly name: string;
  /** `undefined`: it is deleted. */
  readonly object: SimObject | undefined;
  /** Whether somebody else has deleted it. */
  readonly isVanished: boolean;
}

/** See {@link BackedUpSite.restore}. */
export interface RestoreOptions {
  /** The cluster is lost after so many changes of the bucket. Default: now. */
  readonly changes?: number;
  /** Chooses the time of `--at` from those of the moments that the bucket offers then. Default: the newest whole one. */
  readonly at?: ((timesMs: readonly number[]) => number) | undefined;
  /** So long after now, in milliseconds. Default: 0. */
  readonly laterMs?: number;
  /** All that was acknowledged before this time must be back. Default: the time that the moment says. */
  readonly sinceMs?: number;
  /** Default: 1. */
  readonly nodes?: number;
  /** What else is done with the new cluster, if it is whole. */
  readonly use?: (site: RestoredSite, seen: Seen) => Promise<void>;
}

/** See above. */
export class BackedUpSite extends Site {
  readonly history: BucketHistory;
  readonly clients: Clients;
  readonly changes: BucketChange[] = [];
  /** How many restores were compared, and how many of them could lack something. */
  readonly restores = { whole: 0, partial: 0 };
  /** When the round of the last whole moment began, by the bucket's clock. */
  newestStartMs = 0;
  readonly #onLine: SiteOptions["onLine"];
  /** What each name has had. */
  readonly #contents: Map<string, Uint8Array> = new Map();
  #folder = "";

  constructor(options: SiteOptions) {
    super({
      ...options,
      onSpecEvent: (event) => history.onEvent(event),
      onAppend: (event) => history.onAppend(event),
    });
    const history = new BucketHistory(() => this.clock.nowMs(), (message) => this.fail(message));
    this.history = history;
    this.clients = new Clients(this, history);
    this.#onLine = options.onLine;
    this.bucket.onChange = (request) => this.#onChange(request);
  }

  /** The folder of its backup. */
  get folder(): string {
    return this.#folder;
  }

  /** Starts the nodes except the late ones, and creates what the clients use. */
  async begin(topics: Topics): Promise<void> {
    await this.start(this.shape.nodes - this.shape.lateNodes);
    this.#folder = this.broker.describeCluster(0).clusterId;
    await this.settle("topics are created", this.clients.register(topics));
  }

  /** Deletes an object, as a lifecycle rule does. */
  vanish(name: string): void {
    this.transcript.add("bucket", `${name} vanishes`);
    this.bucket.objects.delete(name);
    this.changes.push({ name, object: undefined, isVanished: true });
    this.history.watchObject(name);
  }

  /** Replaces or deletes an object. Unlike after {@link vanish}, restores must still be whole. */
  harm(name: string, object: SimObject | undefined): void {
    this.transcript.add("bucket", `${name} is ${object ? "replaced" : "deleted"}`);
    if (object === undefined) this.bucket.objects.delete(name);
    else this.bucket.objects.set(name, object);
    this.changes.push({ name, object, isVanished: false });
  }

  /** As `walrus cli new-backup-folder`. */
  async moveBackup(): Promise<void> {
    const moved = this.insist(this.random, (broker) => broker.moveBackup());
    this.#folder = (await this.settle("the backup moves", moved)).folder;
  }

  /** Waits until an object whose name has this text is written, and returns its name. Meanwhile a client writes keys. */
  async awaitObject(text: string): Promise<string> {
    let looked = this.changes.length, found: string | undefined;
    await this.#writeUntil(`an object with ${text} is written`, () => {
      for (; found === undefined && looked < this.changes.length; looked++) {
        const { name, object } = this.changes[looked]!;
        if (object !== undefined && name.includes(text)) found = name;
      }
      return found !== undefined;
    });
    return found!;
  }

  /** The same for a whole moment whose round begins after now. */
  awaitRestorePoint(): Promise<void> {
    const sinceMs = this.bucket.nowMs;
    return this.#writeUntil("a whole moment is written", () => this.newestStartMs > sinceMs);
  }

  /** An idle cluster writes nothing to its bucket. */
  async #writeUntil(what: string, condition: () => boolean): Promise<void> {
    const random = this.random.fork(`keys ${this.changes.length}`);
    let isOver = false;
    const write = async () => {
      for (; !isOver; await sleep(this.clock, this.shape.bucket!.everyMs)) {
        await this.clients.writeKeys(random).catch(() => {});
      }
    };
    write();
    await this.until(what, condition).finally(() => isOver = true);
  }

  /** Waits until the objects that have vanished are back, unless their segments are gone. */
  awaitUploadedAgain(): Promise<void> {
    const { bucket, history } = this;
    const missing = () => [...history.neededObjects].filter((name) => !bucket.objects.has(name));
    return this.until(() => `${missing()} is uploaded again`, () => missing().length === 0);
  }

  /** Reads this cluster itself: also what has left its disks must be there. */
  async checkOwnMessages(): Promise<void> {
    await this.awaitGivenUpCalls();
    const { clock, history } = this, startMs = clock.nowMs();
    const { partitions } = await look(this, history, { isQueueAsked: false });
    const round = { startMs, endMs: clock.nowMs(), writtenMs: clock.nowMs(), isWhole: true };
    for (const { text } of history.lost()) this.fail(`"${text}" was acknowledged, and is lost`);
    for (const [name, seen] of partitions) {
      // What is behind an open transaction can't be read yet.
      const lacking = seen.stable < seen.next ? [] : checkNothingLacks(history, name, seen, round);
      for (const problem of [...checkTruth(history, name, seen, round), ...lacking]) {
        this.fail(problem);
      }
    }
  }

  /** Restores a cluster in another world, and compares it with the history. Returns false if there is no moment. */
  async restore(options: RestoreOptions = {}): Promise<boolean> {
    const { changes = this.changes.length, laterMs = 0, nodes = 1 } = options;
    const objects = new Map<string, SimObject>(), vanished = new Set<string>();
    for (const { isVanished, name, object } of this.changes.slice(0, changes)) {
      if (object === undefined) objects.delete(name);
      else objects.set(name, object);
      if (isVanished) vanished.add(name);
      else if (object !== undefined) vanished.delete(name);
    }
    const { dateErrorMs } = this.bucket, { folder, history } = this;
    const site = new RestoredSite({
      random: this.random.fork(`restore ${this.restores.whole + this.restores.partial}`),
      shape: { ...this.shape, nodes },
      history,
      onLine: this.#onLine && ((line) => this.#onLine!(`restored: ${line}`)),
    }, { objects, folder, dateErrorMs, wallMs: this.clock.wallMs() + laterMs });
    try {
      return await this.#restoreAt(site, options, vanished);
    } catch (error) {
      if (!(error instanceof RestoreError)) throw error;
      site.fail(error.message);
      throw new BrokenPromiseError(error.message);
    } finally {
      site.end();
      this.transcript.add("restore", `after ${changes} changes: ${site.transcript.digest}`);
      for (const problem of site.problems) this.fail(`restored: ${problem}`);
    }
  }

  async #restoreAt(
    site: RestoredSite,
    { at, sinceMs = 0, use }: RestoreOptions,
    vanished: ReadonlySet<string>,
  ): Promise<boolean> {
    const offered = await listRestorePoints(site.bucket.store(), this.folder);
    const whole = offered.filter(({ isWhole }) => isWhole);
    if (whole.length === 0) return false;
    const atMs = at?.(offered.map(({ timeMs }) => timeMs)) ??
      (offered.at(-1)!.isWhole ? undefined : whole.at(-1)!.timeMs);
    const plan = await site.plan(atMs), { restorePoint } = plan;
    const wanted = offered.findLast(({ timeMs }) => timeMs <= (atMs ?? Infinity))!;
    if (restorePoint.timeMs !== wanted.timeMs) {
      site.fail(`--at ${atMs} takes the moment of ${restorePoint.timeMs}, not of ${wanted.timeMs}`);
    }
    site.transcript.add("restore", wanted.name);
    const holes = await site.restore(plan);
    const mayHaveHoles = vanished.size > 0 && sinceMs === 0;
    if (holes > 0 && !mayHaveHoles) site.fail(`${wanted.name} has ${holes} holes`);
    const isWhole = !restorePoint.partitions.some(({ isUnresponsive }) => isUnresponsive) &&
      !mayHaveHoles;
    const seen = await look(site, this.history, { mayHaveHoles });
    // The bucket's clock tells the beginning of its present step.
    const { dateStepMs } = this.bucket, { modifiedMs } = site.bucket.objects.get(wanted.name)!;
    const timeOf = (ms: number, plusMs: number) =>
      Math.max(sinceMs, this.#simulatedMs(ms) + plusMs);
    const round = {
      startMs: timeOf(restorePoint.startMs, 0),
      endMs: timeOf(Math.min(restorePoint.timeMs, modifiedMs), dateStepMs),
      writtenMs: timeOf(modifiedMs, dateStepMs),
      isWhole,
    };
    for (const problem of checkRestored(this.history, seen, round)) site.fail(problem);
    this.restores[isWhole ? "whole" : "partial"]++;
    if (isWhole && seen.queue !== null && site.problems.length === 0) await use?.(site, seen);
    await site.wait(0);
    return true;
  }

  #simulatedMs(bucketMs: number): number {
    const { bucket, clock } = this;
    return bucketMs - bucket.dateErrorMs - (clock.wallMs() - Math.floor(clock.nowMs()));
  }

  #onChange({ from, kind, name }: BucketRequest): void {
    const object = this.bucket.objects.get(name);
    this.transcript.add(from, `${kind} ${name}`);
    this.changes.push({ name, object, isVanished: false });
    if (object === undefined || name.includes("/probes/")) return;
    if (parseRestorePointName(name)?.isWhole) {
      const source = { store: this.bucket.copy().store(), crc32c };
      readRestorePoint(source, name).then(({ startMs }) => this.newestStartMs = startMs);
    }
    if (name.endsWith("/cluster.json") && !this.bucket.hasCreateOnly) return;
    const before = this.#contents.get(name) ?? object.bytes;
    this.#contents.set(name, before);
    if (Buffer.compare(before, object.bytes) !== 0) this.fail(`${name} gets a second content`);
  }
}
