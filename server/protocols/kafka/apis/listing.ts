/**
 * Builds the response of a request that lists all groups or all transactional ids. Kafka doesn't
 * paginate these.
 *
 * @module
 */

import { LimitExceededError } from "../../../common/mod.ts";
import { type Encodable, EncodedArray, type Fields } from "../codec/mod.ts";
import type { Call } from "./api.ts";

/** Maximum size of a listing, as a fraction of the memory budget, and in bytes. */
const BUDGET_FRACTION_MAX = 1 / 5;
const BYTES_MAX = 1024 ** 3;

/**
 * Builds a long array field of a response. It calls `list`, and encodes each row that `list` adds
 * at once. The result is only typed as an array: pass it to the response encoder, and don't read
 * it.
 *
 * @param schema The fields of a row, and the API's first flexible version.
 * @throws {LimitExceededError} if the encoded rows are too large.
 */
export async function listingOf<const F extends Fields>(
  { budgets, version }: Pick<Call, "budgets" | "version">,
  { flexible, row }: { flexible: number; row: F },
  list: (add: (row: Encodable<F>) => void) => Promise<void>,
): Promise<readonly Encodable<F>[]> {
  const rows = new EncodedArray(row, { version, isFlexible: version >= flexible });
  const bytesMax = Math.min(BYTES_MAX, Math.floor(BUDGET_FRACTION_MAX * budgets.memory.totalBytes));
  await list((each) => {
    rows.push(each);
    if (rows.lengthBytes <= bytesMax) return;
    throw new LimitExceededError(
      `the list exceeds ${bytesMax} bytes: use a filter, or increase --memory`,
    );
  });
  // Unchecked cast: the encoder accepts an `EncodedArray` for any array of its rows.
  return rows as unknown as readonly Encodable<F>[];
}
