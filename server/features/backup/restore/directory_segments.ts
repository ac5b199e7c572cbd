/**
 * Matches a partition's metadata with the logs of the data directories. Either may be ahead of the
 * other.
 *
 * @module
 */

import {
  type Crc32c,
  type LogRemains,
  RecordReader,
  type StoreRemains,
} from "../../../../storage/mod.ts";
import {
  hasControlRecords,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
} from "../../../metadata/mod.ts";
import { checksumErrorOf, intactBatchHeader } from "../../../records/mod.ts";
import {
  type IntactRun,
  intactRunsIn,
  logNameOf,
  parseSegmentLogName,
  replacementLogName,
  type SegmentTarget,
  targetOf,
} from "../../../replication/segment/mod.ts";
import type { SegmentCopy } from "../../salvage/mod.ts";

/** The directories that a restore reads. */
export interface DirectorySource {
  /** The one with the newest metadata comes first. */
  readonly stores: readonly StoreRemains[];
  readonly crc32c: Crc32c;
}

/** A segment with a known end. */
export interface FoundSegment {
  readonly segment: SegmentInfo;
  /**
   * The replicas, and the copies that repairs were writing, longest first. All are prefixes of one
   * log.
   */
  readonly logs: readonly LogRemains[];
  /**
   * Whether a seal describes the segment. Otherwise only its records show its transactions and its
   * state.
   */
  hasSeal: boolean;
  /**
   * Whether the base offset is only a lower bound, because neither metadata nor a batch shows it.
   */
  isBaseGuessed?: boolean;
}

/**
 * Returns adjacent segments that cover all known offsets.
 *
 * @param options.targets The partition's logs, except those that metadata knows to be obsolete.
 */
export async function findSegments(
  source: DirectorySource,
  { partition, targets }: { partition: PartitionInfo; targets: readonly SegmentTarget[] },
): Promise<FoundSegment[]> {
  const logsOf = (target: SegmentTarget) =>
    [logNameOf(target), replacementLogName(target)].flatMap((name) =>
      source.stores.flatMap(({ logs }) => logs.get(name) ?? [])
    ).sort((a, b) => b.end.position - a.end.position);
  const open = openSegmentOf(partition);
  const byNumber = new Map(partition.segments.map((segment): [number, FoundSegment] => [
    segment.number,
    { segment, logs: logsOf(targetOf(partition.name, segment)), hasSeal: segment !== open },
  ]));
  // Prefer the oldest generation, unless a rewrite has more of the segment. Either may be
  // incomplete.
  for (const target of targets.toSorted((a, b) => (a.generation ?? 0) - (b.generation ?? 0))) {
    const { generation = 0, segment: number } = target;
    const known = byNumber.get(number);
    const count = Math.min(logsOf(target)[0]!.end.offset, known?.segment.count ?? Infinity);
    if (known ? count <= (known.logs[0]?.end.offset ?? -1) : number < open.number) continue;
    if (known?.segment.stored && count < known.segment.count!) continue;
    byNumber.set(number, {
      segment: { ...open, number, generation },
      logs: logsOf(target),
      hasSeal: false,
    });
  }
  const all: FoundSegment[] = [];
  for (const each of [...byNumber.values()].sort((a, b) => a.segment.number - b.segment.number)) {
    const previous = all.at(-1)?.segment;
    const end = previous
      ? previous.baseOffset + previous.count!
      : partition.segments[0]!.baseOffset;
    const segment = { ...each.segment };
    if (!each.hasSeal) {
      const [log] = each.logs;
      const assumed = each.segment === open ? open.baseOffset : end;
      const baseOffset = await baseOffsetOf(each.logs, source.crc32c);
      each.isBaseGuessed = baseOffset === null && each.segment !== open;
      segment.baseOffset = baseOffset ?? assumed;
      segment.count = log?.end.offset ?? 0;
      segment.length = log?.end.position ?? 0;
    }
    // A compaction that metadata lacks has merged this segment into the previous one. ⛔ It may be
    // unfinished.
    const isMerged = segment.baseOffset < end && previous?.generation && !all.at(-1)!.hasSeal;
    const keptCount = segment.stored ? segment.count! : each.logs[0]?.end.offset ?? 0;
    if (isMerged && segment.baseOffset + keptCount <= end) continue;
    while (all.length > 0 && all.at(-1)!.segment.baseOffset > segment.baseOffset) all.pop();
    if (all.length > 0) await endAt(all.at(-1)!, segment.baseOffset);
    all.push({ ...each, segment });
  }
  return all;
}

/** Derives a segment's base offset from its first intact batch. */
async function baseOffsetOf(logs: readonly LogRemains[], crc32c: Crc32c): Promise<number | null> {
  for await (const part of partsOf(logs)) {
    if ("corrupt" in part) continue;
    for (const { offset, reader } of recordsOf(part)) {
      const header = reader.isControl ? null : intactBatchHeader(reader.payload(), crc32c);
      if (header) return header.baseOffset - offset;
    }
  }
  return null;
}

/**
 * Sets a segment's length so that it ends at `endOffset`, where the next segment begins. If the
 * seal is lost, the local replica doesn't show the length: it may be longer or shorter than the
 * sealed segment was.
 */
async function endAt(found: FoundSegment, endOffset: number): Promise<void> {
  const { logs, segment } = found;
  const count = endOffset - segment.baseOffset;
  if (count === segment.count) return;
  let end = { position: 0, offset: 0 };
  for await (const part of partsOf(logs)) {
    if ("corrupt" in part) continue;
    for (const { offset, position, reader } of recordsOf(part)) {
      if (offset >= count || offset + reader.offsets > count || position < end.position) continue;
      end = { position: position + reader.positions, offset: offset + reader.offsets };
    }
  }
  // ⛔ Assume a lost control record before missing offsets, which puts the open transactions in
  // doubt.
  const lostControls = end.offset < count && hasControlRecords(segment) ? 1 : 0;
  segment.length = end.position + count - end.offset + lostControls;
  segment.count = count;
  found.hasSeal = false;
}

/** Opens a segment's logs for one pass. */
export function copiesOf(
  { logs, segment }: FoundSegment,
  { crc32c, stores }: DirectorySource,
): SegmentCopy[] {
  return logs.map((log) => {
    const parts = log.parts();
    return async (position) => {
      const { done, value: part } = await parts.next();
      if (done) return { runs: [], next: Infinity };
      if ("corrupt" in part) {
        return { runs: intactRunsIn(part.corrupt, { ...segment, crc32c }), next: position };
      }
      return {
        runs: stores.some(({ correctedFrames }) => correctedFrames.size > 0)
          ? verifiedRuns(part, crc32c)
          : [part],
        next: position,
      };
    };
  });
}

/**
 * Omits the batches that fail their own checksum, because larger damage can look like one flipped
 * bit.
 */
function verifiedRuns(run: IntactRun, crc32c: Crc32c): IntactRun[] {
  return recordsOf(run)
    .filter(({ reader }) => reader.isControl || checksumErrorOf(reader.payload(), crc32c) === 0)
    .map(({ reader, ...at }) => ({
      ...at,
      bytes: run.bytes.subarray(reader.recordStart, reader.end),
    }))
    .toArray();
}

/**
 * Returns the time of a directory's newest message before `wallMs`, or 0. It reads the end of each
 * partition.
 */
export async function newestMessageMs({ logs }: StoreRemains, wallMs: number): Promise<number> {
  const lastLogs = new Map<string, { log: LogRemains; segment: number }>();
  for (const [name, log] of logs) {
    const target = parseSegmentLogName(name);
    if (target === null || log.end.offset === 0) continue;
    const { partition, segment } = target;
    if (segment > (lastLogs.get(partition)?.segment ?? -1)) {
      lastLogs.set(partition, { log, segment });
    }
  }
  let newestMs = 0;
  for await (const part of partsOf(lastLogs.values().map(({ log }) => log))) {
    if ("corrupt" in part) continue;
    for (const { reader } of recordsOf(part)) {
      if (reader.isBatch && reader.largestTimestampMs < wallMs) {
        newestMs = Math.max(newestMs, reader.largestTimestampMs);
      }
    }
  }
  return newestMs;
}

async function* partsOf(logs: Iterable<LogRemains>) {
  for (const log of logs) yield* log.parts();
}

function* recordsOf({ bytes, offset, position }: IntactRun) {
  const reader = new RecordReader(bytes);
  for (; reader.next(); position += reader.positions, offset += reader.offsets) {
    yield { reader, position, offset };
  }
}
