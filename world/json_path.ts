/**
 * Resolves paths such as `items.sku` in parsed JSON, for message filters and the console's columns.
 *
 * @module
 */

/** Maximum number of a path's names that one field's name can span. */
const JOINED_NAMES_MAX = 8;

/** The spellings that {@link parseJsonPath} accepts, for messages. */
export const JSON_PATH_FORMS = 'a path such as user.id, items[0].sku or .tags["a b"]';

/** One step: an index or all elements in brackets, a quoted name, or a plain name. */
const STEP = /\.?\[(\d*|\*)\]|\.?\[(?:"([^"\\]*)"|'([^'\\]*)')\]|\."([^"\\]*)"|\.([^.[\]"]+)/gy;

/**
 * Returns the names and indexes of a path, also in the spellings of jq and JSONPath. Returns `null`
 * for their other syntax, such as `..id`, `items.*` or `items | length`.
 */
export function parseJsonPath(text: string): string[] | null {
  const dotted = text.trim().replace(/^\$(?=[.[])/, "").replace(/^(?![.[])/, ".");
  const steps = [...dotted.matchAll(STEP)];
  if (steps.map(([step]) => step).join("") !== dotted) return null;
  if (steps.some(({ 5: plain = "" }) => /^\*$| \| |\(\)$|\?$/.test(plain))) return null;
  // A name applies to all elements of an array anyway.
  return steps.flatMap(([, index, ...names]) =>
    index === "" || index === "*" ? [] : index ?? names.find((name) => name !== undefined)!
  );
}

/**
 * Returns the values at a path. In an array, a number selects one element, and a name applies to
 * every element. `length` also selects the length of an array. A field's name may have dots.
 *
 * @param options.includesElements Also returns the elements of an array at the end of the path.
 */
export function valuesAt(
  json: unknown,
  path: readonly string[],
  { includesElements = false }: { includesElements?: boolean } = {},
): unknown[] {
  const found: unknown[] = [];
  // A queue instead of recursion, because arrays may be nested thousands of levels deep.
  const queue: [value: unknown, depth: number][] = [[json, 0]];
  for (const [value, depth] of queue) {
    const name = path[depth];
    if (name === undefined) found.push(value);
    if (typeof value !== "object" || value === null) continue;
    const endMax = Math.min(path.length, depth + JOINED_NAMES_MAX);
    for (let end = depth + 1, joined = name; end <= endMax; end++) {
      if (Object.hasOwn(value, joined!)) queue.push([Reflect.get(value, joined!), end]);
      if (end < endMax) joined += `.${path[end]}`;
    }
    if (
      Array.isArray(value) && (name === undefined ? includesElements : !/^\d+$/.test(name))
    ) {
      for (let at = 0; at < value.length; at++) {
        if (name === undefined) found.push(value[at]);
        else queue.push([value[at], depth]);
      }
    }
  }
  return found;
}
