/**
 * The `PUT` values of one append. They are encoded as record batches only when the append is sent,
 * so that the values of several connections share a batch. A batch per value would add 77 bytes to
 * each message.
 *
 * No `PartitionQueue` is needed. A text session reads no further requests until it has all
 * responses, and its values for a partition join one append.
 *
 * @module
 */

import type { AppendWaiter } from "../../../storage/mod.ts";
import { listOf } from "../../../world/mod.ts";
import { RejectedError } from "../../common/mod.ts";
import { singleValueBatchBytes } from "../../records/mod.ts";
import type { Flow } from "../../replication/mod.ts";
import { ruleViolationOf } from "./topic_rules.ts";

/** Approximate encoding overhead per record. */
const RECORD_OVERHEAD_BYTES = 8;
/** The index of the only message in a batch. A `PUT` value has no key. */
const KEYLESS = [0];

type RuleContext = Parameters<typeof ruleViolationOf>[1];

/** Some `PUT` values break a rule of their topic. No value of their call was appended. */
export class RejectedValuesError extends RejectedError {
  /** @param errorOf Returns the error of one value, or `null` if it may be appended. */
  constructor(cause: Error, readonly errorOf: (value: Uint8Array) => Error | null) {
    super(cause.message, { cause });
  }
}

/** The sender of `PUT` values. */
export interface PutWaiter extends AppendWaiter {
  readonly flow: Flow;
}

/** Owns the values until they are encoded, and then their waiters. Part of a `PendingAppend`. */
export class PutValues implements AppendWaiter {
  readonly values: Uint8Array[] = listOf();
  /** Approximate size of the encoded values. */
  lengthBytes = 0;
  /** Each waiter, with the index of its first value. */
  readonly #waiters: { waiter: AppendWaiter; index: number }[] = listOf();

  add(values: readonly Uint8Array[], waiter: AppendWaiter): void {
    this.#waiters.push({ waiter, index: this.values.length });
    this.lengthBytes += encodedBytesOf(values);
    for (const value of values) this.values.push(value);
  }

  resolve(firstOffset: number): void {
    for (const { index, waiter } of this.#waiters) waiter.resolve(firstOffset + index);
  }

  reject(error: unknown): void {
    for (const { waiter } of this.#waiters) waiter.reject(error);
  }
}

/** Returns the approximate size of the values as records. */
export function encodedBytesOf(values: readonly Uint8Array[]): number {
  let lengthBytes = 0;
  for (const { length } of values) lengthBytes += length + RECORD_OVERHEAD_BYTES;
  return lengthBytes;
}

/** Checks the values against the rules of their topic. Returns `null` if all may be appended. */
export function rejectionOfValues(
  values: readonly Uint8Array[],
  context: RuleContext,
): RejectedValuesError | null {
  // The values differ only in their size, so the largest one stands for all.
  let largestBytes = 0;
  for (const { length } of values) largestBytes = Math.max(largestBytes, length);
  const error = violationOf(largestBytes, context);
  if (error === null) return null;
  // ⛔ Metadata changes a topic in place. A session calls `errorOf` to omit a value from its append,
  // and again for the response. With a limit that was raised meanwhile, it would respond `OK`.
  const frozen = { ...context, topic: { ...context.topic } };
  return new RejectedValuesError(error, ({ length }) => violationOf(length, frozen));
}

/** Checks a value as a batch of its own. The encoder splits batches to fit the topic's limit. */
function violationOf(valueBytes: number, context: RuleContext): Error | null {
  const batchBytes = singleValueBatchBytes(valueBytes);
  return ruleViolationOf({ batchBytes, keyless: KEYLESS, oldestMs: null, newestMs: null }, context);
}
