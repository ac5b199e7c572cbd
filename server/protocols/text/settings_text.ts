/**
 * The arguments of `REGISTER <topic> partitions=12 retention.ms=86400000`.
 *
 * The text protocol also keeps its own spelling, and this is the only place that knows it: `rf` is `replication.factor`,
 * `_` stands for `.`, and in that spelling a retention of 0 means no limit.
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

/** Parses settings that are separated by spaces; "" for none. @throws {InvalidSettingError} */
export function parseTopicSettings(text: string): NewTopic {
  let partitions: number | null = null;
  const given: [string, string][] = [];
  for (const word of text.split(" ").filter((word) => word !== "")) {
    const [, name, value = ""] = /^([a-z\d_.]+)=(.*)$/.exec(word) ?? [];
    if (name === undefined) {
      throw new InvalidSettingError(`"${word}" is no setting: send NAME=VALUE`);
    }
    if (name === "partitions") {
      partitions = Number(parseValue(integer(1, PARTITIONS_MAX), { name, value }));
    } else {
      const setting = name === "rf" ? "replication.factor" : name.replaceAll("_", ".");
      given.push([setting, name.startsWith("retention_") && value === "0" ? "-1" : value]);
    }
  }
  return { partitions, settings: parseSettings(TOPIC_SETTINGS, given) };
}
