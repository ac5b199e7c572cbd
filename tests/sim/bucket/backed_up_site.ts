/**
 * The source cluster of a backup simulation, with its clients and their history. It records every
 * change to its bucket, so that a test can restore the cluster as if it had been destroyed at any
 * time.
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
import { checkAuthentic, checkComplete, checkRestored, type ObservedCluster } from "./checks.ts";
import { Clients, type Topics } from "./clients.ts";
import { BucketHistory } from "./history.ts";
import { observeCluster } from "./observe.ts";
import { RestoredSite } from "./restored_site.ts";
import { GuaranteeViolationError, Site, type SiteOptions } from "./site.ts";

/** One change to the bucket. */
export interface BucketChange {
  readonly name: string;
  /** The new object, or `undefined` for a deletion. */
  readonly object: SimObject | undefined;
  /** Whether the object was deleted externally. */
  readonly isVanished: boolean;
}

/** See {@link BackedUpSite.restore}. */
export interface RestoreOptions {
  /** Number of bucket changes after which the cluster is lost. Default: all changes so far. */
  readonly changes?: number;
  /**
   * Selects the `--at` time from the available restore points. Default: the latest complete one.
   */
  readonly at?: ((timesMs: readonly number[]) => number) | undefined;
  /** Delay before the restore, in milliseconds. Default: 0. */
  readonly laterMs?: number;
  /**
   * All data acknowledged before this time must be restored. Default: the time of the restore
   * point.
   */
  readonly sinceMs?: number;
  /** Number of nodes in the restored cluster. Default: 1. */
  readonly nodes?: number;
  /** Further steps to run on the restored cluster if the restore is complete. */
  readonly use?: (site: RestoredSite, seen: ObservedCluster) => Promise<void>;
}

/** The source cluster. Owns the clients, their history, and the log of bucket changes. */
export class BackedUpSite extends Site {
  readonly history: BucketHistory;
  readonly clients: Clients;
  readonly changes: BucketChange[] = [];
  /** Number of restores that were verified, and number of partial ones among them. */
  readonly restores = { whole: 0, partial: 0 };
  /**
   * Start time of the backup cycle of the last complete restore point, by the object store's clock.
   */
  newestStartMs = 0;
  readonly #onLine: SiteOptions["onLine"];
  /** Past content by object name. */
  readonly #contents: Map<string, Uint8Array> = new Map();
  /** The contents that {@link harm} has written. */
  readonly #corrupted: Uint8Array[] = [];
  #prefix = "";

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

  /** The backup's prefix in the bucket. */
  get prefix(): string {
    return this.#prefix;
  }

  /** Starts the initial nodes, and creates the topics and the queue for the clients. */
  async begin(topics: Topics): Promise<void> {
    await this.start(this.shape.nodes - this.shape.lateNodes);
    this.#prefix = this.broker.describeCluster(0).clusterId;
    await this.settle("topics are created", this.clients.register(topics));
  }

  /** Deletes an object, as a lifecycle rule does. */
  vanish(name: string): void {
    this.transcript.add("bucket", `${name} vanishes`);
    this.bucket.objects.delete(name);
    this.changes.push({ name, object: undefined, isVanished: true });
    this.history.watchObject(name);
  }

  /** Replaces or deletes an object. Restores must remain complete, unlike after {@link vanish}. */
  harm(name: string, object: SimObject | undefined): void {
    this.transcript.add("bucket", `${name} is ${object ? "replaced" : "deleted"}`);
    if (object === undefined) this.bucket.objects.delete(name);
    else {
      this.bucket.objects.set(name, object);
      this.#corrupted.push(object.bytes);
    }
    this.changes.push({ name, object, isVanished: false });
  }

  /** Equivalent to `walrus cli backup new-prefix`. */
  async moveBackup(): Promise<void> {
    const moved = this.insist(this.random, (broker) => broker.moveBackup());
    this.#prefix = (await this.settle("the backup moves", moved)).prefix;
  }

  /**
   * Writes keys until an object whose name contains the given string is uploaded. Returns the
   * object's name.
   */
  async awaitObject(text: string): Promise<string> {
    let looked = this.changes.length;
    let found: string | undefined;
    await this.#writeUntil(`an object with ${text} is written`, () => {
      for (; found === undefined && looked < this.changes.length; looked++) {
        const { name, object } = this.changes[looked]!;
        if (object !== undefined && name.includes(text)) found = name;
      }
      return found !== undefined;
    });
    return found!;
  }

  /**
   * Writes keys until a backup cycle that starts after this call has written a complete restore
   * point.
   */
  awaitRestorePoint(): Promise<void> {
    const sinceMs = this.bucket.nowMs;
    return this.#writeUntil(
      "a complete restore point is written",
      () => this.newestStartMs > sinceMs,
    );
  }

  /** Writes keys while it waits, because an idle cluster uploads nothing. */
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

  /** Waits until each externally deleted object is uploaded again, or its segment is deleted. */
  awaitUploadedAgain(): Promise<void> {
    const { bucket, history } = this;
    const missing = () => [...history.neededObjects].filter((name) => !bucket.objects.has(name));
    return this.until(() => `${missing()} is uploaded again`, () => missing().length === 0);
  }

  /** Verifies the messages of the source cluster, including the offloaded ones. */
  async checkOwnMessages(): Promise<void> {
    await this.awaitOpenCalls();
    const { clock, history } = this;
    const startMs = clock.nowMs();
    const { partitions } = await observeCluster(this, history, { readsQueue: false });
    const round = { startMs, endMs: clock.nowMs(), writtenMs: clock.nowMs(), isWhole: true };
    for (const { text } of history.lost()) this.fail(`"${text}" was acknowledged, and is lost`);
    for (const [name, seen] of partitions) {
      // Messages above the last stable offset are not readable yet.
      const lacking = seen.stable < seen.next ? [] : checkComplete(history, name, seen, round);
      for (const problem of [...checkAuthentic(history, name, seen, round), ...lacking]) {
        this.fail(problem);
      }
    }
  }

  /**
   * Restores the cluster in a new `World` and checks it against the history. Returns false without
   * a restore point.
   */
  async restore(options: RestoreOptions = {}): Promise<boolean> {
    const { changes = this.changes.length, laterMs = 0, nodes = 1 } = options;
    const objects = new Map<string, SimObject>();
    const vanished = new Set<string>();
    for (const { isVanished, name, object } of this.changes.slice(0, changes)) {
      if (object === undefined) objects.delete(name);
      else objects.set(name, object);
      if (isVanished) vanished.add(name);
      else if (object !== undefined) vanished.delete(name);
    }
    const { dateErrorMs } = this.bucket;
    const { prefix, history } = this;
    const site = new RestoredSite(
      {
        random: this.random.fork(`restore ${this.restores.whole + this.restores.partial}`),
        shape: { ...this.shape, nodes },
        history,
        onLine: this.#onLine && ((line) => this.#onLine!(`restored: ${line}`)),
      },
      { objects, prefix, dateErrorMs, wallMs: this.clock.wallMs() + laterMs },
    );
    try {
      return await this.#restoreAt(site, options, vanished);
    } catch (error) {
      if (!(error instanceof RestoreError)) throw error;
      site.fail(error.message);
      throw new GuaranteeViolationError(error.message);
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
    const offered = await listRestorePoints(site.bucket.store(), this.prefix);
    const whole = offered.filter(({ isWhole }) => isWhole);
    if (whole.length === 0) return false;
    const atMs = at?.(offered.map(({ timeMs }) => timeMs)) ??
      (offered.at(-1)!.isWhole ? undefined : whole.at(-1)!.timeMs);
    const plan = await site.plan(atMs);
    const { restorePoint } = plan;
    const wanted = offered.findLast(({ timeMs }) => timeMs <= (atMs ?? Infinity))!;
    if (restorePoint.timeMs !== wanted.timeMs) {
      site.fail(
        `--at ${atMs} selects the restore point of ${restorePoint.timeMs}, not of ${wanted.timeMs}`,
      );
    }
    site.transcript.add("restore", wanted.name);
    const holes = await site.restore(plan);
    const mayHaveHoles = vanished.size > 0 && sinceMs === 0;
    if (holes > 0 && !mayHaveHoles) site.fail(`${wanted.name} has ${holes} holes`);
    const isWhole = !restorePoint.partitions.some(({ isUnresponsive }) => isUnresponsive) &&
      !mayHaveHoles;
    const seen = await observeCluster(site, this.history, { mayHaveHoles });
    // The object store rounds its timestamps down.
    const { dateStepMs } = this.bucket;
    const { modifiedMs } = site.bucket.objects.get(wanted.name)!;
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
    // A move may copy a corrupted object. It then detects that, and uploads the segment again.
    if (
      kind === "copy" && this.#corrupted.some((bytes) => Buffer.compare(bytes, object.bytes) === 0)
    ) return;
    const before = this.#contents.get(name) ?? object.bytes;
    this.#contents.set(name, before);
    if (Buffer.compare(before, object.bytes) !== 0) this.fail(`${name} gets a second content`);
  }
}
