/**
 * Parses the settings in `REGISTER <topic> partitions=12 retention.ms=86400000`.
 *
 * The text protocol also accepts two aliases.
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

const ALIASES: ReadonlyMap<string, string> = new Map([["rf", "replication.factor"], [
  "segment_bytes",
  "segment.bytes",
]]);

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
      const setting = ALIASES.get(name) ?? name;
      entries.push([setting, value]);
    }
  }
  return { partitions, settings: parseSettings(TOPIC_SETTINGS, entries) };
}
