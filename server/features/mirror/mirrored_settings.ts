/**
 * Derives the settings of a copy from those of its source topic.
 *
 * @module
 */

import { InvalidSettingError, parseSettings, type SettingChanges } from "../../common/mod.ts";
import { isLocalSetting, TOPIC_SETTINGS } from "../../metadata/mod.ts";

/**
 * The settings that decide what a topic accepts and retains. They are copied even if the source
 * uses its default.
 */
const EFFECTIVE =
  /^(cleanup\.policy|(delete\.)?retention\..+|m..\.compaction\.lag\.ms|min\.cleanable\.dirty\.ratio|max\.message\.bytes|message\.timestamp\.(type|(before|after)\.max\.ms))$/;

/**
 * Converts a source topic's configuration to the settings of its copy. `settings` has every setting
 * that a mirror copies, with `null` for those to leave unset. `omitted` lists the source's settings
 * that are not copied, as `name=value`.
 *
 * @throws {InvalidSettingError} if the copy would retain other messages than the source.
 */
export function mirroredSettingsOf(
  { explicit, values }: { values: Record<string, string>; explicit: readonly string[] },
): { settings: SettingChanges; omitted: string[] } {
  const followed = Object.values(TOPIC_SETTINGS).filter(({ name }) => !isLocalSetting(name));
  const settings: Record<string, string | null> = Object.fromEntries(
    followed.map(({ name }) => [name, null]),
  );
  const omitted: string[] = [];
  for (const [name, text] of Object.entries(withTimestampLimits(values))) {
    if (!EFFECTIVE.test(name) && !explicit.includes(name)) continue;
    // Kafka treats every negative limit as none.
    const value = name.startsWith("retention.") && Number(text) < 0 ? "-1" : text;
    try {
      const parsed = parseSettings(TOPIC_SETTINGS, [[name, value]]);
      if (isLocalSetting(name)) omitted.push(`${name}=${value}`);
      else Object.assign(settings, parsed);
    } catch (error) {
      if (!(error instanceof InvalidSettingError) || /^(cleanup|retention)\./.test(name)) {
        throw error;
      }
      omitted.push(`${name}=${value}`);
    }
  }
  return { settings, omitted };
}

/**
 * Before Kafka 3.6, one setting limits timestamps in both directions. Until 4.0, it is their
 * default (KIP-937).
 */
function withTimestampLimits(values: Record<string, string>): Record<string, string> {
  const { "message.timestamp.difference.max.ms": difference, ...rest } = values;
  if (difference === undefined) return values;
  for (
    const { name } of [TOPIC_SETTINGS.timestampBeforeMsMax, TOPIC_SETTINGS.timestampAfterMsMax]
  ) {
    if (!Number.isSafeInteger(Number(rest[name]))) rest[name] = difference;
  }
  return rest;
}
