/**
 * Planted bugs (`planted_bugs.ts`) in the append path's optimizations: cached, shared and reused state.
 *
 * @module
 */

import type { PlantedBug } from "./planted_bugs.ts";

/** The planted bugs of this file, by name. */
export const PLANTED_APPEND_BUGS: Readonly<Record<string, PlantedBug>> = {};
