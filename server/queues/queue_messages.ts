/**
 * What nodes ask the leaders of partitions about queues. A queue is named by its id.
 *
 * | method | request | reply |
 * | ------ | ------- | ----- |
 * | 50 take | {@link TakeHere} as JSON | {@link TakenHere} |
 * | 51 await work | id (4), `version` (8), longest wait in milliseconds (4) | nothing |
 * | 52 change a queue | {@link QueueChange} as JSON | as JSON: `null` if the node doesn't lead the partition, or the result |
 * | 53 report queues | ids (4 each) | a {@link PartitionQueueReport} for each partition that the node leads, as JSON |
 *
 * @module
 */

import {
  bool,
  bytes,
  type Field,
  list,
  mapped,
  orNull,
  string,
  struct,
  u32,
  u64,
} from "../../world/mod.ts";
import type { StoredRecords } from "../messages/mod.ts";
import type { NodeCall } from "../rpc/mod.ts";
import type { Delivery } from "./delivery.ts";
import type { Acknowledgement, Lease, Letters, TakenSpan } from "./queue_state.ts";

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
  readonly onLent?: ((release: () => void) => void) | undefined;
}

/** Whole batches as they are stored. The worker has only the messages of `spans`. */
export interface TakenMessages extends StoredRecords {
  /** Further ones, which come before those. See {@link Wanted.onLent}. */
  readonly lent?: StoredRecords | undefined;
  readonly partition: number;
  readonly leaderEpoch: number;
  readonly spans: readonly TakenSpan[];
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
  /** The caller: see `LedQueue.payer`. */
  readonly payer: string;
  /** `null`: any. */
  readonly partitions: readonly number[] | null;
}

/** What that node has. */
export interface TakenHere {
  readonly taken: readonly TakenMessages[];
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
export interface SentBack {
  /** Their messages wait again. */
  readonly sent: number;
  /** Neither the topic nor a letter has the message any more. */
  readonly deleted: number;
  /** They need another call. */
  readonly left: number;
}

/** What happened to one dead letter. `deleted`: see {@link SentBack}. `unknown`: it isn't a pending letter of the queue. */
export type RedriveOutcome = "done" | "deleted" | "unknown";

/** A message that isn't finished. */
export interface UnfinishedJob {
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

/** The calls that change a queue in one partition, with their results. */
export interface QueueChanges {
  acknowledge(said: readonly Acknowledgement[], options: { isAllOrNothing: boolean }): boolean[];
  releaseAll(holder: string, options: { isOrderly: boolean }): void;
  cancelTake(takeId: string): void;
  reset(offset: number): number;
  sendBack(options: { mayAppend: boolean }): SentBack;
  sendOneBack(options: { mayAppend: boolean; topic: string; letterOffset: number }): RedriveOutcome;
  purge(): void;
  unfinished(): UnfinishedJob[];
  decide(offset: number, action: "release" | "reject"): boolean;
}

/** One of these calls. */
export interface QueueChange<Name extends keyof QueueChanges = keyof QueueChanges> {
  readonly id: number;
  readonly partition: string;
  /** The caller: see `LedQueue.payer`. */
  readonly payer: string;
  readonly call: Name;
  readonly args: Parameters<QueueChanges[Name]>;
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

const ENCODER = new TextEncoder();
const DECODER = new TextDecoder();

function json<T>(): Field<T> {
  return mapped(bytes, {
    from: (value) => ENCODER.encode(JSON.stringify(value)),
    to: (text) => JSON.parse(DECODER.decode(text)),
  });
}

/** Takes messages, and doesn't wait. */
export const TAKE: Readonly<NodeCall<TakeHere, TakenHere>> = {
  method: "takeFromQueue",
  request: json(),
  reply: struct<TakenHere>({
    taken: list(struct<Omit<TakenMessages, "lent">>({
      ...{ partition: u32, leaderEpoch: u32, firstOffset: u64, bytes, sizeBytes: u32 },
      deliveryMax: u32,
      isAfterExpiry: bool,
      spans: list(struct<TakenSpan>({ first: u64, end: u64, attempt: u32 })),
    })),
    version: u64,
    isCut: bool,
    isDeferred: bool,
    problem: orNull(string),
  }),
};

/** Is answered when the queue has another version there, or the time is over. */
export const AWAIT_WORK: Readonly<
  NodeCall<{ id: number; version: number; waitMs: number }, object>
> = {
  method: "awaitWork",
  request: struct({ id: u32, version: u64, waitMs: u32 }),
  reply: struct({}),
};

/** Is answered when the change is committed. */
export const CHANGE: Readonly<NodeCall<QueueChange, { result: unknown } | null>> = {
  method: "changeQueue",
  request: json(),
  reply: json(),
};

/** Partitions that can't tell now are missing. */
export const REPORT: Readonly<NodeCall<readonly number[], readonly PartitionQueueReport[]>> = {
  method: "reportQueues",
  request: list(u32),
  reply: json(),
};
