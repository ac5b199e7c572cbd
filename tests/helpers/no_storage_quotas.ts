/**
 * Storage quotas for tests of components that depend on them.
 *
 * @module
 */

import { StorageQuotas } from "../../server/quotas/mod.ts";
import type { Clock } from "../../world/mod.ts";

/** Returns the storage quotas of a cluster in which no user has a limit. */
export function noStorageQuotas(clock: Clock): StorageQuotas {
  return new StorageQuotas({ clock, rateOf: () => null, broadcast: () => {} });
}
