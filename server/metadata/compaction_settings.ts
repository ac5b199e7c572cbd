/**
 * What a topic's settings say about compaction.
 *
 * @module
 */

import { numberIn, type TopicSettings } from "./command.ts";

/**
 * A segment of a compacted topic is sealed with so many bytes, unless the topic or the node wants another size. The open
 * segment is never compacted, and each reader of a table reads it.
 */
const COMPACTED_SEGMENT_BYTES = 32 * 1024 * 1024;

/** Times are milliseconds. */
export interface CompactionSettings {
  /** `segment.ms`. */
  readonly segmentMs: number;
  /** `delete.retention.ms`. */
  readonly tombstoneMs: number;
  /** `min.compaction.lag.ms`. */
  readonly lagMsMin: number;
  /** `max.compaction.lag.ms`. */
  readonly lagMsMax: number;
  /** `min.cleanable.dirty.ratio`. */
  readonly dirtyRatioMin: number;
}

/** As in Kafka. */
export const COMPACTION_DEFAULTS: CompactionSettings = {
  segmentMs: 7 * 86_400_000,
  tombstoneMs: 86_400_000,
  lagMsMin: 0,
  lagMsMax: Infinity,
  dirtyRatioMin: 0.5,
};

type Topic = { readonly settings: TopicSettings };

/** Whether the topic keeps the newest message of each key. Its policy is `compact`, or `compact,delete`. */
export function isCompacted({ settings }: Topic): boolean {
  return settings["cleanup_policy"]?.startsWith("compact") === true;
}

/** The topic's settings, or their defaults. */
export function compactionSettingsOf({ settings }: Topic): CompactionSettings {
  const defaults = COMPACTION_DEFAULTS;
  return {
    segmentMs: numberIn(settings, "segment_ms") ?? defaults.segmentMs,
    tombstoneMs: numberIn(settings, "delete_retention_ms") ?? defaults.tombstoneMs,
    lagMsMin: numberIn(settings, "min_compaction_lag_ms") ?? defaults.lagMsMin,
    lagMsMax: numberIn(settings, "max_compaction_lag_ms") ?? defaults.lagMsMax,
    dirtyRatioMin: numberIn(settings, "min_cleanable_dirty_ratio") ?? defaults.dirtyRatioMin,
  };
}

/** With how many bytes a segment of the topic is sealed. `nodeBytes`: the node's own limit. */
export function segmentBytesOf(topic: Topic, nodeBytes: number): number {
  return numberIn(topic.settings, "segment_bytes") ??
    (isCompacted(topic) ? Math.min(nodeBytes, COMPACTED_SEGMENT_BYTES) : nodeBytes);
}
