/**
 * Follows a topic with one fetch after the other. At the topic's end, a fetch waits at the node.
 *
 * @module
 */

import {
  ClientClosedError,
  OffsetOutOfRangeError,
  PartitionNeededError,
  RequestTimeoutError,
  TopicRecreatedError,
  UnavailableError,
  UnknownTopicError,
} from "./errors.ts";
import { untilLeft } from "../world/until_left.ts";
import type { Message } from "./message.ts";
import type { Fetched } from "./offset_requests.ts";

/**
 * How long one fetch of a tail waits at the node, milliseconds. If a machine loses power, nothing closes the connection. The
 * client notices that when the answer doesn't come after this time.
 */
const TAIL_WAIT_MS = 5_000;

/** Pause of a tail after no node could serve, milliseconds. It doubles from the minimum to the maximum. */
const PAUSE_MS = { min: 200, max: 2000 };

/**
 * After its topic was deleted, a tail waits so long for a new topic of this name, milliseconds. Then it can end with
 * `TopicRecreatedError`, which is clearer than an unknown topic that exists again.
 */
const RECREATED_WITHIN_MS = 5_000;

/** Bytes of one fetch. */
const FETCH_BYTES = { min: 16 * 1024, max: 1024 * 1024 };
/** All tails of a client share so many bytes for their fetches, down to the minimum. There can be 10,000 of them. */
const SHARED_BYTES = 128 * 1024 * 1024;

/** Options of `WalrusClient.tail`. */
export interface TailOptions {
  /**
   * Offset of the first message. Default: the first one of the topic. For new messages only, use
   * `(await client.offsets(topic)).next`. If the topic has several partitions, this is the offset in each of them, or a list
   * with one offset for each.
   */
  from?: number | readonly number[];
  /** Ends the loop without an error. */
  signal?: AbortSignal;
  /**
   * Called each time that no node could serve, with the reason: several times a second at first, then every few seconds. The
   * tail keeps trying. To end it instead, throw an error.
   */
  onRetry?: (error: RequestTimeoutError | UnavailableError) => void;
  /** Called after each successful fetch, even if there was nothing new. On a quiet topic that is every few seconds. */
  onAnswer?: () => void;
  /**
   * Called when entries were trimmed before they were read. The tail goes on with the first entry that is left. Without this
   * callback, the tail ends with `OffsetOutOfRangeError`.
   */
  onTrimmed?: (trimmed: TrimmedEntries) => void;
  /**
   * Called when the tail skips offsets that have no message for it. Mostly that is normal: they are the end of a transaction,
   * aborted, or compacted. But it also happens when no node can unpack a batch, which `METRICS` counts.
   */
  onUnreadable?: (skipped: TrimmedEntries) => void;
  /** Id of the topic that `from` belongs to; see `FetchOptions.topicId`. */
  topicId?: string;
  /**
   * Bytes of one fetch. The tail keeps at most twice as much in memory, for each partition. Default: 1 MiB, or less while the
   * client reads more than 128 partitions.
   */
  maxBytes?: number;
}

/** Entries that a reader doesn't get: they were trimmed before it reached them, or can't be unpacked. */
export interface TrimmedEntries {
  /** Number of the partition, from 0. */
  partition: number;
  /** Offset of the first one. */
  offset: number;
  count: number;
}

/** The topic has got more partitions since the tail began. */
export class PartitionsAddedError extends PartitionNeededError {
  /** Where to go on in partition 0, which was the only one. */
  readonly place: { from: number; topicId: string };

  constructor({ message }: PartitionNeededError, place: PartitionsAddedError["place"]) {
    super(message);
    this.place = place;
  }
}

/** Returns the offset where a partition begins, if one is given. */
export function startOf(from: TailOptions["from"], partition: number): number | undefined {
  return typeof from === "object" ? from[partition] ?? 0 : from;
}

/** Fetches from an offset on. */
export type Fetch = (
  offset: number,
  options: { waitMs: number; signal: AbortSignal; maxBytes?: number; topicId?: string },
) => Promise<Fetched>;

/** What a tail of one partition needs from its client. */
export interface TailParts {
  /** Number of the partition. Default: 0. */
  partition?: number;
  /** `TailOptions.from` and `topicId` are from an answer about the only partition. Default: false. */
  isBegun?: boolean;
  read: Fetch;
  /** Returns the offset of the first entry. `topicId`: fails if another topic has the name now. */
  first: (topicId?: string) => Promise<{ first: number; topicId: string }>;
  /** Resolves after `delayMs`, or rejects when the signal aborts. */
  pause: (delayMs: number, signal: AbortSignal) => Promise<void>;
  /** How many partitions the client reads now. */
  tails: { count: number };
  /** Aborts when the client is closed. */
  closed: AbortSignal;
}

/** Yields the entries from an offset on, without end. It fetches the next entries while the caller handles the last ones. */
export function tailEntries(
  parts: TailParts,
  options: TailOptions,
): AsyncGenerator<Message, void, undefined> {
  return untilLeft((ending) => follow(parts, options, ending));
}

async function* follow(
  { closed, read, first, isBegun = false, pause, partition = 0, tails }: TailParts,
  options: TailOptions,
  ending: AbortController,
): AsyncGenerator<Message, void, undefined> {
  const end = () => ending.abort();
  const { onTrimmed, signal } = options;
  // ⛔ From the first answer on, read only this topic: in another one of the same name, offsets mean other entries.
  let { topicId } = options;
  signal?.addEventListener("abort", end);
  if (signal?.aborted) end();
  const fetchFrom = (offset: number) => {
    const share = Math.floor(SHARED_BYTES / tails.count);
    const fetched = read(offset, {
      waitMs: TAIL_WAIT_MS,
      signal: ending.signal,
      maxBytes: options.maxBytes ?? Math.min(FETCH_BYTES.max, Math.max(FETCH_BYTES.min, share)),
      ...topicId !== undefined && { topicId },
    });
    fetched.catch(() => {}); // The error is handled when the fetch is awaited.
    return fetched;
  };
  tails.count++;
  try {
    let offset = startOf(options.from, partition) ?? null;
    let pauseMs = PAUSE_MS.min;
    let coming: Promise<Fetched> | null = null;
    let missing: Missing | null = null;
    let goneMs = 0;
    let hasAnswer = isBegun;
    while (!ending.signal.aborted) {
      let fetched: Fetched;
      try {
        if (offset === null) {
          const found = await first(topicId);
          if (missing !== null) onTrimmed?.({ partition, ...trimmedBefore(found.first, missing) });
          missing = null;
          ({ first: offset, topicId } = found);
          hasAnswer = true;
        }
        coming ??= fetchFrom(offset);
        fetched = await coming;
      } catch (error) {
        if (ending.signal.aborted) return;
        coming = null;
        if (hasAnswer && error instanceof PartitionNeededError) {
          const from = offset ?? missing!.offset;
          throw new PartitionsAddedError(error, { from, topicId: topicId! });
        }
        const isGone = error instanceof UnknownTopicError && topicId !== undefined;
        if (isGone && goneMs < RECREATED_WITHIN_MS) {
          await pause(pauseMs, ending.signal).catch(() => {});
          goneMs += pauseMs;
          pauseMs = Math.min(2 * pauseMs, PAUSE_MS.max);
          continue;
        }
        if (onTrimmed !== undefined && offset !== null && isOutOfRange(error)) {
          missing = { offset, error };
          offset = null;
          continue;
        }
        // No node could be reached, or there was no majority. It is safe to try again.
        const isLate = error instanceof RequestTimeoutError;
        if (!isLate && !(error instanceof UnavailableError)) throw error;
        options.onRetry?.(error);
        if (!isLate) await pause(pauseMs, ending.signal).catch(() => {});
        pauseMs = Math.min(2 * pauseMs, PAUSE_MS.max);
        continue;
      }
      options.onAnswer?.();
      pauseMs = PAUSE_MS.min;
      goneMs = 0;
      hasAnswer = true;
      const firstOffset = fetched.messages[0]?.offset ?? fetched.nextOffset;
      if (firstOffset > offset) {
        options.onUnreadable?.({ partition, offset, count: firstOffset - offset });
      }
      ({ nextOffset: offset, topicId } = fetched);
      coming = fetchFrom(offset);
      for (const message of fetched.messages) {
        if (ending.signal.aborted) return;
        // There can be thousands. A cursor can't move past them any more, so they come again.
        if (closed.aborted) throw new ClientClosedError("The client is closed.");
        yield message;
      }
    }
  } finally {
    tails.count--;
    signal?.removeEventListener("abort", end);
    ending.abort();
  }
}

/** An offset that the node reported as out of range. */
interface Missing {
  offset: number;
  error: OffsetOutOfRangeError;
}

/** Returns which entries were trimmed. @throws the node's error if none were, because the offset is past the topic's end. */
function trimmedBefore(
  first: number,
  { offset, error }: Missing,
): Omit<TrimmedEntries, "partition"> {
  if (first <= offset) throw error;
  return { offset, count: first - offset };
}

/** Whether the offset is out of range in the same topic, not because the topic was created again. */
function isOutOfRange(error: unknown): error is OffsetOutOfRangeError {
  return error instanceof OffsetOutOfRangeError && !(error instanceof TopicRecreatedError);
}
