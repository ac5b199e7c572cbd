/**
 * Formats the plan and the status of a mirror. Long lists show their most important items, unless
 * `all` is set.
 *
 * @module
 */

import type { Mirror, MirrorPlan } from "../../server/protocols/http/api.ts";
import { shortenList } from "../../server/common/problem.ts";
import { printableText } from "../../world/mod.ts";
import { bytesText, counted, durationText, grouped } from "../../world/units.ts";
import { countText } from "./cluster_view.ts";
import { alignedTable } from "./table.ts";

const TOPICS_SHOWN_MAX = 20;
const PROBLEMS_SHOWN_MAX = 5;

interface ViewOptions {
  all?: boolean | undefined;
  /** Width of the terminal. */
  columns?: number | undefined;
}

/** Returns the largest topics, the totals, and everything that isn't copied. */
export function planLines(plan: MirrorPlan, options: ViewOptions): string[] {
  const { clusterId, differences, skipped, topics } = plan;
  const rows = topics.toSorted((a, b) => (b.bytes ?? 0) - (a.bytes ?? 0) || b.records - a.records)
    .map(({ bytes, name, partitions, records }) => [
      name,
      grouped(partitions),
      grouped(records),
      bytes === null ? countText(null) : bytesText(bytes),
    ]);
  const size = topics.some(({ bytes }) => bytes === null)
    ? "size unknown"
    : bytesText(topics.reduce((sum, { bytes }) => sum + bytes!, 0));
  const reasons = [...Map.groupBy(skipped, ({ reason }) => reason)].map(([reason, same]) =>
    `${reason}: ${same.map(({ topic }) => topic).join(", ")}`
  );
  return paragraphs([
    [`Source cluster ${clusterId}: ${totalsText(topics)}, ${size}`],
    topicTable(["partitions", "records", "size"], { rows, ...options }),
    bulletList("Not copied:", reasons.map((text) => listText(text, options))),
    bulletList("Differences:", differences.map((text) => listText(text, options))),
  ]);
}

/** Returns a summary, the topics that are furthest behind, and the problems. */
export function statusLines(mirror: Mirror, options: ViewOptions): string[] {
  const { problems, topics } = mirror;
  const rows = topics.toSorted((a, b) =>
    b.stoppedPartitions - a.stoppedPartitions ||
    (b.lagRecords ?? Infinity) - (a.lagRecords ?? Infinity) || (a.name < b.name ? -1 : 1)
  ).map(({ lagMs, lagRecords, name, partitions, records, stoppedPartitions }) => [
    name,
    ...[partitions, stoppedPartitions, records, lagRecords].map(countText),
    durationText(lagMs),
  ]);
  const shown = options.all ? problems : problems.slice(0, PROBLEMS_SHOWN_MAX);
  return paragraphs([
    summaryLines(mirror),
    topicTable(["partitions", "stopped", "records", "lag", "lag time"], { rows, ...options }),
    [
      ...shown.flatMap((
        { advice, kind, text },
      ) => [`${kind.toUpperCase()} ${listText(text, options)}`, `  ${advice}`]),
      ...omittedLines(problems.length - shown.length, "problem"),
    ],
  ]);
}

function summaryLines(mirror: Mirror): string[] {
  const { bytesPerSecond, configFile, exclude, lagRecords, topics } = mirror;
  const stopped = topics.reduce((sum, { stoppedPartitions }) => sum + stoppedPartitions, 0);
  const warning = stopped > 0 ? `, with ${counted(stopped, "stopped partition")}` : "";
  const lag = lagRecords === null ? "unknown number of records" : counted(lagRecords, "record");
  const records = counted(Math.round(mirror.copiedRecordsPerSecond), "record");
  const limit = bytesPerSecond > 0 ? ` (limit: ${bytesText(bytesPerSecond)}/s)` : "";
  return [
    `Mirror ${mirror.name} is ${mirror.state}${warning}`,
    ...mirror.promotedTopics > 0
      ? [`  done    ${counted(mirror.promotedTopics, "promoted topic")}`]
      : [],
    `  source  ${mirror.bootstrap}${configFile && ` with ${configFile}`}`,
    `  topics  ${mirror.include}${exclude && ` except ${exclude}`}`,
    `  copied  ${totalsText(topics)}`,
    `  rate    ${records}/s, ${bytesText(mirror.copiedBytesPerSecond)}/s${limit}`,
    `  lag     ${lag}, ${durationText(mirror.lagMs)}`,
  ];
}

/** Formats the totals of some topics: `2 topics, 6 partitions, 1,000 records`. */
export function totalsText(topics: readonly { partitions: number; records: number }[]): string {
  return [
    counted(topics.length, "topic"),
    counted(topics.reduce((sum, { partitions }) => sum + partitions, 0), "partition"),
    counted(topics.reduce((sum, { records }) => sum + records, 0), "record"),
  ].join(", ");
}

function topicTable(
  right: readonly string[],
  { all, columns, rows }: ViewOptions & { rows: readonly string[][] },
): string[] {
  if (rows.length === 0) return [];
  const shown = all ? rows : rows.slice(0, TOPICS_SHOWN_MAX);
  return [
    ...alignedTable(["topic", ...right], shown, { columns, right }),
    ...omittedLines(rows.length - shown.length, "topic"),
  ];
}

function listText(text: string, { all }: ViewOptions): string {
  return all ? text : shortenList(text, "--all");
}

function omittedLines(count: number, noun: string): string[] {
  return count === 0 ? [] : [`… and ${counted(count, `more ${noun}`)}. Use --all to list them.`];
}

function bulletList(title: string, items: readonly string[]): string[] {
  return items.length === 0 ? [] : [title, ...items.map((item) => `  - ${item}`)];
}

/**
 * Separates blocks by empty lines. Escapes control characters, because the source supplies some of
 * the text.
 */
function paragraphs(blocks: readonly string[][]): string[] {
  return blocks.flatMap((lines) => lines.length === 0 ? [] : ["", ...lines]).slice(1)
    .map((line) => printableText(line));
}
