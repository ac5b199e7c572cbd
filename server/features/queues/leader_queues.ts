/**
 * The queues of all partitions that this node leads. Each queue tracks which partitions may have
 * messages available, so the cost of a take request doesn't depend on the number of partitions.
 *
 * @module
 */

import {
  type BackgroundJobs,
  forEachConcurrently,
  NotLeaderError,
  REQUEST_TIMEOUT_MS,
  type SettingValues,
  UnavailableError,
  UnknownQueueError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import {
  type Change,
  openSegmentOf,
  type PartitionInfo,
  type QueueInfo,
  topicOfPartition,
} from "../../metadata/mod.ts";
import { isNotLeading } from "../../controller/mod.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import { ScanLimiter } from "./gap_scanner.ts";
import type { LeaderQueue } from "./leader_queue.ts";
import { PartitionQueues } from "./partition_queues.ts";
import type { QueueDeps } from "./queue_deps.ts";
import type {
  AcquiredMessages,
  LocallyAcquired,
  LocalTakeRequest,
  PartitionQueueReport,
  QueueTarget,
} from "./queue_messages.ts";
import { QueueReads } from "./queue_reads.ts";
import { emptyReport } from "./queue_reports.ts";
import { QueueSettings } from "./queue_settings.ts";

/**
 * Maximum number of partitions that a take request visits, and that a report queries concurrently.
 */
const VISITS_MAX = 128;
/**
 * Time limit for a take request to visit further partitions or to wait for one to open, in
 * milliseconds.
 */
const TAKE_MS = 200;
/**
 * Time limit for a report to open further queues, in milliseconds. Remaining partitions count as
 * unavailable.
 */
const REPORT_MS = 0.7 * REQUEST_TIMEOUT_MS;
/**
 * A queue report reads the log to get exact counts and the oldest message's timestamp. It starts
 * such reads only during its first `REPORT_READS_MS`, and in at most `REPORTS_READING_MAX`
 * partitions of the node at a time. The other partitions report estimates. Results are cached, so
 * the next report is exact for more partitions.
 */
const REPORT_READS_MS = 1000;
const REPORTS_READING_MAX = 2 * VISITS_MAX;
/**
 * Time for which a queue's background job must keep failing before it is reported, in milliseconds.
 */
const GRACE_MS = 15_000;
const NO_SETTINGS: Readonly<SettingValues> = {};

/** The partitions in which a queue may have messages available, least recently visited first. */
class ReadyPartitions {
  readonly partitions: Set<PartitionInfo["name"]> = new Set();
  /**
   * Partitions whose next message must go into a smaller response. They are visited first, to
   * prevent starvation.
   */
  readonly deferred: Set<PartitionInfo["name"]> = new Set();
  version = 0;
  readonly waiting: Set<() => void> = new Set();

  add(partition: string): void {
    this.partitions.add(partition);
    this.wake();
  }

  wake(): void {
    this.version++;
    for (const wake of this.waiting) wake();
  }
}

/**
 * Owns the queue state of all partitions that this node leads, loaded lazily. The queue API and the
 * queue RPCs call it.
 */
export class LeaderQueues {
  /** Number of messages that queues on this node have lost. See `StoredQueue.lost`. */
  lost = 0;
  /**
   * Redeliveries on this node since it started, by queue id. A leader change doesn't reset them.
   */
  readonly redeliveries: Map<number, number> = new Map();
  readonly #deps: QueueDeps;
  readonly #partitions: Map<string, PartitionQueues> = new Map();
  /** Empty partitions whose queues were requested but not opened. The first message opens them. */
  readonly #empty: Set<string> = new Set();
  /** Keyed by queue id. */
  readonly #ready: Map<number, ReadyPartitions> = new Map();
  readonly #settings: WeakMap<QueueInfo, QueueSettings> = new WeakMap();
  /** Number of partition reports in progress that may read the log. */
  #readers = 0;
  #isStopped = false;

  constructor(
    deps:
      & Omit<QueueDeps, `on${string}` | "reads" | "scans" | "settingsOf" | `${string}Job`>
      & { jobs: BackgroundJobs },
  ) {
    // The severity is only "note", because a user's misconfiguration must not block a node restart.
    const register = (name: string, impact: string) =>
      deps.jobs.register({
        name,
        impact,
        advice: "See docs/operating/runbooks/queues.md#queue-blocked",
        severity: "note",
        graceMs: GRACE_MS,
      });
    this.#deps = {
      ...deps,
      deadLetterJob: register("dead-letter", "dead letters are not being written"),
      delayJob: register("delayed-message", "a queue's delayed messages may be delivered late"),
      stateJob: register("queue-state", "acknowledgements are not being persisted"),
      scanJob: register("queue-count", "a queue's available and lost counts may be too high"),
      scans: new ScanLimiter(deps.clock),
      reads: new QueueReads(deps),
      settingsOf: (queue) => this.settingsOf(queue),
      onLost: (count) => this.lost += count,
      onRedelivery: (id, count) => this.#countRedeliveries(id, count),
      onWork: (id, partition) => this.#ready.get(id)?.add(partition),
    };
  }

  #countRedeliveries(id: number, count: number): void {
    const { redeliveries } = this;
    const { byId } = this.#deps.metadata.state.queues;
    redeliveries.set(id, (redeliveries.get(id) ?? 0) + count);
    // Forget deleted queues once they are the majority.
    if (redeliveries.size <= 2 * byId.size) return;
    for (const each of redeliveries.keys()) if (!byId.has(each)) redeliveries.delete(each);
  }

  /** Returns the queue's effective settings. */
  settingsOf(queue: QueueInfo): QueueSettings {
    const overrides = this.#deps.metadata.state.queues.settings.get(queue.name)?.settings ??
      NO_SETTINGS;
    const cached = this.#settings.get(queue);
    if (cached?.overrides === overrides) return cached;
    const settings = new QueueSettings(queue, { overrides, random: this.#deps.random });
    this.#settings.set(queue, settings);
    return settings;
  }

  /** Handles a metadata change. `null` means that anything may have changed. */
  metadataChanged(change: Change | null): void {
    if (this.#partitions.size + this.#ready.size + this.#empty.size === 0) return;
    const { partitions, queues, topics } = this.#deps.metadata.state;
    if (change?.kind === "partition") return this.#syncPartition(change.partition);
    if (change !== null && change.kind !== "queues") return;
    if (change?.createdIn !== undefined) {
      for (const { name } of topics.get(change.createdIn)?.partitions ?? []) {
        if (this.#partitions.has(name)) this.#syncPartition(name);
      }
      return;
    }
    for (const [id, ready] of this.#ready) {
      if (queues.byId.has(id)) continue;
      this.#ready.delete(id);
      ready.wake();
    }
    for (const name of this.#empty) if (!this.#hasQueues(name)) this.#empty.delete(name);
    for (const name of [...this.#partitions.keys()]) this.#syncPartition(name);
    if (change === null) {
      for (const name of partitions.keys()) this.#syncPartition(name);
    }
  }

  #syncPartition(name: string): void {
    const { metadata: { state }, routes } = this.#deps;
    if (this.#partitions.get(name)?.follow() === false) this.#partitions.delete(name);
    const partition = state.partitions.get(name);
    if (partition === undefined) return;
    const isLocalLeader = openSegmentOf(partition).leader === routes.nodeId;
    if (!isLocalLeader) this.#empty.delete(name);
    for (const { id } of state.queues.of(partition.topic.name).values()) {
      // If leadership has moved away, wake the local waiters so that they find the new leader.
      if (isLocalLeader) this.#ready.get(id)?.add(name);
      else this.#ready.get(id)?.wake();
    }
  }

  /** Called in every commit cycle in which the partition has new messages. */
  onNewData(partition: string): void {
    if (this.#empty.size > 0 && this.#empty.delete(partition)) this.#openAll(partition);
    if (this.#partitions.size > 0) this.#partitions.get(partition)?.onNewData();
  }

  /**
   * Opens all queues of the partition. Once a queue has a state record, it counts messages lost to
   * retention.
   */
  #openAll(name: string): void {
    const { clock, metadata } = this.#deps;
    for (const info of metadata.state.queues.of(topicOfPartition(name)).values()) {
      this.#ready.get(info.id)?.add(name);
      // Defer, because the calling segment writer is not reentrant. If this fails, the next take
      // request retries.
      clock.soon(() => {
        void this.#partitionOf(name)?.open(info).catch(() => {});
      });
    }
  }

  /**
   * Returns whether this node leads the partition and it never had a message. If so, tracks it in
   * `#empty`.
   */
  #trackIfEmpty(name: string): boolean {
    const segment = this.#deps.routes.segments.leaderSegment(name);
    if (segment?.highWatermark !== 0 || !segment.writer.isActiveLeader) return false;
    this.#empty.add(name);
    return true;
  }

  /**
   * Whether the queue needs neither memory nor a state record in the partition until its first
   * message arrives.
   */
  #isIdle(info: QueueInfo, { index, name }: PartitionInfo): boolean {
    const startsAtFirst = info.fromMs === 0 || index >= info.partitions;
    if (!startsAtFirst && !this.#partitions.get(name)?.hasBegun(info.id)) return false;
    return this.#trackIfEmpty(name);
  }

  /** Called before the partition's open segment is closed. */
  handOver(partition: string): void {
    this.#partitions.get(partition)?.handOver();
  }

  /**
   * Called by compaction. See {@link PartitionQueues.carryLists}.
   * @throws {NotLeaderError | UnavailableError}
   */
  async carryLists(name: string, lastSegment: number): Promise<void> {
    if (!this.#hasQueues(name)) return;
    const partition = this.#partitionOf(name);
    if (partition === undefined) throw new NotLeaderError(`this node is not the leader of ${name}`);
    await partition.carryLists(lastSegment);
  }

  /** See {@link PartitionQueues.beforeTrim}. Returns `null` if the topic has no queues. */
  beforeTrim(name: string, end: number): Promise<boolean> | null {
    if (!this.#hasQueues(name)) return null;
    return this.#partitionOf(name)?.beforeTrim(end) ?? Promise.resolve(false);
  }

  /** Called by a salvage. See {@link PartitionQueues.saveLoaded}. */
  async saveLoaded(name: string): Promise<void> {
    await this.#partitions.get(name)?.saveLoaded();
  }

  /**
   * Called by compaction. See {@link PartitionQueues.liveBytes}. Returns `null` if the topic has no
   * queues.
   */
  liveBytesOf(name: string): number | null {
    return this.#hasQueues(name) ? this.#partitionOf(name)?.liveBytes() ?? Infinity : null;
  }

  #hasQueues(partition: string): boolean {
    return this.#deps.metadata.state.queues.of(topicOfPartition(partition)).size > 0;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  stop(): void {
    this.#isStopped = true;
    for (const partition of this.#partitions.values()) partition.end();
    for (const ready of this.#ready.values()) ready.wake();
  }

  /**
   * Calls `wake` when the queue's local version differs from `version`. Returns a function that
   * cancels the wait.
   */
  onWork({ id, version }: { id: number; version: number }, wake: () => void): () => void {
    const ready = this.#ready.get(id);
    if (ready?.version === version) ready.waiting.add(wake);
    else wake();
    return () => ready?.waiting.delete(wake);
  }

  /** Acquires messages from the ready partitions in order, until the request is satisfied. */
  async take(request: LocalTakeRequest): Promise<LocallyAcquired> {
    const { clock, metadata } = this.#deps;
    const info = metadata.state.queues.byId.get(request.id) ?? await this.#mustFind(request.id);
    const ready = this.#readyOf(info);
    const { version } = ready;
    const all = metadata.state.topics.get(info.topic)?.partitions ?? [];
    const requested = request.partitions &&
      new Set(request.partitions.map((index) => all[index]?.name));
    const visited = new Set<string>();
    const startMs = clock.nowMs();
    const deadlineMs = startMs + REQUEST_TIMEOUT_MS / 2;
    const acquired: AcquiredMessages[] = [];
    const delivery = { ...request, deadlineMs };
    let isPartial = false;
    let isDeferred = false;
    let problem: string | null = null;
    const { deferred, partitions } = ready;
    for (const name of deferred.size === 0 ? partitions : [...deferred, ...partitions]) {
      if (visited.has(name) || requested?.has(name) === false) continue;
      const isDone = !hasCapacity(delivery) || visited.size === VISITS_MAX;
      if (isDone || clock.nowMs() > startMs + TAKE_MS) {
        isPartial = true;
        break;
      }
      visited.add(name);
      deferred.delete(name);
      // Move the partition to the back immediately. Otherwise concurrent workers would all visit
      // the same partitions.
      ready.partitions.delete(name);
      ready.partitions.add(name);
      let mayHaveMore = true;
      try {
        const current = metadata.state.partitions.get(name);
        const partition = current && !this.#isIdle(info, current)
          ? this.#partitionOf(name)
          : undefined;
        const queue = partition &&
          (partition.opened(info.id) ?? await this.#openWithTimeout(partition, info));
        if (queue) queue.quotaOwner = request.quotaOwner;
        for (const messages of await queue?.take(delivery) ?? []) {
          acquired.push(messages);
          addTo(delivery, messages);
        }
        mayHaveMore = queue?.hasWork() ?? false;
        isPartial ||= mayHaveMore;
        // The next batch doesn't fit. Stop, because reads from other partitions would probably be
        // wasted too.
        if (mayHaveMore && delivery.delivered > 0) delivery.bytesMax = 0;
        if (mayHaveMore && queue!.isDeferred) deferred.add(name);
        // Stop here. The deferred message goes only to an idle worker, and more messages would keep
        // this worker busy.
        isDeferred = request.isBusy === true && deferred.has(name);
        if (isDeferred) break;
      } catch (error) {
        problem ??= wireMessage(error);
      }
      if (mayHaveMore) ready.partitions.add(name);
      else ready.partitions.delete(name);
    }
    return { acquired, version, isPartial, isDeferred, problem };
  }

  #readyOf(info: QueueInfo): ReadyPartitions {
    return this.#ready.getOrInsertComputed(info.id, () => {
      const ready = new ReadyPartitions();
      for (const p of this.#localPartitions(info)) if (!this.#isIdle(info, p)) ready.add(p.name);
      return ready;
    });
  }

  #localPartitions({ topic }: QueueInfo): PartitionInfo[] {
    const { metadata, routes: { nodeId } } = this.#deps;
    const partitions = metadata.state.topics.get(topic)?.partitions ?? [];
    return partitions.filter((partition) => openSegmentOf(partition).leader === nodeId);
  }

  /** Returns the partition's queues, or `undefined` if another node leads it. */
  #partitionOf(name: string): PartitionQueues | undefined {
    const existing = this.#partitions.get(name);
    if (existing !== undefined) return existing;
    const info = this.#deps.routes.partitionNow(name);
    if (info === undefined || openSegmentOf(info).leader !== this.#deps.routes.nodeId) return;
    const partition = new PartitionQueues(this.#deps, info);
    if (this.#isStopped) partition.end();
    this.#partitions.set(name, partition);
    return partition;
  }

  /**
   * Opens a queue with a timeout, so that a partition with unreadable state doesn't block the
   * others.
   */
  async #openWithTimeout(partition: PartitionQueues, info: QueueInfo): Promise<LeaderQueue> {
    if (!partition.isOpening(info.id)) {
      await withLimit(this.#deps.clock, TAKE_MS, partition.open(info));
    }
    const queue = partition.opened(info.id);
    if (queue !== undefined) return queue;
    throw new UnavailableError(`the queue state of ${partition.name} is still loading`);
  }

  /**
   * Applies a change and resolves when it is committed. Returns `null`, with no effect, if this
   * node isn't leader.
   */
  async change<Result>(
    { id, partition: name, quotaOwner }: QueueTarget,
    apply: (queue: LeaderQueue) => Result | Promise<Result>,
  ): Promise<{ result: Result } | null> {
    const info = this.#deps.metadata.state.queues.byId.get(id) ?? await this.#mustFind(id);
    try {
      const partition = this.#partitionOf(name);
      if (partition === undefined) return null;
      const queue = partition.opened(id) ?? await partition.open(info);
      queue.quotaOwner = quotaOwner;
      partition.lastCaller = quotaOwner;
      return { result: await apply(queue) };
    } catch (error) {
      if (isNotLeading(error)) return null;
      throw error;
    }
  }

  /**
   * Reports the queues in all partitions that this node leads. Partitions that time out are
   * omitted.
   */
  async report(ids: readonly number[]): Promise<PartitionQueueReport[]> {
    const { clock, metadata } = this.#deps;
    const infos: QueueInfo[] = [];
    for (const id of ids) {
      const info = metadata.state.queues.byId.get(id) ?? await this.#mustFind(id).catch(() => null);
      if (info !== null) infos.push(info);
    }
    const targets = infos.values().flatMap((info) =>
      this.#localPartitions(info).map((target) => ({ info, target }))
    );
    const reports: PartitionQueueReport[] = [];
    const slow = new Set<Promise<unknown>>();
    const startMs = clock.nowMs();
    await forEachConcurrently(targets, async ({ info, target }) => {
      if (clock.scheduler.isTimeUp) await clock.scheduler.next("request");
      if (this.#isIdle(info, target)) return reports.push(emptyReport(info.id, target.index));
      const isOpen = this.#partitions.get(target.name)?.opened(info.id) !== undefined;
      if (!isOpen && clock.nowMs() > startMs + REPORT_MS) return;
      const reported = this.#reportOf(info, { target, readsUntilMs: startMs + REPORT_READS_MS })
        .then((each) => reports.push(each), () => {}).finally(() => slow.delete(reported));
      slow.add(reported);
      // An unreadable partition must not block the others.
      await withLimit(clock, TAKE_MS, reported);
    }, { concurrency: VISITS_MAX });
    const leftMs = Math.max(startMs + REQUEST_TIMEOUT_MS / 2 - clock.nowMs(), TAKE_MS);
    await withLimit(clock, leftMs, Promise.all(slow));
    return [...reports];
  }

  async #reportOf(
    info: QueueInfo,
    { target, readsUntilMs }: { target: PartitionInfo; readsUntilMs: number },
  ): Promise<PartitionQueueReport> {
    const partition = this.#partitionOf(target.name);
    if (partition === undefined) {
      throw new NotLeaderError(`this node is not the leader of ${target.name}`);
    }
    if (this.#trackIfEmpty(target.name)) {
      await partition.begin(info);
      if (this.#isIdle(info, target)) return emptyReport(info.id, target.index);
    }
    const queue = partition.opened(info.id) ?? await partition.open(info);
    const mayRead = this.#readers < REPORTS_READING_MAX && this.#deps.clock.nowMs() < readsUntilMs;
    if (!mayRead) return await queue.report({ mayRead });
    this.#readers++;
    return await queue.report({ mayRead }).finally(() => this.#readers--);
  }

  /**
   * Finds a queue, and refreshes metadata if the requesting node's may be newer.
   * @throws {UnknownQueueError}
   */
  async #mustFind(id: number): Promise<QueueInfo> {
    const { metadata, routes } = this.#deps;
    if (id > metadata.state.queues.lastId) {
      await routes.refresh("queue not found in local metadata");
    }
    const info = metadata.state.queues.byId.get(id);
    if (info === undefined) throw new UnknownQueueError(`the queue with id ${id} was deleted`);
    return info;
  }
}
