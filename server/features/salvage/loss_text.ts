/**
 * Formats a loss for the log, `check` and the CLI. The CLI loads this file at startup, so it
 * imports only types.
 *
 * @module
 */

import type { DamagedSegment, Loss } from "./damage_report.ts";

/** Formats `[firstOffset, endOffset)`: `offset 7`, `offsets 7 to 9`. */
export function offsetsText(
  { endOffset, firstOffset }: { firstOffset: number; endOffset: number },
): string {
  return endOffset - firstOffset === 1
    ? `offset ${firstOffset}`
    : `offsets ${firstOffset} to ${endOffset - 1}`;
}

/** Formats a range with the timestamps of its neighbors. */
export function rangeText(range: Loss["lost"][number]): string {
  const [from, until] = [range.fromMs, range.untilMs].map((ms) => ms && new Date(ms).toISOString());
  const times = from && until
    ? `between ${from} and ${until}`
    : from
    ? `after ${from}`
    : until && `before ${until}`;
  return offsetsText(range) + (times ? ` (${times})` : "");
}

/** Summarizes a loss in one phrase. */
export function lossText(
  { hidden, isUnverified, lost, lostControlCount: controls, lostOffsetCount, manifest }: Loss,
): string {
  if (manifest) return `the segment manifest for ${offsetsText(manifest)}`;
  const [first] = lost;
  const parts: string[] = [];
  if (first !== undefined) {
    const { endOffset, untilMs } = lost.at(-1)!;
    parts.push(
      (lost.length > 1 ? `${lostOffsetCount} of ` : "") +
        rangeText({ ...first, endOffset, untilMs }),
    );
  }
  if (controls > 0) parts.push(`${controls} control record${controls === 1 ? "" : "s"}`);
  if (hidden.length > 0) {
    parts.push(`the outcome of ${hidden.length === 1 ? "a transaction" : "transactions"}`);
  }
  return parts.join(" and ") || (isUnverified ? "its object in the bucket" : "nothing");
}

/** What an operator can do about a segment in the state `unreadable`. */
export const UNREADABLE_ADVICE =
  "Repair or reattach the disk: the segment is served again when reads succeed. " +
  "If the disk is permanently lost, see docs/operating/runbooks/recovery.md#replace-a-failed-node";

/** Describes the bad sectors behind a loss. Returns `null` if there are none. */
export function readErrorsText(
  { unreadableOn = [] }: { unreadableOn?: number[] | undefined },
): string | null {
  if (unreadableOn.length === 0) return null;
  const nodeIds = unreadableOn.join(" and ");
  return `The data is unreadable: its sectors fail with read errors (EIO) on node ${nodeIds}`;
}

/** Names a damaged segment: `orders, partition 0, segment 3`. */
export function placeText(
  { partition, segment, topic }: Pick<DamagedSegment, "partition" | "segment" | "topic">,
): string {
  return `${topic}, partition ${partition}, segment ${segment}`;
}
