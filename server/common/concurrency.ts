/**
 * Concurrency limits for asynchronous work.
 *
 * @module
 */

/**
 * Visits all items, at most `concurrency` at a time. After the first failure it starts no new
 * visit, and throws that error once the visits in progress have finished.
 */
export async function forEachConcurrently<T>(
  items: Iterable<T> | AsyncIterable<T>,
  visit: (item: T) => unknown,
  { concurrency }: { concurrency: number },
): Promise<void> {
  const iterator = Symbol.asyncIterator in items
    ? items[Symbol.asyncIterator]()
    : items[Symbol.iterator]();
  const errors: unknown[] = [];
  const work = async () => {
    try {
      while (errors.length === 0) {
        const next = await iterator.next();
        if (next.done) return;
        await visit(next.value);
      }
    } catch (error) {
      errors.push(error);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  if (errors.length > 0) throw errors[0];
}

/** Like {@link forEachConcurrently}, but returns the results in the order of the items. */
export async function mapConcurrently<T, R>(
  items: readonly T[],
  map: (item: T) => Promise<R>,
  limit: { concurrency: number },
): Promise<R[]> {
  const results: R[] = [];
  await forEachConcurrently(items.keys(), async (at) => results[at] = await map(items[at]!), limit);
  return results;
}

/** Runs tasks one at a time, in the order of the calls. A failed task doesn't stop the next one. */
export class SerialTasks {
  #last: Promise<unknown> = Promise.resolve();

  /** Returns the result of `task`, which always starts asynchronously. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const result = this.#last.then(task);
    this.#last = result.catch(() => {});
    return result;
  }
}
