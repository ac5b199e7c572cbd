/**
 * The queues of one partition that this node leads: their in-memory state, and the state records
 * that persist it.
 *
 * A change is made in memory first, and the next record contains all changes since the previous
 * record. After a failed write, the next record is a full snapshot. The in-memory state is valid
 * only while this process leads consecutive segments and none of them may have lost data.
 *
 * A "list" is a delay list, the on-disk index of delayed messages (`delay_lists.ts`). Every byte of
 * a state record or list counts toward a user's storage quota (rule QS2 in
 * docs/internals/queues.md).
 *
 * @module
 */

import { Backoff, sleep } from "../../../world/mod.ts";
import {
  NotLeaderError,
  OutcomeUnknownError,
  REQUEST_TIMEOUT_MS,
  UnavailableError,
  withLimit,
} from "../../common/mod.ts";
import {
  hasControlRecords,
  logStartOffsetOf,
  mayReuseOffsets,
  openSegmentOf,
  type PartitionInfo,
  type QueueInfo,
  segmentOf,
  type TopicInfo,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { isNotLeading } from "../../controller/mod.ts";
import { LOST_QUEUES, type OpenSegment, type RecordLocation } from "../../replication/mod.ts";
import { deadLetterExpiring } from "./expiring_jobs.ts";
import type { Takeover } from "./job_decisions.ts";
import { LeaderQueue, type QueueHost } from "./leader_queue.ts";
import type { QueueDeps } from "./queue_deps.ts";
import { decodeQueues, decodeStartState } from "./queue_record.ts";
import { startOffsetOf } from "./queue_start.ts";
import { QueueState } from "./queue_state.ts";
import type { CurrentTime, StoredList } from "./queue_types.ts";
import { RECORD_OVERHEAD_BYTES, RecordChain } from "./record_chain.ts";
import { assertContained } from "../contract/mod.ts";

/** Backoff after a failed write of a state record. */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });
/**
 * Maximum time that a caller waits for a commit, in milliseconds. It is below the caller's own
 * request timeout.
 */
const COMMIT_MS_MAX = 0.8 * REQUEST_TIMEOUT_MS;

/**
 * Maximum clock skew that is added to a delay, in milliseconds. It limits the effect of a badly
 * wrong clock.
 */
const CLOCK_UNCERTAINTY_MS_MAX = 1000;

/**
 * Owns and persists the state of all queues in one partition. `LeaderQueues` creates it on first
 * use.
 */
export class PartitionQueues implements QueueHost {
  readonly name: string;
  readonly index: number;
  readonly deps: QueueDeps;
  readonly takeover: Takeover;
  /**
   * The user that requested the last change. It is charged for a state record in which no queue has
   * changed.
   */
  lastCaller = "";
  readonly #nodeEpoch: string;
  readonly #topicEpoch: number;
  /** The open segment for which the in-memory state is valid. */
  #segment: number;
  #isClosed = false;
  /** Queue states by id, or `null` until they are loaded from the log. */
  #states: Map<number, QueueState> | null = null;
  #loading: Promise<void> | null = null;
  #loadedBytes = 0;
  readonly #queues: Map<number, LeaderQueue> = new Map();
  readonly #initializedIds: Set<number> = new Set();
  readonly #opening: Map<number, Promise<LeaderQueue>> = new Map();
  /** Resolves when the next state record is committed. `null` if there are no unwritten changes. */
  #nextWrite: PromiseWithResolvers<void> | null = null;
  #isWriting = false;
  /** Tracks the persisted state. If `#lastRecord` is `null`, the next record is a snapshot. */
  readonly #chain = new RecordChain();
  #lastRecord: RecordLocation | null = null;

  constructor(deps: QueueDeps, partition: PartitionInfo) {
    const open = openSegmentOf(partition);
    this.deps = deps;
    this.name = partition.name;
    this.index = partition.index;
    this.#topicEpoch = partition.topicEpoch;
    this.#nodeEpoch = open.leaderNodeEpoch;
    this.#segment = open.number;
    const sealedMs = partition.segments.at(-2)?.sealedMs || Infinity;
    this.takeover = { end: open.baseOffset, dateMs: deps.dates().latestMs, sealedMs };
  }

  /**
   * Handles a metadata change of the partition or its queues. Returns false if that has closed this
   * instance.
   */
  follow(): boolean {
    const { metadata: { state }, routes } = this.deps;
    const partition = state.partitions.get(this.name);
    const open = partition?.topicEpoch === this.#topicEpoch ? openSegmentOf(partition) : null;
    const isOwnedLocally = open?.leader === routes.nodeId &&
      open.leaderNodeEpoch === this.#nodeEpoch;
    const isNext = isOwnedLocally && open.number === this.#segment + 1;
    const sealed = isNext ? segmentOf(partition!, this.#segment) : undefined;
    if (isNext && !(sealed && mayReuseOffsets(sealed))) this.#segment++;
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
    const { byId, lastId } = this.deps.metadata.state.queues;
    for (const id of this.#states?.keys() ?? []) {
      // ⛔ After a restart, local metadata may be older than the log. An id above `lastId` is new,
      // not deleted.
      if (id > lastId || byId.has(id)) continue;
      // Write a new state record, because the last one pins the segments that contain the queue's
      // delay lists.
      if (this.#states!.get(id)!.stored.lists.length > 0) this.changed();
      this.#states!.delete(id);
      this.#initializedIds.delete(id);
      this.#queues.get(id)?.end();
      this.#queues.delete(id);
    }
  }

  /** Stops all deliveries and writes. */
  end(): void {
    this.#isClosed = true;
    for (const queue of this.#queues.values()) queue.end();
    this.#nextWrite?.reject(this.#notLeaderError());
    this.#nextWrite = null;
  }

  /** Called when the partition has new messages. */
  onNewData(): void {
    for (const [id, queue] of this.#queues) {
      queue.gaps.schedule();
      this.deps.onWork(id, this.name);
    }
  }

  now(): CurrentTime {
    const { clock, dates } = this.deps;
    return {
      nowMs: clock.nowMs(),
      dateMs: dates().earliestMs,
      clockUncertaintyMs: this.#clockUncertaintyMs,
    };
  }

  get skewMs(): number {
    const { earliestMs, latestMs } = this.deps.dates();
    return latestMs - earliestMs;
  }

  readonly #clockUncertaintyMs = (): number => Math.min(this.skewMs, CLOCK_UNCERTAINTY_MS_MAX);

  requireLeader(): OpenSegment {
    const led = this.deps.routes.segments.leaderSegment(this.name);
    if (this.#isClosed || led?.number !== this.#segment) throw this.#notLeaderError();
    led.writer.ensureWritable();
    return led;
  }

  readableRange({ isUncommitted = false } = {}): { first: number; end: number } {
    const { highWatermark, readableEndOffset, lastStableOffset } = this.requireLeader();
    const first = logStartOffsetOf(this.deps.routes.partitionNow(this.name)!);
    return {
      first,
      end: Math.min(readableEndOffset, isUncommitted ? highWatermark : lastStableOffset),
    };
  }

  get topic(): TopicInfo {
    return this.deps.routes.partitionNow(this.name)!.topic;
  }

  get firstOffset(): number {
    const partition = this.deps.routes.partitionNow(this.name);
    return partition === undefined ? 0 : logStartOffsetOf(partition);
  }

  get firstSegment(): number {
    return this.deps.routes.partitionNow(this.name)?.segments[0]?.number ?? 0;
  }

  hasDiskSpace(): boolean {
    return this.deps.routes.segments.leaderSegment(this.name)?.queues.hasDiskSpace ?? true;
  }

  get hasUnsavedLists(): boolean {
    return this.#lists().some(({ unsaved }) => unsaved !== null);
  }

  #lists(): StoredList[] {
    const all: StoredList[] = [];
    for (const { stored } of this.#states!.values()) all.push(...stored.lists);
    return all;
  }

  #notLeaderError(): NotLeaderError {
    return new NotLeaderError(`node ${this.deps.routes.nodeId} is not the leader of ${this.name}`);
  }

  /** Returns the queue if it is already open. */
  opened(id: number): LeaderQueue | undefined {
    return this.#queues.get(id);
  }

  /** Whether {@link open} is in progress. */
  isOpening(id: number): boolean {
    return this.#opening.has(id);
  }

  /** Opens a queue. Loads its state, or initializes it if there is none. */
  open(info: QueueInfo): Promise<LeaderQueue> {
    const queue = this.#queues.get(info.id);
    if (queue !== undefined) return Promise.resolve(queue);
    const start = () => this.#open(info).finally(() => this.#opening.delete(info.id));
    return this.#opening.getOrInsertComputed(info.id, start);
  }

  /** Commits the queue's start offset without opening it. Used for empty partitions. */
  async begin(info: QueueInfo): Promise<void> {
    if (this.#initializedIds.has(info.id)) return;
    await this.#initState(info);
    this.#initializedIds.add(info.id);
  }

  /** Whether {@link begin} has succeeded. */
  hasBegun(id: number): boolean {
    return this.#initializedIds.has(id);
  }

  async #open(info: QueueInfo): Promise<LeaderQueue> {
    const state = await this.#initState(info);
    this.requireLeader();
    const queue = new LeaderQueue(this, { info, state });
    this.#queues.set(info.id, queue);
    this.#dropDeleted();
    return queue;
  }

  async #initState(info: QueueInfo): Promise<QueueState> {
    if (this.#states === null) await this.#loadOnce();
    const fromMs = this.index < info.partitions ? info.fromMs : 0;
    const start = this.#states!.has(info.id)
      ? 0
      : await startOffsetOf(this, { fromMs, createdMs: info.createdMs });
    const imported = info.startStates[this.index];
    // A concurrent call may have initialized the queue.
    const state = this.#states!.get(info.id) ??
      (imported?.length ? new QueueState(decodeStartState(imported)) : QueueState.at(start));
    // Write a state record. Without one, the next leader wouldn't count the messages that retention
    // deletes.
    if (fromMs === 0 && !this.#states!.has(info.id)) this.changed();
    this.#states!.set(info.id, state);
    // ⛔ Commit the start offset. Otherwise the next leader would pick a later offset, and skip the
    // messages in between.
    if (fromMs !== 0) await this.commit();
    return state;
  }

  /**
   * Copies the delay lists (the on-disk indexes of delayed messages) from the segments up to
   * `lastSegment` into the open segment. Compaction calls this before it drops the control records
   * of those segments.
   *
   * ⛔ It resolves only when a committed record of the queues' state refers to the copies. Otherwise
   * the next leader would look for lists that no longer exist (rule Q13 in
   * docs/internals/queues.md).
   */
  async carryLists(lastSegment: number): Promise<void> {
    if (this.#states === null) await this.#loadOnce();
    for (const [id, { stored }] of [...this.#states!]) {
      if (stored.lists.length === 0 || !this.#states!.has(id)) continue;
      const info = this.deps.metadata.state.queues.byId.get(id);
      if (info === undefined) {
        throw new UnavailableError(`queue ${id} of ${this.name} is not in local metadata yet`);
      }
      await (await this.open(info)).lists.carry(lastSegment);
    }
    // A list may have been removed only in memory, or its write may be in flight.
    await this.commit();
    assertContained(
      this.#lists().every(({ segment, unsaved }) => unsaved !== null || segment > lastSegment),
      "Q13: no delay list remains in the segments that are compacted",
    );
  }

  /**
   * Called before retention deletes the offsets before `end` (`expiring_jobs.ts`). Resolves with
   * whether this node is still the leader.
   */
  async beforeTrim(end: number): Promise<boolean> {
    const { clock, metadata: { state: { queues } } } = this.deps;
    const all = [...queues.of(topicOfPartition(this.name)).values()];
    await Promise.all(
      all.map((info) =>
        deadLetterExpiring(async () => (await this.open(info)).expiringBefore(end), {
          clock,
          isClosed: () => this.#isClosed || !queues.byId.has(info.id),
        })
      ),
    );
    return !this.#isClosed;
  }

  /**
   * Returns an upper bound for the bytes that {@link carryLists} writes, or Infinity while the
   * state is loading.
   */
  liveBytes(): number {
    if (this.#states === null) {
      // Compaction retries on its next check. A load error is reported to workers.
      this.#loadOnce().catch(() => {});
      return Infinity;
    }
    const parts = this.#lists().reduce((sum, { part, parts }) => sum + parts - part, 0);
    return (this.#chain.snapshotBytes || this.#loadedBytes) +
      parts * this.deps.lists.bounds.partBytes;
  }

  #loadOnce(): Promise<void> {
    return this.#loading ??= this.#load().finally(() => this.#loading = null);
  }

  async #load(): Promise<void> {
    const record = await this.requireLeader().queues.read();
    if (record[0] === LOST_QUEUES) return this.#reinitialize();
    this.#loadedBytes = record.length;
    const stored = [...decodeQueues(record, this.now())];
    this.#states = new Map(stored.map(([id, queue]) => [id, new QueueState(queue)]));
    this.#dropDeleted();
    for (const state of this.#states.values()) this.#rewindIfListIsMissing(state);
  }

  /**
   * ⛔ Restarts a queue at its oldest pending message if its loaded state refers to a delay list (an
   * on-disk index of delayed messages) that no longer exists. The messages themselves still exist,
   * so the queue finds them again.
   *
   * This can follow a restore, or the loss of the open segment. An older state record is then the
   * latest one, although compaction has since removed its lists.
   */
  #rewindIfListIsMissing(state: QueueState): void {
    const partition = this.deps.routes.partitionNow(this.name);
    const isMissing = ({ segment }: StoredList) =>
      segment >= this.firstSegment && !hasControlRecords(segmentOf(partition!, segment));
    if (partition !== undefined && state.stored.lists.some(isMissing)) this.rewind(state);
  }

  rewind(state: QueueState): void {
    const partition = this.deps.routes.partitionNow(this.name);
    if (partition === undefined) return;
    const text = "the index of a queue's delayed messages is missing; messages will be redelivered";
    this.deps.logger.log("warn", text, {
      partition: this.name,
      offset: state.start,
    });
    state.reset(Math.max(state.start, logStartOffsetOf(partition)));
    this.changed();
  }

  /**
   * Restarts all queues after their state was lost. ⛔ They start at the log start offset, because
   * starting at `latest` would skip the backlog.
   */
  #reinitialize(): void {
    const { first } = this.readableRange();
    const queues = this.deps.metadata.state.queues.of(topicOfPartition(this.name));
    this.#states = new Map(queues.values().map(({ id }) => [id, QueueState.at(first)]));
    this.changed();
  }

  changed(): void {
    this.#pendingWrite();
    if (!this.#isWriting) this.#writeAll();
  }

  async commit(): Promise<void> {
    if (this.#isClosed) throw this.#notLeaderError();
    const { promise } = this.#pendingWrite();
    this.changed();
    if (await withLimit(this.deps.clock, COMMIT_MS_MAX, promise)) return;
    throw new OutcomeUnknownError(`timed out persisting the queue state of ${this.name}`);
  }

  async flush(): Promise<void> {
    if (this.#isWriting || this.#nextWrite !== null) await this.commit();
  }

  /** Commits the state to the open segment, if it is loaded. Throws like {@link commit}. */
  async saveLoaded(): Promise<void> {
    if (this.#states !== null) await this.commit();
  }

  /**
   * Persists leases before the segment closes. Otherwise every restart would redeliver in-flight
   * messages.
   */
  handOver(): void {
    const changed = [...this.#states?.values() ?? []].filter((state) => state.persistLeases());
    if (changed.length > 0) this.#pendingWrite();
    if (this.#nextWrite !== null) this.#write().then(() => this.#nextWrite && this.changed());
  }

  #pendingWrite(): PromiseWithResolvers<void> {
    if (this.#nextWrite !== null) return this.#nextWrite;
    this.#nextWrite = Promise.withResolvers();
    this.#nextWrite.promise.catch(() => {});
    return this.#nextWrite;
  }

  /**
   * Writes state records until no change is left. At most one is in flight, and it covers all
   * earlier changes.
   */
  async #writeAll(): Promise<void> {
    this.#isWriting = true;
    await undefined; // batch all synchronous changes of the current request
    for (let failures = 0; this.#nextWrite !== null && !this.#isClosed;) {
      if (await this.#write()) failures = 0;
      else await sleep(this.deps.clock, BACKOFF.delayMs(++failures, this.deps.random));
    }
    this.#isWriting = false;
    this.deps.stateJob.forget(this.name);
  }

  /** Starts the append of a state record synchronously. Resolves with whether it was committed. */
  async #write(): Promise<boolean> {
    const waiting = this.#nextWrite!;
    this.#nextWrite = null;
    try {
      const { number, queues } = this.requireLeader();
      const at = this.now();
      for (const queue of this.#queues.values()) queue.lists.beforeRecord(at);
      // ⛔ A list and the first record that references it are appended atomically. A retry includes
      // the list again.
      const lists = this.#lists();
      const unsaved = lists.filter((list) => list.unsaved !== null);
      const parts: Uint8Array[] = [];
      for (const list of unsaved) {
        list.segment = number;
        list.position = queues.nextPosition() + parts.length;
        parts.push(...list.unsaved!);
      }
      const positions = unsaved.map(({ position }) => position);
      const oldest = lists.reduce((least, { segment }) => Math.min(least, segment), number);
      await this.#append(queues, { at, parts, listsFrom: lists.length > 0 ? oldest : null });
      // `handOver()` may have written a list again at a new position, which isn't committed yet.
      for (const [index, list] of unsaved.entries()) {
        if (list.segment === number && list.position === positions[index]) list.unsaved = null;
      }
      this.deps.stateJob.succeeded(this.name);
      waiting.resolve();
      return true;
    } catch (error) {
      if (!isNotLeading(error)) {
        const reason = (error as Error).message;
        waiting.reject(
          new OutcomeUnknownError(
            `the queue state of ${this.name} may or may not be persisted: ${reason}`,
          ),
        );
        if (this.#isClosed) return false;
        this.deps.stateJob.failed(error, this.name);
        this.#pendingWrite();
      } else if (this.#isClosed) waiting.reject(error);
      else if (this.#nextWrite === null) this.#nextWrite = waiting;
      else waiting.resolve((this.#nextWrite as PromiseWithResolvers<void>).promise);
      return false;
    }
  }

  #append(
    log: OpenSegment["queues"],
    { at, listsFrom, parts }: { at: CurrentTime; parts: Uint8Array[]; listsFrom: number | null },
  ): Promise<void> {
    const location = log.nextLocation(parts.length);
    // ⛔ A record with only the changes (a delta) must directly follow the previous state record, in
    // the same segment (rule QS1 in docs/internals/queues.md). So in a new segment, and after
    // a failed append, a full snapshot is written instead.
    const mayContinue = this.#lastRecord !== null && log.isLast(this.#lastRecord);
    this.#lastRecord = null;
    const { bytes, costs, isSnapshot } = this.#chain.next(this.#states!, { at, mayContinue });
    this.#charge(costs);
    const appended = log.append(bytes, { parts, listsFrom, isChange: !isSnapshot });
    if (log.isLast(location)) this.#lastRecord = location;
    return appended;
  }

  /** QS2: every byte of a state record and of its new lists is charged to some user's quota. */
  #charge(costs: ReadonlyMap<number, number>): void {
    const { metadata, storageQuotas } = this.deps;
    for (const [id, recordBytes] of costs) {
      const quotaOwner = this.#queues.get(id)?.quotaOwner ??
        metadata.state.queues.byId.get(id)?.owner ??
        this.lastCaller;
      let bytes = recordBytes;
      for (const { unsaved } of this.#states!.get(id)?.stored.lists ?? []) {
        for (const part of unsaved ?? []) bytes += part.length + RECORD_OVERHEAD_BYTES;
      }
      storageQuotas.charge(quotaOwner, "state", bytes);
    }
  }
}
