/**
 * Renders the settings of all scopes.
 *
 * @module
 */

import { allSettings } from "../../cli/serve/all_settings.ts";
import { defaultTextOf, flagOf, LONG_MAX } from "../../server/common/mod.ts";
import { blocks, code, sentence, table, withCode } from "./markdown.ts";

type Setting = ReturnType<typeof allSettings>[number];

/** Returns the sections of configuration.md, by name. */
export function settingSections(): Record<string, string> {
  const settings = allSettings();
  const describe = (isIncluded: (setting: Setting) => boolean) =>
    blocks(...settings.filter((one) => !one.isIgnored && isIncluded(one)).map(settingSection));
  const ignored = settings.filter(({ isIgnored }) => isIgnored);
  const topicDefaults = new Map(
    settings.flatMap(({ name, clusterDefault }) => clusterDefault ? [[clusterDefault, name]] : []),
  );
  const isTopicDefault = ({ name }: Setting) => topicDefaults.has(name);
  return {
    "kafka-differences": differenceTable(settings.filter((one) => !isTopicDefault(one))),
    "node-settings": describe(({ scope }) => scope === "node"),
    "cluster-settings": describe((one) => one.scope === "cluster" && !isTopicDefault(one)),
    "topic-defaults": table(
      ["Cluster setting", "Topic setting"],
      settings.filter(isTopicDefault).map((
        { name },
      ) => [code(name), code(topicDefaults.get(name)!)]),
    ),
    "process-settings": describe(({ scope }) => scope === "process"),
    "topic-settings": describe(({ scope }) => scope === "topic"),
    "group-settings": describe(({ scope }) => scope === "group"),
    "ignored-settings": ignored.map(({ name, scope }) => `- ${code(name)} (${scope})`).join("\n"),
  };
}

/** Lists each setting with Kafka's name whose default or behavior differs. */
function differenceTable(settings: readonly Setting[]): string {
  const cell = (text: string) =>
    text === LONG_MAX ? "unlimited" : text === "" ? "none" : code(text);
  const rows = settings.flatMap((setting) => {
    const { clusterDefault, kafka, name } = setting;
    const own = defaultTextOf(setting);
    if (!kafka || (kafka.default === own && kafka.difference === undefined)) return [];
    return [[
      [name, ...clusterDefault ? [clusterDefault] : []].map(code).join(", "),
      cell(kafka.default),
      own === undefined ? "derived" : own === kafka.default ? "the same" : cell(own),
      withCode(kafka.difference ?? ""),
    ]];
  });
  return table(["Setting", "Kafka's default", "Default here", "Difference"], rows);
}

function settingSection(setting: Setting): string {
  const { description, hasFlag, isReadOnly, name, clusterDefault, scope, type, variable } = setting;
  const facts = {
    "Default": defaultOf(setting),
    "Valid values": withCode(type.validValues)
      .replace(new RegExp(`from (-?\\d+) to (${LONG_MAX}|${Number.MAX_SAFE_INTEGER})`), "≥ $1"),
    "Unit": type.unit,
    "Cluster-wide default": clusterDefault && code(clusterDefault),
    "Update mode": scope === "node" && (isReadOnly ? "read-only" : "dynamic"),
    "Flag": hasFlag && code(flagOf(setting)),
    "Environment variable": scope !== "process" && variable && code(variable),
  };
  return blocks(
    `### ${code(scope === "process" ? variable! : name)}`,
    sentence(description),
    Object.entries(facts).flatMap(([label, text]) => text ? [`- ${label}: ${text}`] : []).join(
      "\n",
    ),
    scope !== "node" && scope !== "process" && isReadOnly
      ? "This setting can be set only at creation."
      : "",
  );
}

function defaultOf(setting: Setting): string | undefined {
  const text = defaultTextOf(setting);
  if (text === undefined) return undefined;
  if (text === LONG_MAX) return `${code(text)} (unlimited)`;
  return text === "" ? "none" : code(text);
}
