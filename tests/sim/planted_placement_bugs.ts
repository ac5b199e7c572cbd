/**
 * Planted bugs (`planted_bugs.ts`) for zone-aware placement.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, test: { file, filter }, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_PLACEMENT_BUGS: Readonly<Record<string, PlantedBug>> = {
  surplusIgnoresZones: bug("Z1: the surplus replica is one that shares a zone", [
    "server/cluster/placement/topology_test.ts",
    "the only replica of a zone",
  ], {
    file: "server/cluster/placement/topology.ts",
    from: "this.#costOf(b, replicas) - this.#costOf(a, replicas) ||",
    to: "",
  }),
  zoneHoldsQuorum: bug("Z2: no zone has half of the voters", [
    "server/cluster/placement/voters_test.ts",
    "a majority outside each zone",
  ], {
    file: "server/cluster/placement/voters.ts",
    from: "while (domainOf !== undefined && !survivesOutage(voters, domainOf)) voters.pop();",
    to: "",
  }),
  sealedForNoGain: bug("Z3: a misplaced segment is sealed only for a better placement", [
    "server/cluster/repair/housekeeping_test.ts",
    "would be equally misplaced",
  ], {
    file: "server/cluster/repair/housekeeping.ts",
    from: " && topology.isBetter(placer.placeNext(partition).replicas, replicas)",
    to: "",
  }),
  demotedDuringOutage: bug("Z4: no voter is demoted while another one is down", [
    "server/cluster/membership/membership_test.ts",
    "unless another voter is down",
  ], { file: "server/cluster/membership/membership.ts", from: " && this.#isLive(id)", to: "" }),
};
