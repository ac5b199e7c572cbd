/**
 * Arguments and results of the administrative queue operations: list, cancel, seek and redrive.
 *
 * @module
 */

import type { Bytes } from "./message_types.ts";
import type { ReceivedMessage } from "./received_message.ts";

/** The states that a listing can select. The first three are pending. */
export const JOB_STATES = [
  "available",
  "delayed",
  "acquired",
  "finished",
  "cancelled",
  "deadLettered",
] as const;
/** One of {@link JOB_STATES}. */
export type JobState = typeof JOB_STATES[number];

/** Selects the jobs of `queue.jobs()`. All conditions must hold. */
export interface JobFilter {
  /** Without `partition`, only the partitions that the usual partitioners choose are read. */
  readonly key?: Bytes;
  readonly partition?: number;
  /** Only the job at this offset of `partition`. */
  readonly offset?: number;
  /** Text that the message contains. */
  readonly search?: string;
  /** Default: `available`, `delayed` and `acquired`. */
  readonly state?: JobState | "all" | readonly JobState[];
}

/** A message, and its state in a queue. You can pass it to `queue.cancel()`. */
export type ListedJob = ReceivedMessage & {
  readonly topicId: string;
  /** `notPending` means finished or dead-lettered, if there are too many dead letters to tell. */
  readonly state: JobState | "notPending";
  /** Number of completed delivery attempts, or `null` if the queue no longer knows it. */
  readonly attempts: number | null;
  /** When a delayed job becomes available, in milliseconds since the Unix epoch. */
  readonly dueMs: number | null;
  /** The worker that holds an acquired job. */
  readonly worker: string | null;
};

/** The result of `queue.counts()`. */
export interface QueueCounts {
  /** Jobs that wait for a worker. It and `delayed` are estimates if the two bounds differ. */
  readonly available: number;
  readonly availableMin: number;
  readonly availableMax: number;
  readonly acquired: number;
  readonly delayed: number;
  /** Upper bound of the jobs that an open transaction hides. The other counts exclude them. */
  readonly behindTransaction: number;
  /** Dead letters that have not been redriven or discarded. */
  readonly deadLetters: number;
}

/**
 * The target of a seek. A `Date` selects the first message at or after that time. An offset needs a
 * partition.
 */
export type SeekPosition = "earliest" | "latest" | Date | number;

/** Options of `queue.seek()`. */
export interface SeekOptions {
  /** Default: all partitions. */
  readonly partition?: number;
  /** Returns the new offsets without applying them. Default: false. */
  readonly dryRun?: boolean;
}

/** The effect of a seek on one partition. */
export interface SeekChange {
  readonly partition: number;
  /** The first unacknowledged offset before the seek. */
  readonly from: number;
  /** The offset of the next job after the seek. */
  readonly to: number;
  /** Upper bound of the completed jobs that run again. A node of 0.8.0 omits it. */
  readonly replayed?: number;
}

/** A dead letter that has not been redriven. */
export interface DeadLetter {
  readonly deadLetterTopic: string;
  /** Offset in the dead-letter topic. It identifies the dead letter for a redrive. */
  readonly deadLetterOffset: number;
  /** Partition of the original message. */
  readonly partition: number;
  /** Offset of the original message. */
  readonly offset: number;
  /** Number of delivery attempts. */
  readonly attempts: number;
  /** The reason why the message was dead-lettered. */
  readonly reason: string;
  /** Time at which the dead letter was written, in ISO 8601. */
  readonly timestamp: string | null;
  /**
   * The start of the value. `null` if it has none, or if the user isn't authorized to read the
   * dead-letter topic.
   */
  readonly preview: string | null;
}

/** The result of `queue.redriveAll()`. */
export interface RedriveResult {
  /** Number of messages that are available again. */
  readonly redriven: number;
  /** Number of messages that no longer exist in either the topic or the dead-letter topic. */
  readonly deleted: number;
  /** Number of remaining dead letters. Call again after workers have reduced the backlog. */
  readonly remaining: number;
}
