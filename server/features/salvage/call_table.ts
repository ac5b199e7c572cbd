/**
 * The call table of salvage.
 *
 * @module
 */

import { type CallTable, onCluster } from "../../calls/mod.ts";
import type { ReportedDamage } from "./damage_report.ts";
import { lossText, placeText } from "./loss_text.ts";

/** The calls for damaged segments. */
export interface SalvageCalls {
  /**
   * Gives up what a segment in a node's status has lost. Resolves before the segment is rewritten.
   */
  acceptLoss(damage: ReportedDamage): Promise<void>;
}

/** The call table of salvage. */
export const SALVAGE_CALLS: CallTable<SalvageCalls> = {
  acceptLoss: {
    needs: onCluster("alter"),
    audit: (damage) => ["accept loss", placeText(damage), lossText(damage)],
  },
};
