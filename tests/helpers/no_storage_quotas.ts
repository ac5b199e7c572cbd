/**
 * Quotas for tests of parts that charge them.
 *
 * @module
 */

import { StorageQuotas } from "../../server/quotas/mod.ts";
import type { Clock } from "../../world/mod.ts";

/** Returns the quotas of a cluster in which no user has one. */
export function noStorageQuotas(clock: Clock): StorageQuotas {
  return new StorageQuotas({ clock, rateOf: () => null, broadcast: () => {} });
}
