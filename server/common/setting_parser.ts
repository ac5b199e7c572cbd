/**
 * Validates the settings in a request, on a command line or in the environment.
 *
 * @module
 */

import { InvalidSettingError } from "./errors.ts";
import type { SettingChanges, SettingTable, SettingType } from "./setting.ts";
import { unitsOf, withoutUnit } from "./setting_units.ts";

/**
 * Validates and normalizes changes to settings.
 *
 * @param entries Pairs of name and value. `null` resets a setting to its default.
 * @throws {InvalidSettingError} if a setting is not in the table, or its value is invalid.
 */
export function parseSettings(
  table: SettingTable,
  entries: Iterable<readonly [name: string, value: string | number | boolean | null]>,
): SettingChanges {
  const settings = Object.values(table);
  const changes: Record<string, string | null> = {};
  for (const [name, value] of entries) {
    const type = settings.find((setting) => setting.name === name)?.type;
    if (type !== undefined) {
      changes[name] = value === null ? null : parseValue(type, { name, value: `${value}` });
    } else if (value !== null) {
      // Resetting an unknown setting is not an error, because MirrorMaker resets every Kafka
      // setting.
      const supported = settings.flatMap((setting) => setting.isIgnored ? [] : setting.name).join(
        ", ",
      );
      const scope = settings[0]!.scope;
      throw new InvalidSettingError(
        `unsupported setting ${name}=${value}: the supported ${scope} settings are ${supported}`,
      );
    }
  }
  return changes;
}

/**
 * Validates a value. As in Kafka's `ConfigDef`, it is trimmed, and booleans are case-insensitive
 * (Python's `False`). A duration or size may have a unit, as in `7d` or `10GiB`. The result is then
 * the plain number.
 *
 * @throws {InvalidSettingError}
 */
export function parseValue(
  type: SettingType<unknown>,
  { name, value }: { name: string; value: string },
): string {
  const text = (type.name === "boolean" ? value.toLowerCase() : value).trim();
  const units = type.unit && unitsOf(type.unit);
  const plain = units ? withoutUnit(text, units) : text;
  if (type.isValid(plain)) return type.normalize?.(plain) ?? plain;
  const hint = units ? ` (${type.unit}, or add a unit: ${Object.keys(units).join(", ")})` : "";
  throw new InvalidSettingError(
    `invalid value "${value}" for ${name}: expected ${type.validValues}${hint}`,
  );
}
