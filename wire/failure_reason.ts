/**
 * The reason of a failed job, which its dead letter stores.
 *
 * @module
 */

/** Maximum length of a reason, in characters. */
export const REASON_CHARS_MAX = 200;

/** Cuts a long reason in the middle, because its end often names the root cause. */
export function shortReason(reason: string | undefined): string | undefined {
  if (reason === undefined || reason.length <= REASON_CHARS_MAX) return reason?.toWellFormed();
  const half = REASON_CHARS_MAX / 2;
  return `${reason.slice(0, half - 1)}…${reason.slice(-half)}`.toWellFormed();
}
