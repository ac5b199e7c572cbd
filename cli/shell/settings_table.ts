/**
 * `topics --settings`: lists the topic settings.
 *
 * @module
 */

import { defaultTextOf, type Setting } from "../../server/common/setting.ts";
import { TOPIC_SETTINGS } from "../../server/metadata/topic_settings.ts";
import { alignedTable } from "./table.ts";
import { type JsonFlag, printTable, type ShellDeps } from "./parts.ts";

/** Prints the names, defaults and descriptions of the settings. */
export function printSettings(deps: ShellDeps, { json }: JsonFlag): void {
  const settings = Object.values<Setting>(TOPIC_SETTINGS).map((setting) => ({
    name: setting.name,
    default: defaultTextOf(setting) ?? null,
    description: setting.description,
  }));
  const head = ["setting", "default", "description"];
  const rows = settings.map((each) => [each.name, each.default ?? "-", each.description]);
  printTable(
    deps,
    { settings },
    { json, table: (_, columns) => alignedTable(head, rows, { columns }) },
  );
}
