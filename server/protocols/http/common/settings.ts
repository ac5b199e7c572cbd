/**
 * The JSON representation of topic and queue settings.
 *
 * @module
 */

import { z } from "@hono/zod-openapi";
import type { DescribedSetting } from "../../../common/mod.ts";

/** A setting with its value. */
export const Setting = z.object({
  name: z.string().describe("The Kafka configuration name"),
  value: z.string(),
  default: z.string(),
  unit: z.string().nullable(),
  choices: z.array(z.string()).nullable().describe("The valid values, if they can be listed"),
  isOverridden: z.boolean().describe("Whether the value was set, and doesn't follow the default"),
  description: z.string(),
  isReadOnly: z.boolean().describe("Whether it can be set only at creation"),
}).openapi("Setting");
export type Setting = z.infer<typeof Setting>;

/** The settings in a request. */
export const SettingChanges = z.record(
  z.string(),
  z.union([z.string(), z.number(), z.boolean()]).nullable(),
).describe("Values by setting name. null resets a setting to its default");

/** Converts settings for a response, omitting those that are ignored. */
export function settingsJson(settings: readonly DescribedSetting[]): Setting[] {
  return settings.filter(({ setting }) => !setting.isIgnored).map(({ setting, synonyms }) => ({
    name: setting.name,
    value: synonyms[0]!.value,
    default: synonyms.find(({ source }) => source !== setting.scope)!.value,
    unit: setting.type.unit ?? null,
    choices: setting.type.choices?.slice() ?? null,
    isOverridden: synonyms[0]!.source === setting.scope,
    description: setting.description,
    isReadOnly: setting.isReadOnly === true,
  }));
}
