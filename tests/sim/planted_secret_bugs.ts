/**
 * Planted bugs (`planted_bugs.ts`) for the cluster secret and the owner token.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const ROTATION_TEST = "tests/sim/secret_rotation_test.ts";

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
    file: "server/metadata/state.ts",
    from: "{ ...this.secret, isDue: true }",
    to: "{ ...this.secret }",
  }),
  retiredSecretAdmits: bug("a retired secret only authenticates a rejection", [
    ROTATION_TEST,
    "tokens of a removed node",
  ], {
    file: "server/cluster/membership/admission.ts",
    from: " || !hello.isOutdated) return admission;",
    to: " || !hello.isOutdated || hello.isAuthenticated) return admission;",
  }),
  oldConnectionStays: bug("a connection authenticates with the new secret, or is closed", [
    ROTATION_TEST,
    "closes the connections",
  ], {
    file: "server/cluster/membership/secret_rotation.ts",
    from: "      rpcServer.disconnect(isOld, why);\n",
    to: "",
  }),
  forgedRotation: bug("a rotation is valid only if it is based on the node's current secret", [
    "server/cluster/membership/sealed_secret_test.ts",
    "forged",
  ], {
    file: "server/cluster/membership/sealed_secret.ts",
    from: "ENCODER.encode(own.secret)) ? secret : null;",
    to: "ENCODER.encode(ancestor)) ? secret : null;",
  }),
  registeredKeyIsDropped: bug("a node keeps its registered key until another one is registered", [
    ROTATION_TEST,
    "was down",
  ], {
    file: "server/cluster/membership/node_secret.ts",
    from: "    if (!before.isRegistered) return;\n",
    to: "",
  }),
  rotationSkipsMember: bug("a rotation is encrypted for exactly the members", [
    "server/metadata/secret_state_test.ts",
    "exactly",
  ], {
    file: "server/metadata/secret_state.ts",
    from: " || !isForMembers) {",
    to: ") {",
  }),
  tokenGoesToAddress: bug("the owner token is sent only to the socket in the data directory", [
    "cli/common/owner_socket_test.ts",
    "never over TCP",
  ], {
    file: "cli/common/owner_socket.ts",
    from: ", network: { connect } };",
    to: " };",
  }),
  tokenWorksAnywhere: bug("the owner token is valid only on the node's host", [
    "server/auth/access_control_test.ts",
    "only from the node's own host",
  ], {
    file: "server/auth/client_access.ts",
    from: " && !this.#deps.isLocal ? null : caller;",
    to: " ? caller : caller;",
  }),
};
