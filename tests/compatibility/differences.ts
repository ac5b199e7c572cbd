/**
 * Compares current values with frozen ones.
 *
 * @module
 */

/**
 * The current names of codecs and of fields of binary formats, by their names in a release. These
 * names are not encoded, so they may change.
 */
export const RENAMED: Readonly<Record<string, string>> = {
  "server/metadata/snapshot.ts PROMOTED_ACLS": "server/metadata/snapshot.ts TRACKED_ACLS",
};

/** Converts a value to JSON data. Bytes become hexadecimal. */
export function plainOf(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null, (_, each) => {
    if (each instanceof Uint8Array) return each.toHex();
    if (each instanceof Map || each instanceof Set) return [...each];
    return typeof each === "bigint" ? `${each}` : each;
  }));
}

/**
 * Lists the differences between JSON values. A current object may have more fields, but an array no
 * more items.
 */
export function differences(
  path: string,
  { current, frozen }: { frozen: unknown; current: unknown },
): string[] {
  if (frozen === current) return [];
  const isComparable = frozen instanceof Object && current instanceof Object &&
    (!Array.isArray(frozen) || Array.isArray(current) && frozen.length === current.length);
  if (!isComparable) {
    return [`${path}: expected ${JSON.stringify(frozen)}, found ${JSON.stringify(current)}`];
  }
  return Object.entries(frozen).flatMap(([key, value]) =>
    differences(`${path}.${key}`, {
      frozen: value,
      current: Reflect.get(current, key in current ? key : RENAMED[key] ?? key),
    })
  );
}
