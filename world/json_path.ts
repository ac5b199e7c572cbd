/**
 * Resolves paths such as `items.sku` in parsed JSON, for message filters and the console's columns.
 *
 * @module
 */

/** Maximum number of array elements that one lookup visits, because a lookup is a single step. */
const ELEMENTS_MAX = 10_000;

/**
 * Returns the values at a path. In an array, a number selects one element, and a name applies to
 * every element. `length` also selects the length of an array.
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
  let elementsLeft = ELEMENTS_MAX;
  for (const [value, depth] of queue) {
    const name = path[depth];
    if (name === undefined) found.push(value);
    if (typeof value !== "object" || value === null) continue;
    if (name !== undefined && Object.hasOwn(value, name)) {
      queue.push([(value as Record<string, unknown>)[name], depth + 1]);
    }
    if (
      Array.isArray(value) && (name === undefined ? includesElements : !/^\d+$/.test(name))
    ) {
      for (let at = 0; at < value.length && elementsLeft > 0; at++, elementsLeft--) {
        if (name === undefined) found.push(value[at]);
        else queue.push([value[at], depth]);
      }
    }
  }
  return found;
}
