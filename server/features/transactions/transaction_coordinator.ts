/**
 * The coordinator of all transactions. It shares the log of committed offsets with the coordinator of groups
 * (coordination/segment_owner.ts), so a decision and the offsets that it commits are one append.
 *
 * What is asked in one turn of the event loop is decided together, on copies of the ids, and appended together. An id has
 * one append on its way at most, and what is asked meanwhile waits for the next one.
 *
 * ⛔ Nobody hears of a change before it is committed. Otherwise a client is told "committed", this node dies, and the next
 * coordinator aborts what it finds open.
 *
 * @module
 */

import { type Clock, type Logger, LogLimiter, type Timer } from "../../../world/mod.ts";
import {
  type BackgroundJob,
  type BackgroundJobs,
  InvalidTimeoutError,
  NotLeaderError,
  OffsetPendingError,
  type PartitionWithEpoch,
  PositionMovedError,
  RejectedError,
  ShareFullError,
  type TransactionEnd,
  TransactionEndingError,
  type TransactionJoin,
  type TransactionNumber,
  transactionNumber,
  type TransactionPartitions,
  withLimit,
} from "../../common/mod.ts";
import { isRejection, type SegmentOwner } from "../groups/coordination/mod.ts";
import {
  type Cursors,
  encodePosition,
  type Move,
  type OffsetAppend,
  type OffsetWriter,
  PREPAID,
} from "../groups/offsets/mod.ts";
import {
  type GroupCoordinator,
  type MemberOfGeneration,
  NAME_CHARS_MAX,
  type OffsetToCommit,
} from "../groups/mod.ts";
import type { Routes } from "../../partitions/mod.ts";
import { ENTRY_OVERHEAD_BYTES, type StorageQuotas } from "../../quotas/mod.ts";
import { earliestWallMs } from "../../replication/mod.ts";
import { counter, defineMetrics, type Metrics } from "../../metrics/mod.ts";
import { OPEN_TRANSACTIONS_MAX } from "../../replication/mod.ts";
import { type IdLimits, IdTable } from "./id_table.ts";
import {
  type CurrentTime,
  type Decision,
  isReservedId,
  type ProducerEpoch,
  type ProducerStart,
  TransactionalId,
  type TransactionState,
} from "./transactional_id.ts";

/** An id that nobody uses is forgotten after seven days. As in Kafka. */
const IDLE_EXPIRY_MS = 7 * 24 * 3600 * 1000;
/** Ids that are forgotten for their age with one append. So many of the longest names fit into it. */
const EVICTION_BATCH_SIZE = 4000;
/** How long a request waits for the id's last transaction to end, milliseconds. Clients would pause before they ask again. */
const ENDING_WAIT_MS = 2000;
/** How often timeouts are checked, and ends that have failed are sent again, milliseconds. */
const TICK_MS = 1000;
/** An append ends with the id that reaches this length, bytes. */
const APPEND_BYTES = 256 * 1024;
/** What a partition stores for a transaction besides its batches, bytes: the records of its begin and end, and the marker. */
const MARKER_BYTES = 200;
/** Evictions of ids are logged at most this often, milliseconds. */
const LOGGED_MS = 60_000;
/** UTF-8 of the result that is kept with a commit, bytes. */
export const RESULT_BYTES_MAX = 64 * 1024;
/** Transactions in a list for another node, and the partitions and groups of each. */
const LISTED_MAX = 1000;
const LISTED_PARTS_MAX = 10;

/** Who asks. */
export interface Producer extends ProducerEpoch {
  readonly transactionalId: string;
}

/** Offsets that a group gets if the transaction is committed. */
export interface TransactionOffsets {
  readonly groupId: string;
  /** Who has consumed the messages. `null`: the producer doesn't say, and the group's members don't matter. */
  readonly member: MemberOfGeneration | null;
  /** `from`: only if the group has this position; `null`: none. Default: wherever it is. */
  readonly offsets: readonly (OffsetToCommit & { readonly from?: number | null })[];
  /** Whose share a new group is part of. */
  readonly owner?: string;
  /** Whether the transaction must be open already. Default: false. */
  readonly isOldProtocol?: boolean;
}

/** An id with its open or last transaction. */
export interface TransactionReport extends Producer {
  readonly state: TransactionState;
  readonly owner: string;
  readonly timeoutMs: number;
  /** When the transaction began, milliseconds since 1970; −1: there is none. */
  readonly startedMs: number;
  /** Once it is decided: those in which it hasn't ended yet. */
  readonly partitions: readonly string[];
  /** Those with offsets that wait for the decision. */
  readonly groups: readonly string[];
}

/** What it is made from. */
export interface TransactionCoordinatorParts extends IdLimits {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly jobs: BackgroundJobs;
  readonly routes: Pick<Routes, "mustFindPartition">;
  readonly cursors: Pick<Cursors, "positionsOf" | "table">;
  readonly groups: Pick<
    GroupCoordinator,
    "log" | "prepareCommits" | "validateTransactionalCommit" | "writer"
  >;
  readonly partitions: Pick<TransactionPartitions, "end">;
  readonly producerIds: Pick<CurrentTime, "isOwnProducerId" | "newProducerId">;
  /** The longest timeout that a producer may ask for. */
  readonly timeoutMsMax: () => number;
  readonly storageQuotas: Pick<StorageQuotas, "charge">;
}

/** `offset`: of the id's next entry in the log, or of one before it in the same append. */
type Change<T> = (id: TransactionalId, moment: CurrentTime & { readonly offset: number }) => T;

interface Asked {
  readonly change: Change<unknown>;
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** A changed id on its way into the log. */
interface Write {
  readonly id: TransactionalId;
  readonly growthBytes: number;
  readonly asked: readonly Asked[];
  /** Tell each of them its answer or its error. */
  readonly answers: readonly (() => void)[];
}

/** What the coordinator knows while it is one. A new one replaces it: whoever still has the old one changes nothing. */
class Term {
  readonly ids: IdTable;
  /** Ids with an append on its way, by their names. */
  readonly writing: Map<string, TransactionalId> = new Map();
  /** When open transactions time out, by the names of their ids. */
  readonly deadlinesMs: Map<string, number> = new Map();
  /** Resolves when the id's transaction has ended everywhere. */
  readonly endings: Map<string, PromiseWithResolvers<void>> = new Map();
  /** What sends each end again that has failed. */
  retries: (() => void)[] = [];
  /** Ids whose last entry doesn't say that their transaction has ended. */
  readonly unsaved: Set<string> = new Set();

  constructor(limits: IdLimits) {
    this.ids = new IdTable(limits);
  }

  /** A changed copy of the id was discarded. The partitions that it has added no longer count. */
  onUnwritten(name: string): void {
    const id = this.ids.get(name);
    this.ids.openShares.release(name);
    if (id?.isIdle === false) this.ids.openShares.add(id, id.saved.partitions.values());
  }
}

/** One per node. Calls fail with {@link NotLeaderError} where another node coordinates. */
export class TransactionCoordinator {
  /** Number of idle ids that this node has evicted because their owner's share was full. */
  evictedIds = 0;
  readonly #parts: TransactionCoordinatorParts;
  readonly #log: SegmentOwner;
  readonly #writer: OffsetWriter;
  readonly #markerJob: BackgroundJob;
  readonly #timeoutJob: BackgroundJob;
  #term: Term;
  /** What waits to be decided, by the names of the ids. */
  readonly #asked: Map<string, Asked[]> = new Map();
  #isScheduled = false;
  readonly #evictionLog = new LogLimiter({ intervalMs: LOGGED_MS });
  #timer: Timer | null = null;
  #isStopped = false;
  readonly metrics: Metrics = [
    defineMetrics({
      walrus_transactional_id_evictions_total: counter(
        "Idle transactional ids evicted because their user's share of memory was full.",
        () => this.evictedIds,
      ),
    }),
    {
      limit: "open_transactions",
      what: "open transactions in one partition",
      advice:
        "At the limit producers wait to begin a transaction. Add partitions, or end transactions sooner",
      max: OPEN_TRANSACTIONS_MAX,
      use: () => this.#term.ids.openShares.highestUse,
    },
  ];

  constructor(parts: TransactionCoordinatorParts) {
    this.#parts = parts;
    const advice = 'See "A transaction stays open" in OPERATIONS.md';
    this.#markerJob = parts.jobs.register({
      name: "transaction-marker",
      impact: "a decided transaction can't end in a partition, so its readers wait",
      advice,
    });
    this.#timeoutJob = parts.jobs.register({
      name: "transaction-timeout",
      impact: "a transaction that has timed out can't be aborted, so readers wait",
      advice,
    });
    this.#term = new Term(parts);
    this.#log = parts.groups.log;
    this.#writer = parts.groups.writer;
    this.#log.keep({ load: () => this.#load(), release: () => this.#release() });
  }

  /** See {@link TransactionalId.start}. @throws {InvalidTimeoutError | RejectedError | ShareFullError} */
  async init(
    transactionalId: string,
    start: ProducerStart,
  ): Promise<Producer & { result: string | null }> {
    const timeoutMsMax = this.#parts.timeoutMsMax();
    const { length } = transactionalId;
    if (length === 0 || length > NAME_CHARS_MAX) {
      const text = `a transactional id has 1 to ${NAME_CHARS_MAX} characters, not ${length}`;
      throw new RejectedError(text);
    }
    if (!(start.timeoutMs > 0 && start.timeoutMs <= timeoutMsMax)) {
      throw new InvalidTimeoutError(
        `a transaction's timeout is 1 to ${timeoutMsMax} ms, not ${start.timeoutMs}: ` +
          `Raise transaction.max.timeout.ms of the nodes to allow more`,
      );
    }
    const started = await this.#change(transactionalId, (id, moment) => id.start(start, moment));
    return { transactionalId, ...started };
  }

  /**
   * For the old protocol: begins a transaction unless one is open, and adds all these partitions, or none. Returns an
   * error or `null` for each.
   */
  async addPartitions(producer: Producer, names: readonly string[]): Promise<(unknown | null)[]> {
    const { routes } = this.#parts;
    const found = await Promise.all(names.map((name) =>
      routes.mustFindPartition(name).then(
        ({ topicEpoch }): PartitionWithEpoch => ({ partition: name, topicEpoch }),
        (error) => error as Error,
      )
    ));
    const partitions = found.filter((each): each is PartitionWithEpoch => !(each instanceof Error));
    if (partitions.length === found.length) {
      const { transactionalId } = producer;
      await this.#change(transactionalId, this.#adding(producer, partitions));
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
        ? this.#adding(producer, [partition])
        : (id) => id.mustBeOpen(producer, partition),
    );
  }

  /** The change that adds partitions to the producer's transaction. Their markers are charged in advance. */
  #adding(
    producer: ProducerEpoch,
    partitions: readonly PartitionWithEpoch[],
  ): Change<TransactionNumber> {
    return (id, moment) => {
      const { openShares } = this.#term.ids;
      const before = id.saved.partitions.size;
      id.mustBeProducer(producer);
      openShares.mustHaveCapacity(id, partitions);
      const transaction = id.add(producer, { partitions }, moment);
      openShares.add(id, partitions);
      const markerBytes = MARKER_BYTES * (id.saved.partitions.size - before);
      this.#parts.storageQuotas.charge(id.saved.owner, "state", markerBytes);
      return transaction;
    };
  }

  /**
   * Adds offsets to the transaction. Returns an error or `null` for each. Of several commits for one position, the one
   * that was stored last counts, whenever the transactions end: so each move says where it was stored.
   *
   * @throws {PositionMovedError | OffsetPendingError} if a `from` doesn't hold, or may not. Abort the transaction then.
   * @throws {GroupError} if the member may not commit.
   */
  async addOffsets(producer: Producer, asked: TransactionOffsets): Promise<(unknown | null)[]> {
    const { groups } = this.#parts;
    const { groupId, isOldProtocol = false, member, offsets, owner: caller = "" } = asked;
    const { found, owner } = await groups.prepareCommits(groupId, offsets, caller);
    const moves = found.filter((each): each is Move => !(each instanceof Error));
    const conditions = offsets.filter(({ from }) => from !== undefined);
    const errors = await this.#change(producer.transactionalId, (id, moment) => {
      if (isOldProtocol) id.mustBeOpen(producer, null);
      else id.mustBeProducer(producer);
      // ⛔ In the turn of the append: who gets the partition after this check finds the offset pending.
      const errors = member === null
        ? []
        : groups.validateTransactionalCommit(groupId, member, moves);
      this.#mustBeAlone(id.name, groupId, conditions);
      const pending = moves.filter((_, i) => !errors[i]).map((move) => {
        // Only Kafka's clients name no condition, and only what they commit is forgotten after a while.
        const note = conditions.length > 0 ? null : move.note;
        const { topicEpoch, name: partition } = move.partition;
        const storedAt = moment.offset;
        const value = encodePosition({ ...move, note, storedAt }, owner);
        return { groupId, partition, topicEpoch, storedAt, value };
      });
      id.add(producer, { offsets: pending }, moment);
      this.#writer.addPendingOffsets(groupId, moment.offset);
      // The id's owner pays for its entries. It may be another user, and one without a quota.
      if (caller !== id.saved.owner) {
        const bytes = pending.reduce(
          (sum, each) => sum + each.partition.length + (each.value?.length ?? 0),
          0,
        );
        this.#parts.storageQuotas.charge(caller, "state", ENTRY_OVERHEAD_BYTES + bytes);
      }
      return errors;
    });
    if (conditions.length > 0) await this.#mustBeAt(groupId, conditions);
    let next = 0;
    return found.map((each) => each instanceof Error ? each : errors[next++] ?? null);
  }

  #mustBeAlone(name: string, groupId: string, offsets: TransactionOffsets["offsets"]): void {
    if (offsets.length === 0) return;
    const partitions = new Set(offsets.map(({ partition }) => partition));
    for (const { id, partition } of this.#pending(groupId)) {
      if (id !== name && partitions.has(partition)) {
        throw new OffsetPendingError(groupId, partition);
      }
    }
  }

  /** ⛔ After the offsets are pending: what was stored before them is read here, and what comes later replaces them. */
  async #mustBeAt(groupId: string, offsets: TransactionOffsets["offsets"]): Promise<void> {
    const names = offsets.map(({ partition }) => partition);
    const positions = await this.#parts.cursors.positionsOf(groupId, names);
    for (const { from, partition } of offsets) {
      const offset = positions.get(partition)?.offset ?? null;
      if (offset === from) continue;
      throw new PositionMovedError(
        `${groupId} has ${offset === null ? "no position" : `the position ${offset}`} in ` +
          `${partition}, not ${from ?? "none"}: read again from there`,
      );
    }
  }

  /**
   * See {@link TransactionalId.end}. Resolves when the decision is committed. `isAwaited`: it also waits a moment for the
   * partitions, so that the caller can read what it has written.
   */
  async end(
    producer: Producer,
    decision: Decision & { readonly isAwaited?: boolean },
  ): Promise<Producer> {
    const { transactionalId } = producer;
    if (decision.result && new TextEncoder().encode(decision.result).length > RESULT_BYTES_MAX) {
      throw new RejectedError(
        `the result of a transaction has more than ${RESULT_BYTES_MAX} bytes`,
      );
    }
    const { isChanged, next } = await this.#change(transactionalId, (id, moment) => (
      { next: id.end(producer, decision, moment), isChanged: id.isChanged }
    ));
    // ⛔ With the old protocol, the end of a transaction that only the next coordinator knows looks like a repetition.
    if (!isChanged) await this.#log.confirm();
    if (decision.isAwaited) await this.#ended(transactionalId, ENDING_WAIT_MS);
    return { transactionalId, ...next };
  }

  /** See {@link TransactionalId.abort}. */
  async abort(transactionalId: string): Promise<boolean> {
    const isAborted = await this.#change(transactionalId, (id, moment) => id.abort(moment));
    await this.#ended(transactionalId, ENDING_WAIT_MS);
    return isAborted;
  }

  /**
   * The partitions in which a transaction may yet move the group. ⛔ Ask this first, and read the offsets then. An offset
   * is pending from the turn in which it is appended. Otherwise:
   *
   * 1. Member 1 sends its offset, 100. While that is appended, the group rebalances.
   * 2. Member 2 asks for the offset, and gets the old one, 50.
   * 3. Member 1 commits its transaction. Member 2 does 50 to 99 again.
   */
  pendingOf(groupId: string): Promise<string[]> {
    return this.#read(
      () => [...new Set(Array.from(this.#pending(groupId), ({ partition }) => partition))],
    );
  }

  /** The group's offsets in open transactions, and in the appends that are on their way. */
  *#pending(groupId: string): Iterable<{ id: string; partition: string }> {
    const { ids, writing } = this.#term;
    for (const id of [...ids.unfinished, ...writing.values()]) {
      for (const each of id.pendingOffsets) {
        if (each.groupId === groupId) yield { id: id.name, partition: each.partition };
      }
    }
  }

  /** `null`: there is no such id. */
  describe(transactionalId: string): Promise<TransactionReport | null> {
    return this.#read(({ ids }) => {
      const id = ids.get(transactionalId);
      return id === undefined ? null : reportOf(id);
    });
  }

  /** The id whose open or ending transaction has this number; `null`: none has. */
  idOf(transaction: TransactionNumber): Promise<string | null> {
    return this.#read(({ ids }) =>
      [...ids.unfinished].find(({ saved }) => saved.transaction === transaction)?.name ?? null
    );
  }

  /** The oldest transactions that are open or ending, with the first of their partitions and groups. */
  unfinished(): Promise<TransactionReport[]> {
    return this.#read(({ ids }) =>
      [...ids.unfinished].sort((a, b) => a.saved.startedMs - b.saved.startedMs)
        .slice(0, LISTED_MAX).map((id) => reportOf(id, LISTED_PARTS_MAX))
    );
  }

  /** Lists all ids without their partitions and groups, if this node coordinates them; otherwise none. */
  async list(): Promise<TransactionReport[]> {
    try {
      const ids = await this.#log.serve(() => [...this.#term.ids.all()]);
      const reports: TransactionReport[] = [];
      await this.#parts.clock.turns.forEach(ids, (id) => void reports.push(reportOf(id, 0)));
      return reports;
    } catch (error) {
      if (error instanceof NotLeaderError) return [];
      throw error;
    }
  }

  /** ⛔ "There is none" is true only while no other node can have taken over. */
  #read<T>(read: (term: Term) => T): Promise<T> {
    return this.#log.serve(async () => {
      const found = read(this.#term);
      await this.#log.confirm();
      return found;
    });
  }

  /** Like {@link #ask}. If the id's last transaction is still ending, it waits for that. */
  async #change<T>(name: string, change: Change<T>): Promise<T> {
    const { clock } = this.#parts;
    for (let deadlineMs: number | undefined;;) {
      try {
        return await this.#ask(name, change);
      } catch (error) {
        if (!(error instanceof TransactionEndingError)) throw error;
        deadlineMs ??= clock.nowMs() + ENDING_WAIT_MS;
        if (!await this.#ended(name, deadlineMs - clock.nowMs())) throw error;
      }
    }
  }

  /** Waits until no transaction of the id is ending. Returns false if that takes longer. */
  async #ended(name: string, limitMs: number): Promise<boolean> {
    const ending = this.#term.endings.get(name);
    if (limitMs <= 0) return false;
    return ending === undefined || await withLimit(this.#parts.clock, limitMs, ending.promise);
  }

  /** Settles as `change` does, once what it has changed is committed. */
  #ask<T>(name: string, change: Change<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const asked = { change, resolve: resolve as Asked["resolve"], reject };
      const others = this.#asked.get(name);
      if (others === undefined) this.#asked.set(name, [asked]);
      else others.push(asked);
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled || this.#asked.size === 0) return;
    this.#isScheduled = true;
    this.#parts.clock.soon(() =>
      this.#log.serve(() => {
        this.#isScheduled = false;
        this.#decide();
      }).catch((error) => {
        this.#isScheduled = false;
        for (const asked of this.#asked.values()) for (const { reject } of asked) reject(error);
        this.#asked.clear();
      })
    );
  }

  /** Decides what is asked, and begins to append it. */
  #decide(): void {
    const term = this.#term;
    const { baseOffset, segment } = this.#log.next;
    const { clock, producerIds: { isOwnProducerId, newProducerId } } = this.#parts;
    const wallMs = Math.max(0, Math.round(clock.wallMs()));
    const append = this.#writer.begin(PREPAID);
    const writes: Write[] = [];
    for (const [name, asked] of this.#asked) {
      if (term.writing.has(name)) continue;
      const transaction = transactionNumber(segment, append.end - baseOffset);
      const moment = { wallMs, transaction, isOwnProducerId, newProducerId, offset: append.end };
      const id = term.ids.get(name)?.copy() ?? TransactionalId.unknown(name);
      const answers = asked.map((each) => this.#apply(each, id, moment));
      this.#asked.delete(name);
      if (!id.isChanged) {
        for (const answer of answers) answer();
        continue;
      }
      const growthBytes = term.ids.growthBy(id);
      if (!this.#freeCapacity(id, growthBytes, append)) {
        term.onUnwritten(name);
        for (const { reject } of asked) reject(this.#full(id));
        continue;
      }
      term.ids.shares.add(id.share, growthBytes);
      term.writing.set(name, id);
      writes.push({ id, growthBytes, asked, answers });
      // ⛔ One append. If this node died between a decision and its offsets, the group would do committed work again.
      append.payer = id.saved.owner;
      id.writeTo(append);
      for (const { topicEpoch, groupId: cursor, partition, ...pending } of id.committedOffsets) {
        append.commit({ partition: { name: partition, topicEpoch }, cursor, ...pending });
      }
      if (append.entries.bytes.length < APPEND_BYTES) continue;
      this.#schedule();
      break;
    }
    if (append.entries.count > 0) void this.#write(term, append, writes);
  }

  /** Returns what tells the outcome. */
  #apply(
    { change, reject, resolve }: Asked,
    id: TransactionalId,
    moment: Parameters<Change<unknown>>[1],
  ): () => void {
    try {
      const answer = change(id, moment);
      return () => resolve(answer);
    } catch (error) {
      if (error instanceof TransactionEndingError) return () => reject(error);
      // Programs end at some refusals, and another coordinator may know better by now.
      return () => this.#log.confirm().then(() => reject(error), reject);
    }
  }

  async #write(term: Term, append: OffsetAppend, writes: readonly Write[]): Promise<void> {
    const failure = await this.#writer.append(append).then(() => null, (error) => ({ error }));
    const isCertain = failure === null || isRejection(failure.error);
    // ⛔ The append may be committed later. Until the log has been read again, nothing is said about any id: a client that
    // hears "no commit" would abort.
    if (!isCertain && term === this.#term) this.#log.release();
    for (const { answers, asked, growthBytes, id } of writes) {
      term.writing.delete(id.name);
      term.ids.shares.add(id.share, -growthBytes);
      if (failure !== null) {
        term.onUnwritten(id.name);
        for (const { reject } of asked) reject(failure.error);
      } else {
        if (term === this.#term) this.#put(id);
        for (const answer of answers) answer();
      }
    }
    this.#schedule();
  }

  /** Forgets idle ids of the same owner, by adding to `append`, until this one has room. Returns whether it may be written. */
  #freeCapacity(id: TransactionalId, growthBytes: number, append: OffsetAppend): boolean {
    const { ids, writing } = this.#term;
    const { saved: { state }, share } = id;
    const hasCapacity = () => growthBytes <= 0 || ids.shares.capacityFor(share) >= growthBytes;
    if (hasCapacity()) return true;
    append.payer = PREPAID;
    for (const { name } of ids.evictable(share)) {
      if (name === id.name || writing.has(name)) continue;
      this.#forget(name, append);
      // The ids of HTTP requests are made to be evicted, and have their own share.
      if (!isReservedId(name)) this.#recordEviction(name, id.saved.owner);
      if (hasCapacity()) return true;
    }
    // What has begun can always end.
    return state !== "empty" && state !== "open";
  }

  #recordEviction(name: string, user: string): void {
    const { clock, logger } = this.#parts;
    this.evictedIds++;
    if (!this.#evictionLog.admit(clock.nowMs())) return;
    const fields = { user, id: name, total: this.evictedIds };
    logger.log("warn", "idle transactional ids were evicted: their owner's share is full", fields);
  }

  /** If the tombstone is lost, the next coordinator knows an id too many. */
  #forget(name: string, append: OffsetAppend): void {
    this.#term.ids.remove(name);
    this.#term.unsaved.delete(name);
    append.saveId(name, null);
  }

  #full({ saved: { owner }, share }: TransactionalId): ShareFullError {
    const { shares } = this.#term.ids;
    return new ShareFullError(
      `${owner} has no room for more transactions: its open ones take ${shares.usedBy(share)} ` +
        `bytes, and all ids together ${shares.total} of at most ${shares.max}. End some`,
    );
  }

  /** The id's entry is committed. `openMs`: for how long a transaction that is new here has been open. */
  #put(id: TransactionalId, openMs = 0): void {
    const term = this.#term;
    const { name, saved: { state, timeoutMs, transaction } } = id;
    const isSameTransaction = term.ids.get(name)?.saved.transaction === transaction;
    id.onWritten();
    term.ids.put(id);
    term.unsaved.delete(name);
    if (state !== "open") term.deadlinesMs.delete(name);
    else if (!isSameTransaction) {
      term.deadlinesMs.set(name, this.#parts.clock.nowMs() + timeoutMs - openMs);
    }
    if (id.isEnding) {
      term.endings.set(name, Promise.withResolvers());
      for (const end of id.ends()) this.#send(term, id, end);
    }
    if (!id.isIdle) this.#arm();
  }

  /** Tells one partition how the transaction has ended, until it says that this is committed. */
  #send(term: Term, id: TransactionalId, end: TransactionEnd): void {
    const subject = `${end.partition}, transactional id ${id.name}`;
    this.#markerJob.track(this.#parts.partitions.end(end), subject).then(() => {
      id.onEnded(end.partition);
      if (id.isEnding) return;
      term.ids.put(id);
      term.unsaved.add(id.name);
      term.endings.get(id.name)!.resolve();
      term.endings.delete(id.name);
    }, () => term.retries.push(() => this.#send(term, id, end)));
  }

  #arm(): void {
    if (this.#isStopped) return;
    this.#timer ??= this.#parts.clock.after(TICK_MS, () => {
      this.#timer = null;
      this.check();
      this.#tick();
    });
  }

  #tick(): void {
    const term = this.#term;
    const nowMs = this.#parts.clock.nowMs();
    this.#timeoutJob.retain((name) => term.deadlinesMs.has(name));
    for (const retry of term.retries.splice(0)) retry();
    for (const [name, deadlineMs] of term.deadlinesMs) {
      if (deadlineMs <= nowMs) this.#timeOut(term.ids.get(name)!);
    }
    // Otherwise each new coordinator would send these ends again. A busy id says it with its next transaction.
    for (const name of term.unsaved) {
      this.#ask(name, (id) => id.isIdle && id.save()).catch(() => {});
    }
    if (term.ids.unfinished.size > 0 || term.unsaved.size > 0) this.#arm();
  }

  /** If it fails, the next tick tries again. */
  #timeOut({ name, saved: { owner, timeoutMs, transaction } }: TransactionalId): void {
    const abort = this.#ask(
      name,
      (id, moment) => id.saved.transaction === transaction && id.abort(moment),
    );
    this.#timeoutJob.track(abort, name)
      .then((isAborted) => {
        const fields = { id: name, user: owner, timeoutMs };
        if (isAborted) this.#parts.logger.log("info", "a transaction has timed out", fields);
      }, () => {});
  }

  /**
   * Called when metadata of the topic of committed offsets changes. A new coordinator doesn't wait to be asked: readers wait
   * for the transactions that it finds.
   */
  check(): void {
    this.#log.check();
    if (this.#isStopped || !this.#log.isHere) return;
    this.#log.serve(() => {}).catch(() => this.#arm());
  }

  /** Called regularly. Forgets ids that have been idle for {@link IDLE_EXPIRY_MS}. */
  async expire(): Promise<void> {
    if (!this.#log.isHere) return;
    await this.#log.serve(() => {
      const { ids, writing } = this.#term;
      const beforeMs = earliestWallMs(this.#parts.clock) - IDLE_EXPIRY_MS;
      const append = this.#writer.begin(PREPAID);
      for (const idle of ids.idle) {
        for (const { name, saved } of idle) {
          if (saved.usedMs >= beforeMs || append.entries.count === EVICTION_BATCH_SIZE) break;
          if (!writing.has(name)) this.#forget(name, append);
        }
      }
      return this.#writer.append(append);
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** The coordinator of groups has read the log. */
  async #load(): Promise<void> {
    const ids: TransactionalId[] = [];
    await this.#parts.clock.turns.forEach(
      [...this.#parts.cursors.table.transactionalIds],
      ([name, stored]) => {
        ids.push(TransactionalId.decode(name, stored));
      },
    );
    await this.#parts.clock.turns.forEach(
      ids.sort((a, b) => a.saved.usedMs - b.saved.usedMs),
      (id) => {
        if (id.isIdle) return this.#put(id);
        this.#term.ids.openShares.add(id, id.saved.partitions.values());
        // ⛔ The start has the latest possible date, and this is the earliest. So one wrong clock aborts nothing early.
        this.#put(id, Math.max(0, earliestWallMs(this.#parts.clock) - id.saved.startedMs));
      },
    );
  }

  #release(): void {
    this.#markerJob.reset();
    this.#timeoutJob.reset();
    for (const { resolve } of this.#term.endings.values()) resolve();
    // This node may be the owner still, and then nobody else ends these transactions.
    if (this.#term.ids.unfinished.size > 0 || this.#term.writing.size > 0) this.#arm();
    this.#term = new Term(this.#parts);
  }
}

/** `partsMax`: so many of its partitions, and of its groups. */
function reportOf({ name, saved }: TransactionalId, partsMax = Infinity): TransactionReport {
  const { offsets, owner, partitions, producer, startedMs, state, timeoutMs } = saved;
  const groups = new Set(offsets.values().map(({ groupId }) => groupId));
  return {
    transactionalId: name,
    producerId: producer.producerId,
    epoch: producer.epoch,
    state,
    owner,
    timeoutMs,
    startedMs: state === "empty" ? -1 : startedMs,
    partitions: [...partitions.keys().take(partsMax)],
    groups: [...groups.values().take(partsMax)],
  };
}
