/**
 * Naming and creation of replica logs in a node's log store.
 *
 * @module
 */

import type { FsyncPolicy, Log, LogStore } from "../../../storage/mod.ts";

/** Identifies a segment's log. */
export interface SegmentTarget {
  partition: string;
  segment: number;
  /** See `SegmentInfo.generation`. Default: 0. */
  generation?: number | undefined;
}

const PREFIX = "segment/";
const GENERATION_MARK = "~";
const REPLACEMENT_PREFIX = "spare/";

/**
 * Returns the log name of a segment's replica. If `segment` is `""`, returns the prefix of all log
 * names of the partition. That prefix can also match other partitions: the prefix of `logs` matches
 * `segment/logs/3/1`, which is segment 1 of partition `logs/3`.
 */
export function segmentLogName(partition: string, segment: number | ""): string {
  return `${PREFIX}${partition}/${segment}`;
}

/**
 * Returns the log name for any generation. For example, `segment/logs/7~2` was written by
 * compaction.
 */
export function logNameOf({ generation, partition, segment }: SegmentTarget): string {
  const name = segmentLogName(partition, segment);
  return generation ? `${name}${GENERATION_MARK}${generation}` : name;
}

/** Returns the target for a segment's current generation. */
export function targetOf(
  partition: string,
  { generation, number: segment }: { number: number; generation?: number },
): SegmentTarget {
  return generation ? { partition, segment, generation } : { partition, segment };
}

/**
 * Whether a log is a segment replica. Faster than {@link parseSegmentLogName}, which matters with
 * 100,000 logs.
 */
export function isSegmentLogName(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** The inverse of {@link logNameOf}. Returns `null` if the log isn't a segment replica. */
export function parseSegmentLogName(name: string): SegmentTarget | null {
  if (!isSegmentLogName(name)) return null;
  const slash = name.lastIndexOf("/");
  const [number, generation = 0] = name.slice(slash + 1).split(GENERATION_MARK).map(Number);
  return targetOf(name.slice(PREFIX.length, slash), { number: number!, generation });
}

/** Returns the log name of the new copy that replaces a corrupt replica. */
export function replacementLogName(target: SegmentTarget): string {
  return `${REPLACEMENT_PREFIX}${logNameOf(target)}`;
}

/** Returns the name of the replica that a replacement log is for, or `null` for any other log. */
export function replicaOfReplacement(name: string): string | null {
  return name.startsWith(REPLACEMENT_PREFIX) ? name.slice(REPLACEMENT_PREFIX.length) : null;
}

/**
 * Opens the local replica of a segment, and creates it if needed. A `null` durability selects the
 * node's default.
 */
export function openSegmentLog(
  store: LogStore,
  target: SegmentTarget,
  durability: FsyncPolicy | null,
): Log {
  return openReplicaLog(store, logNameOf(target), durability);
}

/** Like {@link openSegmentLog}, but by log name, which may be the name of a replacement. */
export function openReplicaLog(
  store: LogStore,
  name: string,
  durability: FsyncPolicy | null,
): Log {
  return store.get(name) ?? store.create(name, durability === null ? {} : { durability });
}
