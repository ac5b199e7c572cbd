/**
 * `topics --settings`: lists the settings of topics.
 *
 * @module
 */

import { defaultTextOf, type Setting } from "../../server/common/setting.ts";
import { TOPIC_SETTINGS } from "../../server/metadata/topic_settings.ts";
import { alignedTable } from "./cluster_view.ts";

/** Makes the table of names, defaults and descriptions. */
export function settingsTable(): string[] {
  const rows = Object.values<Setting>(TOPIC_SETTINGS)
    .map((setting) => [setting.name, defaultTextOf(setting) ?? "-", setting.description]);
  return alignedTable(["setting", "default", "description"], rows, { right: [] });
}
