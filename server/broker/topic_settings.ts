/**
 * Validation of changes to topic settings. The settings are defined in
 * `metadata/topic_settings.ts`.
 *
 * Metadata stores `replication.factor` and `fsync` as fields of the topic. Requests and
 * descriptions list them with the other settings.
 *
 * @module
 */

import { majorityOf } from "../../raft/mod.ts";
import type { FsyncPolicy } from "../../storage/mod.ts";
import {
  FSYNC_POLICY,
  InvalidSettingError,
  LONG_MAX,
  type SettingChanges,
  type SettingValues,
} from "../common/mod.ts";
import { TOPIC_SETTINGS, type TopicInfo, withSortedPolicies } from "../metadata/mod.ts";
import type { NewTopic, TopicDescription } from "./broker_types.ts";

/**
 * @throws {InvalidSettingError} if a request's `min.insync.replicas` is above a majority of the
 * replicas.
 */
export function validateMinInSyncReplicas(requested: SettingChanges, replicas: number): void {
  const { name } = TOPIC_SETTINGS.minInSyncReplicas;
  const wanted = Number(requested[name] ?? 1);
  const majority = majorityOf(replicas);
  if (wanted <= majority) return;
  throw new InvalidSettingError(
    `${name}=${wanted} requires at least ${2 * wanted - 1} replicas, but the topic has ` +
      `${replicas}: the write quorum is always a majority of the replicas (${majority})`,
  );
}

/**
 * Returns the lowest `flush.messages` and `flush.ms` that all of these `fsync` policies satisfy.
 */
export function flushLimitsOf(policies: readonly FsyncPolicy[]): SettingValues {
  const ms = Math.max(
    ...policies.map((each) => each === "each" ? 0 : each === "none" ? Infinity : each.ms),
  );
  const { flushMessages, flushMs } = TOPIC_SETTINGS;
  return {
    [flushMessages.name]: ms === 0 ? "1" : LONG_MAX,
    [flushMs.name]: flushMs.type.encode(ms),
  };
}

/** Returns the values that metadata stores after the changes, sorted by name. */
export function withSettings(settings: SettingChanges, changes: SettingChanges): SettingValues {
  const all = { ...settings, ...changes, "replication.factor": null, fsync: null };
  const kept = Object.entries<string | null>(all)
    .filter((entry): entry is [string, string] => entry[1] !== null);
  return Object.fromEntries(kept.sort(([a], [b]) => a < b ? -1 : 1));
}

/**
 * Whether a request would change the effect of any setting. The order of cleanup policies has none.
 */
export function changesSettings(settings: SettingChanges, changes: SettingChanges): boolean {
  const [before, after] = [withSettings(settings, {}), withSettings(settings, changes)];
  return JSON.stringify(withSortedPolicies(before)) !== JSON.stringify(withSortedPolicies(after));
}

/** Whether `register` would change an existing topic. */
export function wouldAlter(topic: TopicDescription, spec?: NewTopic): boolean {
  const { partitions, settings = {} } = spec ?? {};
  return (partitions ?? 0) > topic.partitions.length ||
    changesSettings(topic.ownSettings, settings);
}

/** Returns all settings of a topic, in the form that a request to create an identical topic has. */
export function settingsOf(
  topic: TopicInfo,
  settings: SettingValues = topic.settings,
): SettingValues {
  const { durability, replicationFactor } = topic;
  const fsync = durability !== null && { fsync: FSYNC_POLICY.encode(durability) };
  return { ...settings, "replication.factor": `${replicationFactor}`, ...fsync };
}

/** @throws {InvalidSettingError} if the request would change a read-only setting of the topic. */
export function validateReadOnlySettings(topic: TopicInfo, requested: SettingChanges): void {
  const current = settingsOf(topic);
  for (const { name } of Object.values(TOPIC_SETTINGS).filter((row) => "isReadOnly" in row)) {
    const [actual = null, wanted = null] = [current[name], requested[name]];
    if (wanted === null || wanted === actual) continue;
    const text = `topic ${topic.name} exists with ${name}=${actual ?? "(the nodes' default)"}`;
    const advice = name === "replication.factor"
      ? ": change it with walrus cli topics replication"
      : "";
    throw new InvalidSettingError(`${text}, not ${name}=${wanted}${advice}`);
  }
}
