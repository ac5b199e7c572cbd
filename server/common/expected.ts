/**
 * Conditional changes. A report gives an object's *version*. A change that carries it as `expected`
 * is refused if the object has another one by then. The comparison is made where the object's
 * changes are ordered: by the Raft leader, the group coordinator or the queue's partition leader.
 *
 * A version has the form `<identity>.<state>`. The identity alone matches the object in any state,
 * but not another object of the same name.
 *
 * @module
 */

import { newSha256 } from "../../world/mod.ts";
import { ChangedError } from "./errors.ts";
import { identityOf } from "./message_count.ts";

/**
 * The version of a missing object, so `expected: [ABSENT]` means "must not exist". No tag of
 * `If-Match` equals it, because commas separate those. Release 0.8.0 finds no match for it, so its
 * nodes refuse such a change, and never ignore the condition.
 */
export const ABSENT = "no object, no version";

/** The condition of a change. */
export interface Expecting {
  /** The object must match one of these versions. `*` matches any object. Default: no condition. */
  readonly expected?: readonly string[] | undefined;
}

/** Returns a version that depends on exactly these values. `identity` must not contain a dot. */
export function versionOf(identity: string | number, ...state: unknown[]): string {
  return `${identity}.${newSha256().update(JSON.stringify(state)).digest("hex").slice(0, 16)}`;
}

/** Weakens a condition, so that it only excludes a replaced object. */
export function sameIdentity({ expected }: Expecting): Expecting {
  return { expected: expected?.map(identityOf) };
}

/**
 * @param current Returns the object's version, or `null` if it doesn't exist.
 * @param what Names the object in the error, such as `the topic`.
 * @throws {ChangedError}
 */
export function requireExpected(
  { expected }: Expecting,
  what: string,
  current: () => string | null,
): void {
  if (expected === undefined) return;
  const version = current();
  const matches = (each: string) =>
    version === null ? each === ABSENT : each === "*" || `${version}.`.startsWith(`${each}.`);
  if (expected.some(matches)) return;
  if (!expected.includes(ABSENT)) throw new ChangedError(what);
  throw new ChangedError(what, `nothing was done, because ${what} already exists`);
}

/**
 * The condition of a previewed move to `offset`, which showed the position `from`.
 * @throws {ChangedError} if the move would now skip messages that the preview didn't show.
 */
export function requireNoMoreSkipped(
  { from, offset }: { offset: number; from?: number | null | undefined },
  { position, what }: { position: number; what: string },
): void {
  if (position < Math.min(from ?? 0, offset)) throw new ChangedError(what);
}
