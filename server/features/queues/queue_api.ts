/**
 * The queue API, `broker.queues`. It runs on any node, and routes requests to the partition
 * leaders.
 *
 * @module
 */

import type { Expecting, Owned, PartitionOffsets } from "../../common/mod.ts";
import type { QueueInfo } from "../../metadata/mod.ts";
import type { ForwardedTakes } from "./forwarded_takes.ts";
import type { LeaderQueues } from "./leader_queues.ts";
import type { MemberIsolation } from "./member_isolation.ts";
import type { QueueDeps } from "./queue_deps.ts";
import type { DeadLetterQuery, PendingDeadLetters } from "./pending_dead_letters.ts";
import type {
  AcquiredMessages,
  AcquireRequest,
  JobDecision,
  JobLookup,
  JobStatus,
  JobStatuses,
  RedriveOptions,
  RedriveOutcome,
  RedriveResult,
} from "./queue_messages.ts";
import type { QueueReport } from "./queue_reports.ts";
import type { SeekOptions } from "./queue_resets.ts";
import type { SeekChange } from "./queue_seek.ts";
import type { QueueSettings } from "./queue_settings.ts";
import type { Acknowledgement } from "./queue_state.ts";
import type { JobRequest } from "./queue_types.ts";

/** The user whose ACLs authorize the dead-letter settings (`DeadLetterSettingChange.user`). */
export interface WithAuthorizer {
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
export interface ConfigureOptions extends Owned, WithAuthorizer, Expecting {
  readonly topic?: string;
}

/** Options of {@link QueueApi.create}. */
export interface CreateOptions extends WithAuthorizer {
  /** Selects Kafka's defaults. */
  readonly isShareGroup: boolean;
  /**
   * Changes of the settings, as for {@link QueueApi.configure}. They are stored after the queue,
   * so a creation whose condition fails changes no setting. Default: none.
   */
  readonly changes?: Readonly<Record<string, string | null>>;
}

/** Identifies one partition of a queue. */
export interface QueuePartition extends QueueName {
  readonly partition: number;
}

/** The partition of a job. With `topicId`, a re-created topic throws `TopicRecreatedError`. */
export interface JobTarget extends QueuePartition {
  readonly topicId?: string | undefined;
}

/** A request for the states of jobs. A re-created topic throws `TopicRecreatedError`. */
export interface JobStatesRequest {
  readonly topicId: string;
  readonly lookups: readonly (JobLookup & { readonly partition: number })[];
  /** Whether to search the dead letters, to tell `deadLettered` from `finished`. */
  readonly searchesDeadLetters: boolean;
}

/** The response to a {@link JobStatesRequest}. */
export interface JobStatesResult {
  readonly queueExists: boolean;
  /** Whether the queue also delivers the messages of open and aborted transactions. */
  readonly isUncommitted: boolean;
  /** One element for each lookup. */
  readonly partitions: readonly JobStatuses<Versioned<JobStatus>>[];
}

/**
 * A worker's request for messages. It creates a missing queue, unless {@link QueueApi.rejectionOf}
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

/** Dependencies of the implementation. */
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
  deadLetters(name: QueueName, query: DeadLetterQuery): Promise<PendingDeadLetters>;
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
   * Returns the states of messages that the caller has read. For a queue that {@link take} would
   * create, it returns the states with which that queue would start.
   */
  jobStates(name: QueueName, request: JobStatesRequest): Promise<JobStatesResult>;
  /**
   * Releases or rejects a pending message regardless of its lease, or cancels one that has none.
   * It creates a missing queue like {@link take}. `expected` refers to the message.
   */
  decide(target: JobTarget, offset: number, action: JobRequest): Promise<JobDecision>;
  /** Creates the queue if it doesn't exist, even if it was deleted before. */
  create(name: QueueName, options: CreateOptions): Promise<void>;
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
