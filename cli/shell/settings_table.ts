/**
 * `topics --settings`: lists the topic settings.
 *
 * @module
 */

import { defaultTextOf, type Setting } from "../../server/common/setting.ts";
import { TOPIC_SETTINGS } from "../../server/metadata/topic_settings.ts";
import { alignedTable } from "./cluster_view.ts";

/** Returns the table of setting names, defaults and descriptions. */
export function settingsTable(): string[] {
  const rows = Object.values<Setting>(TOPIC_SETTINGS)
    .map((setting) => [setting.name, defaultTextOf(setting) ?? "-", setting.description]);
  return alignedTable(["setting", "default", "description"], rows);
}
