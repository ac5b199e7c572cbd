/**
 * For each rule, a trace that violates it. The checker must reject the offending event with the
 * rule's name, and accept the same trace without that event.
 *
 * @module
 */

import { APPENDS } from "./appends.ts";
import type { InvalidTrace } from "./invalid_trace.ts";
import { CURSORS_AND_DISKS } from "./cursors_and_disks.ts";
import { FAILOVERS } from "./failovers.ts";
import { SEALS } from "./seals.ts";

/** All invalid traces. */
export const INVALID_TRACES: readonly InvalidTrace[] = [
  ...APPENDS,
  ...SEALS,
  ...FAILOVERS,
  ...CURSORS_AND_DISKS,
];
