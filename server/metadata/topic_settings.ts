/**
 * Topic settings. They are defined here because the state machine reads the retention, compaction and tiered storage
 * settings. `broker/topic_settings.ts` validates changes.
 *
 * Some Kafka settings have no effect. They are still accepted and returned unchanged, because MirrorMaker copies all
 * settings of a topic and other tools compare them.
 *
 * @module
 */

import {
  BOOLEAN,
  byteCount,
  choice,
  defineSettings,
  DURABILITY,
  explicitValueOf,
  integer,
  LONG_MAX,
  milliseconds,
  REPLICATION_FACTOR_MAX,
  type Setting,
  type SettingType,
  type SettingValues,
  stringType,
  valueOf,
} from "../common/mod.ts";
import type { Retention } from "./command.ts";

/** Minimum `segment.bytes`. Each segment costs a metadata entry and a segment roll. */
export const SEGMENT_BYTES_MIN = 1024 * 1024;
/** Default segment size of a compacted topic. Small, because key lookups scan the uncompacted open segment. */
const COMPACTED_SEGMENT_BYTES = 32 * 1024 * 1024;
const HOUR_MS = 3_600_000;

const DURATION = milliseconds(0, Infinity);
const COMPRESSION_LEVEL = integer(-999_999, 999_999);

const RATIO: SettingType<number> = {
  name: "double",
  validValues: "a number from 0 to 1",
  // Java formats small numbers in scientific notation.
  isValid: (text) => /^(\d(\.\d{0,20})?|\.\d{1,20})([eE][-+]?\d{1,2})?$/.test(text) && +text <= 1,
  decode: Number,
  encode: String,
};

const sortedList = (text: string) => [...new Set(text.split(/\s*,\s*/))].sort().join();
const CLEANUP_POLICY: SettingType<string> = {
  // An empty list means infinite retention (KIP-1161).
  ...stringType(
    "delete, compact, both, or an empty list",
    (text) => /^(|compact|delete|compact,delete)$/.test(sortedList(text)),
  ),
  name: "list",
  normalize: (text) => sortedList(text) === "delete" ? null : sortedList(text),
};

/** A retention limit. "No limit" is stored as unset, and 0 as the smallest limit. */
function retentionLimit(type: SettingType<number>): SettingType<number> {
  const normalize = (text: string) =>
    text === "-1" || text === LONG_MAX ? null : text === "0" ? "1" : text;
  return { ...type, isValid: (text) => text === LONG_MAX || type.isValid(text), normalize };
}

function ignored<Value>(
  name: string,
  type: SettingType<Value>,
  value: Value,
): Omit<Setting, "scope"> {
  const description = "Accepted for compatibility with Kafka. It has no effect.";
  return { name, type, default: value, description, isIgnored: true };
}

/** All settings of topics. */
export const TOPIC_SETTINGS = defineSettings("topic", {
  replicationFactor: {
    name: "replication.factor",
    type: integer(1, REPLICATION_FACTOR_MAX),
    description: "Number of replicas of each segment. Only a reassignment changes it.",
    isReadOnly: true,
  },
  fsync: {
    name: "fsync",
    type: DURABILITY,
    description: "When a replica syncs an append to disk. Default: the node's fsync.",
    isReadOnly: true,
  },
  minInSyncReplicas: {
    name: "min.insync.replicas",
    type: integer(1, 9),
    description:
      "Number of replicas that must store a message before it is acknowledged. Always a majority.",
  },
  retentionMs: {
    name: "retention.ms",
    type: retentionLimit(milliseconds(-1)),
    default: -1,
    description:
      "Age at which a sealed segment is deleted, or -1 for no time limit. One exceeded limit is enough.",
    nodeDefault: "log.retention.ms",
  },
  retentionBytes: {
    name: "retention.bytes",
    type: retentionLimit(byteCount(-1)),
    default: -1,
    description:
      "Size of a partition above which its oldest segments are deleted, or -1 for no size limit.",
    nodeDefault: "log.retention.bytes",
  },
  retentionEntries: {
    name: "retention.entries",
    type: retentionLimit(integer(-1)),
    default: -1,
    description:
      "Number of messages in a partition above which its oldest segments are deleted, or -1 for no limit.",
  },
  remoteStorageEnable: {
    name: "remote.storage.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether the topic is uploaded to the cluster's bucket, if it has one.",
  },
  localRetentionMs: {
    name: "local.retention.ms",
    type: milliseconds(-2, Infinity),
    default: -2,
    description: "Time to retain uploaded segments on local disks, or -2 or -1 for no limit.",
  },
  localRetentionBytes: {
    name: "local.retention.bytes",
    type: byteCount(-2, Infinity),
    default: -2,
    description:
      "Bytes of uploaded segments to retain locally per partition, or -2 or -1 for no limit.",
  },
  segmentBytes: {
    name: "segment.bytes",
    type: byteCount(SEGMENT_BYTES_MIN),
    description: "Size at which a segment is sealed. Default: the node's max.segment.bytes.",
    nodeDefault: "log.segment.bytes",
  },
  segmentMs: {
    name: "segment.ms",
    type: DURATION,
    default: 7 * 24 * HOUR_MS,
    description:
      "Maximum age of an open segment. The default applies only to compacted or backed-up topics.",
    nodeDefault: "log.roll.ms",
  },
  maxMessageBytes: {
    name: "max.message.bytes",
    type: byteCount(1),
    description: "Maximum size of a record batch. Default: the node's socket.request.max.bytes.",
    nodeDefault: "message.max.bytes",
  },
  timestampType: {
    name: "message.timestamp.type",
    type: choice("CreateTime", "LogAppendTime"),
    default: "CreateTime",
    description: "Whether a message's timestamp is its creation time or the log append time.",
    nodeDefault: "log.message.timestamp.type",
  },
  timestampAfterMsMax: {
    name: "message.timestamp.after.max.ms",
    type: DURATION,
    default: HOUR_MS,
    description: "Maximum time by which a message's timestamp may be ahead of the node's clock.",
    nodeDefault: "log.message.timestamp.after.max.ms",
  },
  timestampBeforeMsMax: {
    name: "message.timestamp.before.max.ms",
    type: DURATION,
    default: Infinity,
    description: "Maximum time by which a message's timestamp may be behind the node's clock.",
    nodeDefault: "log.message.timestamp.before.max.ms",
  },
  cleanupPolicy: {
    name: "cleanup.policy",
    type: CLEANUP_POLICY,
    default: "delete",
    description:
      "The policy delete applies the retention limits, and compact retains the latest value of each key.",
    nodeDefault: "log.cleanup.policy",
  },
  deleteRetentionMs: {
    name: "delete.retention.ms",
    type: DURATION,
    default: 24 * HOUR_MS,
    description: "Time to retain a tombstone after compaction has removed its key's older values.",
    nodeDefault: "log.cleaner.delete.retention.ms",
  },
  compactionLagMsMin: {
    name: "min.compaction.lag.ms",
    type: DURATION,
    default: 0,
    description: "Minimum time for which a message remains uncompacted.",
    nodeDefault: "log.cleaner.min.compaction.lag.ms",
  },
  compactionLagMsMax: {
    name: "max.compaction.lag.ms",
    type: DURATION,
    default: Infinity,
    description: "Maximum time before a message is compacted, regardless of the dirty ratio.",
    nodeDefault: "log.cleaner.max.compaction.lag.ms",
  },
  dirtyRatioMin: {
    name: "min.cleanable.dirty.ratio",
    type: RATIO,
    default: 0.5,
    description: "Fraction of uncompacted bytes in a partition at which compaction starts.",
    nodeDefault: "log.cleaner.min.cleanable.ratio",
  },
  // ⛔ Without this opt-in, the owner of any queue could write to any dead-letter topic.
  acceptsDeadLetters: {
    name: "errors.deadletterqueue.group.enable",
    type: BOOLEAN,
    default: false,
    description: "Whether queues may use this topic as their dead-letter topic.",
  },
  autoCreateQueues: {
    name: "auto.create.queues.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether a queue is created automatically on a worker's first request.",
  },
  compressionType: ignored(
    "compression.type",
    choice("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
    "producer",
  ),
  gzipLevel: ignored("compression.gzip.level", COMPRESSION_LEVEL, -1),
  lz4Level: ignored("compression.lz4.level", COMPRESSION_LEVEL, 9),
  zstdLevel: ignored("compression.zstd.level", COMPRESSION_LEVEL, 3),
  uncleanElection: ignored("unclean.leader.election.enable", {
    ...BOOLEAN,
    validValues: "false (unclean leader election is not supported)",
    isValid: (text) => text === "false",
  }, false),
  flushMessages: ignored("flush.messages", integer(1, Infinity), 1),
  flushMs: ignored("flush.ms", DURATION, Infinity),
  preallocate: ignored("preallocate", BOOLEAN, false),
  segmentJitterMs: ignored("segment.jitter.ms", DURATION, 0),
  segmentIndexBytes: ignored("segment.index.bytes", byteCount(0, Infinity), 10 * 1024 * 1024),
  indexIntervalBytes: ignored("index.interval.bytes", byteCount(0, Infinity), 4096),
  fileDeleteDelayMs: ignored("file.delete.delay.ms", DURATION, 60_000),
});

type Topic = { readonly settings: SettingValues };

/** Whether the topic's cleanup policy is `compact` or `compact,delete`. */
export function isCompacted({ settings }: Topic): boolean {
  return valueOf(TOPIC_SETTINGS.cleanupPolicy, settings).startsWith("compact");
}

/** Whether the topic uses `LogAppendTime`, so that the leader overwrites the producer's timestamps. */
export function hasAppendTime(settings: SettingValues): boolean {
  return valueOf(TOPIC_SETTINGS.timestampType, settings) === "LogAppendTime";
}

/** Returns the configured retention limits, regardless of the cleanup policy. */
export function retentionIn(settings: SettingValues): Retention {
  return {
    bytes: explicitValueOf(TOPIC_SETTINGS.retentionBytes, settings),
    ms: explicitValueOf(TOPIC_SETTINGS.retentionMs, settings),
    entries: explicitValueOf(TOPIC_SETTINGS.retentionEntries, settings),
  };
}

/** Returns the size at which the topic's segments are sealed. `nodeBytes` is the node's `max.segment.bytes`. */
export function segmentBytesOf(topic: Topic, nodeBytes: number): number {
  return explicitValueOf(TOPIC_SETTINGS.segmentBytes, topic.settings) ??
    (isCompacted(topic) ? Math.min(nodeBytes, COMPACTED_SEGMENT_BYTES) : nodeBytes);
}
