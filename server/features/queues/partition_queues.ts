/**
 * The queues of a partition that this node leads: their state in memory, and the records that make it durable.
 *
 * Memory is always ahead of the log, and a record has all that has changed. After a record is lost, the next one is a
 * snapshot. ⛔ Memory holds only while this node epoch leads one segment after the other, and none of them has lost anything.
 *
 * @module
 */

import { Backoff, type Logger, type Random, sleep } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  NotLeaderError,
  OutcomeUnknownError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
  withLimit,
} from "../../common/mod.ts";
import {
  logStartOffsetOf,
  openSegmentOf,
  type PartitionInfo,
  type QueueInfo,
  segmentOf,
  type TopicInfo,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { isNotLeading } from "../../partitions/mod.ts";
import { LOST_QUEUES, type OpenSegment, type RecordLocation } from "../../replication/mod.ts";
import type { DeadLetterParts } from "./dead_letters.ts";
import type { ScanLimiter } from "./gap_scanner.ts";
import type { PendingMessageMemory } from "./pending_message_memory.ts";
import type { NodeLists } from "./delay_list_reader.ts";
import { LeaderQueue } from "./leader_queue.ts";
import type { QueueReads } from "./queue_reads.ts";
import { decodeQueues } from "./queue_record.ts";
import type { QueueSettings } from "./queue_settings.ts";
import { startOffsetOf } from "./queue_start.ts";
import { QueueState } from "./queue_state.ts";
import type { CurrentTime, StoredList } from "./queue_types.ts";
import { RECORD_OVERHEAD_BYTES, RecordChain } from "./record_chain.ts";

/** After a record that has failed. */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });
/** How long a caller waits for its record, milliseconds. It gets an answer before its own time limit. */
const COMMIT_MS_MAX = 0.8 * REQUEST_TIMEOUT_MS;

/** A delay is longer by how far the nodes' dates differ, up to this, milliseconds. One wrong clock must not delay for a year. */
const CLOCK_UNCERTAINTY_MS_MAX = 1000;

/** What the queues of a node share. */
export interface QueueParts extends DeadLetterParts {
  readonly random: Random;
  readonly logger: Logger;
  /** The earlier and the later of this node's date and that of most nodes, milliseconds since 1970. */
  readonly dates: () => { readonly earliestMs: number; readonly latestMs: number };
  readonly deadLetterJob: BackgroundJob;
  readonly delayJob: BackgroundJob;
  readonly stateJob: BackgroundJob;
  readonly scanJob: BackgroundJob;
  readonly scans: ScanLimiter;
  readonly lists: NodeLists;
  readonly pendingMessageMemory: PendingMessageMemory;
  readonly reads: QueueReads;
  readonly settingsOf: (queue: QueueInfo) => QueueSettings;
  /** So many messages were deleted, or can't be read, and weren't finished. */
  readonly onLost: (count: number) => void;
  /** The queue may have something for a worker in this partition. */
  readonly onWork: (id: number, partition: string) => void;
}

/** One per partition whose queues are in use here. */
export class PartitionQueues {
  readonly name: string;
  readonly index: number;
  readonly parts: QueueParts;
  /** The user who has asked for a change last. It pays for a record in which no queue has changed. */
  lastCaller = "";
  readonly #nodeEpoch: string;
  readonly #topicEpoch: number;
  /** The open segment, as far as memory holds for it. */
  #segment: number;
  #hasEnded = false;
  /** By their ids; `null`: the last record wasn't read yet. */
  #states: Map<number, QueueState> | null = null;
  #loading: Promise<void> | null = null;
  #loadedBytes = 0;
  readonly #queues: Map<number, LeaderQueue> = new Map();
  readonly #begun: Set<number> = new Set();
  readonly #opening: Map<number, Promise<LeaderQueue>> = new Map();
  /** Resolves when the next record is committed; `null`: none is needed. */
  #next: PromiseWithResolvers<void> | null = null;
  #isWriting = false;
  /** What the log has of the queues, and where its last record is; `null`: the next record is a snapshot. */
  readonly #chain = new RecordChain();
  #lastRecord: RecordLocation | null = null;

  constructor(parts: QueueParts, partition: PartitionInfo) {
    const open = openSegmentOf(partition);
    this.parts = parts;
    this.name = partition.name;
    this.index = partition.index;
    this.#topicEpoch = partition.topicEpoch;
    this.#nodeEpoch = open.leaderNodeEpoch;
    this.#segment = open.number;
  }

  /** Call it at each change of the partition's metadata, or of its queues. Returns false if it has ended by that. */
  follow(): boolean {
    const { metadata: { state }, routes } = this.parts;
    const partition = state.partitions.get(this.name);
    const open = partition?.topicEpoch === this.#topicEpoch ? openSegmentOf(partition) : null;
    const isOwnedLocally = open?.leader === routes.nodeId &&
      open.leaderNodeEpoch === this.#nodeEpoch;
    const isNext = isOwnedLocally && open.number === this.#segment + 1;
    if (isNext && !segmentOf(partition!, this.#segment)?.mayHaveLost) this.#segment++;
    if (
      !isOwnedLocally || open.number !== this.#segment ||
      state.queues.of(partition!.topic.name).size === 0
    ) {
      this.end();
      return false;
    }
    this.#dropDeleted();
    return true;
  }

  #dropDeleted(): void {
    const { byId, lastId } = this.parts.metadata.state.queues;
    for (const id of this.#states?.keys() ?? []) {
      // ⛔ After a restart this node's metadata may be older than its log.
      if (id > lastId || byId.has(id)) continue;
      // The last record keeps the segments of its lists.
      if (this.#states!.get(id)!.stored.lists.length > 0) this.changed();
      this.#states!.delete(id);
      this.#begun.delete(id);
      this.#queues.get(id)?.end();
      this.#queues.delete(id);
    }
  }

  /** Nothing more is given out or written. */
  end(): void {
    this.#hasEnded = true;
    for (const queue of this.#queues.values()) queue.end();
    this.#next?.reject(this.#notLeading());
    this.#next = null;
  }

  /** The partition has more messages. */
  grown(): void {
    for (const [id, queue] of this.#queues) {
      queue.grown();
      this.parts.onWork(id, this.name);
    }
  }

  now(): CurrentTime {
    const { clock, dates } = this.parts;
    return {
      nowMs: clock.nowMs(),
      dateMs: dates().earliestMs,
      clockUncertaintyMs: this.#clockUncertaintyMs,
    };
  }

  /** How far this node's date is from that of most nodes, milliseconds. */
  get skewMs(): number {
    const { earliestMs, latestMs } = this.parts.dates();
    return latestMs - earliestMs;
  }

  readonly #clockUncertaintyMs = (): number => Math.min(this.skewMs, CLOCK_UNCERTAINTY_MS_MAX);

  /** ⛔ A closed segment gives out nothing: the next leader may have begun. @throws {NotLeaderError | SegmentClosedError} */
  mustLead(): OpenSegment {
    const led = this.parts.routes.segments.led(this.name);
    if (this.#hasEnded || led?.number !== this.#segment) throw this.#notLeading();
    led.writer.mustAccept();
    return led;
  }

  /** The offsets that can be read now. @throws like {@link mustLead}. */
  mustFindEndOffsets({ isUncommitted = false } = {}): { first: number; end: number } {
    const { highWatermark, readableEndOffset, lastStableOffset } = this.mustLead();
    const first = logStartOffsetOf(this.parts.routes.partitionNow(this.name)!);
    return {
      first,
      end: Math.min(readableEndOffset, isUncommitted ? highWatermark : lastStableOffset),
    };
  }

  /** As metadata has it now. Call it while {@link mustLead} holds. */
  get topic(): TopicInfo {
    return this.parts.routes.partitionNow(this.name)!.topic;
  }

  /** The number of the oldest segment. */
  get firstSegment(): number {
    return this.parts.routes.partitionNow(this.name)?.segments[0]?.number ?? 0;
  }

  /** Whether the disks have room for lists. */
  hasDiskSpace(): boolean {
    return this.parts.routes.segments.led(this.name)?.queues.hasDiskSpace ?? true;
  }

  /** Whether the next record brings lists along. */
  get hasUnsavedLists(): boolean {
    return this.#lists().some(({ unsaved }) => unsaved !== null);
  }

  #lists(): StoredList[] {
    const all: StoredList[] = [];
    for (const { stored } of this.#states!.values()) all.push(...stored.lists);
    return all;
  }

  #notLeading(): NotLeaderError {
    return new NotLeaderError(`node ${this.parts.routes.nodeId} doesn't lead ${this.name} now`);
  }

  /** The queue, if it can be used at once. */
  opened(id: number): LeaderQueue | undefined {
    return this.#queues.get(id);
  }

  /** Whether {@link open} is under way. */
  isOpening(id: number): boolean {
    return this.#opening.has(id);
  }

  /** Reads the queue's state, or begins it. */
  open(info: QueueInfo): Promise<LeaderQueue> {
    const known = this.#queues.get(info.id) ?? this.#opening.get(info.id);
    if (known !== undefined) return Promise.resolve(known);
    const opening = this.#open(info).finally(() => this.#opening.delete(info.id));
    this.#opening.set(info.id, opening);
    return opening;
  }

  /** Commits where the queue starts, and doesn't open it. For a partition without messages. */
  async begin(info: QueueInfo): Promise<void> {
    if (this.#begun.has(info.id)) return;
    await this.#begin(info);
    this.#begun.add(info.id);
  }

  /** Whether {@link begin} has succeeded. */
  hasBegun(id: number): boolean {
    return this.#begun.has(id);
  }

  async #open(info: QueueInfo): Promise<LeaderQueue> {
    const state = await this.#begin(info);
    this.mustLead();
    const queue = new LeaderQueue(this, { info, state });
    this.#queues.set(info.id, queue);
    this.#dropDeleted();
    return queue;
  }

  async #begin(info: QueueInfo): Promise<QueueState> {
    if (this.#states === null) await this.#loadOnce();
    const fromMs = this.index < info.partitions ? info.fromMs : 0;
    const start = this.#states!.has(info.id)
      ? 0
      : await startOffsetOf(this, { fromMs, createdMs: info.createdMs });
    // Another call may have begun the queue meanwhile.
    const state = this.#states!.get(info.id) ?? QueueState.at(start);
    // Without a record, the next leader wouldn't count what retention deletes until then.
    if (fromMs === 0 && !this.#states!.has(info.id)) this.changed();
    this.#states!.set(info.id, state);
    // ⛔ The next leader would find a later end, and skip what has come in between.
    if (fromMs !== 0) await this.commit();
    return state;
  }

  /** ⛔ Q13. Resolves when a committed record in the open segment names no list of the segments up to this one. */
  async carryLists(lastSegment: number): Promise<void> {
    if (this.#states === null) await this.#loadOnce();
    for (const [id, { stored }] of [...this.#states!]) {
      if (stored.lists.length === 0 || !this.#states!.has(id)) continue;
      const info = this.parts.metadata.state.queues.byId.get(id);
      if (info === undefined) throw new UnavailableError(`a queue of ${this.name} is unknown here`);
      await (await this.open(info)).carryLists(lastSegment);
    }
    // A list may have ended in memory only, or be on its way into the log.
    await this.commit();
  }

  /** An upper bound of what {@link carryLists} writes, bytes. Infinity: the state is being loaded. */
  liveBytes(): number {
    if (this.#states === null) {
      // The next check of compaction asks again. Workers see the error.
      this.#loadOnce().catch(() => {});
      return Infinity;
    }
    const parts = this.#lists().reduce((sum, { part, parts }) => sum + parts - part, 0);
    return (this.#chain.snapshotBytes || this.#loadedBytes) +
      parts * this.parts.lists.bounds.partBytes;
  }

  #loadOnce(): Promise<void> {
    return this.#loading ??= this.#load().finally(() => this.#loading = null);
  }

  async #load(): Promise<void> {
    const record = await this.mustLead().queues.read();
    if (record[0] === LOST_QUEUES) return this.#reinitialize();
    this.#loadedBytes = record.length;
    const stored = [...decodeQueues(record, this.now())];
    this.#states = new Map(stored.map(([id, queue]) => [id, new QueueState(queue)]));
    this.#dropDeleted();
    for (const state of this.#states.values()) this.#rewindIfListIsGone(state);
  }

  /**
   * ⛔ A restore, or the loss of the open segment, can bring back a record whose lists were carried forward and compacted
   * since. Their messages are still there, so the queue starts again at its oldest unfinished one.
   */
  #rewindIfListIsGone(state: QueueState): void {
    const partition = this.parts.routes.partitionNow(this.name);
    const isGone = ({ segment }: StoredList) =>
      segment >= this.firstSegment && segmentOf(partition!, segment)?.generation !== 0;
    if (partition === undefined || !state.stored.lists.some(isGone)) return;
    this.parts.logger.log("warn", "a queue repeats jobs: its list of delayed messages is gone", {
      partition: this.name,
      offset: state.start,
    });
    state.reset(Math.max(state.start, logStartOffsetOf(partition)));
    this.changed();
  }

  /** ⛔ At the first message, also queues that once began at the end: they would skip all that waits. */
  #reinitialize(): void {
    const { first } = this.mustFindEndOffsets();
    const queues = this.parts.metadata.state.queues.of(topicOfPartition(this.name));
    this.#states = new Map(queues.values().map(({ id }) => [id, QueueState.at(first)]));
    this.changed();
  }

  /** Memory has changed: a record follows. It is written again until one is committed. */
  changed(): void {
    this.#mustWrite();
    if (!this.#isWriting) this.#writeAll();
  }

  /**
   * The same, and resolves when that record is committed.
   *
   * @throws {NotLeaderError} No record has the change, or ever will.
   * @throws {OutcomeUnknownError}
   */
  async commit(): Promise<void> {
    if (this.#hasEnded) throw this.#notLeading();
    const { promise } = this.#mustWrite();
    this.changed();
    if (await withLimit(this.parts.clock, COMMIT_MS_MAX, promise)) return;
    throw new OutcomeUnknownError(`the queues of ${this.name} were not stored in time`);
  }

  /** The segment is about to be closed. ⛔ Without this, each restart would give running jobs to a second worker. */
  handOver(): void {
    const changed = [...this.#states?.values() ?? []].filter((state) => state.keepLeases());
    if (changed.length > 0) this.#mustWrite();
    if (this.#next !== null) this.#write().then(() => this.#next && this.changed());
  }

  #mustWrite(): PromiseWithResolvers<void> {
    if (this.#next !== null) return this.#next;
    this.#next = Promise.withResolvers();
    this.#next.promise.catch(() => {});
    return this.#next;
  }

  /** One record is in flight, for all that has changed before it. */
  async #writeAll(): Promise<void> {
    this.#isWriting = true;
    await undefined; // a request may change several things
    for (let failures = 0; this.#next !== null && !this.#hasEnded;) {
      if (await this.#write()) failures = 0;
      else await sleep(this.parts.clock, BACKOFF.delayMs(++failures, this.parts.random));
    }
    this.#isWriting = false;
    this.parts.stateJob.forget(this.name);
  }

  /** Appends a record before it returns. Resolves with whether it is committed. */
  async #write(): Promise<boolean> {
    const waiting = this.#next!;
    this.#next = null;
    try {
      const { number, queues } = this.mustLead(), at = this.now();
      for (const queue of this.#queues.values()) queue.beforeRecord(at);
      // ⛔ A list and the first record that names it are one append. If that fails, the next one has the list again.
      const lists = this.#lists(), unsaved = lists.filter((list) => list.unsaved !== null);
      const parts: Uint8Array[] = [];
      for (const list of unsaved) {
        list.segment = number;
        list.position = queues.nextPosition() + parts.length;
        parts.push(...list.unsaved!);
      }
      const places = unsaved.map(({ position }) => position);
      const oldest = lists.reduce((least, { segment }) => Math.min(least, segment), number);
      await this.#append(queues, { at, parts, listsFrom: lists.length > 0 ? oldest : null });
      // `handOver()` may have given them another place meanwhile, which isn't committed yet.
      for (const [index, list] of unsaved.entries()) {
        if (list.segment === number && list.position === places[index]) list.unsaved = null;
      }
      this.parts.stateJob.succeeded(this.name);
      waiting.resolve();
      return true;
    } catch (error) {
      if (!isNotLeading(error)) {
        const reason = (error as Error).message;
        waiting.reject(
          new OutcomeUnknownError(`the queues of ${this.name} may be stored: ${reason}`),
        );
        if (this.#hasEnded) return false;
        this.parts.stateJob.failed(error, this.name);
        this.#mustWrite();
      } else if (this.#hasEnded) waiting.reject(error);
      else if (this.#next === null) this.#next = waiting;
      else waiting.resolve((this.#next as PromiseWithResolvers<void>).promise);
      return false;
    }
  }

  #append(
    log: OpenSegment["queues"],
    { at, listsFrom, parts }: { at: CurrentTime; parts: Uint8Array[]; listsFrom: number | null },
  ): Promise<void> {
    const place = log.nextLocation(parts.length);
    // ⛔ QS1. Changes follow only the record from which they differ. A new segment lacks it, and a failed append removes it.
    const mayContinue = this.#lastRecord !== null && log.isLast(this.#lastRecord);
    this.#lastRecord = null;
    const { bytes, costs, isSnapshot } = this.#chain.next(this.#states!, { at, mayContinue });
    this.#charge(costs);
    const appended = log.append(bytes, { parts, listsFrom, isChange: !isSnapshot });
    if (log.isLast(place)) this.#lastRecord = place;
    return appended;
  }

  /** ⛔ QS2. Each byte of a record and of its new lists counts toward some user's quota. */
  #charge(costs: ReadonlyMap<number, number>): void {
    const { metadata, storageQuotas } = this.parts;
    for (const [id, recordBytes] of costs) {
      const payer = this.#queues.get(id)?.payer ?? metadata.state.queues.byId.get(id)?.owner ??
        this.lastCaller;
      let bytes = recordBytes;
      for (const { unsaved } of this.#states!.get(id)?.stored.lists ?? []) {
        for (const part of unsaved ?? []) bytes += part.length + RECORD_OVERHEAD_BYTES;
      }
      storageQuotas.charge(payer, "state", bytes);
    }
  }
}
