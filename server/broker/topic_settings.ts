/**
 * The settings of topics: one table for all protocols.
 *
 * Kafka has many settings for things that always hold here: an acknowledged message is synced, and nothing is deleted
 * earlier than it may be. These are accepted with the values that hold, and reported as they were given, since tools
 * compare them. Those that only tune Kafka's files are accepted with any value: MirrorMaker gives each
 * topic all its settings, and can't create it otherwise. A setting that isn't in the table is refused.
 *
 * @module
 */

import type { Durability } from "../../storage/mod.ts";
import { durabilityText, InvalidSettingError, REPLICATION_FACTOR_MAX } from "../common/mod.ts";
import {
  COMPACTION_DEFAULTS,
  compactionSettingsOf,
  type TopicInfo,
  type TopicSettings,
} from "../metadata/mod.ts";
import { majorityOf } from "../../raft/mod.ts";
import { TIME_LIMITS } from "../partitions/mod.ts";

/** Longest time between two syncs, milliseconds. */
export const FSYNC_MS_MAX = 60_000;
/** Smallest segment that a topic can ask for, bytes. Each one costs metadata, and a few files' worth of work. */
export const SEGMENT_BYTES_MIN = 1024 * 1024;
/** What Kafka's clients take for "never" or "no limit". */
const LONG_MAX = "9223372036854775807";
/** The value of a limit of the retention that isn't there. */
const NO_LIMIT = "-1";

/** Kafka's name for the number of replicas that have a message before it is acknowledged. */
export const MIN_IN_SYNC = "min.insync.replicas";

/** Settings in a request, by their names in {@link TopicSettings}; `null`: back to the default. Also `rf` and `fsync`. */
export type SettingChanges = Readonly<Record<string, string | null>>;

/** One row of the table. Values are texts, as clients write them. */
export interface TopicSetting {
  /** Its name in `REGISTER`, for HTTP and in metadata; `null`: only Kafka's clients know it, and metadata has their name. */
  readonly text: string | null;
  /** Its name for Kafka's clients; `null`: they have another way, or none. */
  readonly kafka: string | null;
  readonly type: "number" | "text" | "list" | "truth";
  readonly meaning: string;
  /** `null`: the node's. */
  readonly default: string | null;
  /** Whether a change of settings can't change it. Default: false. */
  readonly isFixed?: boolean;
  /** Returns the value as it is kept; `null`: it means the default. @throws {InvalidSettingError} */
  readonly parse: (value: string) => string | null;
}

/** Settings of Kafka where any number does, with their defaults and with what holds here. */
const TUNING: readonly (readonly [kafka: string, defaultValue: string, meaning: string])[] = [
  [
    TIME_LIMITS.after.setting,
    `${TIME_LIMITS.after.defaultMs}`,
    "a message whose time is later than now by more is refused, milliseconds",
  ],
  [
    TIME_LIMITS.before.setting,
    LONG_MAX,
    "a message whose time is earlier than now by more is refused, milliseconds",
  ],
  ["flush.ms", LONG_MAX, "messages are synced before they are acknowledged"],
  ["segment.jitter.ms", "0", "segments are sealed one after the other anyway"],
  ["segment.index.bytes", "10485760", "there are no index files"],
  ["index.interval.bytes", "4096", "the same"],
  ["file.delete.delay.ms", "60000", "the space of deleted messages is free within seconds"],
];

/** Kafka's default level of each codec (KIP-390). */
const COMPRESSION_LEVELS = [["gzip", "-1"], ["lz4", "9"], ["zstd", "3"]] as const;

/** All settings, in the order in which they are shown. */
export const TOPIC_SETTINGS: readonly TopicSetting[] = [
  {
    text: "rf",
    kafka: null,
    type: "number",
    meaning: "replicas of each segment; walrus cli topics replication changes it",
    default: null,
    isFixed: true,
    parse: (value) => `${parseNumber("rf", value, 1, REPLICATION_FACTOR_MAX)}`,
  },
  {
    text: "fsync",
    kafka: null,
    type: "text",
    meaning: "when a replica syncs: each (before it acknowledges), none, or every 1ms to 60000ms",
    default: null,
    isFixed: true,
    parse: (value) => durabilityText(parseDurability(value)),
  },
  limit("retention_ms", "retention.ms", "messages are kept at least so long, milliseconds"),
  limit(
    "retention_bytes",
    "retention.bytes",
    "of each partition, at least the last so many bytes are kept",
  ),
  limit(
    "retention_entries",
    null,
    "of each partition, at least the last so many messages are kept",
  ),
  localLimit("local.retention.ms", "with a bucket, older segments leave the disks, milliseconds"),
  localLimit(
    "local.retention.bytes",
    "with a bucket, the disks keep only the last so many bytes of each partition",
  ),
  {
    text: "remote_storage_enable",
    kafka: "remote.storage.enable",
    type: "truth",
    meaning: "the topic is in the cluster's bucket, if that has one",
    default: "true",
    parse: (value) => {
      if (value === "true" || value === "false") return value;
      throw new InvalidSettingError(
        `remote_storage_enable=${value} is impossible: write true or false`,
      );
    },
  },
  {
    text: "cleanup_policy",
    kafka: "cleanup.policy",
    type: "list",
    meaning:
      "delete: the retention deletes older messages; compact: the newest one of each key stays; or both",
    default: "delete",
    parse: parsePolicy,
  },
  {
    text: "segment_bytes",
    kafka: "segment.bytes",
    type: "number",
    meaning: "a segment with so many bytes is sealed, and the next one begins",
    default: null,
    parse: (value) => `${parseNumber("segment_bytes", value, SEGMENT_BYTES_MIN)}`,
  },
  {
    text: "max_message_bytes",
    kafka: "max.message.bytes",
    type: "number",
    meaning: "largest batch of a Kafka producer, bytes",
    default: null,
    parse: (value) => `${parseNumber("max_message_bytes", value, 1)}`,
  },
  {
    text: "dead_letters",
    kafka: "errors.deadletterqueue.group.enable",
    type: "truth",
    meaning: "queues may write their dead letters to this topic",
    default: "false",
    parse: (value) => {
      if (value === "true" || value === "false") return value === "true" ? value : null;
      throw new InvalidSettingError(`dead_letters=${value} is impossible: write true or false`);
    },
  },
  {
    text: "auto_create_queues",
    kafka: null,
    type: "truth",
    meaning: "a worker's first take creates its queue; false: a mistyped name is an error",
    default: "true",
    parse: (value) => {
      if (value === "true" || value === "false") return value === "false" ? value : null;
      throw new InvalidSettingError(
        `auto_create_queues=${value} is impossible: write true or false`,
      );
    },
  },
  duration("segment.ms", {
    meaning: "a segment is sealed when its first message is so old",
    defaultMs: COMPACTION_DEFAULTS.segmentMs,
  }),
  duration("delete.retention.ms", {
    meaning: "compact: a tombstone stays so long after the older values of its key are gone",
    defaultMs: COMPACTION_DEFAULTS.tombstoneMs,
  }),
  duration("min.compaction.lag.ms", {
    meaning: "compact: a message stays, and replaces no other, for at least so long",
    defaultMs: COMPACTION_DEFAULTS.lagMsMin,
  }),
  duration("max.compaction.lag.ms", {
    meaning: "compact: a message that has waited so long starts a run, whatever the ratio is",
    defaultMs: COMPACTION_DEFAULTS.lagMsMax,
  }),
  {
    text: "min_cleanable_dirty_ratio",
    kafka: "min.cleanable.dirty.ratio",
    type: "text",
    meaning: "compact: a run starts when this share of the bytes is new since the last one",
    default: `${COMPACTION_DEFAULTS.dirtyRatioMin}`,
    parse: parseRatio,
  },
  accepted("compression.type", {
    type: "text",
    meaning: "batches stay as their producer has compressed them, whatever this says",
    default: "producer",
    holds: (value) => /^(producer|uncompressed|gzip|snappy|lz4|zstd)$/.test(value),
  }),
  accepted(MIN_IN_SYNC, {
    type: "number",
    meaning: "a message is acknowledged when a majority has it: 2 of 3 replicas, 3 of 5",
    default: null,
    holds: (value) => /^[1-9]$/.test(value),
  }),
  {
    text: "timestamp_type",
    kafka: "message.timestamp.type",
    type: "text",
    meaning:
      "CreateTime: messages keep their producer's time; LogAppendTime: they get the leader's",
    default: "CreateTime",
    parse: (value) => {
      if (value === "CreateTime" || value === "LogAppendTime") return value;
      const advice = "write CreateTime or LogAppendTime";
      throw new InvalidSettingError(`timestamp_type=${value} is impossible: ${advice}`);
    },
  },
  accepted("unclean.leader.election.enable", {
    type: "truth",
    meaning:
      "a replica that may lack acknowledged messages never leads, unless an operator accepts it",
    default: "false",
    holds: (value) => value === "false",
  }),
  accepted("flush.messages", {
    type: "number",
    meaning: "messages are synced before they are acknowledged, unless fsync says otherwise",
    default: "1",
    holds: (value) => isLong(value) && value !== "0",
  }),
  accepted("preallocate", {
    type: "truth",
    meaning: "data files are always preallocated",
    default: "false",
    holds: (value) => value === "true" || value === "false",
  }),
  ...COMPRESSION_LEVELS.map(([codec, defaultValue]) =>
    accepted(`compression.${codec}.level`, {
      type: "number",
      meaning: "nodes don't recompress batches",
      default: defaultValue,
      holds: (value) => /^-?\d{1,6}$/.test(value),
    })
  ),
  ...TUNING.map(([kafka, defaultValue, meaning]) =>
    accepted(kafka, { type: "number", meaning, default: defaultValue, holds: isLong })
  ),
];

/**
 * Reads the settings in a request. `given`: what it says about them elsewhere.
 *
 * @param names Whose names these are. `metadata`: as a topic stores them.
 * @throws {InvalidSettingError} if one is unknown or would have no effect, or has an impossible value.
 */
export function parseSettings(
  names: "text" | "kafka" | "metadata",
  entries: Iterable<{ readonly name: string; readonly value: string | null }>,
  given: SettingChanges = {},
): SettingChanges {
  const changes: Record<string, string | null> = { ...given };
  const nameOf = (row: TopicSetting) => names === "metadata" ? keyOf(row) : row[names];
  for (const { name, value: text } of entries) {
    const setting = TOPIC_SETTINGS.find((row) => nameOf(row) === name);
    // As Kafka's `ConfigDef`: values are trimmed, and booleans have any case. Python writes `False`.
    const value = text && (setting?.type === "truth" ? text.toLowerCase() : text).trim();
    // Kafka's clients write −1 or the largest number for "no limit", and 0 for "as little as possible".
    // A topic shows −1 in each protocol, so each one takes it.
    const isLimit = setting?.default === NO_LIMIT, isKafkaLimit = isLimit && names === "kafka";
    const isNone = value === null || (isLimit && value === NO_LIMIT) ||
      (isKafkaLimit && value === LONG_MAX);
    if (setting !== undefined) {
      changes[keyOf(setting)] = isNone
        ? null
        : setting.parse(isKafkaLimit && value === "0" ? "1" : value);
    } else if (value !== null) {
      const known = TOPIC_SETTINGS.flatMap((row) => nameOf(row) ?? []).join(", ");
      throw new InvalidSettingError(
        `setting ${name}=${value} is unknown, or has no effect here. These have one: ${known}`,
      );
    } // MirrorMaker resets all settings that Kafka has. What isn't here can't differ from its default.
  }
  return changes;
}

/** Its name in metadata. */
function keyOf({ kafka, text }: TopicSetting): string {
  return text ?? kafka!;
}

/** The value of a setting of a topic. */
export interface SettingValue {
  readonly setting: TopicSetting;
  readonly value: string;
  /** What it would be if the topic had not been given any. */
  readonly defaultValue: string;
  /** Whether the topic was given this value. */
  readonly isGiven: boolean;
}

/** The values of all settings of a topic. `defaults`: those that the table doesn't have. */
export function settingValues(settings: SettingChanges, defaults: TopicSettings): SettingValue[] {
  return TOPIC_SETTINGS.map((setting) => {
    const key = keyOf(setting);
    const defaultValue = setting.default ?? defaults[key]!;
    // Tools conclude from this one how many nodes may fail. So they get what holds, also if less was asked for.
    const value = key === MIN_IN_SYNC ? defaultValue : settings[key] ?? defaultValue;
    return { setting, value, defaultValue, isGiven: value === settings[key] };
  });
}

/** @throws {InvalidSettingError} if a request wants a message on more nodes than a majority of so many replicas. */
export function mustBeInSync(requested: SettingChanges, replicas: number): void {
  const wanted = Number(requested[MIN_IN_SYNC] ?? 1);
  if (wanted <= majorityOf(replicas)) return;
  throw new InvalidSettingError(
    `${MIN_IN_SYNC}=${wanted} can't be done here: a message is acknowledged when a majority has ` +
      `it, ${majorityOf(replicas)} of ${replicas} replicas. That takes ${
        2 * wanted - 1
      } replicas, on as many nodes`,
  );
}

/** @throws {InvalidSettingError} if the settings of one topic contradict each other. */
export function mustBeConsistent(settings: TopicSettings): void {
  const { lagMsMax, lagMsMin } = compactionSettingsOf({ settings });
  if (lagMsMin <= lagMsMax) return;
  throw new InvalidSettingError(
    `min.compaction.lag.ms=${lagMsMin} is above max.compaction.lag.ms=${lagMsMax}: change one of them`,
  );
}

/** The settings that can change, after a request. */
export function withSettings(settings: SettingChanges, changes: SettingChanges): TopicSettings {
  const all: SettingChanges = { ...settings, ...changes, rf: null, fsync: null };
  const kept = Object.entries(all)
    .filter((entry): entry is [string, string] => entry[1] !== null);
  return Object.fromEntries(kept.sort(([a], [b]) => a < b ? -1 : 1));
}

/** Whether a request would change any of these. */
export function changesSettings(settings: SettingChanges, changes: SettingChanges): boolean {
  const [before, after] = [withSettings(settings, {}), withSettings(settings, changes)];
  return JSON.stringify(before) !== JSON.stringify(after);
}

/** All settings of a topic, in the form of a request for one like it. */
export function settingsOf({ durability, replicationFactor, settings }: TopicInfo): TopicSettings {
  const fsync = durability !== null && { fsync: durabilityText(durability) };
  return { ...settings, rf: `${replicationFactor}`, ...fsync };
}

/** @throws {InvalidSettingError} if the topic exists with other settings than `requested`, which can't change. */
export function mustAgree(topic: TopicInfo, requested: SettingChanges): void {
  const present = settingsOf(topic);
  for (const name of ["rf", "fsync"]) {
    const [has = null, wanted = null] = [present[name], requested[name]];
    if (wanted === null || wanted === has) continue;
    const text = `topic ${topic.name} exists with ${name}=${has ?? "(the nodes' default)"}`;
    const advice = name === "rf" ? ": walrus cli topics replication changes it" : "";
    throw new InvalidSettingError(`${text}, not ${name}=${wanted}${advice}`);
  }
}

/** A limit of the retention. Text clients write 0 for none, Kafka's −1. */
function limit(text: string, kafka: string | null, meaning: string): TopicSetting {
  return {
    text,
    kafka,
    type: "number",
    meaning: `${meaning} (no limit: 0, or −1 in Kafka's tools)`,
    default: NO_LIMIT,
    parse: (value) => parseNumber(text, value, 0) === 0 ? null : `${Number(value)}`,
  };
}

/** A limit of what the disks keep. It is reported as it was given. */
function localLimit(kafka: string, meaning: string): TopicSetting {
  const text = kafka.replaceAll(".", "_");
  return {
    text,
    kafka,
    type: "number",
    meaning: `${meaning} (−2 or −1: they keep all that the topic has)`,
    default: "-2",
    parse: (value) => {
      if (isLong(value) || value === "-2" || value === NO_LIMIT) return value;
      throw new InvalidSettingError(`${text}=${value} is not a number from -2 to ${LONG_MAX}`);
    },
  };
}

/** A time of compaction. It is reported as it was given, also if that is beyond 2^53. */
function duration(
  kafka: string,
  { defaultMs, meaning }: { meaning: string; defaultMs: number },
): TopicSetting {
  const text = kafka.replaceAll(".", "_");
  return {
    text,
    kafka,
    type: "number",
    meaning: `${meaning}, milliseconds`,
    default: defaultMs === Infinity ? LONG_MAX : `${defaultMs}`,
    parse: (value) => {
      if (isLong(value)) return value;
      throw new InvalidSettingError(`${text}=${value} is not a number from 0 to ${LONG_MAX}`);
    },
  };
}

function parseRatio(value: string): string {
  // Java writes small numbers with an exponent.
  if (/^(\d(\.\d{0,20})?|\.\d{1,20})([eE][-+]?\d{1,2})?$/.test(value) && Number(value) <= 1) {
    return value;
  }
  throw new InvalidSettingError(`min_cleanable_dirty_ratio=${value} is not a number from 0 to 1`);
}

/** A setting of Kafka for something that holds anyway, with the values that do. */
function accepted(
  kafka: string,
  { holds, ...row }: Pick<TopicSetting, "default" | "meaning" | "type"> & {
    holds: (value: string) => boolean;
  },
): TopicSetting {
  const parse = (value: string) => {
    if (holds(value)) return value;
    throw new InvalidSettingError(
      `${kafka}=${value} can't be done here: ${row.meaning}. The default is ${
        row.default ?? "that"
      }`,
    );
  };
  return { ...row, text: null, kafka, parse };
}

/** Whether the value is a number as Kafka has it. ⛔ Each node keeps it in memory, and no snapshot may be too long. */
function isLong(value: string): boolean {
  return /^\d{1,19}$/.test(value);
}

/** @throws {InvalidSettingError} if it isn't a number in the range. */
export function parseNumber(
  name: string,
  value: string,
  min: number,
  max: number = Number.MAX_SAFE_INTEGER,
): number {
  const number = /^\d{1,16}$/.test(value) ? Number(value) : NaN;
  if (number >= min && number <= max) return number;
  throw new InvalidSettingError(`${name}=${value} is not a number from ${min} to ${max}`);
}

/** Reads `fsync`. @throws {InvalidSettingError} */
export function parseDurability(value: string): Durability {
  if (value === "each" || value === "none") return value;
  const ms = /^(\d{1,6})ms$/.exec(value)?.[1];
  if (ms !== undefined && Number(ms) >= 1 && Number(ms) <= FSYNC_MS_MAX) return { ms: Number(ms) };
  throw new InvalidSettingError(
    `fsync=${value} is invalid: use each, none, or 1ms to ${FSYNC_MS_MAX}ms`,
  );
}

function parsePolicy(value: string): string | null {
  const policies = [...new Set(value.split(",").map((policy) => policy.trim()))].sort().join();
  if (policies === "delete") return null;
  // An empty list keeps everything (KIP-1161).
  if (["", "compact", "compact,delete"].includes(policies)) return policies;
  throw new InvalidSettingError(
    `cleanup_policy=${value} is invalid: use delete, compact, or compact,delete`,
  );
}
