/**
 * Planted bugs (`planted_bugs.ts`) for the read cache.
 *
 * @module
 */

import type { PlantedBug } from "./planted_bugs.ts";

/** The planted bugs of this file, by name. */
export const PLANTED_READ_CACHE_BUGS: Readonly<Record<string, PlantedBug>> = {};
