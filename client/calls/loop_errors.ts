/**
 * Decides what consumers, their transactions and workers do with each error.
 * docs/guides/consumers.md has the table for users.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import {
  ClientError,
  ForbiddenError,
  OffsetOutOfRangeError,
  ProtocolError,
  ServerError,
  UnknownTopicError,
} from "../common/errors.ts";
import { isRetriable } from "../transport/http_transport.ts";
import type { MessagePosition, OffsetRange } from "../common/message_types.ts";
import { retry, type RetryOptions } from "../transport/retry.ts";

/** Interval between two reports of a lasting failure. */
const REPORT_INTERVAL_MS = 60_000;
/** Approximate maximum number of errors that one reason describes. */
const CAUSES_MAX = 10;

/**
 * What a loop is doing. It is in a start phase until a node has served its first poll or acquire.
 */
export type Phase = "consumerStart" | "workerStart" | "running" | "transaction";

const ALWAYS: readonly Phase[] = ["consumerStart", "workerStart", "running", "transaction"];

/** The errors that are retried, and when. Every other error of a request is thrown. */
const RETRIED: readonly { matches: (error: unknown) => boolean; phases: readonly Phase[] }[] = [
  { matches: isRetriable, phases: ALWAYS },
  { matches: hasCode("diskFull", "corrupt", "internal"), phases: ALWAYS },
  // A transaction was aborted, or an earlier attempt is still open.
  {
    matches: hasCode("unstableOffsetCommit", "producerFenced", "invalidTransactionState"),
    phases: ALWAYS,
  },
  // At the start, the next three rows are mistakes in the configuration.
  {
    matches: hasCode("unauthenticated", "limitExceeded", "full"),
    phases: ["running", "transaction"],
  },
  { matches: (error) => error instanceof ProtocolError, phases: ["running", "transaction"] },
  // Retry an authorization error only in a running loop: it was authorized before, so it waits for
  // the ACL to be restored. Don't retry in a transaction, which may be writing to a topic for the
  // first time, so the missing ACL can be a mistake in the configuration.
  { matches: (error) => error instanceof ForbiddenError, phases: ["running"] },
  { matches: (error) => error instanceof UnknownTopicError, phases: ["workerStart"] },
];

/** Whether a loop repeats a request that failed with this error. */
export function isRetriedIn(phase: Phase, error: unknown): boolean {
  return RETRIED.some(({ matches, phases }) => phases.includes(phase) && matches(error));
}

/** Options of {@link LoopErrors}. */
export interface LoopErrorsOptions {
  readonly clock: Clock;
  /** Names the loop in reports, such as `tail of orders`. */
  readonly name: string;
  /** Retries are reported only after this time. */
  readonly quietMs: number;
  readonly onError: ((error: Error) => void) | undefined;
  /** Ends the loop with an error. */
  readonly fail: (error: unknown) => void;
}

/** Applies the table to one loop, and owns the calls of its `onError`. */
export class LoopErrors {
  phase: Phase;
  readonly #options: LoopErrorsOptions;
  #reportedMs = -Infinity;

  constructor(phase: Phase, options: LoopErrorsOptions) {
    this.phase = phase;
    this.#options = options;
  }

  /**
   * Passes a non-fatal error to `onError`, and lets the loop continue. If `onError` throws, the
   * loop ends with that error.
   */
  readonly report = (error: Error): void => {
    const { fail, onError = warn } = this.#options;
    try {
      Promise.resolve(onError(error)).catch(fail); // It may be an async function.
    } catch (thrown) {
      fail(thrown);
    }
  };

  /** Repeats a request as the table says. */
  async retry<T>(
    send: () => Promise<T>,
    options: Omit<RetryOptions, "clock"> & { phase?: Phase },
  ): Promise<T> {
    let isReported = false;
    const result = await retry(send, {
      ...options,
      clock: this.#options.clock,
      isRetriable: (error) => isRetriedIn(options.phase ?? this.phase, error),
      onRetry: (error, failingMs) => {
        options.onRetry?.(error, failingMs);
        isReported = this.#maybeReportRetry(error, failingMs) || isReported;
      },
    });
    if (isReported) this.#reportedMs = -Infinity; // The next failure is a new one.
    return result;
  }

  #maybeReportRetry(error: Error, failingMs: number): boolean {
    const { clock, name, quietMs } = this.#options;
    if (failingMs < quietMs) return false;
    if (clock.nowMs() - this.#reportedMs < REPORT_INTERVAL_MS) return false;
    this.#reportedMs = clock.nowMs();
    const duration = failingMs < 1000 ? "" : ` after ${Math.round(failingMs / 1000)} s`;
    error.message = `The ${name} keeps retrying${duration}: ${error.message}`;
    this.report(error);
    return true;
  }
}

/** The default of `onError`. */
export function warn({ cause, message }: Error): void {
  // deno-lint-ignore no-console
  console.warn(`Walrus: ${message}`, ...typeof cause === "object" && cause !== null ? [cause] : []);
}

/** Describes a failed handler of `each()`. The error also has the first message's position. */
export function handlerError(
  topic: string,
  { cause, messages }: { cause: unknown; messages: readonly MessagePosition[] },
): Error {
  const { offset, partition } = messages[0]!;
  const position = `${topic}/${partition}@${offset}`;
  const text = messages.length === 1
    ? `The handler of ${position} failed: ${reasonOf(cause)}`
    : `The handler of ${messages.length} messages, first ${position} failed: ${reasonOf(cause)}. ` +
      "Any of them may be the cause. To find it, set maxMessages: 1";
  return Object.assign(new ClientError(text, { cause }), { topic, partition, offset });
}

/**
 * Describes a thrown value with its code and its causes. A handler can throw anything, including
 * objects without `toString`.
 */
export function reasonOf(thrown: unknown): string {
  try {
    return describe(thrown, new Set());
  } catch {
    return "the handler threw a value that can't be converted to a string";
  }
}

function describe(thrown: unknown, seen: Set<unknown>): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  seen.add(thrown);
  const { cause, code, errors, status } = thrown as Record<string, unknown>;
  let text = textOf(thrown);
  const codes = [code, status].filter((each) =>
    ["string", "number"].includes(typeof each) && !text.includes(`${each}`)
  );
  if (codes.length > 0) text += ` (${codes.join(", ")})`;
  const causes = [cause, ...Array.isArray(errors) ? errors : []]
    .filter((each) => each !== undefined && each !== null && !seen.has(each))
    .slice(0, Math.max(0, CAUSES_MAX - seen.size));
  const texts = new Set(causes.map((each) => describe(each, seen)));
  return texts.size === 0 ? text : `${text}; caused by ${[...texts].join("; ")}`;
}

/** Doesn't throw, so that one circular cause doesn't hide the error that it belongs to. */
function textOf(thrown: { message?: unknown }): string {
  try {
    if ("toString" in thrown && !`${thrown}`.includes("[object Object]")) return `${thrown}`;
    if (typeof thrown.message === "string" && thrown.message !== "") return thrown.message;
    return JSON.stringify(thrown, (_, value) => typeof value === "bigint" ? `${value}` : value);
  } catch {
    return "a value that can't be converted to a string";
  }
}

/** Describes messages that were deleted before they were read. */
export function trimmedError(topic: string, range: OffsetRange): Error {
  const text = `${rangeText(topic, range)} were deleted before they were read.`;
  return Object.assign(new OffsetOutOfRangeError(text), { code: "offsetOutOfRange" });
}

/** Describes messages whose record batch is corrupt. */
export function unreadableError(topic: string, range: OffsetRange): Error {
  return new ClientError(`${rangeText(topic, range)} are unreadable: corrupt record batch.`);
}

function rangeText(topic: string, { count, offset, partition }: OffsetRange): string {
  return `Offsets ${offset} to ${offset + count - 1} of ${topic}/${partition}`;
}

function hasCode(...codes: (string | null)[]): (error: unknown) => boolean {
  return (error) => error instanceof ServerError && codes.includes(error.code);
}
