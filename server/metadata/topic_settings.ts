/**
 * Topic settings. They are defined here because the state machine reads the retention, compaction
 * and tiered storage settings. `broker/topic_settings.ts` validates changes.
 *
 * Some Kafka settings have no effect. They are still accepted and returned unchanged, because
 * MirrorMaker copies all settings of a topic and other tools compare them.
 *
 * @module
 */

import {
  BOOLEAN,
  byteCount,
  choice,
  defineSettings,
  explicitValueOf,
  FSYNC_POLICY,
  integer,
  InvalidSettingError,
  largerLimit,
  LONG_MAX,
  milliseconds,
  REPLICATION_FACTOR_MAX,
  type Setting,
  type SettingChanges,
  type SettingType,
  type SettingValues,
  stringType,
  valueOf,
} from "../common/mod.ts";
import type { Retention } from "./command.ts";

/** Minimum `segment.bytes`. Each segment costs a metadata entry and a segment roll. */
export const SEGMENT_BYTES_MIN = 1024 * 1024;
/** S3 copies objects of at most 5 GiB, and a segment's object also has frames and an index. */
const SEGMENT_BYTES_MAX = 4 * 1024 ** 3;
/** Default `segment.bytes` of a topic that is not compacted. */
export const SEGMENT_BYTES_DEFAULT = 1024 ** 3;
/**
 * Default segment size of a compacted topic. Small, because key lookups scan the uncompacted open
 * segment.
 */
const COMPACTED_SEGMENT_BYTES = 32 * 1024 * 1024;
const HOUR_MS = 3_600_000;
/**
 * Time after which a tombstone's segment is sealed and compacted by default, in milliseconds. That
 * leaves a day for the compaction, so that the key's older values are gone within a week.
 */
export const TOMBSTONE_WAIT_MS_MAX: number = 6 * 24 * HOUR_MS;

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

const elementsOf = (text: string) => [...new Set(text.split(/\s*,\s*/))];
const sortedList = (text: string) => elementsOf(text).sort().join();
const CLEANUP_POLICY: SettingType<string> = {
  // An empty list means infinite retention (KIP-1161).
  ...stringType(
    "delete, compact, both, or an empty list",
    (text) => /^(|compact|delete|compact,delete)$/.test(sortedList(text)),
  ),
  name: "list",
  choices: ["delete", "compact", "compact,delete", ""],
  normalize: (text) => elementsOf(text).join(),
};

/**
 * Returns the cleanup policies that are in both lists. Each policy deletes messages that the other
 * one retains.
 */
function commonPolicies(a: string, b: string): string {
  return a.split(",").filter((policy) => b.split(",").includes(policy)).join();
}

/** A Kafka setting that has no effect. `value` is Kafka's default. */
function ignored<Value>(
  name: string,
  type: SettingType<Value>,
  value: Value,
): Omit<Setting, "scope"> {
  const description = "Accepted for compatibility with Kafka. It has no effect.";
  const kafka = { default: type.encode(value), difference: "Has no effect." };
  return { name, type, default: value, description, isIgnored: true, kafka };
}

/**
 * A Kafka setting that accepts only Kafka's default, so that a complete topic definition can be
 * copied.
 */
function defaultOnly<Value>(
  name: string,
  { reason, type, value }: { reason: string; type: SettingType<Value>; value: Value },
): Omit<Setting, "scope"> {
  const only = type.encode(value);
  const validValues = `${only || "an empty list"} (${reason})`;
  return {
    ...ignored(name, { ...type, validValues, isValid: (text) => text === only }, value),
    kafka: { default: only, difference: `Accepts only the default: ${reason}.` },
  };
}

const NO_THROTTLE = {
  type: { ...stringType("a list", () => true), name: "list" },
  value: "",
  reason: "segment.move.bytes.per.second throttles reassignments",
} as const;
const NO_COPY_LAG = {
  type: milliseconds(0),
  value: 0,
  reason: "sealed segments are uploaded immediately",
};
const NO_REMOTE_SWITCH = {
  type: BOOLEAN,
  value: false,
  reason: "remote.storage.enable=false stops offloading and restores the local copies",
};

/** All settings of topics. */
export const TOPIC_SETTINGS = defineSettings("topic", {
  replicationFactor: {
    name: "replication.factor",
    type: integer(1, REPLICATION_FACTOR_MAX),
    description: "Number of replicas of each segment. Only a reassignment changes it.",
    isReadOnly: true,
    kafka: null,
  },
  fsync: {
    name: "fsync",
    type: FSYNC_POLICY,
    description: "When a replica syncs an append to disk. Default: the node's fsync.",
    isReadOnly: true,
    kafka: null,
  },
  minInSyncReplicas: {
    name: "min.insync.replicas",
    type: integer(1, 9),
    description:
      "Number of replicas that must store a message before it is acknowledged. Always a majority.",
    kafka: {
      default: "1",
      difference:
        "Always a majority of the replicas. A lower value is stored but has no effect, and a higher one is rejected.",
    },
  },
  retentionMs: {
    name: "retention.ms",
    type: milliseconds(-1, Infinity),
    default: -1,
    description:
      "Age at which a sealed segment is deleted, or -1 for no time limit. One exceeded limit is enough.",
    clusterDefault: "log.retention.ms",
    safest: largerLimit,
    kafka: {
      default: "604800000",
      difference: "Counts from the seal of a segment, not from the timestamps of its messages.",
    },
  },
  retentionBytes: {
    name: "retention.bytes",
    type: byteCount(-1, Infinity),
    default: -1,
    description:
      "Size of a partition above which its oldest segments are deleted, or -1 for no size limit.",
    clusterDefault: "log.retention.bytes",
    safest: largerLimit,
    kafka: { default: "-1" },
  },
  retentionMessages: {
    name: "retention.messages",
    type: integer(-1, Infinity),
    default: -1,
    description:
      "Number of messages in a partition above which its oldest segments are deleted, or -1 for no limit.",
    kafka: null,
  },
  backupEnable: {
    name: "backup.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether the topic is uploaded to the cluster's bucket, if it has one.",
    kafka: null,
  },
  remoteStorageEnable: {
    name: "remote.storage.enable",
    type: BOOLEAN,
    default: true,
    description:
      "Whether segments beyond the local retention are offloaded. It doesn't affect the backup.",
    kafka: {
      default: "false",
      difference:
        "Offloading requires backup.enable and a local retention limit. Disabling it restores the local copies.",
    },
  },
  localRetentionMs: {
    name: "local.retention.ms",
    type: milliseconds(-2, Infinity),
    default: -2,
    description: "Time to retain uploaded segments on local disks, or -2 or -1 for no limit.",
    kafka: { default: "-2" },
  },
  localRetentionBytes: {
    name: "local.retention.bytes",
    type: byteCount(-2, Infinity),
    default: -2,
    description:
      "Bytes of uploaded segments to retain locally per partition, or -2 or -1 for no limit.",
    kafka: { default: "-2" },
  },
  segmentBytes: {
    name: "segment.bytes",
    type: byteCount(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX),
    description:
      "Size at which a segment is sealed. Default: 1 GiB, or 32 MiB for a compacted topic.",
    clusterDefault: "log.segment.bytes",
    kafka: {
      default: "1073741824",
      difference: "The default is 1 GiB, or 32 MiB for a compacted topic.",
    },
  },
  segmentMs: {
    name: "segment.ms",
    type: DURATION,
    default: 7 * 24 * HOUR_MS,
    description:
      "Maximum age of an open segment. The default applies only to backed-up topics. Compacted topics use six days.",
    clusterDefault: "log.roll.ms",
    kafka: {
      default: "604800000",
      difference: "The default applies only to backed-up topics. Compacted topics use six days.",
    },
  },
  maxMessageBytes: {
    name: "max.message.bytes",
    type: byteCount(0, 2 ** 31 - 1),
    description:
      "Maximum size of a record batch. The node's socket.request.max.bytes is the default, and always applies.",
    clusterDefault: "message.max.bytes",
    kafka: {
      default: "1048588",
      difference:
        "The default is socket.request.max.bytes (16 MiB). A higher value is stored, but a batch above that limit is rejected.",
    },
  },
  timestampType: {
    name: "message.timestamp.type",
    type: choice("CreateTime", "LogAppendTime"),
    default: "CreateTime",
    description: "Whether a message's timestamp is its creation time or the log append time.",
    clusterDefault: "log.message.timestamp.type",
    kafka: { default: "CreateTime" },
  },
  timestampAfterMsMax: {
    name: "message.timestamp.after.max.ms",
    type: DURATION,
    default: HOUR_MS,
    description: "Maximum time by which a message's timestamp may be ahead of the node's clock.",
    clusterDefault: "log.message.timestamp.after.max.ms",
    kafka: { default: "3600000" },
  },
  timestampBeforeMsMax: {
    name: "message.timestamp.before.max.ms",
    type: DURATION,
    default: Infinity,
    description: "Maximum time by which a message's timestamp may be behind the node's clock.",
    clusterDefault: "log.message.timestamp.before.max.ms",
    kafka: { default: LONG_MAX },
  },
  cleanupPolicy: {
    name: "cleanup.policy",
    type: CLEANUP_POLICY,
    default: "delete",
    description:
      "The policy delete applies the retention limits, and compact retains the latest value of each key.",
    clusterDefault: "log.cleanup.policy",
    safest: commonPolicies,
    kafka: {
      default: "delete",
      difference:
        "Compaction retains keyless messages from before it was enabled, and walrus cli check reports them.",
    },
  },
  deleteRetentionMs: {
    name: "delete.retention.ms",
    type: DURATION,
    default: 24 * HOUR_MS,
    description: "Time to retain a tombstone after compaction has removed its key's older values.",
    clusterDefault: "log.cleaner.delete.retention.ms",
    safest: largerLimit,
    kafka: { default: "86400000" },
  },
  compactionLagMsMin: {
    name: "min.compaction.lag.ms",
    type: DURATION,
    default: 0,
    description: "Minimum time for which a message remains uncompacted.",
    clusterDefault: "log.cleaner.min.compaction.lag.ms",
    safest: largerLimit,
    kafka: { default: "0" },
  },
  compactionLagMsMax: {
    name: "max.compaction.lag.ms",
    type: DURATION,
    default: Infinity,
    description: "Maximum time before a message is compacted, regardless of the dirty ratio.",
    clusterDefault: "log.cleaner.max.compaction.lag.ms",
    safest: largerLimit,
    kafka: { default: LONG_MAX },
  },
  dirtyRatioMin: {
    name: "min.cleanable.dirty.ratio",
    type: RATIO,
    default: 0.5,
    description: "Fraction of uncompacted bytes in a partition at which compaction starts.",
    clusterDefault: "log.cleaner.min.cleanable.ratio",
    safest: largerLimit,
    kafka: { default: "0.5" },
  },
  // ⛔ Without this opt-in, the owner of any queue could write to any dead-letter topic.
  acceptsDeadLetters: {
    name: "errors.deadletterqueue.group.enable",
    type: BOOLEAN,
    default: false,
    description: "Whether queues may use this topic as their dead-letter topic.",
    kafka: {
      default: "false",
      difference: "Such a topic doesn't use the cluster's topic defaults.",
    },
  },
  autoCreateQueues: {
    name: "auto.create.queues.enable",
    type: BOOLEAN,
    default: true,
    description: "Whether a queue is created automatically on a worker's first request.",
    kafka: null,
  },
  flushMessages: {
    name: "flush.messages",
    type: integer(1, Infinity),
    description:
      "Maximum number of messages between syncs. A limit requires fsync=each. Default: derived from fsync.",
    kafka: {
      default: LONG_MAX,
      difference:
        "Rejected if fsync is weaker than the value. It doesn't change when replicas sync.",
    },
  },
  flushMs: {
    name: "flush.ms",
    type: DURATION,
    description:
      "Maximum time between syncs. The topic's fsync must satisfy it. Default: derived from fsync.",
    kafka: {
      default: LONG_MAX,
      difference:
        "Rejected if fsync is weaker than the value. It doesn't change when replicas sync.",
    },
  },
  compressionType: {
    name: "compression.type",
    type: choice("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"),
    default: "producer",
    description:
      "Has no effect, because nodes store batches as they arrive. Producers must compress.",
    kafka: {
      default: "producer",
      difference: "Has no effect. Producers must compress, or the topic needs more disk space.",
    },
  },
  gzipLevel: ignored("compression.gzip.level", COMPRESSION_LEVEL, -1),
  lz4Level: ignored("compression.lz4.level", COMPRESSION_LEVEL, 9),
  zstdLevel: ignored("compression.zstd.level", COMPRESSION_LEVEL, 3),
  uncleanElection: defaultOnly("unclean.leader.election.enable", {
    type: BOOLEAN,
    value: false,
    reason: "unclean leader election is not supported",
  }),
  remoteCopyDisable: defaultOnly("remote.log.copy.disable", NO_REMOTE_SWITCH),
  remoteDeleteOnDisable: defaultOnly("remote.log.delete.on.disable", NO_REMOTE_SWITCH),
  remoteCopyLagMs: defaultOnly("remote.copy.lag.ms", NO_COPY_LAG),
  remoteCopyLagBytes: defaultOnly("remote.copy.lag.bytes", {
    ...NO_COPY_LAG,
    type: byteCount(-1),
    value: -1,
  }),
  decompressedBytesMax: defaultOnly("max.decompressed.message.bytes", {
    type: byteCount(1),
    value: 2_147_483_639,
    reason: "a lower limit applies to all topics",
  }),
  leaderThrottle: defaultOnly<string>("leader.replication.throttled.replicas", NO_THROTTLE),
  followerThrottle: defaultOnly<string>("follower.replication.throttled.replicas", NO_THROTTLE),
  preallocate: ignored("preallocate", BOOLEAN, false),
  segmentJitterMs: ignored("segment.jitter.ms", DURATION, 0),
  segmentIndexBytes: ignored("segment.index.bytes", byteCount(0, Infinity), 10 * 1024 * 1024),
  indexIntervalBytes: ignored("index.interval.bytes", byteCount(0, Infinity), 4096),
  fileDeleteDelayMs: ignored("file.delete.delay.ms", DURATION, 60_000),
});

type Topic = { readonly settings: SettingValues };

/**
 * Sorts the cleanup policies in topic or cluster settings, so that values with the same effect are
 * equal.
 */
export function withSortedPolicies<Values extends SettingChanges>(values: Values): Values {
  const { clusterDefault, name } = TOPIC_SETTINGS.cleanupPolicy;
  const sorted = [name, clusterDefault].flatMap((key) =>
    values[key] ? [[key, sortedList(values[key])]] : []
  );
  return { ...values, ...Object.fromEntries(sorted) };
}

/** Whether the topic's cleanup policy includes `compact`. */
export function isCompacted({ settings }: Topic): boolean {
  return valueOf(TOPIC_SETTINGS.cleanupPolicy, settings).includes("compact");
}

/**
 * Whether the topic uses `LogAppendTime`, so that the leader overwrites the producer's timestamps.
 */
export function hasAppendTime(settings: SettingValues): boolean {
  return valueOf(TOPIC_SETTINGS.timestampType, settings) === "LogAppendTime";
}

/** Returns the configured retention limits, regardless of the cleanup policy. */
export function retentionIn(settings: SettingValues): Retention {
  const limitOf = (setting: Setting<number>) => {
    const limit = explicitValueOf(setting, settings);
    return limit === -1 || limit === Infinity ? null : limit;
  };
  return {
    bytes: limitOf(TOPIC_SETTINGS.retentionBytes),
    ms: limitOf(TOPIC_SETTINGS.retentionMs),
    entries: limitOf(TOPIC_SETTINGS.retentionMessages),
  };
}

/**
 * Returns the size at which the topic's segments are sealed. `nodeBytes` is
 * `NodeConfig.maxSegmentBytes`.
 */
export function segmentBytesOf(topic: Topic, nodeBytes: number): number {
  const bytes = explicitValueOf(TOPIC_SETTINGS.segmentBytes, topic.settings) ??
    (isCompacted(topic) ? Math.min(nodeBytes, COMPACTED_SEGMENT_BYTES) : nodeBytes);
  // Earlier releases stored larger values.
  return Math.min(bytes, SEGMENT_BYTES_MAX);
}

/** @throws {InvalidSettingError} if the settings of one topic contradict each other. */
export function validateSettingsConsistency(settings: SettingValues): void {
  if (
    settings[TOPIC_SETTINGS.remoteStorageEnable.name] === "true" &&
    !valueOf(TOPIC_SETTINGS.backupEnable, settings)
  ) {
    throw new InvalidSettingError(
      "remote.storage.enable=true requires backup.enable=true, because only uploaded segments are offloaded: change one of them",
    );
  }
  const min = valueOf(TOPIC_SETTINGS.compactionLagMsMin, settings);
  const max = valueOf(TOPIC_SETTINGS.compactionLagMsMax, settings);
  if (min <= max) return;
  throw new InvalidSettingError(
    `min.compaction.lag.ms=${min} exceeds max.compaction.lag.ms=${max}: change one of them`,
  );
}
