/**
 * The flags and the output that `groups reset` and `queues seek` share.
 *
 * @module
 */

import { InvalidArgumentError } from "commander";
import type { GroupChanges } from "../../server/protocols/http/api.ts";
import { parseTime, TIME_FORMS } from "../common/mod.ts";
import { countText } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";
import type { JsonFlag } from "./parts.ts";

/** The first paragraph of both commands' help. */
export const TARGET_NOTE =
  `The target is earliest, latest, an offset (for one partition), or a time:\n${TIME_FORMS}.\n`;

/** The target of a reset, in the API's format. */
type Target = { to: string } | { offset: number } | { time: string };

/** The parsed flags. */
export interface ResetFlags extends JsonFlag {
  to: Target;
  dryRun?: boolean;
}

/** Parses the value of `--to`. */
export function parseTarget(text: string): Target {
  if (text === "earliest" || text === "latest") return { to: text };
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) };
  const time = parseTime(text, Date.now());
  if (time !== null) return { time: new Date(time).toISOString() };
  throw new InvalidArgumentError(
    `Expected earliest, latest, an offset, or a time in the past: ${TIME_FORMS}.`,
  );
}

/** Returns a table of each partition's offset before and after the reset. */
export function changesTable(
  changes: GroupChanges["changes"],
  { columns, isDryRun }: { columns: number | undefined; isDryRun: boolean },
): string[] {
  const counts = isDryRun ? ["current", "new"] : ["before", "after"];
  const rows = changes.map((
    { from, partition, to, topic },
  ) => [`${topic}/${partition}`, countText(from), countText(to)]);
  return alignedTable(["partition", ...counts], rows, { columns, right: counts });
}
