/**
 * I/O for delay lists on the partition leader. A delay list is an on-disk index of a queue's
 * delayed messages, split into parts (`delay_lists.ts`). This module reads a part when its messages
 * are due, moves those messages back into the queue's in-memory offset ranges (runs), and merges
 * lists.
 *
 * @module
 */

import { Backoff, type Clock, type Random, sleep } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  BoundedMap,
  type ListBounds,
  SerialTasks,
  UnavailableError,
  wireMessage,
} from "../../common/mod.ts";
import { isNotLeading } from "../../controller/mod.ts";
import { compareKeys, PartReader } from "./delay_list_part.ts";
import type { LedPartition } from "./led_partition.ts";
import type { OpenSegment } from "../../replication/mod.ts";
import { DelayLists, LIST_BOUNDS, type ListCounts, mergeLists } from "./delay_lists.ts";
import { type QueueState, WAITING_MAX } from "./queue_state.ts";
import type { CurrentTime, ListKey, Run, StoredList } from "./queue_types.ts";
import { type ListedMessage, ListSearch } from "./delay_list_search.ts";

/**
 * Maximum time that workers keep polling while a part is read or a list is written, in
 * milliseconds.
 */
const BUSY_MS_MAX = 200;
/** Backoff after a failed read or merge. */
const BACKOFF = new Backoff({ minMs: 10, maxMs: 1000 });

/** A cached part. `reader` is `null` if the part is lost. */
interface CachedPart {
  readonly part: number;
  readonly reader: PartReader | null;
}

/**
 * Owns the node's cache of delay list parts, and serializes merges. All queues on the node share
 * it.
 */
export class DelayListCache {
  readonly bounds: ListBounds;
  /** Runs one merge at a time. */
  readonly merges = new SerialTasks();
  readonly #cache: BoundedMap<StoredList, CachedPart>;

  /** @param bytesMax Size of the part cache, in bytes. A merge uses up to 13 MB more. */
  constructor(bytesMax: number, bounds: ListBounds = LIST_BOUNDS) {
    this.#cache = new BoundedMap(Math.floor(bytesMax / bounds.partBytes));
    this.bounds = bounds;
  }

  /** Returns the list's current part, if it is cached. */
  cached(list: StoredList): CachedPart | undefined {
    const cached = this.#cache.get(list);
    return cached?.part === list.part ? cached : undefined;
  }

  /** Caches a part. If the cache is full, evicts the part that was read first. */
  put(list: StoredList, cached: CachedPart): void {
    this.#cache.renew(list, cached);
  }
}

interface ListDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly delayJob: BackgroundJob;
  readonly lists: DelayListCache;
  readonly onLost: (count: number) => void;
}

/** The partition whose log stores the delay lists. */
export interface ListPartition<Deps = ListDeps> extends LedPartition<Deps> {
  /** The log start offset. Unlike `readableRange()`, it never throws. */
  readonly firstOffset: number;
  /** The number of the oldest segment. */
  readonly firstSegment: number;
  /** Whether the next append includes new delay lists. */
  readonly hasUnsavedLists: boolean;
  /** Whether the disks have free space for delay lists. */
  hasDiskSpace(): boolean;
  /**
   * Returns the open segment. No message may be delivered once it is closed, because a new leader
   * may exist.
   *
   * @throws {NotLeaderError | SegmentClosedError}
   */
  requireLeader(): OpenSegment;
  /** Restarts a queue at its oldest pending message, because one of its delay lists is missing. */
  rewind(state: QueueState): void;
}

/** Manages the delay lists of one queue in one partition. Its `LeaderQueue` owns and calls it. */
export class DelayListReader {
  /** The error that currently prevents reading the lists, or `null`. */
  problem: string | null = null;
  readonly #partition: ListPartition;
  /** Identifies the queue in the status of the background job. */
  readonly #subject: string;
  readonly #state: QueueState;
  readonly #lists: DelayLists;
  readonly #onChange: () => void;
  #isReading = false;
  #isMerging = false;
  #isListPending = false;
  #busyUntilMs = 0;
  #isClosed = false;

  /**
   * @param options `onChange` is called when {@link advance} has more work, or when the runs have
   * capacity again.
   */
  constructor(
    partition: ListPartition,
    options: { queue: string; state: QueueState; onChange: () => void },
  ) {
    this.#partition = partition;
    this.#subject = `${partition.name}, queue ${options.queue}`;
    this.#state = options.state;
    this.#lists = new DelayLists(options.state, partition.deps.lists.bounds);
    this.#onChange = options.onChange;
  }

  /** Starts a search for messages. See {@link ListSearch}. */
  newSearch(keys: readonly ListKey[]): ListSearch {
    const { scheduler } = this.#partition.deps.clock;
    const read = async (list: StoredList, part: number) => {
      if (scheduler.isTimeUp) await scheduler.next("request");
      return await this.#read(list, part);
    };
    return new ListSearch(this.#state, { keys, read });
  }

  /** Takes a message out of the lists in which a search has found it. */
  remove(found: readonly ListedMessage[], offset: number): void {
    for (const list of new Set(found.map(({ list }) => list))) this.#lists.remove(list, [offset]);
  }

  /**
   * Moves up to {@link WAITING_MAX} messages from a list into the runs: those before the offset
   * `end` that are not due. Returns false if the list has none.
   *
   * @param options `onAdmitted` is called before a state record can move them to a list again.
   */
  admitDelayed(
    list: StoredList,
    { end, onAdmitted }: { end: number; onAdmitted: () => void },
  ): Promise<boolean> {
    const partition = this.#partition;
    const { stored } = this.#state;
    // Wait for the merge that drops the offsets of the previous call from their list.
    return partition.deps.lists.merges.run(async () => {
      if (!stored.lists.includes(list)) return false;
      const found = new Map<number, Run>();
      const removed = new Set(list.removed);
      const { dateMs: nowMs } = partition.now();
      for (let { part } = list; part < list.parts && found.size < WAITING_MAX; part++) {
        await partition.deps.clock.scheduler.next("background");
        const reader = await this.#read(list, part);
        while (reader?.next()) {
          const { attempts, dateMs } = reader;
          if (dateMs <= Math.max(nowMs, stored.mark.dateMs)) continue;
          const foundEnd = Math.min(reader.end, end);
          for (let { first } = reader; first < foundEnd && found.size < WAITING_MAX; first++) {
            const run = { first, end: first + 1, attempts, dateMs, lease: null, cause: null };
            if (!removed.has(first)) found.set(first, run);
          }
        }
      }
      // During the reads, messages may have become due, or an operator may have removed them.
      const removedSince = new Set(list.removed);
      const runs = [...found.values()]
        .filter((run) => !removedSince.has(run.first) && compareKeys(run, stored.mark) >= 0);
      if (runs.length === 0 || !stored.lists.includes(list)) return found.size > 0;
      this.#lists.remove(list, runs.map(({ first }) => first));
      for (const run of runs) this.#state.admit(run);
      onAdmitted();
      return true;
    });
  }

  /** Whether a list may have a message before this offset. */
  hasBefore(end: number): boolean {
    return this.#state.stored.lists.some(({ lowestOffset }) => lowestOffset < end);
  }

  /** Drops the lists that have only messages before `end`, and returns the number of those. */
  dropBefore(end: number): number {
    return this.#lists.purge(end);
  }

  /** Rewrites one list without its messages before `end`, and returns their number. */
  rewriteWithout(end: number): Promise<number> {
    return this.#partition.deps.lists.merges.run(() => this.#rewrite(end, { isLoss: false }));
  }

  #rewrite(end: number, { isLoss }: { isLoss: boolean }): Promise<number> {
    const choose = () =>
      this.#state.stored.lists.filter(({ lowestOffset }) => lowestOffset < end).slice(0, 1);
    return this.#merge(choose, { isLoss, purgedBefore: end });
  }

  end(): void {
    this.#isClosed = true;
  }

  /** Whether a read or write in progress may make messages available shortly. */
  isBusy({ nowMs }: CurrentTime): boolean {
    const isAwaited = this.#isReading || (this.#isListPending && this.#state.capacity === 0);
    return isAwaited && nowMs < this.#busyUntilMs;
  }

  /**
   * Whether the next state record should move delayed runs to a list. Never when the disk is almost
   * full.
   */
  needsList(at: CurrentTime): boolean {
    return this.#lists.needsList(at) && this.#partition.hasDiskSpace();
  }

  counts(at: CurrentTime): ListCounts {
    return this.#lists.counts(at);
  }

  /** Moves delayed runs to a new list if necessary. Call it before a state record is encoded. */
  beforeRecord(at: CurrentTime): void {
    this.#isListPending = false;
    if (!this.needsList(at)) return;
    this.#lists.addList(at);
    this.#partition.deps.clock.soon(this.#onChange);
  }

  /**
   * Moves due messages into runs and starts merges. Returns the maximum time until the next call,
   * in milliseconds.
   */
  advance(at: CurrentTime): number {
    const lists = this.#lists;
    const { stored } = this.#state;
    if (!this.#isListPending && this.needsList(at)) {
      this.#isListPending = true;
      this.#busyUntilMs = at.nowMs + BUSY_MS_MAX;
      this.#partition.changed();
    }
    if (stored.lists.length === 0) return Infinity;
    const { lists: before, lost } = stored;
    // A list is written after its messages. If its segment was deleted, so were the messages.
    const { firstSegment } = this.#partition;
    for (const list of before) if (!list.unsaved && list.segment < firstSegment) lists.drop(list);
    const ms = this.#pull(at);
    if (stored.lost > lost) this.#partition.deps.onLost(stored.lost - lost);
    // Persist a dropped list. Otherwise the next leader would count its messages as lost again.
    if (stored.lists !== before) this.#partition.changed();
    if (!this.#isMerging && this.#needsMerge) this.#mergeAll();
    return ms;
  }

  #pull(at: CurrentTime): number {
    const lists = this.#lists;
    let pullCount: number | undefined;
    for (let list = lists.next; list !== undefined; list = lists.next) {
      if (list.head.dateMs > at.dateMs) return list.head.dateMs - at.dateMs;
      if ((pullCount ??= lists.pullCount) === 0) break;
      const cached = this.#partition.deps.lists.cached(list);
      if (cached === undefined) {
        if (!this.#isReading) this.#readNext(list, at);
        break;
      }
      pullCount -= lists.pull(list, cached.reader, pullCount);
    }
    return Infinity;
  }

  /** Reads the list's current part into the cache, retrying indefinitely. */
  async #readNext(list: StoredList, { nowMs }: CurrentTime): Promise<void> {
    const { clock, delayJob, lists, random } = this.#partition.deps;
    const { part } = list;
    this.#isReading = true;
    this.#busyUntilMs = nowMs + BUSY_MS_MAX;
    for (let failures = 0; !this.#isClosed && this.#state.stored.lists.includes(list);) {
      try {
        lists.put(list, {
          part,
          reader: await delayJob.track(this.#read(list, part), this.#subject),
        });
        break;
      } catch (error) {
        if (!isNotLeading(error)) {
          this.problem ??= `failed to read delayed messages: ${wireMessage(error)}`;
        }
        await sleep(clock, BACKOFF.delayMs(++failures, random));
      }
    }
    delayJob.forget(this.#subject);
    this.#isReading = false;
    this.problem = null;
    this.#onChange();
  }

  async #read(list: StoredList, part: number): Promise<PartReader | null> {
    const { position, segment, unsaved } = list;
    const bytes = unsaved?.[part] ??
      await this.#partition.requireLeader().queues.readPart({ segment, position: position + part });
    if (bytes?.length === 0) {
      // ⛔ Only the index is lost. Skipping the part would drop its intact messages.
      if (this.#state.stored.lists.includes(list)) this.#partition.rewind(this.#state);
      this.#onChange();
      throw new UnavailableError(`a part of the delayed-message index of ${this.#subject} is lost`);
    }
    return bytes && new PartReader(bytes);
  }

  /**
   * A list with deleted messages is rewritten too. Otherwise their loss would be reported only at
   * their due time, which may be months later.
   */
  get #needsMerge(): boolean {
    return this.hasBefore(this.#partition.firstOffset) || this.#lists.toMerge().length > 0;
  }

  #mergeNext(): Promise<number> {
    const { firstOffset } = this.#partition;
    return this.hasBefore(firstOffset)
      ? this.#rewrite(firstOffset, { isLoss: true })
      : this.#merge(() => this.#lists.toMerge());
  }

  async #mergeAll(): Promise<void> {
    const partition = this.#partition;
    const { clock, delayJob, lists, random } = partition.deps;
    const subject = `${this.#subject}, merge`;
    this.#isMerging = true;
    for (let failures = 0; !this.#isClosed && this.#needsMerge;) {
      const merge = () => delayJob.track(this.#mergeNext(), subject);
      const isDone = partition.hasDiskSpace() &&
        await lists.merges.run(merge).then(() => true, () => false);
      if (isDone) failures = 0;
      else await sleep(clock, BACKOFF.delayMs(++failures, random));
    }
    delayJob.forget(subject);
    this.#isMerging = false;
  }

  /**
   * Rewrites the lists in segments up to `lastSegment` into the open segment. Resolves when that is
   * committed.
   */
  async carry(lastSegment: number): Promise<void> {
    const partition = this.#partition;
    const oldest = () =>
      this.#state.stored.lists.filter(({ segment, unsaved }) => !unsaved && segment <= lastSegment)
        .slice(0, 1);
    while (oldest().length > 0) {
      if (!partition.hasDiskSpace()) {
        throw new UnavailableError(
          `not enough disk space to rewrite the delayed-message index of partition ${this.#subject}`,
        );
      }
      await partition.deps.lists.merges.run(() => this.#merge(oldest));
    }
  }

  /** Merges the lists that `choose` returns into one new list. See `DelayLists.replace`. */
  async #merge(
    choose: () => StoredList[],
    { isLoss = false, purgedBefore = 0 } = {},
  ): Promise<number> {
    const partition = this.#partition;
    const lists = this.#lists;
    // Commit first, so that no append contains two merged lists.
    if (partition.hasUnsavedLists) await partition.commit();
    const sources = choose();
    const removed = sources.map((list) => list.removed);
    const merge = { purgedBefore, removed, sources, writer: lists.newWriter() };
    const read = (list: StoredList, part: number) =>
      partition.deps.clock.scheduler.next("background").then(() => this.#read(list, part));
    await mergeLists(merge, { mark: this.#state.stored.mark, read });
    const { lost } = this.#state.stored;
    const purged = lists.replace(merge);
    if (isLoss) this.#state.stored.lost += purged;
    partition.deps.onLost(this.#state.stored.lost - lost);
    this.#onChange();
    await partition.commit();
    return purged;
  }
}
