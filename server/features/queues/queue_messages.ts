/**
 * The request and response types of `queue_rpc.ts` and `forwarded_takes.ts`. They identify a queue
 * by its id.
 *
 * @module
 */

import type { StoredRecords } from "../../records/mod.ts";
import type { Delivery } from "./delivery.ts";
import type { AcquiredSpan, DeadLetterRange } from "./queue_state.ts";
import type { Lease } from "./queue_types.ts";

/** The parameters of a worker's take request. */
export interface AcquireRequest
  extends
    Readonly<Delivery>,
    Pick<Lease, "holder" | "isPortable" | "session" | "takeId" | "worker"> {
  /** The lease duration, or `null` for the queue's setting. */
  readonly leaseMs: number | null;
  /**
   * Whether the worker still holds other messages. If so, it receives no message that must be
   * delivered alone.
   */
  readonly isBusy?: boolean | undefined;
  /**
   * Lets the caller borrow the read buffer if the leader is local. The caller must call `release`
   * to return it.
   */
  readonly onBorrowed?: ((release: () => void) => void) | undefined;
}

/** Complete stored batches. Only the messages in `spans` are acquired. */
export interface AcquiredMessages extends StoredRecords {
  /** Borrowed batches that precede `bytes`. See {@link AcquireRequest.onBorrowed}. */
  readonly lent?: StoredRecords | undefined;
  readonly partition: number;
  readonly leaderEpoch: number;
  readonly spans: readonly AcquiredSpan[];
  /** The size that counts toward the request's `bytesMax`. */
  readonly sizeBytes: number;
  /**
   * Maximum number of messages in the whole response that contains these messages (`delivery.ts`).
   */
  readonly deliveryMax: number;
  /** Whether the message must be delivered alone, and its previous lease may have expired. */
  readonly isAfterExpiry: boolean;
}

/** A take request for the partitions that one node leads. */
export interface LocalTakeRequest extends AcquireRequest {
  readonly id: number;
  /** The requesting user. See `LeaderQueue.quotaOwner`. */
  readonly quotaOwner: string;
  /** The partition indexes, or `null` for all. */
  readonly partitions: readonly number[] | null;
}

/** One node's response to a take request. */
export interface LocallyAcquired {
  readonly acquired: readonly AcquiredMessages[];
  /** Changes when more messages may be available. */
  readonly version: number;
  /** Whether the node stopped before it had checked everything, so that the caller should retry. */
  readonly isPartial: boolean;
  /**
   * Whether the node stopped at a message that a busy worker must not receive. See
   * {@link AcquireRequest.isBusy}.
   */
  readonly isDeferred: boolean;
  /** The error of a partition that currently can't deliver, or `null`. */
  readonly problem: string | null;
}

/** The result of redriving a queue's dead letters. */
export interface RedriveResult {
  /** Number of messages that are available again. */
  readonly redriven: number;
  /** Number of messages that exist neither in the topic nor as a copy in their dead letter. */
  readonly deleted: number;
  /** Number of dead letters that remain for another call. */
  readonly remaining: number;
}

/**
 * The result of redriving one dead letter. `deleted`: see {@link RedriveResult}. `unknown`: it is
 * not pending.
 */
export type RedriveOutcome = "done" | "deleted" | "unknown";

/** The states of a job that may still be delivered. */
export const PENDING_STATES = ["available", "delayed", "acquired"] as const;
/** The states that a listing can select. */
export const JOB_STATES = [...PENDING_STATES, "finished", "cancelled", "deadLettered"] as const;

/** The state of one job. */
export interface JobStatus {
  readonly offset: number;
  /** `notPending`: finished or dead-lettered. The dead letters are too many to search. */
  readonly state: typeof JOB_STATES[number] | "notPending";
  /** Number of completed delivery attempts, or `null` if the queue no longer has it. */
  readonly attempts: number | null;
  /** Due time of a delayed job, in milliseconds since the Unix epoch. */
  readonly dueMs: number | null;
  /** The worker that has acquired the job, if any. */
  readonly worker: string | null;
}

/** What a message's headers say about its job. `jobMessageOf()` returns it. */
export interface JobMessage {
  readonly offset: number;
  /** The time in `walrus-deliver-after`, or 0. */
  readonly dueMs: number;
  /** Whether `__dlq.queue` names another queue. */
  readonly namesOtherQueue: boolean;
}

/** A request for the states of one partition's jobs. */
export interface JobLookup {
  /** By ascending offset. */
  readonly messages: readonly JobMessage[];
  /** The offset at which the caller continues to read. */
  readonly from: number;
}

/** The response to a {@link JobLookup}. */
export interface JobStatuses<Status = JobStatus> {
  /** Omits the messages that were deleted in the meantime. */
  readonly jobs: readonly Status[];
  /** No job from the request's `from` up to this offset is pending. */
  readonly nextPending: number;
}

/** A leader's {@link JobStatuses}. A `notPending` job is dead-lettered if a range has it. */
export interface LeaderStatuses extends JobStatuses {
  readonly deadLetterRanges: readonly DeadLetterRange[];
}

/** What a decision on a job has done, or why it has changed nothing. */
export const JOB_OUTCOMES = {
  done: "the change is durable",
  running: "a worker holds the job",
  cancelled: "the job was already cancelled",
  deadLettered: "the job was dead-lettered",
  finished: "the job is finished or was skipped",
  deleted: "the topic no longer has the message",
  noSuchJob: "there is no job at this offset",
  notPending: "the job is finished, cancelled or dead-lettered, or doesn't exist",
} as const;

/** The result of an operator's decision on one job. */
export interface JobDecision {
  readonly outcome: keyof typeof JOB_OUTCOMES;
  /** With `done`: whether a worker may have started the job before. It may still be running. */
  readonly mayHaveRun?: boolean;
  /** With `running`: the lease holder. */
  readonly worker?: string;
}

/** A leader's {@link JobDecision}. The outcome is `deadLettered` if a range has the job. */
export interface LeaderDecision extends JobDecision {
  readonly deadLetterRanges?: readonly DeadLetterRange[];
}

/** The queue and partition that a change applies to. */
export interface QueueTarget {
  readonly id: number;
  readonly partition: string;
  /** The requesting user. See `LeaderQueue.quotaOwner`. */
  readonly quotaOwner: string;
}

/** The statistics of a queue. They count messages, not offsets (`gap_scanner.ts`). */
export interface QueueNumbers {
  /** Number of messages that are available for delivery. */
  readonly available: number;
  /**
   * The bounds of the true `available`. If they differ, `available` and `delayed` are estimates.
   * Read them with `availableRangeOf()`, because a leader of 0.8.0 omits them.
   */
  readonly availableMin?: number;
  readonly availableMax?: number;
  readonly acquired: number;
  readonly delayed: number;
  /** Number of messages that have failed permanently, and whose dead letters aren't written yet. */
  readonly deadLettersPending: number;
  /** Number of dead letters that have not been redriven. */
  readonly deadLetters: number;
  /**
   * Offsets that the queue has accepted or skipped, including markers. `emptyReport()` omits it.
   */
  readonly finished?: number;
  /** `retried`, `dead` and `lost` are cumulative. See `StoredQueue`. */
  readonly retriedTotal: number;
  readonly deadTotal: number;
  readonly lostTotal: number;
  /** The part of `lostTotal` that no operator has accepted. */
  readonly unacceptedLost?: number;
  /** Offsets that an open transaction hides from the queue: its own, and all later ones. */
  readonly behindTransaction?: number;
  /** Timestamp of the first available message, in milliseconds since the Unix epoch. */
  readonly oldestMs: number | null;
  /** Whether delivery of new messages has stopped because too many are delayed or archiving. */
  readonly isFull: boolean;
  /**
   * A problem that blocks dead letters, or makes delayed messages late or lost. `null` if there is
   * none.
   */
  readonly problem: string | null;
  /** The kinds of all current faults. */
  readonly blockedBy: readonly typeof BLOCKED_REASONS[number][];
  readonly workers: readonly { readonly worker: string; readonly acquired: number }[];
}

/** The statistics of a queue in one partition. */
export interface PartitionQueueReport extends QueueNumbers {
  readonly id: number;
  readonly partition: number;
  /** The queue's start offset. No message before it is pending. */
  readonly start: number;
  readonly end: number;
  readonly deadLetterRanges: readonly DeadLetterRange[];
  /**
   * The offsets after `start` that are no longer pending: their number, and an offset after the
   * last one. A seek may replay them. A leader of 0.8.0 omits this.
   */
  readonly completed?: { readonly count: number; readonly end: number };
  /** See `QueueState.forgottenEnd`. A leader of 0.8.0 omits this. */
  readonly forgottenEnd?: number;
}

/** The values of the label `reason` in `walrus_queue_blocked`. Each has its own remedy. */
export const BLOCKED_REASONS = ["full", "memory", "dead_letters", "delayed_messages"] as const;

/** Options of a redrive of all dead letters. */
export interface RedriveOptions {
  /** Whether the caller may write to the source topic. Default: true. */
  readonly mayAppend?: boolean;
  /** Discards the dead letters that can't be delivered, instead of keeping them. Default: false. */
  readonly discardsDeleted?: boolean;
  /** Only the dead letters before this offset of the dead-letter topic. Default: its end. */
  readonly before?: number | undefined;
}

/** An offset of a dead-letter topic. */
export interface DeadLetterPosition {
  readonly topic: string;
  readonly offset: number;
}

/** All dead letters of one partition between two offsets of the dead-letter topic. */
export interface LocatedDeadLetters {
  readonly from: number;
  readonly end: number;
  readonly offsets: readonly (readonly [deadLetterOffset: number, offset: number])[];
}

/** A redrive of all dead letters in one partition. */
export interface PartitionRedrive extends Pick<RedriveOptions, "discardsDeleted"> {
  readonly mayAppend: boolean;
  /** Spares the dead letters from here on. Those in other topics are all redriven. */
  readonly before?: DeadLetterPosition;
  /** Saves the reads in the topic of `before`. The redrive stops at its end. */
  readonly located?: LocatedDeadLetters;
}

/** The options of a seek in one partition. */
export interface ResetOptions {
  /** The start offset that a preview has shown. */
  readonly from?: number | null | undefined;
  /** With `false`, messages at and after the new offset keep their state. Default: true. */
  readonly replays?: boolean | undefined;
  /**
   * Whether the seek goes beyond the log start offset in any partition. It is then no seek to
   * `earliest`, even where it resolves to that offset. A node of 0.8.0 doesn't send this.
   */
  readonly skipsSome?: boolean | undefined;
}
