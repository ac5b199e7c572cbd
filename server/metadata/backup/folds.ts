/**
 * Keeps metadata small when a partition has many segments that are only in the bucket
 * (docs/internals/backup.md, which has the rules F1 to F4). No I/O.
 *
 * A *fold* replaces adjacent offloaded segments with one entry in `PartitionInfo.segments`, called
 * a *folded range*. A *segment manifest* in the bucket lists the segments. The range has the fields
 * of a single offloaded segment:
 *
 * | field | value for a folded range |
 * | ----- | ------------------------ |
 * | `number`, `baseOffset`, `leader` | from the first segment |
 * | `count`, `length`, `bytes` | sum over all segments |
 * | `sealedMs` | from the last segment |
 * | `timestampMsMax` | the maximum, or −1 if a non-empty segment has no timestamp |
 * | `stored` | the prefix of the manifest and of all segment objects |
 * | `sha256` | the digest of the manifest |
 *
 * `segmentOf()` never returns a range, so commands for a single segment can't modify one.
 *
 * @module
 */

import type { CommandOf } from "../command.ts";
import type { RangeSummary, UnfoldedSegment } from "./folded_fields.ts";
import type { Change } from "../outcome.ts";
import {
  type AbortedIn,
  type FoldedRange,
  type FoldedSegment,
  type ManifestInfo,
  mayReuseOffsets,
  type PartitionInfo,
  type SegmentInfo,
} from "../partition_info.ts";
import { foldedRangeOf, indexFrom, lastNumberOf } from "../segment_lookup.ts";
import type { MetadataState } from "../state.ts";
import { isOffloaded, isPinned, localRetentionOf, NO_REPLICAS } from "./stored.ts";
import { isCompacted } from "../topic_settings.ts";

/** Whether the entry is a folded range. */
export function isFolded(segment: SegmentInfo): segment is FoldedRange {
  return segment.manifest !== undefined;
}

/** Returns the number of segments that the entry represents. */
export function segmentCountOf({ manifest }: SegmentInfo): number {
  return manifest?.segmentCount ?? 1;
}

/** Returns the partition's segment count, including folded segments. */
export function totalSegmentsOf({ segments }: Pick<PartitionInfo, "segments">): number {
  return segments.reduce((sum, segment) => sum + segmentCountOf(segment), 0);
}

/**
 * Returns a test for whether a segment needs an entry of its own in metadata. It does if compaction
 * will rewrite it, or repair will copy it back to local disks. Other offloaded segments may be
 * *folded*: many of them then share one entry. If the test is true for such a shared entry, it must
 * be split up again.
 */
export function neededUnfolded(partition: PartitionInfo): (segment: SegmentInfo) => boolean {
  const { aborted, segments, topic } = partition;
  if (isCompacted(topic) || localRetentionOf(topic) === null) return () => true;
  if (!segments.some(({ stateBytes }) => stateBytes !== undefined)) return () => false;
  // Rewriting a segment with obsolete queue state also rewrites the segments where its aborted
  // transactions start (rule QS3 in docs/internals/queues.md).
  const abortedFrom = new Map(aborted.map((each) => [each.segment, each.abortedFrom]));
  const needed = new Set<SegmentInfo>();
  let neededFrom = Infinity;
  for (const segment of segments.slice(0, -1).reverse()) {
    if (segment.stateBytes === undefined && endOf(segment) <= neededFrom) continue;
    needed.add(segment);
    neededFrom = Math.min(neededFrom, abortedFrom.get(segment.number) ?? Infinity);
  }
  return (segment) => needed.has(segment);
}

/** Returns a predicate for the entries that can be folded into a manifest under this prefix. */
export function foldableIn(
  partition: PartitionInfo,
  { prefix, queues }: { prefix: string } & Pick<MetadataState, "queues">,
): (segment: SegmentInfo) => boolean {
  if (partition.compaction.rewrite !== null) return () => false;
  const isNeeded = neededUnfolded(partition);
  // `listsFrom` is not reset when the topic's last queue is deleted.
  const listsFrom = queues.of(partition.topic.name).size > 0 ? partition.listsFrom : null;
  return (segment) =>
    isOffloaded(segment) && segment.stored === prefix && !isNeeded(segment) &&
    // Segments with producer state, queue state, or an index of delayed messages that is in use
    // keep their own entries in metadata. A new leader must find them without reading from the
    // bucket (rule F4 in docs/internals/backup.md).
    !isPinned(partition, segment) && lastNumberOf(segment) < (listsFrom ?? Infinity) &&
    // Two more kinds of segments keep their own entries in metadata. One is marked with possible
    // data loss, for which the merged entry has no flag. The other has an unknown seal time, which
    // the list in the bucket can't store, because it encodes seal times as differences.
    !mayReuseOffsets(segment) && segment.sealedMs > 0;
}

/** Annotates each entry with the first offset of the oldest transaction that was aborted in it. */
export function withAborts(
  { aborted }: Pick<PartitionInfo, "aborted">,
  segments: readonly SegmentInfo[],
): FoldedSegment[] {
  const from = new Map(aborted.map((each) => [each.segment, each.abortedFrom]));
  return segments.map((segment) => ({ ...segment, abortedFrom: from.get(segment.number) ?? null }));
}

/** Aggregates a non-empty list of adjacent sealed segments or ranges. */
export function summaryOf(segments: readonly FoldedSegment[]): RangeSummary {
  const first = segments[0]!;
  const { baseOffset, leader, number } = first;
  const sum = (of: (segment: FoldedSegment) => number) =>
    segments.reduce((total, segment) => total + of(segment), 0);
  const isUntimed = segments.some(({ count, timestampMsMax }) => count! > 0 && timestampMsMax < 0);
  const abortedFrom = Math.min(...segments.map(({ abortedFrom }) => abortedFrom ?? Infinity));
  const { bytes, count, length } = first.manifest?.first ?? first;
  // As in `firstRetained()`, a segment is at least as old as any later one, so clock skew can't
  // delay retention.
  const sealedMs = Math.min(...segments.map((each) => (each.manifest?.first ?? each).sealedMs));
  return {
    number,
    leader,
    baseOffset,
    sealedMs: segments.at(-1)!.sealedMs,
    count: sum(({ count }) => count!),
    length: sum(({ length }) => length!),
    bytes: sum(({ bytes }) => bytes!),
    timestampMsMax: isUntimed ? -1 : Math.max(...segments.map((each) => each.timestampMsMax)),
    abortedFrom: abortedFrom === Infinity ? null : abortedFrom,
    segmentCount: sum(segmentCountOf),
    first: { count: count!, length: length!, bytes: bytes!, sealedMs },
  };
}

/** Builds the entry for an offloaded segment. */
export function offloadedSegment(
  fields: UnfoldedSegment,
  stored: string,
): FoldedSegment {
  return {
    number: fields.number,
    generation: fields.generation,
    leader: fields.leader,
    leaderNodeEpoch: "",
    replicas: NO_REPLICAS,
    stored,
    sha256: fields.sha256,
    baseOffset: fields.baseOffset,
    isSealing: false,
    count: fields.count,
    length: fields.length,
    bytes: fields.bytes,
    mayHaveLost: false,
    sealedMs: fields.sealedMs,
    replicaChanges: 0,
    timestampMsMax: fields.timestampMsMax,
    abortedFrom: fields.abortedFrom,
  };
}

/** Builds the entry for a folded range. */
export function foldedRange(
  summary: RangeSummary,
  object: Pick<ManifestInfo, "lastNumber" | "sequence"> & { prefix: string; sha256: string },
): FoldedSegment {
  const { first, segmentCount } = summary;
  const { prefix, lastNumber, sequence, sha256 } = object;
  const manifest = { sequence, lastNumber, segmentCount, first };
  return { ...offloadedSegment({ ...summary, generation: 0, sha256 }, prefix), manifest };
}

/** Replaces adjacent entries of the partition, and updates its index of aborted transactions. */
export function replaceEntries(
  partition: Pick<PartitionInfo, "aborted" | "segments">,
  { by, old }: { old: readonly SegmentInfo[]; by: readonly FoldedSegment[] },
): void {
  const from = old[0]!.number;
  const to = lastNumberOf(old.at(-1)!);
  const added = by.flatMap((entry): AbortedIn[] => {
    const { abortedFrom, number: segment } = entry;
    if (abortedFrom === null) return [];
    return [{
      segment,
      abortedFrom,
      endOffset: endOf(entry),
      ...isFolded(entry) && { isFolded: true },
    }];
  });
  const entries = by.map(({ abortedFrom: _, ...entry }) => entry);
  partition.segments.splice(indexFrom(partition, from), old.length, ...entries);
  if (partition.aborted.length + added.length === 0) return;
  partition.aborted = [
    ...partition.aborted.filter(({ segment }) => segment < from),
    ...added,
    ...partition.aborted.filter(({ segment }) => segment > to),
  ];
}

/**
 * Whether garbage collection may delete a *segment manifest*, a bucket object that lists offloaded
 * segments. ⛔ It may only if metadata doesn't reference the manifest now, and never will (rule F3
 * in docs/internals/backup.md). A manifest is uploaded before the `foldSegments` command
 * that references it. So it stays while that command may still be committed: while its sequence
 * number is above the partition's `foldCount`.
 */
export function isManifestObsolete(
  state: MetadataState,
  id: { partition: string; topicEpoch: number; sequence: number; sha256: string },
): boolean {
  if (id.topicEpoch < state.topicEpochOf(id.partition)) return true;
  const partition = state.partitions.get(id.partition);
  if (partition?.topicEpoch !== id.topicEpoch) return false;
  if (id.sequence > (partition.foldCount ?? 0)) return false;
  return !partition.segments.some(({ manifest, sha256 }) =>
    manifest?.sequence === id.sequence && sha256 === id.sha256
  );
}

/**
 * Applies a command that changes a folded range. Returns the rejection reason, or `null` on
 * success.
 */
export function applyFold(
  state: MetadataState,
  command: CommandOf<"foldSegments" | "trimFolded" | "unfoldSegments">,
  changes: Change[],
): string | null {
  const partition = state.partitions.get(command.partition);
  const name = command.partition;
  if (partition === undefined) return `${name} was deleted`;
  if (command.kind === "foldSegments") {
    // ⛔ An operator may delete the old prefix once nothing references it. A delayed command must
    // not add a reference.
    if (!command.prefix.endsWith(state.backup.suffix)) {
      return "the backup has moved to a new prefix";
    }
    return fold(state, { partition, command }, changes);
  }
  const range = foldedRangeOf(partition, command.lastNumber);
  if (range?.sha256 !== command.sha256) return changed(partition);
  // Earlier segments may contain producer or queue state, which the leader must copy forward before
  // deleting them.
  if (command.kind === "trimFolded" && range !== partition.segments[0]) return changed(partition);
  changes.push({ kind: "partition", partition: name, segment: null });
  if (command.kind === "unfoldSegments") {
    // Retention may have trimmed the range since the command was proposed.
    const by = command.segments.filter(({ number }) => number >= range.number)
      .map((segment) => offloadedSegment(segment, range.stored!));
    // ⛔ Continue from the range's counter, so that a repair that started before the fold is
    // rejected.
    for (const segment of by) segment.replicaChanges = range.replicaChanges;
    replaceEntries(partition, { old: [range], by });
  } else if (command.rest.number > range.number) {
    const object = { ...range.manifest, prefix: range.stored!, sha256: command.sha256 };
    const rest = { ...foldedRange(command.rest, object), replicaChanges: range.replicaChanges };
    replaceEntries(partition, { old: [range], by: [rest] });
    partition.cursor = Math.max(partition.cursor, rest.baseOffset);
    changes.push({ kind: "gone", partition: name });
  }
  return null;
}

function fold(
  { queues }: MetadataState,
  { command, partition }: { partition: PartitionInfo; command: CommandOf<"foldSegments"> },
  changes: Change[],
): string | null {
  const { prefix, replaced, sequence, sha256 } = command;
  const at = indexFrom(partition, replaced[0]?.number ?? Infinity);
  const old = partition.segments.slice(at, at + replaced.length);
  if (old[0]?.manifest?.sequence === sequence && old[0].sha256 === sha256) return null; // duplicate
  // ⛔ F3: with any other sequence number, garbage collection may have deleted the manifest.
  if (sequence !== (partition.foldCount ?? 0) + 1) return changed(partition);
  // F1: a stale manifest would resurrect data that has since been deleted or compacted.
  const areSame = replaced.every(({ generation, number, sha256 }, i) =>
    old[i]?.number === number && old[i].generation === generation && old[i].sha256 === sha256
  );
  if (old.length === 0 || !areSame) return changed(partition);
  if (!old.every(foldableIn(partition, { prefix, queues }))) return changed(partition);
  const object = { prefix, sha256, sequence, lastNumber: lastNumberOf(old.at(-1)!) };
  const range = foldedRange(summaryOf(withAborts(partition, old)), object);
  range.replicaChanges = Math.max(...old.map(({ replicaChanges }) => replicaChanges));
  replaceEntries(partition, { old, by: [range] });
  partition.foldCount = sequence;
  changes.push({ kind: "partition", partition: partition.name, segment: range.number });
  return null;
}

function endOf({ baseOffset, count }: SegmentInfo): number {
  return baseOffset + count!;
}

function changed({ name }: PartitionInfo): string {
  return `the segments of ${name} were modified concurrently`;
}

/** Splits a range into its first segment and the remainder, for evaluating retention. */
export function splitFirst(range: FoldedRange): SegmentInfo[] {
  const { first } = range.manifest;
  return [
    { ...range, ...first },
    {
      ...range,
      number: range.number + 1,
      baseOffset: range.baseOffset + first.count,
      count: range.count! - first.count,
      length: range.length! - first.length,
      bytes: range.bytes! - first.bytes,
    },
  ];
}
