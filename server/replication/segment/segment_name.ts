/**
 * Names of segment replicas in a node's store, and how their logs are created.
 *
 * @module
 */

import type { Durability, Log, LogStore } from "../../../storage/mod.ts";

/** Which segment. */
export interface SegmentTarget {
  partition: string;
  segment: number;
  /** Which of its logs: see `SegmentInfo.generation`. Default: 0. */
  generation?: number | undefined;
}

const PREFIX = "segment/";
const GENERATION_MARK = "~";
const REPLACEMENT_PREFIX = "spare/";

/**
 * The log of this node's replica of a segment. With `""`, a prefix of all such logs of a partition. Those of other
 * partitions can have it, too: `segment/logs/3/1` is segment 1 of `logs/3`.
 */
export function segmentLogName(partition: string, segment: number | ""): string {
  return `${PREFIX}${partition}/${segment}`;
}

/** The same for any generation: `segment/logs/7~2` is a log that compaction wrote. */
export function logNameOf({ generation, partition, segment }: SegmentTarget): string {
  const name = segmentLogName(partition, segment);
  return generation ? `${name}${GENERATION_MARK}${generation}` : name;
}

/** The log that a segment has now. */
export function targetOf(
  partition: string,
  { generation, number: segment }: { number: number; generation?: number },
): SegmentTarget {
  return generation ? { partition, segment, generation } : { partition, segment };
}

/** Whether a log is a replica of a segment. Quicker than {@link parseSegmentLogName} for a hundred thousand logs. */
export function isSegmentLogName(name: string): boolean {
  return name.startsWith(PREFIX);
}

/** The inverse of {@link logNameOf}. `null` for a log that is no segment. */
export function parseSegmentLogName(name: string): SegmentTarget | null {
  if (!isSegmentLogName(name)) return null;
  const slash = name.lastIndexOf("/");
  const [number, generation = 0] = name.slice(slash + 1).split(GENERATION_MARK).map(Number);
  return targetOf(name.slice(PREFIX.length, slash), { number: number!, generation });
}

/** The log of a new copy, which is to replace a corrupt replica. */
export function replacementLogName(target: SegmentTarget): string {
  return `${REPLACEMENT_PREFIX}${logNameOf(target)}`;
}

/** The name of the replica that a replacement log is for. `null` for any other log. */
export function replicaOfReplacement(name: string): string | null {
  return name.startsWith(REPLACEMENT_PREFIX) ? name.slice(REPLACEMENT_PREFIX.length) : null;
}

/** This node's replica of a segment. Creates it if it doesn't exist. `durability` null: the node's default. */
export function openSegmentLog(
  store: LogStore,
  target: SegmentTarget,
  durability: Durability | null,
): Log {
  return openReplicaLog(store, logNameOf(target), durability);
}

/** The same by the log's name, which may be that of a replacement. */
export function openReplicaLog(
  store: LogStore,
  name: string,
  durability: Durability | null,
): Log {
  return store.get(name) ?? store.create(name, durability === null ? {} : { durability });
}
