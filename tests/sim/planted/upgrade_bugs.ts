/**
 * Planted bugs (`planted/bugs.ts`) for the rules in docs/internals/metadata.md. The next build
 * inherits each of them.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

/**
 * Creates a bug. `filter` selects a directed test. Without it, the scenario `nextBuild` must detect
 * the bug.
 */
function bug(rule: string, { filter, ...edit }: Edit & { filter?: string }): PlantedBug {
  const test = filter !== undefined &&
    { test: { file: "tests/sim/operations/mixed_builds_test.ts", filter } };
  return { rule, edits: [edit], scenario: "nextBuild", ...test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_UPGRADE_BUGS: Readonly<Record<string, PlantedBug>> = {
  featureBeforeFinalization: bug("UP1: a new command is rejected until the finalization", {
    file: "server/metadata/versions.ts",
    from: "if (state.format >= feature.format) return;",
    to: "return;",
  }),
  newestEncoding: bug("UP1: commands are encoded in the cluster's metadata version", {
    file: "server/metadata/metadata.ts",
    from: "encodeCommand(command, Math.max(format, this.state.format))",
    to: "encodeCommand(command)",
  }),
  finalizesWithOlderNode: bug("UP2: each registered node must support the new version", {
    file: "server/metadata/versions.ts",
    from: "if (older.length > 0) {",
    to: "if (false) {",
  }),
  olderNodeIsAdmitted: bug("UP3: peers reject the handshake of a node that is too old", {
    file: "server/cluster/membership/peer_acceptance.ts",
    from: "if (tooOld !== null) return",
    to: "if (false) return",
    filter: "missed the finalization",
  }),
  olderNodeFinalizes: bug("UP3: a node stops when it applies a version that it lacks", {
    file: "server/metadata/versions.ts",
    from: 'convertState(state, validateFormat(format, "log"), changes);',
    to: 'try { convertState(state, validateFormat(format, "log"), changes); } catch {}',
    filter: "before node.json",
  }),
  conversionRevokesRights: {
    rule: "UP5: the conversion at startup changes nobody's access rights",
    edits: [{
      file: "server/metadata/versions.ts",
      from: "retainPublicAcls(state.users, changes);",
      to: "",
    }],
    scenario: "lastRelease",
    test: { file: "tests/compatibility/conversion_test.ts", filter: "a start raises" },
  },
  versionNotInIdentity: bug("UP4: each node copies the metadata version to node.json", {
    file: "server/node/node.ts",
    from: "if (format > this.#identity.format) this.#updateIdentity({ format });",
    to: "",
  }),
};
