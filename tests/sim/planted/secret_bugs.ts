/**
 * Planted bugs (`planted/bugs.ts`) for the cluster secret and the owner token.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const ROTATION_TEST = "tests/sim/operations/secret_rotation_test.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, test: { file, filter }, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_SECRET_BUGS: Readonly<Record<string, PlantedBug>> = {
  removalKeepsSecret: bug("each removal of a node rotates the secret", [
    ROTATION_TEST,
    "tokens of a removed node",
  ], {
    file: "server/metadata/node_commands.ts",
    from: "{ ...state.secret, isDue: true }",
    to: "{ ...state.secret }",
  }),
  retiredSecretAdmits: bug("a retired secret only authenticates a rejection", [
    ROTATION_TEST,
    "tokens of a removed node",
  ], {
    file: "server/cluster/membership/peer_acceptance.ts",
    from: " || !hello.isOutdated) return acceptance;",
    to: " || !hello.isOutdated || hello.isAuthenticated) return acceptance;",
  }),
  oldConnectionStays: bug("a connection authenticates with the new secret, or is closed", [
    ROTATION_TEST,
    "closes the connections",
  ], {
    file: "server/cluster/membership/secret_rotation.ts",
    from: "      rpcServer.disconnect(isOld, why);\n",
    to: "",
  }),
  registeredKeyIsDropped: bug("a node keeps its registered key until another one is registered", [
    ROTATION_TEST,
    "was down",
  ], {
    file: "server/cluster/membership/node_secret.ts",
    from: "    if (!before.isRegistered) return;\n",
    to: "",
  }),
};
