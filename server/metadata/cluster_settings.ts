/**
 * The settings that govern shared data, and therefore have one value in the whole cluster. No I/O.
 *
 * A dynamic value, which an operator sets at runtime, has precedence. Otherwise the value follows
 * from the startup values that the nodes register:
 *
 * - ⛔ A setting that deletes data has the value that retains the most (`Setting.safest`). Any node
 *   can become a partition leader or the backup planner, so one misconfigured node would otherwise
 *   delete for all.
 * - Any other setting keeps its value until all nodes agree on a new one.
 *
 * @module
 */

import {
  defaultTextOf,
  defineSettings,
  integer,
  largerLimit,
  milliseconds,
  type Setting,
  type SettingTable,
  type SettingValues,
  valueOf,
} from "../common/mod.ts";
import type { TopicInfo } from "./partition_info.ts";
import { isInternal } from "./partition_name.ts";
import type { MetadataState } from "./state.ts";
import { TOPIC_SETTINGS } from "./topic_settings.ts";

/** The node id that selects the cluster-wide dynamic settings. */
export const ALL_NODES = 0;

/** The cluster settings that are defaults for topics, keyed by the name of the topic setting. */
export const TOPIC_DEFAULTS: SettingTable = Object.fromEntries(
  Object.values<Setting>(TOPIC_SETTINGS).flatMap(({ clusterDefault, ...setting }) =>
    clusterDefault === undefined ? [] : [[setting.name, {
      ...setting,
      name: clusterDefault,
      scope: "cluster",
      description: `The ${setting.name} of all topics without a value of their own.`,
    }]]
  ),
);

/** All cluster settings. */
export const CLUSTER_SETTINGS = defineSettings("cluster", {
  backupIntervalMs: {
    name: "backup.interval.ms",
    type: milliseconds(1000),
    default: 60_000,
    description: "Interval between backup cycles.",
    kafka: null,
  },
  backupRetentionMs: {
    name: "backup.retention.ms",
    type: milliseconds(0),
    default: 7 * 86_400_000,
    description: "Time to retain data in the bucket after it is deleted from the cluster.",
    safest: largerLimit,
    kafka: null,
  },
  transactionalIdExpiryMs: {
    name: "transactional.id.expiration.ms",
    type: milliseconds(900_000, 2 ** 31 - 1),
    default: 604_800_000,
    description: "Time after which an idle transactional id expires.",
    safest: largerLimit,
    kafka: { default: "604800000" },
  },
  offsetsRetentionMinutes: {
    name: "offsets.retention.minutes",
    type: integer(1, 2 ** 31 - 1),
    default: 2 ** 31 - 1,
    description: "Time to retain the committed offsets of a group without members, in minutes. " +
      "By default, they expire after a week only if their messages were deleted, or group_bytes is nearly full.",
    safest: largerLimit,
    kafka: { default: "10080" },
  },
  ...TOPIC_DEFAULTS,
});

/** The metadata version that introduced each cluster setting, if it isn't 1. */
const FIRST_FORMATS: Readonly<Record<string, number>> = { "offsets.retention.minutes": 2 };

const OFFSETS_RETENTION = CLUSTER_SETTINGS.offsetsRetentionMinutes.name;
/**
 * ⛔ The defaults with which startup values are resolved, where they differ from today's. All builds
 * must compute the same state.
 */
const RESOLVING_DEFAULTS: SettingValues = { [OFFSETS_RETENTION]: "10080" };

/** The cluster's values that follow from the nodes' startup values. Copy on write. */
export interface StartupSettings {
  /** The values that apply unless there is a dynamic one. */
  readonly resolved: SettingValues;
  /** The last values that all nodes had in common. */
  readonly agreed: SettingValues;
}

/**
 * A cluster setting whose value differs from the startup value of some nodes. `undefined` stands
 * for "not set".
 */
export interface SettingConflict {
  readonly name: string;
  readonly value: string | undefined;
  /** Whether a dynamic value overrides the startup values. */
  readonly isDynamic: boolean;
  readonly nodes: readonly { readonly id: number; readonly value: string | undefined }[];
}

type State = Pick<
  MetadataState,
  "expectedNodes" | "format" | "nodes" | "nodeSettings" | "startupSettings"
>;

/** Returns the cluster-wide values in effect. */
export function clusterSettingsOf({ nodes, nodeSettings, startupSettings }: State): SettingValues {
  const resolved = { ...startupSettings.resolved };
  // The default retains the most, so it applies unless each node has a value.
  const isSetByAll = () => nodes.values().every(({ settings }) => settings?.[OFFSETS_RETENTION]);
  if (OFFSETS_RETENTION in resolved && !isSetByAll()) delete resolved[OFFSETS_RETENTION];
  return { ...resolved, ...nodeSettings.get(ALL_NODES) };
}

/** Returns the startup settings after a change to the nodes. */
export function resolveStartupSettings(state: State): StartupSettings {
  const resolved: Record<string, string> = {};
  const agreed: Record<string, string> = {};
  for (const setting of Object.values<Setting>(CLUSTER_SETTINGS)) {
    const { name, safest } = setting;
    const byDefault = RESOLVING_DEFAULTS[name] ?? defaultTextOf(setting);
    // ⛔ UP1: all builds must compute the same state.
    if (state.format < (FIRST_FORMATS[name] ?? 1)) continue;
    const given = Array.from(state.nodes.values(), ({ settings }) => settings?.[name]);
    const values = given.map((value) => value ?? byDefault);
    const last = state.startupSettings.agreed[name];
    // ⛔ Decide whether the nodes' startup values may shorten a retention. They may only if all
    // expected nodes are registered, and each sets this setting explicitly. Otherwise the last
    // value that all nodes agreed on competes too, and the one that retains the most wins. So
    // neither a forgotten flag nor the first node of a restored cluster can cause deletions.
    const isComplete = given.length >= Math.max(1, state.expectedNodes) &&
      !given.includes(undefined);
    const candidates = isComplete ? values : [...values, last ?? byDefault];
    const wanted = safest ? candidates.reduce((a, b) => safest(a!, b!)) : values[0];
    const isAgreed = values.every((value) => value === wanted);
    const value = isAgreed ? given[0] : safest ? wanted : last;
    const nowAgreed = isAgreed ? value : last;
    if (value !== undefined) resolved[name] = value;
    if (nowAgreed !== undefined) agreed[name] = nowAgreed;
  }
  return { resolved, agreed };
}

/** Returns the settings in which a node's startup value is not in effect. */
export function settingConflictsOf(state: State): SettingConflict[] {
  const values = clusterSettingsOf(state);
  return Object.values<Setting>(CLUSTER_SETTINGS).flatMap((setting) => {
    const { name } = setting;
    const byDefault = defaultTextOf(setting);
    const value = values[name] ?? byDefault;
    const isDynamic = state.nodeSettings.get(ALL_NODES)?.[name] !== undefined;
    const nodes = Array.from(
      state.nodes.values(),
      ({ id, settings }) => ({ id, value: settings?.[name] }),
    )
      .filter((node) => (node.value ?? (isDynamic ? value : byDefault)) !== value);
    return nodes.length === 0 ? [] : [{ name, value, isDynamic, nodes }];
  });
}

/**
 * Returns the topic defaults among the values of cluster settings, keyed by the name of the topic
 * setting.
 */
export function topicDefaultsIn(values: SettingValues): SettingValues {
  return Object.fromEntries(
    Object.entries(TOPIC_DEFAULTS).flatMap(([ofTopic, { name }]) =>
      values[name] === undefined ? [] : [[ofTopic, values[name]]]
    ),
  );
}

/** Returns the topic defaults in effect. */
export function topicDefaultsOf(state: State): SettingValues {
  return topicDefaultsIn(clusterSettingsOf(state));
}

type Topic = Pick<TopicInfo, "name" | "ownSettings">;

/** Whether the topic defaults apply. ⛔ They must not delete committed offsets or dead letters. */
export function inheritsDefaults({ name, ownSettings }: Topic): boolean {
  return !isInternal(name) && !valueOf(TOPIC_SETTINGS.acceptsDeadLetters, ownSettings);
}

/** Returns the settings in effect for a topic, given the result of {@link topicDefaultsOf}. */
export function effectiveSettingsOf(topic: Topic, defaults: SettingValues): SettingValues {
  const inherits = Object.keys(defaults).length > 0 && inheritsDefaults(topic);
  return inherits ? { ...defaults, ...topic.ownSettings } : topic.ownSettings;
}
