/**
 * Parses the settings in `REGISTER <topic> partitions=12 retention.ms=86400000`.
 *
 * @module
 */

import type { NewTopic } from "../../broker/mod.ts";
import {
  integer,
  InvalidSettingError,
  parseSettings,
  parseValue,
  PARTITIONS_MAX,
} from "../../common/mod.ts";
import { TOPIC_SETTINGS } from "../../metadata/mod.ts";

/** Parses space-separated settings. The string may be empty. @throws {InvalidSettingError} */
export function parseTopicSettings(text: string): NewTopic {
  let partitions: number | null = null;
  const entries: [string, string][] = [];
  for (const token of text.split(" ").filter((token) => token !== "")) {
    const [, name, value = ""] = /^([a-z\d_.]+)=(.*)$/.exec(token) ?? [];
    if (name === undefined) {
      throw new InvalidSettingError(`invalid setting "${token}": expected NAME=VALUE`);
    }
    if (name === "partitions") {
      partitions = Number(parseValue(integer(1, PARTITIONS_MAX), { name, value }));
    } else {
      entries.push([name, value]);
    }
  }
  return { partitions, settings: parseSettings(TOPIC_SETTINGS, entries) };
}
