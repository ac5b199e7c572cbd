/**
 * Names the groups and queues that still need messages which are about to be deleted.
 *
 * @module
 */

import { printableText } from "../../../../world/mod.ts";
import { counted } from "../../../../world/units.ts";
import { type DeletedRange, withLimit } from "../../../common/mod.ts";
import type { RouteCall } from "./routes.ts";

/** A deletion is often the remedy for a sick cluster, so it must not wait long for the reports. */
const WAIT_MS_MAX = 2000;
/** Limits for the groups, and for the queues, of one topic. */
const CHECKED_MAX = 1000;
const NAMED_MAX = 10;

interface Readers {
  readonly readers: readonly { name: string; counts: readonly number[] }[];
  readonly isComplete: boolean;
}

/**
 * Returns one warning for each reader that the caller may describe. It says if some are unknown.
 */
export async function unfinishedWarnings(
  { access, broker, session: { client } }: Pick<RouteCall, "access" | "broker" | "session">,
  { ranges, topic }: { ranges: readonly DeletedRange[]; topic: string },
): Promise<string[]> {
  const deleted = ranges.filter(({ from, to }) => to > from);
  if (deleted.length === 0) return [];
  const countFrom = ({ from, to }: DeletedRange, offset: number) =>
    Math.max(0, to - Math.max(from, offset));

  const groups = async (): Promise<Readers> => {
    const { reports, total } = await broker.groupPage({ limit: CHECKED_MAX, topic });
    const readers = reports.filter(({ type }) => type !== "share").map(({ group, positions }) => {
      const rows = byPartition(positions.filter((each) => each.topic === topic));
      const offsetIn = ({ partition }: DeletedRange) => rows.get(partition)?.committedOffset ?? 0;
      return { name: group, counts: deleted.map((range) => countFrom(range, offsetIn(range))) };
    });
    return { readers, isComplete: reports.length === total };
  };

  const queues = async (): Promise<Readers> => {
    const all = (await broker.queues.list()).filter((each) => each.topic === topic);
    const names = all.slice(0, CHECKED_MAX).map(({ name }) => ({ queue: name, topic }));
    const readers = (await broker.queues.reports(names)).map(({ partitions, queue }) => {
      const rows = byPartition(partitions);
      const counts = deleted.map((range) => {
        const row = rows.get(range.partition);
        if (row === undefined) return countFrom(range, 0);
        const pending = row.available + row.acquired + row.delayed + row.deadLettersPending;
        return Math.min(pending, countFrom(range, row.start));
      });
      return { name: queue, counts };
    });
    return { readers, isComplete: names.length === all.length };
  };

  const warn = async (noun: string, work: Promise<Readers>) => {
    const isDone = await withLimit(client.clock, WAIT_MS_MAX, work)
      .catch((error) => client.guard.reportIfBug(error));
    return warningsOf(noun, isDone === true ? await work : { readers: [], isComplete: false });
  };
  const warnings = (await Promise.all([warn("group", groups()), warn("queue", queues())])).flat();
  // Only a wildcard matches the empty name. The warning doesn't reveal whether other groups exist.
  if (!access.may("describe", "group", "")) {
    warnings.push("Only the groups and queues that you may describe were checked.");
  }
  return warnings;
}

function warningsOf(noun: string, { isComplete, readers }: Readers): string[] {
  const behind = readers
    .map(({ counts, name }) => ({ name, count: counts.reduce((sum, each) => sum + each, 0) }))
    .filter(({ count }) => count > 0).sort((a, b) => b.count - a.count);
  const warnings = behind.slice(0, NAMED_MAX).map(({ count, name }) =>
    `The ${noun} ${printableText(name)} loses up to ${counted(count, "unfinished message")}.`
  );
  const omitted = behind.length - NAMED_MAX;
  if (omitted > 0) warnings.push(`The same applies to ${counted(omitted, `more ${noun}`)}.`);
  if (!isComplete) warnings.push(`Not all ${noun}s could be checked for unfinished messages.`);
  return warnings;
}

function byPartition<Row extends { partition: number }>(rows: readonly Row[]): Map<number, Row> {
  return new Map(rows.map((row) => [row.partition, row]));
}
