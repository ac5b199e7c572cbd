/**
 * Validates the settings in a request, on a command line or in the environment.
 *
 * @module
 */

import { InvalidSettingError } from "./errors.ts";
import type { SettingChanges, SettingTable, SettingType } from "./setting.ts";

const DURATION_UNITS = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const SIZE_UNITS = {
  B: 1,
  KB: 1e3,
  MB: 1e6,
  GB: 1e9,
  TB: 1e12,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  TiB: 2 ** 40,
};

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
      // Resetting an unknown setting is not an error, because MirrorMaker resets every Kafka setting.
      const supported = settings.flatMap((setting) => setting.isIgnored ? [] : setting.name).join(
        ", ",
      );
      throw new InvalidSettingError(
        `unsupported setting ${name}=${value}: the supported ${
          settings[0]!.scope
        } settings are ${supported}`,
      );
    }
  }
  return changes;
}

/**
 * Validates a value. As in Kafka's `ConfigDef`, it is trimmed, and booleans are case-insensitive (Python's `False`).
 * A duration or size may have a unit, as in `7d` or `10GiB`. The result is then the plain number.
 *
 * @throws {InvalidSettingError}
 */
export function parseValue(
  type: SettingType<unknown>,
  { name, value }: { name: string; value: string },
): string {
  const text = (type.name === "boolean" ? value.toLowerCase() : value).trim();
  const units = type.unit && (type.unit === "milliseconds" ? DURATION_UNITS : SIZE_UNITS);
  const plain = units ? withoutUnit(text, units) : text;
  if (type.isValid(plain)) return type.normalize?.(plain) ?? plain;
  const hint = units ? ` (${type.unit}, or add a unit: ${Object.keys(units).join(", ")})` : "";
  throw new InvalidSettingError(
    `invalid value "${value}" for ${name}: expected ${type.validValues}${hint}`,
  );
}

/** Converts a number with a unit, and returns other text unchanged. ⛔ Case matters: `6M` may mean months. */
function withoutUnit(text: string, units: Readonly<Record<string, number>>): string {
  const [, whole, fraction = "", unit = ""] =
    /^(\d{1,19})(?:\.(\d{1,9}))? ?([A-Za-z]+)$/.exec(text) ?? [];
  if (!Object.hasOwn(units, unit)) return text;
  // Round up, because 0 has a special meaning in many settings.
  const divisor = 10n ** BigInt(fraction.length);
  return `${(BigInt(whole + fraction) * BigInt(units[unit]!) + divisor - 1n) / divisor}`;
}
