/**
 * What the loops of groups and queues need to be iterated over.
 *
 * An iterator sees only that the program asks for the next value, and not that it has finished the
 * last one. A stream library asks at once, and keeps the values in its own buffer. If asking
 * counted as finishing, one error would lose that buffer. So the program must say which it means.
 *
 * @module
 */

import { ClientError, InvalidRequestError } from "../common/errors.ts";
import { warn } from "./loop_errors.ts";

/** Makes `for await` over a loop a type error, until it has `autoCommit` or `autoAccept`. */
export interface NeedsChoice {
  readonly [Symbol.asyncIterator]: never;
}

/** @throws {InvalidRequestError} unless the program has set the option. */
export function requireChoice(
  option: "autoCommit" | "autoAccept",
  value: boolean | undefined,
): void {
  if (value !== undefined) return;
  const [noun, call] = option === "autoCommit"
    ? ["message", "the loop's commit()"]
    : ["job", "job.accept()"];
  throw new InvalidRequestError(
    `To iterate over this loop, set ${option}, or use each() instead. ` +
      `With ${option}: true, a ${noun} is done when the program asks for the next one, which suits a plain for await. ` +
      `With ${option}: false, it is done when the program calls ${call}, which suits streams, RxJS and buffers.`,
  );
}

/** The part of an RxJS subscriber that a source calls. */
interface Observer<T> {
  next(value: T): void;
  error(error: unknown): void;
  complete(): void;
}

/**
 * Makes the loop an observable for RxJS's `from()`. Unsubscribing then ends the loop at once.
 * RxJS's own adapter for async iterators would end it only at the next value, so on a quiet topic a
 * failed consumer would keep its partitions.
 *
 * @param options.isRestartable Whether a second iteration starts another loop. A generator would
 * end at once instead.
 */
export function makeObservable<T>(
  loop: { [Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> },
  { isRestartable }: { isRestartable: boolean },
): void {
  let hasSubscribed = false;
  const subscribe = (observer: Observer<T>) => {
    if (hasSubscribed && !isRestartable) {
      throw new ClientError("A loop runs only once. To subscribe again, create it in defer().");
    }
    hasSubscribed = true;
    return forward(loop[Symbol.asyncIterator](), observer);
  };
  // RxJS uses the symbol if a polyfill has defined it.
  const { observable = "@@observable" } = Symbol as { observable?: symbol };
  for (const key of new Set(["@@observable", observable])) {
    Object.defineProperty(loop, key, { value: () => ({ subscribe }) });
  }
}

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
