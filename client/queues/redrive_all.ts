/**
 * Redrives all dead letters of a queue, for the client, the CLI and the console.
 *
 * @module
 */

import type { RedriveResult } from "../common/queue_types.ts";

/**
 * Repeats the request while it makes progress. A node works on one only for a few seconds.
 *
 * @param send Its `before` is that of the first response, so a job that fails again is spared.
 */
export async function redriveAll(
  send: (
    before: number | undefined,
  ) => Promise<RedriveResult & { readonly before?: number | undefined }>,
  { discardsDeleted = false }: { discardsDeleted?: boolean | undefined } = {},
): Promise<RedriveResult> {
  let total: RedriveResult = { redriven: 0, deleted: 0, remaining: Infinity };
  let before: number | undefined;
  for (;;) {
    const result = await send(before);
    const hasProgress = result.redriven > 0 || result.remaining < total.remaining;
    total = {
      redriven: total.redriven + result.redriven,
      // A dead letter that is kept is counted again in each response.
      deleted: (discardsDeleted ? total.deleted : 0) + result.deleted,
      remaining: result.remaining,
    };
    before = result.before;
    if (result.remaining === 0 || !hasProgress || before === undefined) return total;
  }
}
