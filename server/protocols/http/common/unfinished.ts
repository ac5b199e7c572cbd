/**
 * Names the groups and queues that still need messages which are about to be deleted.
 *
 * @module
 */

import { printableText } from "../../../../world/mod.ts";
import { counted } from "../../../../world/units.ts";
import { type DeletedRange, withLimit } from "../../../common/mod.ts";
import { GROUP_SETTINGS } from "../../../features/queues/mod.ts";
import { DEAD_LETTER_PREFIX } from "../../../metadata/mod.ts";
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
  { deletesTopic = false, ranges, topic }: {
    ranges: readonly DeletedRange[];
    topic: string;
    deletesTopic?: boolean;
  },
): Promise<string[]> {
  const deleted = ranges.filter(({ from, to }) => to > from);
  if (deleted.length === 0 && !deletesTopic) return [];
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

  const withDeadLetters: string[] = [];
  const queues = async (): Promise<Readers> => {
    const all = (await broker.queues.list()).filter((each) => each.topic === topic);
    const names = all.slice(0, CHECKED_MAX).map(({ name }) => ({ queue: name, topic }));
    const reports = await broker.queues.reports(names);
    withDeadLetters.push(
      ...reports.filter((each) => each.deadLetters > 0).map(({ queue }) => queue),
    );
    const readers = reports.map(({ partitions, queue }) => {
      const rows = byPartition(partitions);
      const counts = deleted.map((range) => {
        const row = rows.get(range.partition);
        if (row === undefined) return countFrom(range, 0);
        const pending = row.available + row.acquired + row.delayed + row.deadLettersPending +
          (row.behindTransaction ?? 0);
        return Math.min(pending, countFrom(range, row.start));
      });
      return { name: queue, counts };
    });
    return { readers, isComplete: names.length === all.length };
  };

  // A queue's dead letters go with the queue, and with their messages in the dead-letter topic.
  const deadLetters = async (): Promise<Readers> => {
    const end = byPartition(deleted).get(0)?.to ?? 0;
    const mayHaveSome = topic.startsWith(DEAD_LETTER_PREFIX) && end > 0;
    const all = (deletesTopic || mayHaveSome ? await broker.queues.list() : [])
      .map(({ name, topic }) => ({ queue: name, topic }))
      .filter((name) =>
        name.topic === topic ? deletesTopic : mayHaveSome &&
          broker.queues.settings(name, { isShareGroup: false })
            .valueOf(GROUP_SETTINGS.deadLetterTopic) === topic
      );
    const reports = await broker.queues.reports(all.slice(0, CHECKED_MAX));
    const readers = reports.map((report) => ({
      name: report.queue,
      counts: report.partitions.flatMap((each) => each.deadLetterRanges)
        .filter((range) => report.topic === topic || (range.topic === topic && range.from < end))
        .map(({ count }) => count),
    }));
    return { readers, isComplete: all.length <= CHECKED_MAX };
  };

  const warn = async (noun: string, work: Promise<Readers>, loss = "unfinished message") => {
    const isDone = await withLimit(client.clock, WAIT_MS_MAX, work)
      .catch((error) => client.guard.reportIfBug(error));
    return warningsOf(
      { loss, noun },
      isDone === true ? await work : { readers: [], isComplete: false },
    );
  };
  const warnings = (await Promise.all([
    warn("group", groups()),
    warn("queue", queues()),
    warn("queue", deadLetters(), "dead letter"),
  ])).flat();
  if (!deletesTopic && withDeadLetters.length > 0) {
    const names = withDeadLetters.slice(0, NAMED_MAX).map(printableText).join(", ");
    warnings.push(
      `A dead letter of ${names} whose message is deleted can be redriven only if it has a copy, ` +
        "and the topic isn't compacted.",
    );
  }
  // Only a wildcard matches the empty name. The warning doesn't reveal whether other groups exist.
  if (!access.may("describe", "group", "")) {
    warnings.push("Only the groups and queues that you may describe were checked.");
  }
  return warnings;
}

function warningsOf(
  { loss, noun }: { noun: string; loss: string },
  { isComplete, readers }: Readers,
): string[] {
  const behind = readers
    .map(({ counts, name }) => ({ name, count: counts.reduce((sum, each) => sum + each, 0) }))
    .filter(({ count }) => count > 0).sort((a, b) => b.count - a.count);
  const warnings = behind.slice(0, NAMED_MAX).map(({ count, name }) =>
    `The ${noun} ${printableText(name)} loses up to ${counted(count, loss)}.`
  );
  const omitted = behind.length - NAMED_MAX;
  if (omitted > 0) warnings.push(`The same applies to ${counted(omitted, `more ${noun}`)}.`);
  if (!isComplete) warnings.push(`Not all ${noun}s could be checked for ${loss}s.`);
  return warnings;
}

function byPartition<Row extends { partition: number }>(rows: readonly Row[]): Map<number, Row> {
  return new Map(rows.map((row) => [row.partition, row]));
}
