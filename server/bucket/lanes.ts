/**
 * Runs requests to the bucket concurrently, for the sweep and the verification.
 *
 * @module
 */

/** Maximum number of requests in flight. */
const REQUESTS_MAX = 8;

/** Visits all items. After the first failure it begins no further visit, and throws when the others have ended. */
export async function inLanes<T>(
  items: Iterator<T> | AsyncIterator<T>,
  visit: (item: T) => Promise<void> | void,
  { lanesMax = REQUESTS_MAX } = {},
): Promise<void> {
  const errors: unknown[] = [];
  const lane = async () => {
    for (let next; errors.length === 0 && !(next = await items.next()).done;) {
      await visit(next.value);
    }
  };
  const lanes = Array.from({ length: lanesMax }, () => lane().catch((e) => errors.push(e)));
  await Promise.all(lanes);
  if (errors.length > 0) throw errors[0];
}
