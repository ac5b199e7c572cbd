/**
 * A random source for tests that expect exact backoff delays.
 *
 * @module
 */

import type { Random } from "../../world/mod.ts";

/** Always returns 0. */
export const NO_JITTER: Random = {
  nextU32: () => 0,
  below: () => 0,
  uuid: () => "00000000-0000-4000-8000-000000000000",
};
