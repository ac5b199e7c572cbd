/**
 * The queue API, `broker.queues`. It runs on any node, and routes requests to the partition
 * leaders.
 *
 * Messages that were acquired but never reached a worker use up no delivery attempt (rule Q19 in
 * docs/internals/queues.md).
 *
 * @module
 */

import { Backoff, sleep, untilAborted } from "../../../world/mod.ts";
import {
  type Expecting,
  InvalidSettingError,
  LimitExceededError,
  type Owned,
  type PartitionOffsets,
  partitionsMaxForMemory,
  READ_BYTES_MAX,
  REQUEST_TIMEOUT_MS,
  requireExpected,
  sameIdentity,
  UnavailableError,
  UnknownQueueError,
  UnknownTopicError,
  wireMessage,
  withLimit,
} from "../../common/mod.ts";
import {
  type Condition,
  isInternal,
  openSegmentOf,
  partitionName,
  type QueueInfo,
  queueVersionOf,
  requireFormat,
} from "../../metadata/mod.ts";
import { addTo, hasCapacity } from "./delivery.ts";
import type { ForwardedTakes } from "./forwarded_takes.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { MemberIsolation } from "./member_isolation.ts";
import type { QueueDeps } from "./partition_queues.ts";
import {
  type DeadLetterSearch,
  listPendingDeadLetters,
  partitionOfDeadLetter,
  type PendingDeadLetters,
  rangeOf,
} from "./pending_dead_letters.ts";
import type {
  AcquiredMessages,
  AcquireRequest,
  LocallyAcquired,
  LocalTakeRequest,
  PendingMessage,
  RedriveOptions,
  RedriveOutcome,
  RedriveResult,
} from "./queue_messages.ts";
import { hasOldLeader, type QueueReport, queueReport } from "./queue_reports.ts";
import { type ChangeEndpoint, QUEUE_RPC, serveQueues } from "./queue_rpc.ts";
import { purgeQueue, type SeekOptions, seekQueue, sumOver } from "./queue_resets.ts";
import { requireReports, type SeekChange } from "./queue_seek.ts";
import { GROUP_SETTINGS, QueueSettings, requireRetained } from "./queue_settings.ts";
import { PROMPT_START_MS } from "./queue_start.ts";
import type { Acknowledgement } from "./queue_state.ts";
import { redriveQueue, requireSparing } from "./queue_redrive.ts";
import { jobVersionOf } from "./job_decisions.ts";
import type { JobRequest } from "./queue_types.ts";
import { DECISIONS_FORMAT } from "./queue_record.ts";

/** Maximum length of a queue name, in characters. */
export const QUEUE_NAME_CHARS_MAX = 255;
/**
 * Interval at which a long poll queries all leaders again, in milliseconds. Leadership may have
 * moved.
 */
const RECHECK_MS = 2000;
/**
 * Time for which a take request without messages retries an unavailable partition, in milliseconds.
 */
const UNAVAILABLE_TIMEOUT_MS = REQUEST_TIMEOUT_MS;
/** Backoff between those retries. */
const BACKOFF = new Backoff({ minMs: 2, maxMs: 250 });
/**
 * The waits of a share group member's fetch, in milliseconds, while the member must first
 * acknowledge other messages. That happens because a message's last delivery attempt must be the
 * only message that the member holds (`member_isolation.ts`).
 *
 * The first wait gives time to the acknowledgements in the same request. After the last, the fetch
 * returns no messages, because the member's further acknowledgements are queued behind it.
 */
const ISOLATION_WAITS_MS = [2, 50];
/**
 * Maximum wait for another node once a request has messages, in milliseconds. Their leases are
 * already running.
 */
const FILL_WAIT_MS_MAX = 250;
/** Maximum wait of an operation for the reports of all partitions, in milliseconds. */
const ROTATION_WAIT_MS = 1000;
/** Maximum number of partitions in one listing of pending messages. */
const LISTED_PARTITIONS_MAX = 4;

/** The user whose ACLs authorize the dead-letter settings (`DeadLetterSettingChange.user`). */
interface WithAuthorizer {
  readonly chooser?: string | null;
}

/** Identifies a queue. An operator's change checks `expected` (`common/expected.ts`). */
export interface QueueName extends Owned, Expecting {
  readonly queue: string;
  readonly topic: string;
}

/** A report with the version of its object. */
export type Versioned<Report> = Report & { readonly version: string };

/** Options of {@link QueueApi.configure}. `expected` refers to the queue in `topic`. */
interface ConfigureOptions extends Owned, WithAuthorizer, Expecting {
  readonly topic?: string;
}

/** Identifies one partition of a queue. */
export interface QueuePartition extends QueueName {
  readonly partition: number;
}

/**
 * A worker's request for messages. It creates a missing queue, unless {@link Queues.rejectionOf}
 * forbids that.
 */
export interface TakeRequest
  extends Omit<AcquireRequest, "bytesMax" | "delivered" | "isBusy" | "takeId">, Owned {
  readonly queue: string;
  /**
   * Returns the response size limit. It is called again after each wait, because available memory
   * changes.
   */
  readonly bytesMax: () => number;
  /** The topics to consume. `partitions` is `null` for all partitions. */
  readonly topics: readonly { topic: string; partitions: readonly number[] | null }[];
  /** Maximum time to wait if no message is available, in milliseconds. */
  readonly waitMs: number;
  /**
   * Any of these signals cancels the request. Messages that it has already acquired are released.
   */
  readonly signals: readonly AbortSignal[];
  /** Aborts when the share session ends or is opened again. */
  readonly sessionEnded?: AbortSignal;
}

/** The messages that a worker has acquired from one partition. */
export interface Taken extends AcquiredMessages {
  readonly topic: string;
}

/** A node that had no messages for a queue, and the queue's version there. */
interface IdleLeader {
  readonly node: number;
  readonly id: number;
  readonly version: number;
}

/** A long poll on another node, which all local workers of the queue share. */
interface RemoteWait {
  readonly version: number;
  readonly waiting: Set<() => void>;
}

/** Dependencies of {@link Queues}. */
export interface QueuesDeps
  extends Pick<QueueDeps, "clock" | "dates" | "logger" | "metadata" | "random" | "routes"> {
  readonly leader: LeaderQueues;
  readonly forwarded: ForwardedTakes;
  readonly isolation: MemberIsolation;
  readonly isLive: (node: number) => boolean;
}

/** Queue operations for workers and operators. */
export interface QueueApi {
  /**
   * Returns the calling user, if it is authorized for queues with this name. Empty when
   * authorization is off.
   */
  workerOf(queue: string): string;
  /** Returns a random 16-character lease holder, unique across all queues. */
  newLeaseHolder(): string;
  /**
   * Acquires messages under a lease.
   *
   * @throws {UnavailableError} if no message was acquired and a partition is unavailable.
   * @throws {UnknownQueueError} See {@link rejectionOf}.
   */
  take(request: TakeRequest): Promise<Taken[]>;
  /**
   * Releases the messages of a {@link take} whose response will not be sent. No delivery attempt is
   * counted (rule Q19 in docs/internals/queues.md). Never rejects: if a release fails, the
   * message is redelivered when its lease expires.
   */
  giveBack(
    request: Pick<TakeRequest, "holder" | "owner" | "queue">,
    acquired: readonly Taken[],
  ): Promise<void>;
  /**
   * Applies acknowledgements. Resolves when they are committed, with whether each one was valid.
   */
  acknowledge(
    target: QueuePartition,
    acks: readonly Acknowledgement[],
    options: { isAllOrNothing: boolean },
  ): Promise<boolean[]>;
  /**
   * Releases all leases of a share session. Each counts as an attempt, unless the member closed it
   * (`isGraceful`).
   */
  releaseAll(
    target: QueuePartition,
    session: string,
    options?: { isGraceful?: boolean },
  ): Promise<void>;
  /**
   * Resets the queue to an offset, and clears the delivery state from there on. Returns the
   * effective offset.
   */
  reset(target: QueuePartition, offset: number): Promise<number>;
  /** Redrives dead letters into this queue only. */
  redriveMessages(
    name: QueueName,
    options?: RedriveOptions,
  ): Promise<RedriveResult & { before?: number }>;
  /** Redrives the dead letter at one offset of the queue's dead-letter topic. */
  redriveSingle(
    name: QueueName,
    options: { deadLetterOffset: number; mayAppend?: boolean },
  ): Promise<RedriveOutcome>;
  /**
   * Discards the dead letter at one offset of that topic, or those before one, or all if `which` is
   * `null`. Returns their number.
   */
  discard(name: QueueName, which: number | { before: number } | null): Promise<number>;
  /**
   * Accepts the queue's lost jobs, so that `check` no longer reports them. Returns their number.
   */
  acceptLoss(name: QueueName): Promise<number>;
  /** Returns a page of pending dead letters, starting at offset `from` of the dead-letter topic. */
  deadLetters(name: QueueName, options: { from: number }): Promise<PendingDeadLetters>;
  /**
   * Drops all available and delayed messages, and returns their number. Acquired messages
   * are not affected. With `shown`, neither are other partitions and later offsets.
   */
  purge(name: QueueName, shown?: PartitionOffsets): Promise<number>;
  /**
   * Moves the queue to a new offset in one partition, or in all if `partition` is `null`. Messages
   * before that offset count as finished, the others are delivered as new, and all leases end.
   *
   * @throws {OffsetOutOfRangeError | UnavailableError} if nothing was changed.
   * @throws {OutcomeUnknownError} if the seek may have been applied to some partitions.
   */
  seek(name: QueueName, options: SeekOptions): Promise<SeekChange[]>;
  /**
   * Lists the first available, delayed and acquired messages of one partition, or of the first few
   * that have any.
   */
  unfinished(name: QueueName, partition: number | null): Promise<Versioned<PendingMessage>[]>;
  /**
   * Releases or rejects a pending message regardless of its lease, or cancels one that has none.
   * Returns false if it is no longer pending. `expected` refers to the message.
   */
  decide(target: QueuePartition, offset: number, action: JobRequest): Promise<boolean>;
  /**
   * Creates the queue if it doesn't exist, even if it was deleted before. `isShareGroup` selects
   * Kafka's defaults.
   */
  create(name: QueueName, options: { isShareGroup: boolean }): Promise<void>;
  /**
   * Returns why a take request may not auto-create the queue, by local metadata. `null` if it may,
   * or it exists.
   */
  rejectionOf(request: QueueName, options: { isShareGroup: boolean }): string | null;
  /**
   * Returns the effective settings, by local metadata. `isShareGroup` selects the defaults for a
   * missing queue.
   */
  settings(name: QueueName, options: { isShareGroup: boolean }): QueueSettings;
  /** Returns the explicit settings of the queues with this name. */
  explicitSettings(name: string): Promise<Readonly<Record<string, string>>>;
  /** Returns the group names that have explicit settings. */
  configured(): Promise<string[]>;
  /**
   * Changes the settings of all queues with this name. `changes` is the result of
   * `parseSettings()`.
   */
  configure(
    name: string,
    changes: Readonly<Record<string, string | null>>,
    options?: ConfigureOptions,
  ): Promise<void>;
  /**
   * Deletes the queue, but not the topic's messages. Normally, only an explicit {@link create} can
   * re-create it.
   *
   * @param options `withSettings` also deletes the settings, unless another topic has a queue with
   * the same name. With `mayRejoin`, a member that joins the share group later re-creates the queue
   * automatically.
   */
  delete(
    name: QueueName,
    options: WithAuthorizer & {
      withSettings: boolean;
      mayRejoin?: boolean;
    },
  ): Promise<void>;
  /** Lists queues, optionally filtered by name or topic. The result is sorted by topic and name. */
  list(wanted?: Partial<QueueName>): Promise<QueueInfo[]>;
  /**
   * Collects the reports of these queues from their leaders. Queues that don't exist are omitted.
   */
  reports(names: readonly QueueName[]): Promise<Versioned<QueueReport>[]>;
}

/** Implements the queue operations for all client protocols, which call it through the broker. */
export class Queues implements QueueApi {
  readonly #deps: QueuesDeps;
  readonly #rpc: ReturnType<typeof serveQueues>;
  /** Keyed by node id and queue id. */
  readonly #remoteWaits: Map<string, RemoteWait> = new Map();
  /** The partition count of each queue whose creation is in flight, keyed by topic and name. */
  readonly #proposed: Map<string, number> = new Map();
  /** Request counter, used to choose the first node round-robin. */
  #roundRobin = 0;

  constructor(deps: QueuesDeps) {
    this.#deps = deps;
    this.#rpc = serveQueues(deps);
  }

  workerOf(_queue: string): string {
    return "";
  }

  newLeaseHolder(): string {
    const hex32 = () => this.#deps.random.nextU32().toString(16).padStart(8, "0");
    return hex32() + hex32();
  }

  async take(request: TakeRequest): Promise<Taken[]> {
    const { clock, random } = this.#deps;
    const startMs = clock.nowMs();
    for (let failingMs = Infinity, failures = 0; !request.signals.some(isAborted);) {
      const round =
        await (request.isPortable ? this.#takeOnce(request) : this.#takeShared(request));
      if (round === null) break;
      const { empty, isPartial, problem, acquired } = round;
      if (acquired.length > 0 && !request.signals.some(isAborted)) return acquired;
      if (acquired.length > 0) return await this.giveBack(request, acquired).then(() => []);
      const nowMs = clock.nowMs();
      const leftMs = startMs + request.waitMs - nowMs;
      failingMs = problem === null ? Infinity : Math.min(failingMs, nowMs);
      failures = problem === null ? 0 : failures + 1;
      const retryMs = problem === null ? 1 : BACKOFF.delayMs(failures, random);
      // A share fetch must return within its wait time. The client retries on its own.
      const timeoutMs = request.isPortable ? UNAVAILABLE_TIMEOUT_MS : 0;
      if (leftMs <= 0 && nowMs - failingMs >= timeoutMs) throw new UnavailableError(problem!);
      if (leftMs <= 0 && problem === null && (!isPartial || nowMs - startMs > timeoutMs)) break;
      if (isPartial) await sleep(clock, retryMs);
      else {
        const waitMs = problem === null ? Math.min(leftMs, RECHECK_MS) : retryMs;
        await this.#awaitWork(empty, { ...request, waitMs });
      }
    }
    return [];
  }

  async giveBack(
    { holder, owner = "", queue }: Pick<TakeRequest, "holder" | "owner" | "queue">,
    acquired: readonly Taken[],
  ): Promise<void> {
    await Promise.allSettled(acquired.map(({ partition, spans, topic }) => {
      const action = "return" as const;
      const acks = spans.map(({ end, first }) => ({ first, end, holder, action }));
      return this.acknowledge({ owner, queue, topic, partition }, acks, { isAllOrNothing: false });
    }));
  }

  /**
   * {@link #takeOnce} for a share group member. Returns `null` if it must first acknowledge other
   * messages.
   */
  async #takeShared(request: TakeRequest) {
    const { clock, isolation } = this.#deps;
    const { holder, queue, sessionEnded } = request;
    const leaseMs = request.leaseMs ?? this.#leaseMsOf(queue);
    for (const waitMs of ISOLATION_WAITS_MS) {
      const round = await isolation.take({
        queue,
        holder,
        sessionEnded,
        leaseMs,
        take: (options) => this.#takeOnce(request, options),
        giveBack: (acquired) => this.giveBack(request, acquired),
      });
      if (round !== null) return round;
      await sleep(clock, waitMs);
    }
    return null;
  }

  #leaseMsOf(queue: string): number {
    return this.settings({ queue, topic: "" }, { isShareGroup: true }).leaseMs;
  }

  /** Queries the leaders in order, until the request is satisfied. */
  async #takeOnce(request: TakeRequest, { isBusy = false } = {}) {
    const { holder, isPortable, leaseMs, onBorrowed, owner = "", queue, session, worker } = request;
    const targets: { node: number; info: QueueInfo; partitions: readonly number[] | null }[] = [];
    for (const { partitions, topic } of request.topics) {
      const info = this.#find({ queue, topic }) ??
        await this.#create({ queue, topic, owner }, {
          isShareGroup: !isPortable,
          isExplicit: false,
        });
      for (const node of this.#leadersOf(topic, partitions)) {
        targets.push({ node, info, partitions });
      }
    }
    const round = {
      acquired: [] as Taken[],
      empty: [] as IdleLeader[],
      isPartial: false,
      isDeferred: false,
    };
    let problem: string | null = null;
    const bytesMax = Math.min(request.bytesMax(), READ_BYTES_MAX);
    const delivery = { count: request.count, delivered: 0, bytesMax };
    const rotation = this.#roundRobin++;
    for (let i = 0; i < targets.length && hasCapacity(delivery); i++) {
      const { info: { id, topic }, node, partitions } = targets[(rotation + i) % targets.length]!;
      const wanted = {
        id,
        quotaOwner: owner,
        partitions,
        holder,
        isBusy,
        isPortable,
        session,
        worker,
        leaseMs,
        onBorrowed,
        count: delivery.count,
        delivered: delivery.delivered,
        bytesMax: delivery.bytesMax,
      };
      try {
        const response = await this.#takeAt(node, wanted);
        if (response === null) break;
        for (const messages of response.acquired) {
          round.acquired.push(Object.assign(messages, { topic }));
          addTo(delivery, messages);
        }
        round.empty.push({ node, id, version: response.version });
        round.isPartial ||= response.isPartial;
        round.isDeferred = response.isDeferred;
        problem ??= response.problem;
        if (round.isDeferred) break;
      } catch (error) {
        problem ??= wireMessage(error);
      }
    }
    return { ...round, problem };
  }

  /**
   * Acquires messages on one node. Returns `null` if the delivery already has messages and the node
   * is too slow.
   */
  #takeAt(node: number, wanted: LocalTakeRequest): Promise<LocallyAcquired | null> {
    const { forwarded, isLive, leader, routes } = this.#deps;
    if (node === routes.nodeId) return leader.take(wanted);
    const waitMs = wanted.delivered > 0 ? FILL_WAIT_MS_MAX : null;
    if (isLive(node)) return forwarded.take(node, { wanted, waitMs });
    throw new UnavailableError(`node ${node}, a partition leader of the queue, is unavailable`);
  }

  #leadersOf(topic: string, indexes: readonly number[] | null): number[] {
    const { nodes, topics } = this.#deps.metadata.state;
    const info = topics.get(topic);
    if (indexes === null) return [...nodes.keys()].filter((node) => info?.leads.of(node));
    const partitions = indexes.flatMap((index) => info?.partitions[index] ?? []);
    return [...new Set(partitions.map((partition) => openSegmentOf(partition).leader))];
  }

  async #awaitWork(
    targets: readonly IdleLeader[],
    { signals, waitMs }: Pick<TakeRequest, "signals" | "waitMs">,
  ): Promise<void> {
    if (signals.some(isAborted)) return;
    const { clock, leader, routes } = this.#deps;
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => resolve();
    const cancels = targets.map((target) =>
      target.node === routes.nodeId ? leader.onWork(target, wake) : this.#onRemoteWork(target, wake)
    );
    await withLimit(clock, waitMs, untilAborted(signals, promise));
    wake(); // removes the abort listeners
    for (const cancel of cancels) cancel();
  }

  #onRemoteWork({ id, node, version }: IdleLeader, wake: () => void): () => void {
    const key = `${node} ${id}`;
    const existing = this.#remoteWaits.get(key);
    const wait = existing?.version === version
      ? existing
      : { version, waiting: new Set<() => void>() };
    wait.waiting.add(wake);
    if (wait !== existing) {
      const { clock, routes } = this.#deps;
      this.#remoteWaits.set(key, wait);
      QUEUE_RPC.awaitWork.call(routes.peers, node, { id, version, waitMs: RECHECK_MS })
        .catch(() => sleep(clock, BACKOFF.maxMs)).then(() => {
          if (this.#remoteWaits.get(key) === wait) this.#remoteWaits.delete(key);
          for (const each of wait.waiting) each();
        });
    }
    return () => wait.waiting.delete(wake);
  }

  acknowledge(
    target: QueuePartition,
    acks: readonly Acknowledgement[],
    options: { isAllOrNothing: boolean },
  ): Promise<boolean[]> {
    const leaseMs = () => this.#leaseMsOf(target.queue);
    this.#deps.isolation.onAcknowledged(target, { acks, leaseMs });
    return this.#change(target, this.#rpc.acknowledge, [acks, options]);
  }

  releaseAll(target: QueuePartition, session: string, { isGraceful = false } = {}): Promise<void> {
    return this.#change(target, this.#rpc.releaseAll, [session, { isGraceful }]);
  }

  reset(target: QueuePartition, offset: number): Promise<number> {
    return this.#change(target, this.#rpc.reset, [offset]);
  }

  async redriveMessages(
    name: QueueName,
    options: RedriveOptions = {},
  ): Promise<RedriveResult & { before?: number }> {
    const { discardsDeleted = false, mayAppend = true } = options;
    const search = await this.#deadLetterSearchOf(name);
    return await redriveQueue({
      routes: this.#deps.routes,
      search,
      reports: async () => requireReports(await this.#fullReportOf(search.queue), null),
      redrive: (partition, bounds) =>
        this.#change({ ...name, partition }, this.#rpc.redriveMessages, [{
          ...bounds,
          discardsDeleted,
          mayAppend,
        }]),
    }, options);
  }

  async acceptLoss(name: QueueName): Promise<number> {
    requireFormat(this.#deps.metadata.state, {
      name: "accepting a loss",
      format: DECISIONS_FORMAT,
    });
    return await sumOver(
      requireReports(await this.#reportOf(name), null).filter((each) => each.unacceptedLost),
      ({ partition }) => this.#change({ ...name, partition }, this.#rpc.acceptLoss, []),
    );
  }

  async discard(name: QueueName, offset: number | { before: number } | null): Promise<number> {
    if (typeof offset !== "number") {
      const { topic } = await this.#deadLetterSearchOf(name);
      const reports = requireReports(await this.#reportOf(name), null)
        .filter(({ deadLetters }) => deadLetters > 0);
      const range = offset && await rangeOf(this.#deps.routes, topic);
      if (range) requireSparing(reports, { ...offset, ...range });
      return await sumOver(reports, (report) => {
        const target = { ...name, partition: report.partition };
        return offset === null || hasOldLeader(report)
          ? this.#change(target, this.#rpc.discard, [null])
          : this.#change(target, this.#rpc.discardBefore, [{ topic, offset: offset.before }]);
      });
    }
    const search = { ...await this.#deadLetterSearchOf(name), offset };
    const partition = await partitionOfDeadLetter(this.#deps.routes, search);
    if (partition === null) return 0;
    return await this.#change({ ...name, partition }, this.#rpc.discard, [{
      topic: search.topic,
      offset,
    }]);
  }

  async redriveSingle(
    name: QueueName,
    { deadLetterOffset, mayAppend = true }: { deadLetterOffset: number; mayAppend?: boolean },
  ): Promise<RedriveOutcome> {
    const search = { ...await this.#deadLetterSearchOf(name), offset: deadLetterOffset };
    const partition = await partitionOfDeadLetter(this.#deps.routes, search);
    if (partition === null) return "unknown";
    const target = { ...name, partition };
    const deadLetter = { topic: search.topic, offset: search.offset };
    return await this.#change(target, this.#rpc.redriveSingle, [deadLetter, { mayAppend }]);
  }

  async deadLetters(name: QueueName, { from }: { from: number }): Promise<PendingDeadLetters> {
    const search = await this.#deadLetterSearchOf(name);
    const report = await this.#reportOf(name);
    requireReports(report, null);
    const page = await listPendingDeadLetters(this.#deps.routes, { ...search, report, from });
    const ranges = report.partitions.flatMap(({ deadLetterRanges }) => deadLetterRanges);
    const earlier = new Set(ranges.map(({ topic }) => topic).filter((each) => each !== page.topic));
    return { ...page, ...earlier.size > 0 && { earlierTopics: [...earlier] } };
  }

  async #deadLetterSearchOf(name: QueueName): Promise<DeadLetterSearch> {
    const queue = await this.#mustFind(name);
    const topic = this.#deps.leader.settingsOf(queue).valueOf(GROUP_SETTINGS.deadLetterTopic);
    return { queue, topic, quotaOwner: name.owner ?? "" };
  }

  async purge(name: QueueName, shown?: PartitionOffsets): Promise<number> {
    return await purgeQueue(
      await this.#reportOf(name),
      shown,
      (partition, ...args) => this.#change({ ...name, partition }, this.#rpc.purge, args),
    );
  }

  async seek(name: QueueName, options: SeekOptions): Promise<SeekChange[]> {
    return await seekQueue(await this.#reportOf(name), options, {
      routes: this.#deps.routes,
      topic: name.topic,
      purge: (partition, ...args) => this.#change({ ...name, partition }, this.#rpc.purge, args),
      reset: (partition, ...args) => this.#change({ ...name, partition }, this.#rpc.reset, args),
    });
  }

  async #reportOf(name: QueueName): Promise<QueueReport> {
    return await this.#fullReportOf(await this.#mustFind(name));
  }

  /** A partition doesn't report while its segment rotates, so this waits briefly for it. */
  async #fullReportOf(info: QueueInfo): Promise<QueueReport> {
    const { clock } = this.#deps;
    const deadlineMs = clock.nowMs() + ROTATION_WAIT_MS;
    for (let failures = 1;; failures++) {
      const report = (await this.#reportsOf([info]))[0]!;
      if (report.unavailable === 0 || clock.nowMs() >= deadlineMs) return report;
      await sleep(clock, BACKOFF.ceilingMs(failures));
    }
  }

  async unfinished(
    name: QueueName,
    partition: number | null,
  ): Promise<Versioned<PendingMessage>[]> {
    const { id, partitions } = await this.#reportOf(name);
    const targets = partitions
      .filter((each) => each.partition === (partition ?? each.partition))
      .filter(({ delayed, acquired, available }) => available + delayed + acquired > 0)
      .slice(0, LISTED_PARTITIONS_MAX)
      .map(({ partition }) => this.#change({ ...name, partition }, this.#rpc.unfinished, []));
    return (await Promise.all(targets)).flat().map((job) => ({
      ...job,
      version: jobVersionOf(id, job),
    }));
  }

  async decide(target: QueuePartition, offset: number, action: JobRequest): Promise<boolean> {
    const { expected } = target;
    const queue = { ...target, ...sameIdentity(target) };
    await this.#mustFind(queue);
    if (action === "cancel" || action === "run") {
      requireFormat(this.#deps.metadata.state, {
        name: `the action ${action}`,
        format: DECISIONS_FORMAT,
      });
    }
    // During a rolling upgrade, a leader of the last release checks no condition.
    if (expected !== undefined && this.#deps.metadata.state.format < DECISIONS_FORMAT) {
      const job = (await this.unfinished(queue, target.partition)).find((each) =>
        each.offset === offset
      );
      requireExpected(target, "the job or its queue", () => job?.version ?? null);
    }
    return await this.#change(queue, this.#rpc.decide, [offset, action, { expected }]);
  }

  async #change<Args, Result>(
    target: QueuePartition,
    { handler, method }: ChangeEndpoint<Args, Result>,
    args: NoInfer<Args>,
  ): Promise<Result> {
    const { routes } = this.#deps;
    const { id } = this.#find(target) ?? await this.#mustFind(target);
    // The leader changes only the queue with this id.
    if (target.expected) requireExpected(sameIdentity(target), "the queue", () => `${id}`);
    const partition = partitionName(target.topic, target.partition);
    const change = { id, partition, quotaOwner: target.owner ?? "", args };
    const { result } = await routes.callLeader(
      change.partition,
      ({ leader }, timeoutMs) =>
        leader === routes.nodeId
          ? Promise.resolve(handler(change))
          : method.call(routes.peers, leader, change, { timeoutMs }),
    );
    return result;
  }

  async create(name: QueueName, { isShareGroup }: { isShareGroup: boolean }): Promise<void> {
    await this.#deps.routes.refresh("the queue may have been deleted");
    const info = this.#find(name) ??
      await this.#create(name, { isShareGroup, isExplicit: true });
    if (isShareGroup || info.fromMs !== null) return;
    // ⛔ The queue starts at `latest`, and the caller expects it to deliver every message that is
    // produced after this call. Requesting a report makes each partition leader record its start
    // offset now. A leader that does so later can only estimate it from timestamps.
    const [report] = await this.#reportsOf([info]);
    if (report!.unavailable === 0) return;
    throw new UnavailableError(
      `${report!.unavailable} partitions of ${name.topic} are unavailable: ` +
        `queue ${name.queue} may not have a start offset in them yet`,
    );
  }

  async #create(
    { owner = "", queue: name, topic }: QueueName,
    { isExplicit, isShareGroup }: { isExplicit: boolean; isShareGroup: boolean },
  ): Promise<QueueInfo> {
    const { clock, dates, logger, routes } = this.#deps;
    const validateAutoCreate = () => {
      const rejection = isExplicit
        ? null
        : this.rejectionOf({ queue: name, topic }, { isShareGroup });
      if (rejection !== null) throw new UnknownQueueError(rejection);
    };
    validateQueueName(name);
    if (isInternal(topic)) throw new UnknownTopicError(topic);
    // The settings determine the start offset, and may just have been changed through another node.
    await routes.refresh(`queue ${name} not found in local metadata`);
    const { topicEpoch, topic: topicInfo } = await routes.mustFindPartition(topic);
    const createdMs = Math.max(0, Math.floor(dates().earliestMs));
    const promptUntilMs = clock.nowMs() + PROMPT_START_MS;
    const fromMs = this.settings({ queue: name, topic }, { isShareGroup }).fromMs(createdMs);
    if (this.#find({ queue: name, topic }) === undefined) {
      validateAutoCreate();
      const partitions = topicInfo.partitions.length;
      const onProposed = this.#reserveCapacity({ name, owner, topic, partitions });
      await this.#deps.metadata.propose({
        kind: "createQueue",
        name,
        topic,
        topicEpoch,
        owner,
        isShareGroup,
        fromMs,
        createdMs,
        isExplicit,
      }).finally(onProposed);
      validateAutoCreate(); // the queue may have been created and deleted in the meantime
      if (!isExplicit) logger.log("info", "auto-created a queue", { topic, queue: name });
    }
    const info = this.#find({ queue: name, topic });
    if (info === undefined) throw new UnknownTopicError(topic);
    // The report makes each leader record its current end offsets as the queue's start offsets.
    if (info.fromMs === null && (await this.#reportsOf([info]))[0]!.unavailable > 0) {
      await sleep(clock, Math.max(0, promptUntilMs - clock.nowMs()));
    }
    return info;
  }

  /**
   * Reserves capacity for a new queue. Returns a function to call when the proposal ends.
   * @throws {LimitExceededError}
   */
  #reserveCapacity(
    queue: { name: string; owner: string; topic: string; partitions: number },
  ): () => void {
    const { metadata: { state: { queues } }, routes: { memory } } = this.#deps;
    // Many workers may create the same queue concurrently.
    const key = JSON.stringify([queue.topic, queue.name]);
    if (this.#proposed.has(key)) return () => {};
    const proposed = this.#proposed.values().reduce((sum, partitions) => sum + partitions, 0);
    const affordable = partitionsMaxForMemory(memory.totalBytes);
    const problem = queues.problemWith(queue) ??
      queues.problemWithMemory(queue, { affordable, proposed });
    if (problem !== null) throw new LimitExceededError(problem);
    this.#proposed.set(key, queue.partitions);
    return () => this.#proposed.delete(key);
  }

  rejectionOf(
    { queue, topic }: QueueName,
    { isShareGroup }: { isShareGroup: boolean },
  ): string | null {
    const { queues, topics } = this.#deps.metadata.state;
    const info = topics.get(topic);
    return info === undefined ? null : queues.rejectionOf(info, { name: queue, isShareGroup });
  }

  settings(name: QueueName, { isShareGroup }: { isShareGroup: boolean }): QueueSettings {
    const { leader, metadata, random } = this.#deps;
    const info = this.#find(name);
    if (info !== undefined) return leader.settingsOf(info);
    const overrides = metadata.state.queues.settings.get(name.queue)?.settings ?? {};
    return new QueueSettings({ name: name.queue, topic: name.topic, isShareGroup }, {
      overrides,
      random,
    });
  }

  async explicitSettings(name: string): Promise<Readonly<Record<string, string>>> {
    await this.#deps.routes.refresh("the settings may have changed");
    return this.#deps.metadata.state.queues.settings.get(name)?.settings ?? {};
  }

  async configured(): Promise<string[]> {
    await this.#deps.routes.refresh("the settings may have changed");
    const all = [...this.#deps.metadata.state.queues.settings.values()];
    return all.filter(({ settings }) => Object.keys(settings).length > 0).map(({ name }) => name);
  }

  async configure(
    name: string,
    changes: Readonly<Record<string, string | null>>,
    { expected, owner = "", chooser = owner || null, topic = "" }: ConfigureOptions = {},
  ): Promise<void> {
    validateQueueName(name);
    const before = await this.explicitSettings(name);
    const condition = conditionOn({ queue: name, topic, expected });
    this.#deps.metadata.requireLocally(condition);
    this.#requireRetainedBackoffs({ queue: name, topic }, changes);
    // Setting the same value again makes this user the one whose ACLs authorize it.
    const confirmed = (this.#deps.metadata.state.queues.settings.get(name)?.choices ?? [])
      .filter(({ setting, user }) => user !== chooser && Object.hasOwn(changes, setting))
      .map(({ setting }) => setting);
    const all = Object.entries({ ...before, ...changes });
    const isSame = all.every(([key, value]) => value === (before[key] ?? null));
    if (isSame && confirmed.length === 0) return;
    const settings = Object.fromEntries(all.filter(([, value]) => value !== null)) as typeof before;
    await this.#deps.metadata.propose({
      kind: "configureQueue",
      name,
      owner,
      before,
      settings,
      chooser,
      confirmed,
    }, { condition });
  }

  #requireRetainedBackoffs(
    name: QueueName,
    changes: Readonly<Record<string, string | null>>,
  ): void {
    const { queues, topics } = this.#deps.metadata.state;
    const namesakes = queues.byId.values().filter((each) => each.name === name.queue);
    const sources = [name, ...namesakes].flatMap(({ topic }) => topics.get(topic) ?? []);
    for (const { name } of [GROUP_SETTINGS.backoffMs, GROUP_SETTINGS.backoffMsMax]) {
      for (const topic of sources) requireRetained(topic, { name, ms: Number(changes[name] ?? 0) });
    }
  }

  async delete(
    name: QueueName,
    { chooser = null, mayRejoin = false, withSettings }: WithAuthorizer & {
      withSettings: boolean;
      mayRejoin?: boolean;
    },
  ): Promise<void> {
    const before = await this.explicitSettings(name.queue);
    const info = this.#find(name);
    const condition = conditionOn(name);
    this.#deps.metadata.requireLocally(condition);
    if (info !== undefined) {
      await this.#deps.metadata.propose({ kind: "deleteQueue", id: info.id, mayRejoin }, {
        condition,
      });
    }
    const { byId } = this.#deps.metadata.state.queues;
    const isUnused = withSettings && !byId.values().some((other) => other.name === name.queue);
    if (isUnused && Object.keys(before).length > 0) {
      const command = { name: name.queue, owner: "", before, settings: {}, chooser, confirmed: [] };
      await this.#deps.metadata.propose({ kind: "configureQueue", ...command });
    } else if (info === undefined) throw unknownQueue(name);
  }

  async list(wanted: Partial<QueueName> = {}): Promise<QueueInfo[]> {
    const { metadata, routes } = this.#deps;
    await routes.refresh("the queues may have changed");
    const { queues } = metadata.state;
    return (wanted.topic === undefined ? queues.byId : queues.of(wanted.topic)).values()
      .filter(({ name }) => (wanted.queue ?? name) === name).toArray()
      .sort((a, b) => a.topic === b.topic ? compare(a.name, b.name) : compare(a.topic, b.topic));
  }

  reports(names: readonly QueueName[]): Promise<Versioned<QueueReport>[]> {
    return this.#reportsOf(names.flatMap((name) => this.#find(name) ?? []));
  }

  async #reportsOf(queues: readonly QueueInfo[]): Promise<Versioned<QueueReport>[]> {
    const { isLive, leader, metadata, routes } = this.#deps;
    const ids = queues.map(({ id }) => id);
    const versions = queues.map((info) => queueVersionOf(metadata.state, info));
    const nodes = new Set(queues.flatMap(({ topic }) => this.#leadersOf(topic, null)));
    const responses = await Promise.all([...nodes].map((node) => {
      if (node === routes.nodeId) return leader.report(ids);
      return isLive(node) ? QUEUE_RPC.report.call(routes.peers, node, ids).catch(() => []) : [];
    }));
    const byId = Map.groupBy(responses.flat(), ({ id }) => id);
    return queues.map((info, index) => {
      const count = metadata.state.topics.get(info.topic)?.partitions.length ?? 0;
      const report = queueReport(info, { reports: byId.get(info.id) ?? [], count });
      return { ...report, version: versions[index]! };
    });
  }

  #find({ queue, topic }: QueueName): QueueInfo | undefined {
    return this.#deps.metadata.state.queues.of(topic).get(queue);
  }

  async #mustFind(name: QueueName): Promise<QueueInfo> {
    await this.#deps.routes.refresh(`queue ${name.queue} not found in local metadata`);
    this.#deps.metadata.requireLocally(conditionOn(name));
    const info = this.#find(name);
    if (info === undefined) throw unknownQueue(name);
    return info;
  }
}

/** Returns the error for a queue that doesn't exist. */
export function unknownQueue({ queue, topic }: QueueName): UnknownQueueError {
  return new UnknownQueueError(
    `queue ${queue} not found in topic ${topic}: list queues with walrus cli queues list`,
  );
}

function conditionOn({ expected, queue, topic }: QueueName): Condition {
  return { object: { kind: "queue", name: queue, topic }, expected };
}

function isAborted({ aborted }: AbortSignal): boolean {
  return aborted;
}

function validateQueueName(name: string): void {
  if (name.length > 0 && name.length <= QUEUE_NAME_CHARS_MAX) return;
  throw new InvalidSettingError(
    `invalid queue name length ${name.length}: expected 1 to ${QUEUE_NAME_CHARS_MAX} characters`,
  );
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
