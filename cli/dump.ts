/**
 * `walrus dump`: prints a topic's messages from the disk of a stopped node.
 *
 * Operators use it to salvage messages when too few nodes remain to form a quorum.
 *
 * @module
 */

import {
  isAbortMarker,
  isTransactionalBatch,
  messagesOf,
  producerIdOf,
} from "../server/records/mod.ts";
import { parsePartitionName } from "../server/metadata/mod.ts";
import {
  logNameOf as replicaLogNameOf,
  parseSegmentLogName,
  type SegmentTarget,
} from "../server/replication/segment/mod.ts";
import { logNameOf } from "../storage/library/mod.ts";
import {
  COLD_LIST_NAME,
  type EntryVisitor,
  type VerifyReport,
  type VisitedEntry,
} from "../storage/mod.ts";
import { EXIT, type Output, type SegmentRange } from "./common/mod.ts";
import { type FormatFlags, type MessageOutput, messagePrinter } from "./shell/message_format.ts";
import { scanDataDirectory } from "./verify.ts";
import { consecutiveRanges } from "./shell/show.ts";

/** Size of the output buffer. One system call per message would cost more than reading the message. */
const WRITE_BYTES = 64 * 1024;

/** Flags of `walrus dump`. */
export interface DumpFlags extends FormatFlags {
  dataDir: string;
  /** Restricts the output to these segments. A directory created by the embedded library has no segments. */
  segments?: SegmentRange;
}

/**
 * Prints all readable messages, segment by segment, and writes a summary to stderr.
 *
 * @returns The exit code: 0 if all data was readable, 1 if some was not, 3 if the topic was not found.
 * @throws {FailureError | DiskError | ForeignDirectoryError}
 */
export async function runDump(topic: string, flags: DumpFlags, output: Output): Promise<number> {
  const buffered = new BufferedOutput(output);
  const print = messagePrinter(buffered, flags);
  const counts = { count: 0, unreadable: 0, aborted: 0, undecided: 0 };
  const outcomes = new Outcomes();
  const printAll = (log: string, firstOffset: number, entry: VisitedEntry) => {
    const outcome = outcomes.of(log, entry);
    if (outcome !== "committed") counts[outcome] += entry.positions;
    if (outcome === "aborted") return;
    const record = { bytes: entry.bytes.subarray(entry.recordStart, entry.end), firstOffset };
    const onUnreadable = (messages: number) => void (counts.unreadable += messages);
    for (const { headers, key, timestampMs, value } of messagesOf(record, { onUnreadable })) {
      counts.count++;
      // Omit the offsets, because `put` assigns new ones.
      print({ headers, key, timestampMs: timestampMs < 0 ? null : timestampMs, value });
    }
  };
  const choose = (names: readonly string[]) => logsOf(topic, names, flags.segments);
  const report = await scanDataDirectory(flags.dataDir, async (scan) => {
    const read = (take: EntryVisitor["take"]) => scan({ choose, take });
    // The first pass prints records until it finds a transactional batch. From there on it only collects transaction
    // markers, and a second pass prints the remaining records.
    let printed = 0, hasTransactions = false;
    const report = await read((log, offset, entry) => {
      hasTransactions ||= producerOf(log, entry) !== null;
      if (hasTransactions) return outcomes.visit(log, entry);
      printed++;
      printAll(log, offset, entry);
    });
    if (hasTransactions) await read((...args) => --printed < 0 && printAll(...args));
    return report;
  });
  buffered.flush();
  output.error(`${describe(topic, counts, report)}\n`);
  const isComplete = counts.unreadable === 0 && report.missing.length === 0 &&
    report.bad.every(({ kind }) => kind === "torn");
  return !isComplete ? EXIT.failure : report.logs.length === 0 ? EXIT.empty : EXIT.ok;
}

/** Returns a key for the producer and partition of a transactional batch or marker, or `null` for other records. */
function producerOf(
  log: string,
  { bytes, end, isBatch, isBlank, start }: VisitedEntry,
): string | null {
  const isTransactional = (isBatch || isBlank) && start < end && isTransactionalBatch(bytes, start);
  return isTransactional
    ? `${producerIdOf(bytes, start)} ${parseSegmentLogName(log)?.partition}`
    : null;
}

/** Tracks transaction outcomes. The producer's next marker determines the outcome of a batch. */
class Outcomes {
  /** Transaction markers by {@link producerOf} key: which are aborts, and how many the second pass has read. */
  readonly #markers: Map<string, { areAborts: boolean[]; readCount: number }> = new Map();

  /** Records a transaction marker. Called for each record in the first pass. */
  visit(log: string, entry: VisitedEntry): void {
    const producer = entry.isBlank ? producerOf(log, entry) : null;
    if (producer === null) return;
    const markers = this.#markers.get(producer) ?? { areAborts: [], readCount: 0 };
    this.#markers.set(producer, markers);
    markers.areAborts.push(isAbortMarker(entry.bytes, entry.start));
  }

  /** Returns the outcome of a record. Called for each record in the second pass. */
  of(log: string, entry: VisitedEntry): "aborted" | "committed" | "undecided" {
    const producer = producerOf(log, entry);
    if (producer === null) return "committed";
    const markers = this.#markers.get(producer);
    if (entry.isBlank) {
      markers!.readCount++;
      return "committed";
    }
    const isAbort = markers?.areAborts[markers.readCount];
    return isAbort === undefined ? "undecided" : isAbort ? "aborted" : "committed";
  }
}

/**
 * Returns the logs of a topic or partition (`logs/3`), ordered by partition and segment. In a directory created by the
 * embedded library, each topic has a single log.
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
    .sort((a, b) => a.index - b.index || a.segment - b.segment)
    .map(replicaLogNameOf);
}

type Counts = Record<"aborted" | "count" | "undecided" | "unreadable", number>;

function describe(
  topic: string,
  { aborted, count, undecided, unreadable }: Counts,
  { logs, bad, missing }: VerifyReport,
): string {
  const hasLostLogs = bad.some(({ log }) => log === COLD_LIST_NAME);
  const missingText = [...missing, ...hasLostLogs ? ["The index of sealed logs is corrupt"] : []]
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
  const lost = bad.filter(({ kind, log }) => kind === "corrupt" && log !== COLD_LIST_NAME)
    .map(({ log, firstPosition, endPosition }) =>
      `\n${log}: positions ${firstPosition} to ${endPosition - 1} can't be read`
    );
  if (unreadable > 0) {
    lost.push(`\n${unreadable} more messages are in batches that can't be decompressed`);
  }
  if (aborted > 0) lost.push(`\n${aborted} more messages were aborted`);
  if (undecided > 0) {
    lost.push(
      `\n${undecided} printed messages are in transactions with no marker on this disk, and may have been aborted`,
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

/** An output that buffers many messages into one write. */
export class BufferedOutput implements MessageOutput {
  readonly isTerminal: boolean;
  readonly #output: Output;
  readonly #bytes = new Uint8Array(WRITE_BYTES);
  #length = 0;

  constructor(output: Output) {
    this.#output = output;
    this.isTerminal = output.isTerminal;
  }

  out(text: string): void {
    this.outBytes(new TextEncoder().encode(text));
  }

  outBytes(bytes: Uint8Array): void {
    if (this.#length + bytes.length > WRITE_BYTES) this.flush();
    if (bytes.length > WRITE_BYTES) return this.#output.outBytes(bytes);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  flush(): void {
    const length = this.#length;
    this.#length = 0;
    if (length > 0) this.#output.outBytes(this.#bytes.subarray(0, length));
  }
}
