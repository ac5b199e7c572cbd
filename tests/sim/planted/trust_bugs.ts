/**
 * Planted bugs (`planted/bugs.ts`) for the handling of an untrusted bucket, and for related restore
 * rules.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const DATA_OBJECT = "server/features/backup/data_object.ts";
const HOSTILE_TEST = "tests/sim/bucket/hostile_restore_test.ts";
const OFFLOAD_TEST = "tests/sim/bucket/tiered_storage_test.ts";
const RESTORE_TEST = "tests/sim/bucket/restore_edge_cases_test.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_TRUST_BUGS: Readonly<Record<string, PlantedBug>> = {
  blockDigestIgnored: bug("U3: a block matches the digest in its index", [
    OFFLOAD_TEST,
    "A forged block",
  ], {
    file: DATA_OBJECT,
    from: 'if ("sha256" in block &&',
    to: "if (false &&",
  }),
  indexDigestIgnored: bug("U3: an index matches the digest in metadata", [
    OFFLOAD_TEST,
    "A forged index",
  ], {
    file: DATA_OBJECT,
    from: "if (expected !== null && sha256 !== expected) {",
    to: "if (false) {",
  }),
  restoreIgnoresDigest: bug("U3: a restore verifies digests", [RESTORE_TEST, "a forged segment"], {
    file: "server/features/backup/restore/plan.ts",
    from: "    sha256: segment.sha256,",
    to: "    sha256: null,",
  }),
  forgeryReadFromTails: bug("U3: a restore doesn't replace a forged segment with tail objects", [
    RESTORE_TEST,
    "a forged segment",
  ], {
    file: "server/features/backup/backup_records.ts",
    from: "if (error instanceof DigestMismatchError) this.#tampered.add(object);",
    to: "",
  }),
  restorePointBelieved: bug("U4: a restore point's content is validated", [
    HOSTILE_TEST,
    "invalid names or numbers",
  ], {
    file: "server/features/backup/restore_point.ts",
    from: "  validateRestorePoint(restorePoint);",
    to: "",
  }),
  snapshotBreaksInvariant: bug("U4: no malformed snapshot stops a node", [
    HOSTILE_TEST,
    "without an open segment",
  ], {
    file: "server/metadata/snapshot.ts",
    from: "if (segments.at(-1)?.count === null) return segments;",
    to: "if (segments) return segments;",
  }),
  unknownProducerRecovers: bug("M9: a producer that the restore point lacks is fenced", [
    RESTORE_TEST,
    "fences transactional",
  ], {
    file: "server/features/transactions/transactional_id.ts",
    from: "!now.isOwnProducerId(current.producerId)",
    to: "false",
  }),
  importTakesDefaults: bug("M10: a restored topic inherits no cluster defaults", [
    RESTORE_TEST,
    "none of the cluster's defaults",
  ], {
    file: "server/broker/topic_admin.ts",
    from: "isImport ? builtInValuesOf(inherited)",
    to: "false ? builtInValuesOf(inherited)",
  }),
};
