/**
 * Collects the items of a listing that takes a callback.
 *
 * @module
 */

/** Returns all items that `source.list()` visits. */
export async function visited<T>(
  source: { list(visit: (item: T) => void): Promise<void> },
): Promise<T[]> {
  const items: T[] = [];
  await source.list((item) => {
    items.push(item);
  });
  return items;
}
