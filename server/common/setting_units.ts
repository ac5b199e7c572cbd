/**
 * Parses durations and sizes with a unit, for settings, the CLI's flags and the console's hints.
 *
 * @module
 */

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

/** Returns the suffixes and their factors for a setting's base unit. */
export function unitsOf(unit: string): Readonly<Record<string, number>> {
  return unit === "milliseconds" ? DURATION_UNITS : SIZE_UNITS;
}

/** Returns a duration or size in a setting's base unit, or `NaN` if the text is invalid. */
export function amountOf(text: string, unit: string): number {
  const plain = withoutUnit(text.trim(), unitsOf(unit));
  return /^-?\d+$/.test(plain) ? Number(plain) : NaN;
}

/**
 * Converts a number with a unit, and returns other text unchanged. ⛔ Case matters: `6M` may mean
 * months.
 */
export function withoutUnit(text: string, units: Readonly<Record<string, number>>): string {
  const [, whole, fraction = "", unit = ""] =
    /^(\d{1,19})(?:\.(\d{1,9}))? ?([A-Za-z]+)$/.exec(text) ?? [];
  if (!Object.hasOwn(units, unit)) return text;
  // Round up, because 0 has a special meaning in many settings.
  const divisor = 10n ** BigInt(fraction.length);
  return `${(BigInt(whole + fraction) * BigInt(units[unit]!) + divisor - 1n) / divisor}`;
}
