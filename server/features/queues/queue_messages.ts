/**
 * The requests and responses of `queue_rpc.ts` and `forwarded_takes.ts`. A queue is named by its id.
 *
 * @module
 */

import type { StoredRecords } from "../../records/mod.ts";
import type { Delivery } from "./delivery.ts";
import type { AcquiredSpan, Letters } from "./queue_state.ts";
import type { Lease } from "./queue_types.ts";

/** What a worker asks for. */
export interface Wanted
  extends
    Readonly<Delivery>,
    Pick<Lease, "holder" | "isPortable" | "session" | "takeId" | "worker"> {
  /** `null`: as the queue's settings say. */
  readonly leaseMs: number | null;
  /** The worker holds jobs of other deliveries, so it gets none that must be alone. */
  readonly isBusy?: boolean | undefined;
  /** If the leader is this node, it may lend its memory then. This gets a function that must be called to give it back. */
  readonly onBorrowed?: ((release: () => void) => void) | undefined;
}

/** Whole batches as they are stored. The worker has only the messages of `spans`. */
export interface AcquiredMessages extends StoredRecords {
  /** Further ones, which come before those. See {@link Wanted.onBorrowed}. */
  readonly lent?: StoredRecords | undefined;
  readonly partition: number;
  readonly leaderEpoch: number;
  readonly spans: readonly AcquiredSpan[];
  /** What they count for `bytesMax`. */
  readonly sizeBytes: number;
  /** Maximum number of jobs in the whole delivery that has these. */
  readonly deliveryMax: number;
  /** Its job must be alone, and the attempt before ended without an acknowledgement, as far as this leader knows. */
  readonly isAfterExpiry: boolean;
}

/** Asks a node for messages of the partitions that it leads. */
export interface TakeHere extends Wanted {
  readonly id: number;
  /** The caller: see `LeaderQueue.payer`. */
  readonly payer: string;
  /** `null`: any. */
  readonly partitions: readonly number[] | null;
}

/** What that node has. */
export interface LocallyAcquired {
  readonly taken: readonly AcquiredMessages[];
  /** Changes when there may be more. */
  readonly version: number;
  /** It hasn't looked everywhere: ask again. */
  readonly isCut: boolean;
  /** It has stopped at a job that a busy worker doesn't get. See {@link Wanted.isBusy}. */
  readonly isDeferred: boolean;
  /** Why a partition can't give out anything now. */
  readonly problem: string | null;
}

/** What happened to the dead letters that were to be sent back. */
export interface RedriveResult {
  /** Their messages wait again. */
  readonly sent: number;
  /** Neither the topic nor a letter has the message any more. */
  readonly deleted: number;
  /** They need another call. */
  readonly left: number;
}

/** What happened to one dead letter. `deleted`: see {@link RedriveResult}. `unknown`: it isn't a pending letter of the queue. */
export type RedriveOutcome = "done" | "deleted" | "unknown";

/** A message that isn't finished. */
export interface PendingMessage {
  readonly partition: number;
  readonly offset: number;
  readonly state: "waiting" | "delayed" | "taken";
  /** Attempts that have ended. */
  readonly attempts: number;
  /** When a delayed one is due, milliseconds since 1970. */
  readonly dueMs: number | null;
  /** Who has a taken one. */
  readonly worker: string | null;
  readonly timestampMs: number;
  /** The beginning of its value. */
  readonly preview: string | null;
}

/** The queue and partition that a change is for. */
export interface QueueTarget {
  readonly id: number;
  readonly partition: string;
  /** The caller: see `LeaderQueue.payer`. */
  readonly payer: string;
}

/** The numbers of a queue. They count jobs, not offsets: see `gap_scanner.ts`. */
export interface QueueNumbers {
  /** Messages that a worker could get now. */
  readonly waiting: number;
  readonly taken: number;
  readonly delayed: number;
  /** Dead messages whose letters aren't written yet. */
  readonly dying: number;
  /** Dead letters that weren't sent back. */
  readonly deadLetters: number;
  /** These three are totals: see `StoredQueue`. */
  readonly retried: number;
  readonly dead: number;
  readonly lost: number;
  /** The time of the first waiting message, milliseconds since 1970. */
  readonly oldestMs: number | null;
  /** So many messages are delayed or dying that no new ones are given out. */
  readonly isFull: boolean;
  /** Why dead letters can't be written, or delayed messages will be late or lost. */
  readonly problem: string | null;
  readonly workers: readonly { readonly worker: string; readonly taken: number }[];
}

/** A queue in one partition. */
export interface PartitionQueueReport extends QueueNumbers {
  readonly id: number;
  readonly partition: number;
  /** All messages before this offset are finished. */
  readonly start: number;
  readonly end: number;
  readonly letters: readonly Letters[];
}
