/**
 * `walrus dump`: prints a topic's messages from the disk of a stopped node.
 *
 * Operators use it to salvage messages when too few nodes remain to form a quorum.
 *
 * @module
 */

import { MessageReader, type StoredRecords } from "../../server/records/mod.ts";
import { isInternal, parsePartitionName } from "../../server/metadata/mod.ts";
import {
  logNameOf as replicaLogNameOf,
  parseSegmentLogName,
  type SegmentTarget,
} from "../../server/replication/segment/mod.ts";
import { parseTailLogName } from "../../server/replication/follower/kept_tails.ts";
import { logNameOf } from "../../storage/library/mod.ts";
import {
  COLD_LIST_NAME,
  type EntryVisitor,
  type VerifyReport,
  type VisitedEntry,
} from "../../storage/mod.ts";
import { EXIT, type Output, type SegmentRange } from "../common/mod.ts";
import { withProgress } from "../common/progress.ts";
import type { PrintedMessage } from "../messages/json_lines.ts";
import { MessagePrinter } from "../messages/printer.ts";
import type { FormatFlags } from "../shell/message_format.ts";
import { Outcomes, producerOf } from "./dump_outcomes.ts";
import { JOURNAL, scanDataDirectory } from "./verify.ts";
import { consecutiveRanges } from "../shell/show.ts";

const STORE_PROBLEMS: ReadonlyMap<string, string> = new Map([
  [COLD_LIST_NAME, "The index of sealed logs is corrupt"],
  [JOURNAL, "The journal is corrupt"],
]);

/** Flags of `walrus dump`. */
export interface DumpFlags extends FormatFlags {
  dataDir: string;
  /**
   * Restricts the output to these segments. A directory created by the embedded library has no
   * segments.
   */
  segments?: SegmentRange;
  /** Whether to print the messages of transactions with an unknown outcome. */
  includeUndecided?: boolean;
  /** Whether to print the kept tails of the segments, instead of the segments. */
  tails?: boolean;
}

/**
 * Prints all readable messages, segment by segment, and writes a summary to stderr.
 *
 * @returns The exit code: 0 if all data was readable, 1 if some was not, 3 if the topic was not
 * found.
 * @throws {FailureError | DiskError | ForeignDirectoryError}
 */
export async function runDump(topic: string, flags: DumpFlags, output: Output): Promise<number> {
  const printer = new RecordPrinter(output, flags);
  const counts = { aborted: 0, undecided: 0 };
  const outcomes = new Outcomes();
  let hasTransactions = false;
  const printAll = (log: string, firstOffset: number, entry: VisitedEntry) => {
    const outcome = hasTransactions ? outcomes.of(log, entry) : "committed";
    if (outcome !== "committed") counts[outcome] += entry.positions;
    if (outcome === "aborted" || (outcome === "undecided" && !flags.includeUndecided)) return;
    const record = { bytes: entry.bytes.subarray(entry.recordStart, entry.end), firstOffset };
    const target = flags.tails ? parseTailLogName(log)?.target : parseSegmentLogName(log);
    printer.printRecords(
      record,
      target ? { partition: parsePartitionName(target.partition).index } : {},
    );
  };
  const choose = (names: readonly string[]) =>
    (flags.tails ? tailsOf : logsOf)(topic, names, flags.segments);
  const print = (onProgress: EntryVisitor["onProgress"]) =>
    scanDataDirectory(flags.dataDir, async (scan) => {
      // Whether a transactional batch was committed is known only from a later commit or abort
      // marker. So the first pass prints records only up to the first transactional batch, and then
      // collects the markers. A second pass prints the remaining records.
      let printed = 0;
      const take: EntryVisitor["take"] = (log, offset, entry) => {
        hasTransactions ||= producerOf(log, entry) !== null;
        if (hasTransactions) return outcomes.visit(log, offset, entry);
        printed++;
        printAll(log, offset, entry);
      };
      const takeControl = (payload: Uint8Array) =>
        hasTransactions && outcomes.visitControl(payload);
      const report = await scan({ choose, take, takeControl, onProgress });
      if (!hasTransactions || report === null) return report;
      outcomes.finishFirstPass(report);
      await scan({ choose, take: (...args) => --printed < 0 && printAll(...args), onProgress });
      return report;
    });
  const report = await withProgress({ output, totalBytes: 0, isSilent: printer.isSilent }, print);
  printer.flush();
  const { count, unreadable } = printer;
  output.error(`${describe(topic, { ...counts, count, unreadable }, { ...flags, report })}\n`);
  const isComplete = unreadable === 0 && report.missing.length === 0 &&
    report.bad.every(({ kind }) => kind === "torn");
  return !isComplete ? EXIT.failure : report.logs.length === 0 ? EXIT.empty : EXIT.ok;
}

/**
 * Prints the name and partition count of each topic on a node's disk. The count is inferred from
 * the highest partition that has a log on this disk. Returns the exit code.
 *
 * @throws {FailureError | DiskError | ForeignDirectoryError}
 */
export async function listTopics(dataDir: string, output: Output): Promise<number> {
  const counts = new Map<string, number>();
  const choose = (names: readonly string[]) => {
    for (const { partition } of names.flatMap((name) => parseSegmentLogName(name) ?? [])) {
      const { index, topic } = parsePartitionName(partition);
      if (!isInternal(topic)) counts.set(topic, Math.max(counts.get(topic) ?? 0, index + 1));
    }
    return [];
  };
  const report = await scanDataDirectory(dataDir, (scan) => scan({ choose, take: () => {} }));
  for (const topic of [...counts.keys()].sort()) output.out(`${topic} ${counts.get(topic)}\n`);
  const problems = storeProblemsOf(report);
  for (const text of problems) output.error(`${text}: some topics may be missing\n`);
  return problems.length > 0 ? EXIT.failure : counts.size === 0 ? EXIT.empty : EXIT.ok;
}

/** Describes the damage that can affect any topic. */
function storeProblemsOf({ bad, missing }: VerifyReport): string[] {
  const corrupt = bad.filter(({ kind }) => kind === "corrupt");
  return [...missing, ...new Set(corrupt.flatMap(({ log }) => STORE_PROBLEMS.get(log) ?? []))];
}

/**
 * Returns the logs of a topic or partition (`logs/3`), ordered by partition and segment. In a
 * directory created by the embedded library, each topic has a single log.
 */
function logsOf(
  name: string,
  logNames: readonly string[],
  { first, last }: SegmentRange = { first: 0, last: Infinity },
): string[] {
  const libraryLog = logNameOf(name);
  if (logNames.includes(libraryLog)) return [libraryLog];
  const { topic, index } = parsePartitionName(name);
  const isSelected = ({ partition, segment }: SegmentTarget) => {
    const found = parsePartitionName(partition);
    return found.topic === topic && (found.index === index || name === topic) &&
      segment >= first && segment <= last;
  };
  return logNames.map(parseSegmentLogName)
    .filter((target) => target !== null && isSelected(target))
    .map((target) => ({ ...target!, ...parsePartitionName(target!.partition) }))
    .sort((a, b) =>
      a.index - b.index || a.segment - b.segment || (a.generation ?? 0) - (b.generation ?? 0)
    )
    // During a compaction, a segment has two generations, and the newer one may be incomplete.
    .filter(({ index, segment }, i, all) =>
      all[i - 1]?.index !== index || all[i - 1]?.segment !== segment
    )
    .map(replicaLogNameOf);
}

/** Like {@link logsOf}, for the kept tails. */
function tailsOf(name: string, logNames: readonly string[], range?: SegmentRange): string[] {
  const tails = logNames.flatMap((each) => parseTailLogName(each) ?? []);
  const byReplica = new Map(
    tails.map(({ logName, target }) => [replicaLogNameOf(target), logName]),
  );
  return logsOf(name, [...byReplica.keys()], range).map((replica) => byReplica.get(replica)!);
}

type Counts = Record<"aborted" | "count" | "undecided" | "unreadable", number>;

function describe(
  topic: string,
  { aborted, count, undecided, unreadable }: Counts,
  { report, includeUndecided }: { report: VerifyReport } & Pick<DumpFlags, "includeUndecided">,
): string {
  const { bad, logs } = report;
  const missingText = storeProblemsOf(report)
    .map((text) => `\n${text}: some messages may be missing`).join("");
  if (logs.length === 0) return `No data for topic ${topic} found on this disk.${missingText}`;
  const targets = logs.flatMap(({ name }) => parseSegmentLogName(name) ?? []);
  const byPartition = Map.groupBy(targets, ({ partition }) => partition);
  const segments = [...byPartition].map(([partition, found]) => {
    const word = found.length === 1 ? "segment" : "segments";
    const prefix = byPartition.size === 1 ? "" : `${partition}, `;
    return `${prefix}${word} ${rangesOf(found.map(({ segment }) => segment))}`;
  });
  const location = segments.length === 0 ? "" : ` of ${segments.join("; ")}`;
  const lost = bad.filter(({ kind, log }) => kind === "corrupt" && !STORE_PROBLEMS.has(log))
    .map(({ log, firstPosition, endPosition }) =>
      `\n${log}: positions ${firstPosition} to ${endPosition - 1} can't be read`
    );
  if (unreadable > 0) {
    lost.push(`\n${unreadable} more messages are in batches that can't be decompressed`);
  }
  if (aborted > 0) lost.push(`\n${aborted} more messages were aborted`);
  if (undecided > 0) {
    lost.push(
      includeUndecided
        ? `\n${undecided} printed messages are in transactions with an unknown outcome, and may have been aborted`
        : `\n${undecided} more messages are in transactions with an unknown outcome; --include-undecided prints them`,
    );
  }
  return `${count} messages${location}${lost.join("")}${missingText}`;
}

/** Formats sorted numbers as ranges: `1–3, 5`. */
function rangesOf(numbers: readonly number[]): string {
  return consecutiveRanges(numbers).map(({ first, last }) =>
    first === last ? `${first}` : `${first}–${last}`
  ).join(", ");
}

/** Prints and counts the messages of stored records, for both forms of `dump`. */
export class RecordPrinter extends MessagePrinter {
  count = 0;
  /** The number of messages in batches that can't be decoded. */
  unreadable = 0;
  /** Whether a progress bar would go unseen, or mix with the messages. */
  readonly isSilent: boolean;

  constructor(output: Output, flags: FormatFlags) {
    super(output, flags);
    this.isSilent = !output.isErrorTerminal || output.isTerminal;
  }

  /** @param place The partition, and whether the offsets are those of the partition. */
  printRecords(records: StoredRecords, place: { partition?: number; hasOffsets?: boolean }): void {
    const reader = new MessageReader(records, {
      onUnreadable: (count) => this.unreadable += count,
    });
    const { hasOffsets, partition } = place;
    const message = (): PrintedMessage => {
      const { offset, timestampMs, ...content } = reader.message();
      // The entries of the library have neither a partition nor a timestamp.
      if (partition === undefined) return content;
      const time = timestampMs < 0 ? null : timestampMs;
      return { ...content, partition, timestampMs: time, ...hasOffsets && { offset } };
    };
    for (; reader.next(); this.count++) this.printView(reader, message);
  }
}
