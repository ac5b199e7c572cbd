/**
 * Notices when a stream library reads one of our loops.
 *
 * By default, a loop counts a value as processed when it is asked for the next one. A stream
 * library asks at once, and keeps the values in its own buffer. For example, RxJS's `mergeMap` with
 * a concurrency of 10 may hold 1,000 jobs that are all accepted already. A stop then loses 990.
 *
 * Two libraries look at an object before they iterate over it, so the loop can warn:
 *
 * | reader | looks for |
 * | ------ | --------- |
 * | RxJS's `from()` | the method `@@observable` (https://github.com/tc39/proposal-observable) |
 * | `pipeline()` of `node:stream` | the method `pipe` |
 *
 * Other readers, such as p-map, call `next()` while an earlier call is pending, which `for await`
 * never does. `Readable.from()` makes the same calls as `for await`, so it can't be noticed.
 *
 * @module
 */

import { ClientError } from "./errors.ts";
import { warn } from "./loop_errors.ts";

/** A library that reads ahead of the program. */
export type StreamReader = "RxJS" | "pipeline()";

/** The part of an RxJS subscriber that a source calls. */
interface Observer<T> {
  next(value: T): void;
  error(error: unknown): void;
  complete(): void;
}

/** Options of {@link adaptToStreams}. */
export interface StreamAdapterOptions {
  /** Called when a library has chosen the loop as its source, before the loop starts. */
  readonly onReader: (reader: StreamReader) => void;
  /** Whether a second iteration starts another loop. A generator would end at once instead. */
  readonly isRestartable: boolean;
}

/** Adds the properties that stream libraries look for. They are not enumerable. */
export function adaptToStreams<T>(
  loop: { [Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> },
  { isRestartable, onReader }: StreamAdapterOptions,
): void {
  let hasSubscribed = false;
  const subscribe = (observer: Observer<T>) => {
    if (hasSubscribed && !isRestartable) {
      throw new ClientError("A loop runs only once. To subscribe again, create it in defer().");
    }
    hasSubscribed = true;
    onReader("RxJS");
    return forward(loop[Symbol.asyncIterator](), observer);
  };
  // RxJS uses the symbol if a polyfill has defined it.
  const { observable = "@@observable" } = Symbol as { observable?: symbol };
  for (const key of new Set(["@@observable", observable])) {
    Object.defineProperty(loop, key, { value: () => ({ subscribe }) });
  }
  // The loop is no Node.js stream, so the property stays undefined.
  Object.defineProperty(loop, "pipe", { get: () => onReader("pipeline()") });
}

/**
 * Passes a loop's values to an RxJS observer. Unsubscribing ends the loop at once. RxJS's own
 * adapter for async iterators would end it only at the next value, so on a quiet topic a failed
 * consumer would keep its partitions.
 */
function forward<T>(
  values: AsyncGenerator<T, void, undefined>,
  observer: Observer<T>,
): { unsubscribe(): void } {
  let isSubscribed = true;
  const run = async () => {
    for await (const value of values) observer.next(value);
    observer.complete();
  };
  run().catch((error) => isSubscribed ? observer.error(error) : warn(error));
  return {
    unsubscribe() {
      isSubscribed = false;
      values.return().catch(warn);
    },
  };
}

/** Calls `onOverlap` the first time that `next()` is called while an earlier call is pending. */
export function noticeOverlap(loop: AsyncGenerator<unknown>, onOverlap: () => void): void {
  const next = loop.next.bind(loop);
  let isPending = false;
  const onSettled = () => {
    isPending = false;
  };
  loop.next = () => {
    if (isPending) {
      loop.next = next;
      onOverlap();
    }
    isPending = true;
    const result = next();
    // This callback is the first, so it runs before the program can ask for the next value.
    result.then(onSettled, onSettled);
    return result;
  };
}

/** Returns the warning for {@link noticeOverlap}. `option` is `null` for a tail without a group. */
export function overlapWarning(
  name: string,
  option: StreamWarningOptions["option"] | null,
): ClientError {
  const readAhead = option === null
    ? ""
    : "If a library such as p-map reads ahead, a stop or an error loses the messages that it " +
      `holds. Use each() or batches(), or set ${option}: false. `;
  return new ClientError(
    `The program called next() of the ${name} while an earlier call was pending. ${readAhead}` +
      "After a race with a timeout, await the same promise again, or its message is lost.",
  );
}

/** Options of {@link streamWarning}. */
export interface StreamWarningOptions {
  /** Names the loop, such as `worker of mails`. */
  readonly name: string;
  readonly option: "autoCommit" | "autoAccept";
  /** The value that the program gave the option. `true` says that it knows what it does. */
  readonly value: boolean | undefined;
}

/** Returns the warning for a loop with this reader, or `null` if the combination is safe. */
export function streamWarning(
  reader: StreamReader | null,
  { name, option, value }: StreamWarningOptions,
): ClientError | null {
  if (reader === null || value === true) return null;
  const problems: string[] = [];
  if (value === undefined) {
    const call = option === "autoCommit" ? "the loop's commit()" : "job.accept()";
    problems.push(
      `It reads ahead, so a stop or an error loses the messages that it holds. Set ${option}: false, and call ${call} after the work.`,
    );
  }
  if (reader === "pipeline()") {
    problems.push(
      "After an error, it doesn't end a loop that waits for a message. Pass it Readable.from(loop).",
    );
  }
  if (problems.length === 0) return null;
  return new ClientError(`${reader} reads the ${name}. ${problems.join(" ")}`);
}
