/**
 * The definition of a setting for topics, groups and nodes, its value types, and the resolution of
 * its value.
 *
 * A setting is one row in the table of its scope. Kafka's config APIs, HTTP, the CLI, the console
 * and the reference documentation all derive from that row. Requests and metadata carry values as
 * strings, keyed by the setting's name, so no codec depends on a specific setting.
 * `setting_parser.ts` validates requests.
 *
 * | scope     | table                                      |
 * | --------- | ------------------------------------------ |
 * | `topic`   | `server/metadata/topic_settings.ts`        |
 * | `group`   | `server/features/queues/queue_settings.ts` |
 * | `cluster` | `server/metadata/cluster_settings.ts`      |
 * | `node`    | `server/common/config.ts`                  |
 * | `process` | `cli/serve/process_settings.ts`                  |
 *
 * @module
 */

import type { FsyncPolicy } from "../../storage/mod.ts";

/** Java's `Long.MAX_VALUE`. Kafka clients use it to mean "never", and it decodes to `Infinity`. */
export const LONG_MAX = "9223372036854775807";
/** Maximum interval between syncs, in milliseconds. */
const FSYNC_MS_MAX = 60_000;

/** The type, unit and range of a setting's values. */
export interface SettingType<Value> {
  /** The name of the type in Kafka's `ConfigDef`. */
  readonly name: "boolean" | "double" | "list" | "long" | "string";
  readonly unit?: "bytes" | "bytes per second" | "milliseconds";
  /** Description of the valid values, for errors and the reference documentation. */
  readonly validValues: string;
  /** All valid values in canonical form, if there are few. */
  readonly choices?: readonly string[] | undefined;
  isValid(text: string): boolean;
  /** Converts a valid string. */
  decode(text: string): Value;
  encode(value: Value): string;
  /** Returns the canonical form of a valid string. Default: stored unchanged. */
  readonly normalize?: ((text: string) => string) | undefined;
}

/**
 * Describes Kafka's setting of the same name. The documentation's table of differences from Kafka
 * is generated from it, and a nightly test compares it with Kafka.
 */
export interface KafkaSetting {
  /** Kafka's default. */
  readonly default: string;
  /** How Walrus differs, apart from the default. */
  readonly difference?: string;
}

/** The definition of a setting. */
export interface Setting<Value = unknown> {
  /**
   * Kafka's name, or a name in its style. It is the same in all protocols, in metadata and in
   * errors.
   */
  readonly name: string;
  /**
   * The entity that the setting applies to. A `process` setting is an environment variable that is
   * not reported.
   */
  readonly scope: "cluster" | "group" | "node" | "process" | "topic";
  readonly type: SettingType<Value>;
  /**
   * Absent if the default depends on the node or the cluster, in which case the description
   * explains it.
   */
  readonly default?: Value;
  readonly description: string;
  /** Whether the setting is fixed at topic creation or node startup. */
  readonly isReadOnly?: boolean;
  /**
   * Whether the setting has no effect. It is accepted and reported only because Kafka tools copy
   * and compare it.
   */
  readonly isIgnored?: boolean;
  /**
   * The setting of this name in Kafka, or `null` if there is none. Only `process` settings may omit
   * it.
   */
  readonly kafka?: KafkaSetting | null;
  /**
   * Topic settings only: the name of the cluster setting that applies to topics without a value of
   * their own.
   */
  readonly clusterDefault?: string;
  /**
   * Set for a cluster setting that causes data to be deleted, such as a retention time. Given two
   * values, it returns the one that deletes less. The cluster uses that value if its nodes were
   * started with different ones.
   */
  readonly safest?: (a: string, b: string) => string;
  /**
   * Node settings only: whether `walrus serve` has a dedicated flag in addition to `--config`. See
   * {@link flagOf}.
   */
  readonly hasFlag?: boolean;
}

/** The settings of one scope, keyed by identifier, in display order. */
export type SettingTable = Readonly<Record<string, Setting>>;
/** Values keyed by setting name. An absent setting has its default value. */
export type SettingValues = Readonly<Record<string, string>>;
/** The values in a request; `null` resets a setting to its default. */
export type SettingChanges = Readonly<Record<string, string | null>>;
/** The decoded values of a table's settings. */
export type ValuesOf<Table extends SettingTable> = {
  -readonly [Key in keyof Table]: ReturnType<Table[Key]["type"]["decode"]>;
};

/** Creates the settings table of a scope. */
export function defineSettings<const Rows extends Record<string, Omit<Setting, "scope">>>(
  scope: Setting["scope"],
  rows: Rows,
): { readonly [Key in keyof Rows]: Rows[Key] & Pick<Setting, "scope"> } {
  const entries = Object.entries(rows).map(([key, row]) => [key, { ...row, scope }]);
  return Object.fromEntries(entries);
}

/** Returns the setting's value, or its default. */
export function valueOf<Value>(
  setting: Setting<Value> & { readonly default: Value },
  values: SettingValues,
): Value {
  const text = values[setting.name];
  return text === undefined ? setting.default : setting.type.decode(text);
}

/** Returns the setting's value; `null` if it is not set. */
export function explicitValueOf<Value>(
  setting: Setting<Value>,
  values: SettingValues,
): Value | null {
  const text = values[setting.name];
  return text === undefined ? null : setting.type.decode(text);
}

/** Returns the default as a string; `undefined` if the table has none. */
export function defaultTextOf(setting: Setting): string | undefined {
  return setting.default === undefined ? undefined : setting.type.encode(setting.default);
}

/** Returns the environment variable of a node or process setting: `WALRUS_NUM_PARTITIONS`. */
export function variableOf({ name }: Setting): string {
  return `WALRUS_${name.replaceAll(".", "_").toUpperCase()}`;
}

/** Returns the flag of a setting that has one: `--num-partitions`. */
export function flagOf({ name }: Setting): string {
  return `--${name.replaceAll(".", "-")}`;
}

/**
 * Sources of a value, highest precedence first. `cluster` is the cluster-wide default; `static` is
 * set at startup.
 */
const SOURCES = ["topic", "group", "node", "cluster", "static", "default"] as const;
/** See {@link SOURCES}. */
export type SettingSource = typeof SOURCES[number];

/** A setting with its value, for one topic, group or node. */
export interface DescribedSetting {
  readonly setting: Setting;
  /**
   * The values in order of precedence, like Kafka's synonyms. The first is in effect, and the last
   * is the default.
   */
  readonly synonyms: readonly { readonly source: SettingSource; readonly value: string }[];
}

/**
 * Describes all settings of a table. `sources.default` overrides its defaults, and must supply any
 * missing ones.
 */
export function describeSettings(
  table: SettingTable,
  sources: Partial<Record<SettingSource, SettingValues>>,
): DescribedSetting[] {
  return Object.values(table).map((setting) => {
    const synonyms = SOURCES.flatMap((source) => {
      const value = sources[source]?.[setting.name] ??
        (source === "default" ? defaultTextOf(setting) : undefined);
      return value === undefined ? [] : [{ source, value }];
    });
    return { setting, synonyms };
  });
}

/**
 * The type of integers from `min` to `max`. A `max` of `Infinity` accepts values up to
 * `Long.MAX_VALUE`.
 */
export function integer(min: number, max = Number.MAX_SAFE_INTEGER): SettingType<number> {
  return {
    name: "long",
    validValues: `an integer from ${min} to ${max === Infinity ? LONG_MAX : max}`,
    // Bound the length, because every node stores the string in memory and in its snapshots.
    isValid: (text) => /^(0|-?[1-9]\d{0,18})$/.test(text) && +text >= min && +text <= max,
    decode: (text) => text === LONG_MAX ? Infinity : Number(text),
    encode: (value) => value === Infinity ? LONG_MAX : `${value}`,
  };
}

/** An {@link integer} duration. */
export function milliseconds(min: number, max?: number): SettingType<number> {
  return { ...integer(min, max), unit: "milliseconds" };
}

/** An {@link integer} size. */
export function byteCount(min: number, max?: number): SettingType<number> {
  return { ...integer(min, max), unit: "bytes" };
}

/**
 * The decoded value of a rate of -1. It is finite, so that it needs no special case in arithmetic
 * or JSON.
 */
export const UNLIMITED_RATE = Number.MAX_SAFE_INTEGER;

/** The type of all rate limits for background work. */
export const RATE: SettingType<number> = {
  ...integer(-1),
  unit: "bytes per second",
  validValues: "a positive integer, 0 to pause, or -1 for no limit",
  decode: (text) => text === "-1" ? UNLIMITED_RATE : Number(text),
  encode: (value) => value === UNLIMITED_RATE ? "-1" : `${value}`,
};

/** Returns the larger of two limits, where -1 means no limit. See {@link Setting.safest}. */
export function largerLimit(a: string, b: string): string {
  return a === "-1" || (b !== "-1" && Number(a) >= Number(b)) ? a : b;
}

/** The type of strings that satisfy a validator. */
export function stringType(
  validValues: string,
  isValid: (text: string) => boolean,
): SettingType<string> {
  return { name: "string", validValues, isValid, decode: String, encode: String };
}

/** The type of an enumeration. */
export function choice<const Value extends string>(...values: Value[]): SettingType<Value> {
  const isValid = (text: string) => values.includes(text as Value);
  return {
    ...stringType(`one of ${values.join(", ")}`, isValid),
    choices: values,
    decode: (text) => text as Value,
  };
}

/** The type of `true` and `false`. */
export const BOOLEAN: SettingType<boolean> = {
  name: "boolean",
  validValues: "true or false",
  choices: ["true", "false"],
  isValid: (text) => text === "true" || text === "false",
  decode: (text) => text === "true",
  encode: String,
};

/** The type of `fsync`. */
export const FSYNC_POLICY: SettingType<FsyncPolicy> = {
  name: "string",
  validValues: `each, none, or an interval from 1ms to ${FSYNC_MS_MAX}ms`,
  isValid: (text) => /^(each|none|[1-9]\d*ms)$/.test(text) && !(parseInt(text) > FSYNC_MS_MAX),
  decode: (text) => text === "each" || text === "none" ? text : { ms: parseInt(text) },
  encode: (value) => typeof value === "string" ? value : `${value.ms}ms`,
};
