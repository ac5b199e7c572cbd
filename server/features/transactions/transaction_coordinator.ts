/**
 * The transaction coordinator. It shares the offsets topic with the group coordinator
 * (groups/coordination/segment_owner.ts), so a commit decision and its offsets are appended
 * atomically.
 *
 * The requests of one event loop turn are applied to copies of their ids, and written in one
 * append. Each id has at most one append in flight. Requests that arrive in the meantime wait for
 * the next one.
 *
 * ⛔ No change is visible before it is committed. Otherwise a client could be told "committed", this
 * node could crash, and the next coordinator would abort the transaction.
 *
 * @module
 */

import { type Clock, type Logger, LogLimiter, sleep, type Timer } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  ConcurrentTransactionsError,
  InvalidTimeoutError,
  InvalidTransactionStateError,
  LimitExceededError,
  OffsetMismatchError,
  type PartitionWithEpoch,
  RejectedError,
  type TransactionEnd,
  type TransactionJoin,
  type TransactionNumber,
  transactionNumber,
  type TransactionPartitions,
  UnstableOffsetCommitError,
  withLimit,
} from "../../common/mod.ts";
import { isRejection, type SegmentOwner } from "../groups/coordination/mod.ts";
import {
  type CommittedOffsets,
  encodeOffsetValue,
  isReservedId,
  type OffsetAppend,
  type OffsetCommit,
  type OffsetWriter,
  PREPAID,
  shareOf,
} from "../groups/offsets/mod.ts";
import { type GroupCoordinator, NAME_CHARS_MAX } from "../groups/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type StorageQuotas } from "../../quotas/mod.ts";
import { earliestWallMs } from "../../replication/mod.ts";
import type { Metrics } from "../../metrics/mod.ts";
import { IdTable, type IdTableDeps } from "./id_table.ts";
import { transactionMetrics } from "./transaction_metrics.ts";
import {
  type CurrentTime,
  type Decision,
  type ProducerEpoch,
  type ProducerStart,
  TransactionalId,
} from "./transactional_id.ts";
import type {
  Producer,
  TransactionApi,
  TransactionOffsets,
  TransactionReport,
} from "./transaction_api.ts";
import { IdExpiry } from "./id_expiry.ts";
import { assertContained } from "../contract/mod.ts";

/**
 * Maximum wait for the id's previous transaction to complete, in milliseconds. Waiting saves the
 * client a retry.
 */
const ENDING_WAIT_MS = 2000;
/** Interval for checking timeouts and retrying failed transaction markers, in milliseconds. */
const TICK_MS = 1000;
/** Target size of an append, in bytes. No more ids are added once it is reached. */
const APPEND_BYTES = 256 * 1024;
/**
 * Bytes that a partition stores per transaction besides its batches: the begin and end records, and
 * the marker.
 */
const MARKER_BYTES = 200;
/** Minimum interval between log lines about rejections, in milliseconds. */
const LOG_INTERVAL_MS = 60_000;
/** Maximum size of the result that is stored with a commit, in bytes of UTF-8. */
export const RESULT_BYTES_MAX = 64 * 1024;
/**
 * Maximum number of transactions in a list response, and of partitions and groups per transaction.
 */
const LISTED_MAX = 1000;
const LISTED_ITEMS_MAX = 10;

/** Dependencies of a {@link TransactionCoordinator}. */
export interface TransactionCoordinatorDeps extends IdTableDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
  readonly routes: Pick<Routes, "mustFindPartition">;
  readonly committedOffsets: Pick<CommittedOffsets, "fetchOffsets" | "lostEnd" | "table">;
  readonly groups: Pick<GroupCoordinator, "committer" | "log" | "writer">;
  readonly partitions: Pick<TransactionPartitions, "end">;
  readonly producerIds: Pick<CurrentTime, "isOwnProducerId" | "newProducerId">;
  /** Returns the maximum transaction timeout that a producer may request. */
  readonly timeoutMsMax: () => number;
  /** Returns the time after which an idle id expires. */
  readonly idExpiryMs: () => number;
  readonly storageQuotas: Pick<StorageQuotas, "charge">;
}

/**
 * Applies one request to a transactional id. `now.offset` is the position in the offsets topic at
 * which the id's next record will be written, or an earlier position in the same append.
 */
type Change<T> = (id: TransactionalId, now: CurrentTime & { readonly offset: number }) => T;

interface QueuedRequest {
  readonly change: Change<unknown>;
  readonly resolve: (response: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** A changed id whose append is in flight. */
interface Write {
  readonly id: TransactionalId;
  readonly growthBytes: number;
  readonly requests: readonly QueuedRequest[];
  /** Callbacks that deliver each request's result or error. */
  readonly responses: readonly (() => void)[];
}

/**
 * The state of one period as coordinator. It is replaced when ownership is lost, so stale callbacks
 * have no effect.
 */
class Term {
  readonly ids: IdTable;
  /** Ids with an append in flight, by name. */
  readonly writing: Map<string, TransactionalId> = new Map();
  /** The timeout deadline of each open transaction, by id. */
  readonly deadlinesMs: Map<string, number> = new Map();
  /** For each completing id, a promise that resolves when all of its markers are committed. */
  readonly endings: Map<string, PromiseWithResolvers<void>> = new Map();
  /** Callbacks that resend failed markers. */
  retries: (() => void)[] = [];
  /** Ids whose transaction has completed, but whose last record doesn't reflect that yet. */
  readonly unsaved: Set<string> = new Set();
  /**
   * Ids whose open transaction has had no AddOffsetsToTxn. That request isn't persisted, so the set
   * omits the transactions that began before this term, and their offsets are always accepted.
   */
  readonly withoutOffsets: Set<string> = new Set();

  constructor(deps: IdTableDeps) {
    this.ids = new IdTable(deps);
  }

  /**
   * Called when a changed copy of the id is discarded. Stops counting the partitions that the copy
   * added.
   */
  onDiscarded(name: string): void {
    const id = this.ids.loaded(name);
    this.ids.openShares.release(name);
    this.withoutOffsets.delete(name);
    if (id?.isIdle === false) this.ids.openShares.add(id, id.saved.partitions.values());
  }
}

/**
 * Owns all transactional ids while this node is the coordinator. The broker and `TransactionCalls`
 * call it. Calls fail with {@link NotLeaderError} on other nodes.
 */
export class TransactionCoordinator implements TransactionApi {
  readonly #deps: TransactionCoordinatorDeps;
  readonly #log: SegmentOwner;
  readonly #writer: OffsetWriter;
  readonly #markerJob: BackgroundJob;
  readonly #timeoutJob: BackgroundJob;
  readonly #expiry: IdExpiry;
  #term: Term;
  /** Queued requests, by transactional id. */
  readonly #requests: Map<string, QueuedRequest[]> = new Map();
  #isScheduled = false;
  readonly #rejectionLog = new LogLimiter({ intervalMs: LOG_INTERVAL_MS });
  #timer: Timer | null = null;
  #isStopped = false;
  #rejections = 0;

  constructor(deps: TransactionCoordinatorDeps) {
    this.#deps = deps;
    const advice = "See docs/operating/runbooks/consumers.md#long-running-transaction";
    this.#markerJob = deps.jobs.register({
      name: "transaction-marker",
      impact: "a transaction marker can't be written, which blocks read_committed consumers",
      advice,
    });
    this.#timeoutJob = deps.jobs.register({
      name: "transaction-timeout",
      impact: "a timed-out transaction can't be aborted, which blocks read_committed consumers",
      advice,
    });
    this.#term = new Term(deps);
    this.#log = deps.groups.log;
    this.#writer = deps.groups.writer;
    this.#expiry = new IdExpiry({
      clock: deps.clock,
      table: deps.committedOffsets.table,
      writer: this.#writer,
      retentionMs: deps.idExpiryMs,
      isBusy: (name) => this.#term.writing.has(name) || this.#term.ids.loaded(name) !== undefined,
    });
    this.#log.addState({ load: () => this.#load(), release: () => this.#release() });
  }

  get metrics(): Metrics {
    return transactionMetrics({ ids: () => this.#term.ids, rejections: () => this.#rejections });
  }

  async init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }> {
    const timeoutMsMax = this.#deps.timeoutMsMax();
    const { length } = transactionalId;
    if (length === 0 || length > NAME_CHARS_MAX) {
      const text =
        `invalid transactional id length ${length}: expected 1 to ${NAME_CHARS_MAX} characters`;
      throw new RejectedError(text);
    }
    if (!(start.timeoutMs > 0 && start.timeoutMs <= timeoutMsMax)) {
      throw new InvalidTimeoutError(
        `invalid transaction timeout ${start.timeoutMs} ms: expected 1 to ${timeoutMsMax} ms ` +
          `(the nodes' transaction.max.timeout.ms)`,
      );
    }
    const started = await this.#change(transactionalId, (id, now) => id.start(start, now));
    const delayMs = start.isIdempotent && started.result === null
      ? this.#expiry.keyDelayMs(shareOf(transactionalId, start.owner ?? ""))
      : 0;
    if (delayMs > 0) await sleep(this.#deps.clock, delayMs);
    return { transactionalId, ...started };
  }

  async addPartitions(producer: Producer, names: readonly string[]): Promise<(unknown | null)[]> {
    const { routes } = this.#deps;
    const found = await Promise.all(names.map((name) =>
      routes.mustFindPartition(name).then(
        ({ topicEpoch }): PartitionWithEpoch => ({ partition: name, topicEpoch }),
        (error) => error as Error,
      )
    ));
    const partitions = found.filter((each): each is PartitionWithEpoch => !(each instanceof Error));
    if (partitions.length === found.length) {
      const { transactionalId } = producer;
      await this.#change(transactionalId, this.#addChange(producer, partitions));
    }
    return found.map((each) => each instanceof Error ? each : null);
  }

  /** See `JoinTransaction`. */
  join(join: TransactionJoin): Promise<TransactionNumber> {
    const producer = { producerId: join.producerId, epoch: join.producerEpoch };
    const partition = { partition: join.partition, topicEpoch: join.topicEpoch };
    return this.#change(
      join.transactionalId,
      join.mayAdd
        ? this.#addChange(producer, [partition])
        : (id) => id.requireOpen(producer, partition),
    );
  }

  /**
   * Returns the change that adds partitions to the producer's transaction. It charges their markers
   * in advance.
   */
  #addChange(
    producer: ProducerEpoch,
    partitions: readonly PartitionWithEpoch[],
  ): Change<TransactionNumber> {
    return (id, now) => {
      const { openShares } = this.#term.ids;
      const before = id.saved.partitions.size;
      id.validateProducer(producer);
      openShares.requireCapacity(id, partitions);
      const wasIdle = id.isIdle;
      const transaction = id.add(producer, { partitions }, now);
      if (wasIdle) this.#term.withoutOffsets.add(id.name);
      openShares.add(id, partitions);
      const markerBytes = MARKER_BYTES * (id.saved.partitions.size - before);
      this.#deps.storageQuotas.charge(id.saved.owner, "state", markerBytes);
      return transaction;
    };
  }

  async addOffsets(producer: Producer, request: TransactionOffsets): Promise<(unknown | null)[]> {
    const { groups } = this.#deps;
    const { groupId, isOldProtocol = false, member, offsets, owner: caller = "" } = request;
    const { found, owner } = await groups.committer.prepareCommits(groupId, offsets, caller);
    const commits = found.filter((each): each is OffsetCommit => !(each instanceof Error));
    // A request with only invalid offsets begins no transaction.
    if (offsets.length > 0 && commits.length === 0) return found;
    const conditions = offsets.filter(({ from }) => from !== undefined);
    const errors = await this.#change(producer.transactionalId, (id, now) => {
      if (isOldProtocol) this.#requireAddedOffsets(id, producer);
      else id.validateProducer(producer);
      // Validate synchronously with the append, so that the partition's next consumer sees the
      // offset as pending.
      const errors = member === null
        ? []
        : groups.committer.validateTransactionalCommit(groupId, member, commits);
      this.#requireNoPendingOffsets(id.name, groupId, conditions);
      const pending = commits.filter((_, i) => !errors[i]).map((commit) => {
        // Only Kafka clients commit unconditionally, and only their offsets expire.
        const commitMetadata = conditions.length > 0 ? null : commit.commitMetadata;
        const { topicEpoch, name: partition } = commit.partition;
        const storedAt = now.offset;
        const value = encodeOffsetValue({ ...commit, commitMetadata, storedAt }, owner);
        return { groupId, partition, topicEpoch, storedAt, value };
      });
      id.add(producer, { offsets: pending }, now);
      this.#term.withoutOffsets.delete(id.name);
      this.#writer.addPendingOffsets(groupId, now.offset);
      // The id's owner pays for its records, but may be another user without a quota. So charge the
      // caller too.
      if (caller !== id.saved.owner) {
        const bytes = pending.reduce(
          (sum, each) => sum + each.partition.length + (each.value?.length ?? 0),
          0,
        );
        this.#deps.storageQuotas.charge(caller, "state", ENTRY_OVERHEAD_BYTES + bytes);
      }
      return errors;
    });
    if (conditions.length > 0) await this.#validateCommittedOffsets(groupId, conditions);
    let next = 0;
    return found.map((each) => each instanceof Error ? each : errors[next++] ?? null);
  }

  /**
   * Verifies that a producer that predates KIP-890 has sent AddOffsetsToTxn in its open
   * transaction.
   *
   * ⛔ Its epoch is the same in all its transactions. Without this check, a delayed TxnOffsetCommit
   * of an aborted transaction would commit with any later one, and the group would skip that input.
   */
  #requireAddedOffsets(id: TransactionalId, producer: ProducerEpoch): void {
    id.requireOpen(producer, null);
    if (!this.#term.withoutOffsets.has(id.name)) return;
    throw new InvalidTransactionStateError(
      `the producer of ${id.name} has not sent AddOffsetsToTxn in its transaction`,
    );
  }

  #requireNoPendingOffsets(
    name: string,
    groupId: string,
    offsets: TransactionOffsets["offsets"],
  ): void {
    if (offsets.length === 0) return;
    const partitions = new Set(offsets.map(({ partition }) => partition));
    for (const { id, partition } of this.#pending(groupId)) {
      if (id !== name && partitions.has(partition)) {
        throw new UnstableOffsetCommitError(groupId, partition);
      }
    }
  }

  /**
   * Checks each `from`. Call it once the offsets are pending, so that it sees every commit that
   * precedes them.
   */
  async #validateCommittedOffsets(
    groupId: string,
    offsets: TransactionOffsets["offsets"],
  ): Promise<void> {
    const names = offsets.map(({ partition }) => partition);
    const positions = await this.#deps.committedOffsets.fetchOffsets(groupId, names);
    for (const { from, partition } of offsets) {
      const { commitMetadata, offset = null } = positions.get(partition) ?? {};
      if (offset === from) continue;
      // The start of the log may have advanced since the client read it as the committed offset.
      if (commitMetadata?.isEarliest && (from ?? Infinity) < offset!) continue;
      throw new OffsetMismatchError(
        `group ${groupId} has committed ${offset === null ? "no offset" : `offset ${offset}`} in ` +
          `${partition}, expected ${from ?? "none"}: resume from the committed offset`,
      );
    }
  }

  async end(
    producer: Producer,
    decision: Decision & { readonly isAwaited?: boolean },
  ): Promise<Producer> {
    const { transactionalId } = producer;
    if (decision.result && new TextEncoder().encode(decision.result).length > RESULT_BYTES_MAX) {
      throw new RejectedError(
        `the transaction result exceeds the limit of ${RESULT_BYTES_MAX} bytes`,
      );
    }
    const { isChanged, next } = await this.#change(transactionalId, (id, now) => (
      { next: id.end(producer, decision, now), isChanged: id.isChanged }
    ));
    // ⛔ Before KIP-890, an EndTxn for a transaction that began on a newer coordinator looks like a
    // duplicate here.
    if (!isChanged) await this.#log.confirm();
    if (decision.isAwaited) await this.#awaitCompletion(transactionalId, ENDING_WAIT_MS);
    return { transactionalId, ...next };
  }

  /** See {@link TransactionalId.abort}. */
  async abort(transactionalId: string, startedMs: number | null = null): Promise<boolean> {
    const isAborted = await this.#change(
      transactionalId,
      (id, now) => id.saved.startedMs === (startedMs ?? id.saved.startedMs) && id.abort(now),
    );
    await this.#awaitCompletion(transactionalId, ENDING_WAIT_MS);
    return isAborted;
  }

  /**
   * Returns the partitions for which an unfinished transaction has offsets of the group, including
   * offsets whose append is still in flight. Call this before reading the committed offsets. If the
   * order were reversed, or appends in flight didn't count, this could happen:
   *
   * 1. Member 1 sends offset 100. While that is being appended, the group rebalances.
   * 2. Member 2 fetches the committed offset, and gets the old value, 50.
   * 3. Member 1 commits its transaction. Member 2 reprocesses offsets 50 to 99.
   */
  pendingOf(groupId: string): Promise<string[]> {
    return this.#read(
      () => [...new Set(Array.from(this.#pending(groupId), ({ partition }) => partition))],
    );
  }

  /** Yields the group's offsets in open transactions and in appends in flight. */
  *#pending(groupId: string): Iterable<{ id: string; partition: string }> {
    const { ids, writing } = this.#term;
    for (const id of [...ids.unfinished, ...writing.values()]) {
      for (const each of id.pendingOffsets) {
        if (each.groupId === groupId) yield { id: id.name, partition: each.partition };
      }
    }
  }

  /** Describes a transactional id. Returns `null` if it doesn't exist. */
  describe(transactionalId: string): Promise<TransactionReport | null> {
    return this.#read(({ ids }) => {
      const id = ids.get(transactionalId);
      return id === undefined ? null : reportOf(id);
    });
  }

  /** Returns the id whose open or completing transaction has this number, or `null`. */
  idOf(transaction: TransactionNumber): Promise<string | null> {
    return this.#read(({ ids }) =>
      [...ids.unfinished].find(({ saved }) => saved.transaction === transaction)?.name ?? null
    );
  }

  /**
   * Lists the oldest open or completing transactions, each with its first few partitions and
   * groups.
   */
  unfinished(): Promise<TransactionReport[]> {
    return this.#read(({ ids }) =>
      [...ids.unfinished].sort((a, b) => a.saved.startedMs - b.saved.startedMs)
        .slice(0, LISTED_MAX).map((id) => reportOf(id, LISTED_ITEMS_MAX))
    );
  }

  list(
    visit: (id: TransactionReport) => void,
    { isUnfinishedOnly } = { isUnfinishedOnly: false },
  ): Promise<void> {
    const { clock, committedOffsets: { table } } = this.#deps;
    return this.#log.serveList(() => {
      const { ids } = this.#term;
      const listed = isUnfinishedOnly
        ? [...ids.unfinished]
        : table.transactionalIds.values().map((each) => ids.current(each));
      return clock.scheduler.forEach(listed, (id) => {
        visit(reportOf(id, 0));
      });
    });
  }

  /**
   * Confirms ownership after the read. A "not found" is only valid if no other node has become
   * coordinator.
   */
  #read<T>(read: (term: Term) => T): Promise<T> {
    return this.#log.serve(async () => {
      const found = read(this.#term);
      await this.#log.confirm();
      return found;
    });
  }

  /**
   * Like {@link #enqueue}, but waits and retries if the id's previous transaction is still
   * completing.
   */
  async #change<T>(name: string, change: Change<T>): Promise<T> {
    const { clock } = this.#deps;
    for (let deadlineMs: number | undefined;;) {
      try {
        return await this.#enqueue(name, change);
      } catch (error) {
        if (!(error instanceof ConcurrentTransactionsError)) throw error;
        deadlineMs ??= clock.nowMs() + ENDING_WAIT_MS;
        if (!await this.#awaitCompletion(name, deadlineMs - clock.nowMs())) throw error;
      }
    }
  }

  /** Waits for the id's completing transaction, if any. Returns false on timeout. */
  async #awaitCompletion(name: string, limitMs: number): Promise<boolean> {
    const ending = this.#term.endings.get(name);
    if (limitMs <= 0) return false;
    return ending === undefined || await withLimit(this.#deps.clock, limitMs, ending.promise);
  }

  /** Queues a change. Settles with its result or error once the change is committed. */
  #enqueue<T>(name: string, change: Change<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const request = { change, resolve: resolve as QueuedRequest["resolve"], reject };
      this.#requests.getOrInsert(name, []).push(request);
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#requests.size === 0) return;
    this.#isScheduled = true;
    this.#deps.clock.soon(() =>
      this.#log.serve(() => {
        this.#isScheduled = false;
        this.#applyQueued();
      }).catch((error) => {
        this.#isScheduled = false;
        for (const requests of this.#requests.values()) {
          for (const { reject } of requests) reject(error);
        }
        this.#requests.clear();
      })
    );
  }

  /** Applies the queued requests, and starts their append. */
  #applyQueued(): void {
    const term = this.#term;
    const append = this.#writer.begin(PREPAID);
    const writes: Write[] = [];
    try {
      this.#fill(append, writes);
    } catch (error) {
      // The offset table has failed. ⛔ The append may have a decision without its offsets.
      this.#settle(term, writes, { error });
      throw error;
    }
    if (append.entries.count > 0) void this.#write(term, append, writes);
  }

  #fill(append: OffsetAppend, writes: Write[]): void {
    const term = this.#term;
    const { baseOffset, segment } = this.#log.next;
    const { clock, producerIds: { isOwnProducerId, newProducerId } } = this.#deps;
    const wallMs = Math.max(0, Math.round(clock.wallMs()));
    for (const [name, requests] of this.#requests) {
      if (term.writing.has(name)) continue;
      const transaction = transactionNumber(segment, append.end - baseOffset);
      const now = { wallMs, transaction, isOwnProducerId, newProducerId, offset: append.end };
      const before = term.ids.get(name);
      const id = before?.copy() ?? TransactionalId.unknown(name);
      const responses = requests.map((each) => this.#apply(each, id, now));
      this.#requests.delete(name);
      if (!id.isChanged) {
        for (const respond of responses) respond();
        continue;
      }
      const growthBytes = term.ids.growthBy(id);

      if (!term.ids.hasCapacityFor(id, before)) {
        term.onDiscarded(name);
        for (const { reject } of requests) {
          reject(this.#recordRejection(id, before?.share !== id.share));
        }
        continue;
      }
      term.ids.shares.addActive(id.share, growthBytes);
      term.writing.set(name, id);
      writes.push({ id, growthBytes, requests, responses });
      assertContained(
        !term.endings.has(name),
        "a decision stays until all of its markers are committed",
      );
      if (before !== undefined) assertSuccessor(before, id);
      // ⛔ The decision and its offsets must be one append. A crash between them would make the
      // group reprocess input.
      append.quotaOwner = id.saved.owner;
      id.writeTo(append);
      for (const { topicEpoch, groupId, partition, ...pending } of id.committedOffsets) {
        append.commitPending({ partition: { name: partition, topicEpoch }, groupId, ...pending });
      }
      if (append.entries.bytes.length < APPEND_BYTES) continue;
      this.#schedule();
      break;
    }
  }

  /** Applies one request, and returns a callback that delivers its outcome. */
  #apply(
    { change, reject, resolve }: QueuedRequest,
    id: TransactionalId,
    now: Parameters<Change<unknown>>[1],
  ): () => void {
    try {
      const response = change(id, now);
      return () => resolve(response);
    } catch (error) {
      if (error instanceof ConcurrentTransactionsError) return () => reject(error);
      // Some rejections are fatal for the client, so first confirm that this coordinator's state is
      // current.
      return () => this.#log.confirm().then(() => reject(error), reject);
    }
  }

  async #write(term: Term, append: OffsetAppend, writes: readonly Write[]): Promise<void> {
    const failure = await this.#writer.append(append).then(() => null, (error) => ({ error }));
    const isCertain = failure === null || isRejection(failure.error);
    // ⛔ The outcome of the append is unknown, so it may still commit. Discard the state in memory,
    // and reload it from the log before the next request. Otherwise a client could be told that its
    // transaction isn't committed, and abort it, although the commit then succeeds.
    if (!isCertain && term === this.#term) this.#log.release();
    this.#settle(term, writes, failure);
    this.#schedule();
  }

  #settle(term: Term, writes: readonly Write[], failure: { error: unknown } | null): void {
    for (const { responses, requests, growthBytes, id } of writes) {
      term.writing.delete(id.name);
      term.ids.shares.addActive(id.share, -growthBytes);
      if (failure !== null) {
        term.onDiscarded(id.name);
        for (const { reject } of requests) reject(failure.error);
      } else {
        if (term === this.#term) this.#install(id);
        for (const respond of responses) respond();
      }
    }
  }

  /**
   * Returns the error for a transactional id that exceeds its owner's memory quota. Also logs the
   * reason, because Kafka's responses carry only an error code.
   */
  #recordRejection(
    { name: id, saved: { owner: user }, share }: TransactionalId,
    isNew: boolean,
  ): LimitExceededError {
    const { clock, logger } = this.#deps;
    const { shares } = this.#term.ids;
    const remedy = !isNew
      ? "complete open transactions"
      : isReservedId(id)
      ? "send fewer transactions per minute"
      : "reuse ids, lower transactional.id.expiration.ms";
    const reason = `user ${user} has reached its memory limit for transactional ids ` +
      `(transactional_id_bytes: ${shares.usedBy(share)} used; ` +
      `all users: ${shares.total} of ${shares.max}): ${remedy}, or increase --memory`;
    this.#rejections++;
    if (this.#rejectionLog.admit(clock.nowMs())) {
      logger.log("warn", "rejected a transaction request at a limit", { user, id, reason });
    }
    return new LimitExceededError(reason);
  }

  /**
   * Installs an id whose record is committed. `openMs` is the age of a transaction that was loaded
   * from the log.
   */
  #install(id: TransactionalId, openMs = 0): void {
    const term = this.#term;
    const { name, saved: { state, timeoutMs, transaction } } = id;
    const isSameTransaction = term.ids.loaded(name)?.saved.transaction === transaction;
    id.onWritten();
    term.ids.put(id);
    term.unsaved.delete(name);
    if (state !== "open") {
      term.deadlinesMs.delete(name);
      term.withoutOffsets.delete(name);
    } else if (!isSameTransaction) {
      term.deadlinesMs.set(name, this.#deps.clock.nowMs() + timeoutMs - openMs);
    }
    if (id.isEnding) {
      term.endings.set(name, Promise.withResolvers());
      for (const end of id.ends()) this.#sendMarker(term, id, end);
    }
    if (id.isIdle) term.ids.unload(name);
    else this.#scheduleTick();
  }

  /** Sends the transaction marker to one partition, and retries until it is committed. */
  #sendMarker(term: Term, id: TransactionalId, end: TransactionEnd): void {
    const subject = `${end.partition}, transactional id ${id.name}`;
    this.#markerJob.track(this.#deps.partitions.end(end), subject).then(() => {
      id.onEnded(end.partition);
      if (id.isEnding) return;
      term.ids.put(id);
      term.unsaved.add(id.name);
      term.endings.get(id.name)!.resolve();
      term.endings.delete(id.name);
    }, () => term.retries.push(() => this.#sendMarker(term, id, end)));
  }

  #scheduleTick(): void {
    if (this.#isStopped) return;
    this.#timer ??= this.#deps.clock.after(TICK_MS, () => {
      this.#timer = null;
      this.check();
      this.#tick();
    });
  }

  #tick(): void {
    const term = this.#term;
    const nowMs = this.#deps.clock.nowMs();
    this.#timeoutJob.retain((name) => term.deadlinesMs.has(name));
    for (const retry of term.retries.splice(0)) retry();
    for (const [name, deadlineMs] of term.deadlinesMs) {
      if (deadlineMs <= nowMs) this.#abortTimedOut(term.ids.loaded(name)!);
    }
    // Persist completions, or every new coordinator would resend the markers. Busy ids do so with
    // their next write.
    for (const name of term.unsaved) {
      this.#enqueue(name, (id) => id.isIdle && id.save()).catch(() => {});
    }
    if (term.ids.unfinished.size > 0 || term.unsaved.size > 0) this.#scheduleTick();
  }

  /** Aborts a timed-out transaction. If that fails, the next tick retries. */
  #abortTimedOut({ name, saved: { owner, timeoutMs, transaction } }: TransactionalId): void {
    const abort = this.#enqueue(
      name,
      (id, now) => id.saved.transaction === transaction && id.abort(now),
    );
    this.#timeoutJob.track(abort, name)
      .then((isAborted) => {
        const fields = { id: name, user: owner, timeoutMs };
        if (isAborted) this.#deps.logger.log("info", "aborted a timed-out transaction", fields);
      }, () => {});
  }

  /**
   * Called when the metadata of the offsets topic changes. A new coordinator loads its state
   * eagerly, because open transactions block consumers.
   */
  check(): void {
    this.#log.check();
    if (this.#isStopped || !this.#log.isLocal) return;
    this.#log.serve(() => {}).catch(() => this.#scheduleTick());
  }

  /** See {@link IdExpiry}. Called periodically. */
  async expire(): Promise<void> {
    if (this.#log.isLocal) await this.#log.serve(() => this.#expiry.maybeRun());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /**
   * Loads the unfinished transactions from the offset table, which the group coordinator has
   * already refreshed.
   */
  async #load(): Promise<void> {
    const { clock, committedOffsets: { lostEnd, table } } = this.#deps;
    this.#term.ids.lostEnd = lostEnd;
    await clock.scheduler.forEach(table.transactionalIds.unfinished, (stored) => {
      const id = this.#term.ids.current(stored);
      this.#term.ids.openShares.add(id, id.saved.partitions.values());
      // Use the lower bound of the age, so that one skewed clock can't abort a transaction early.
      this.#install(id, Math.max(0, earliestWallMs(clock) - id.saved.startedMs));
    });
  }

  #release(): void {
    this.#markerJob.reset();
    this.#timeoutJob.reset();
    for (const { resolve } of this.#term.endings.values()) resolve();
    // This node may still be the owner, in which case no other node completes these transactions.
    if (this.#term.ids.unfinished.size > 0 || this.#term.writing.size > 0) this.#scheduleTick();
    this.#term.ids.close();
    this.#term = new Term(this.#deps);
  }
}

/**
 * Asserts that a state may replace the id's committed state. Several requests may lie between the
 * two.
 */
function assertSuccessor({ saved: old }: TransactionalId, { saved }: TransactionalId): void {
  assertContained(
    saved.producer.producerId !== old.producer.producerId ||
      saved.producer.epoch >= old.producer.epoch,
    "a producer's epoch never decreases",
  );
  if (old.state !== "open" || old.partitions.size === 0) return;
  assertContained(
    saved.transaction === old.transaction && saved.partitions.size >= old.partitions.size,
    "a transaction keeps its partitions until its decision is committed",
  );
}

/** Describes an id, with at most `itemsMax` partitions and `itemsMax` groups. */
function reportOf({ name, saved }: TransactionalId, itemsMax = Infinity): TransactionReport {
  const { offsets, owner, partitions, producer, startedMs, state, timeoutMs } = saved;
  const groups = new Set(offsets.values().map(({ groupId }) => groupId));
  return {
    transactionalId: name,
    ...producer,
    state,
    owner,
    timeoutMs,
    startedMs: state === "empty" ? -1 : startedMs,
    partitions: [...partitions.keys().take(itemsMax)],
    groups: [...groups.values().take(itemsMax)],
  };
}
