/**
 * Compares current values with frozen ones.
 *
 * @module
 */

/**
 * The current names of codecs and of fields of binary formats, by their names in a release. These
 * names are not encoded, so they may change.
 */
const RENAMED: Readonly<Record<string, string>> = {
  "server/metadata/snapshot.ts PROMOTED_ACLS": "server/metadata/snapshot.ts TRACKED_ACLS",
};
/** The current paths of files and directories with codecs, by their paths in a release. */
const MOVED: Readonly<Record<string, string>> = {
  "server/partitions/read/": "server/controller/fetch/",
  "server/partitions/": "server/controller/",
  "server/controller/read/": "server/controller/fetch/",
  "server/metadata/folded_fields.ts": "server/metadata/backup/folded_fields.ts",
  "server/metadata/mirror_info.ts": "server/metadata/mirror/mirror_info.ts",
};

/** Returns the current name of a codec or a field of a release. */
export function currentNameOf(name: string): string {
  const moved = Object.keys(MOVED).find((path) => name.startsWith(path));
  return RENAMED[name] ?? (moved === undefined ? name : name.replace(moved, MOVED[moved]!));
}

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
      current: Reflect.get(current, key in current ? key : currentNameOf(key)),
    })
  );
}
