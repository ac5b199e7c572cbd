/**
 * The planted bugs (`planted_bugs.ts`) of the rules for an untrusted bucket, and of the restore rules that came with them.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const DATA_OBJECT = "server/features/backup/data_object.ts";
const PINNED_PATH = "world/real/pinned_path.ts";
const DIRECTORY_TEST = "world/real/directory_store_test.ts";
const HOSTILE_TEST = "tests/sim/hostile_restore_test.ts";
const OFFLOAD_TEST = "tests/sim/tiered_storage_test.ts";
const RESTORE_TEST = "tests/sim/hard_restores_test.ts";

/** `filter`: a part of the name of the test that finds it. */
function bug(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: "briefBucket", test: { file, filter }, seedsMax: 1 };
}

/** By name. */
export const PLANTED_TRUST_BUGS: Readonly<Record<string, PlantedBug>> = {
  readWithoutLimit: bug("U1: every read has a size limit", [
    "server/features/backup/formats_test.ts",
    "above the size limit",
  ], {
    file: "world/object_store.ts",
    from: " && end - start <= bytesMax) return",
    to: ") return",
  }),
  responseWithoutLimit: bug("U1: … also a response of S3", [
    "world/real/s3/store_test.ts",
    "at its size limit",
  ], {
    file: "world/real/s3/response_body.ts",
    from: "if (bytes.length <= bytesMax) return bytes;",
    to: "return bytes;",
  }),
  folderLinkFollowed: bug("U2: no path leads out of a directory", [
    DIRECTORY_TEST,
    "link to a directory",
  ], {
    file: PINNED_PATH,
    from: "constants.O_DIRECTORY | constants.O_NOFOLLOW",
    to: "constants.O_DIRECTORY",
  }),
  fileLinkFollowed: bug("U2: … nor does an object's name", [DIRECTORY_TEST, "only regular files"], {
    file: PINNED_PATH,
    from: "O_PATH | constants.O_NOFOLLOW",
    to: "O_PATH",
  }),
  pathUsedAfterCheck: bug("U2: … nor a link that comes after the check", [
    DIRECTORY_TEST,
    "during a call",
  ], {
    file: PINNED_PATH,
    from: "this.path = handle === null ? path : `${DESCRIPTORS}/${handle.fd}`;",
    to: "this.path = handle === null ? path : Deno.readLinkSync(`${DESCRIPTORS}/${handle.fd}`);",
  }),
  foreignFileTidied: bug("U2: … and only our own files are tidied", [
    DIRECTORY_TEST,
    "only temporary files",
  ], {
    file: "world/real/directory_store.ts",
    from: "if (!UNFINISHED_NAME.test(name)) continue;",
    to: "",
  }),
  hardLinkDisclosed: bug("U2: … and a copy discloses no hard link's target", [
    DIRECTORY_TEST,
    "hard link",
  ], {
    file: "world/real/directory_store.ts",
    from: "> 1 ? OWNER_MODE : FILE_MODE;",
    to: "> 1 ? FILE_MODE : FILE_MODE;",
  }),
  blockDigestIgnored: bug("U3: a block has the digest that its index names", [
    OFFLOAD_TEST,
    "A forged block",
  ], {
    file: DATA_OBJECT,
    from: 'if ("sha256" in block &&',
    to: "if (false &&",
  }),
  indexDigestIgnored: bug("U3: … and an index the one in metadata", [
    OFFLOAD_TEST,
    "A forged index",
  ], {
    file: DATA_OBJECT,
    from: "if (expected !== null && sha256 !== expected) {",
    to: "if (false) {",
  }),
  restoreIgnoresDigest: bug("U3: … also in a restore", [RESTORE_TEST, "no forged segment"], {
    file: "server/features/backup/restore/plan.ts",
    from: "    sha256: segment.sha256,",
    to: "    sha256: null,",
  }),
  forgeryReadFromTails: bug("U3: … which takes no tails in a forgery's place", [
    RESTORE_TEST,
    "no forged segment",
  ], {
    file: "server/features/backup/restore/backup_records.ts",
    from: "if (error instanceof DigestMismatchError) this.#tampered.add(object);",
    to: "",
  }),
  restorePointBelieved: bug("U4: a restore point's content is checked", [
    HOSTILE_TEST,
    "impossible names",
  ], {
    file: "server/features/backup/restore_point.ts",
    from: "  mustBeValidRestorePoint(restorePoint);",
    to: "",
  }),
  snapshotBreaksInvariant: bug("U4: … and no snapshot stops a node", [
    HOSTILE_TEST,
    "without an open segment",
  ], {
    file: "server/metadata/snapshot.ts",
    from: "if (segments.at(-1)?.count === null) return segments;",
    to: "if (segments) return segments;",
  }),
  unknownProducerRecovers: bug("M9: … and one that the restore point lacks is fenced", [
    RESTORE_TEST,
    "fences transactional",
  ], {
    file: "server/features/transactions/transactional_id.ts",
    from: "!now.isOwnProducerId(known.producerId)",
    to: "false",
  }),
  importTakesDefaults: bug("M10: a restored topic takes no defaults", [
    RESTORE_TEST,
    "none of the cluster's defaults",
  ], {
    file: "server/broker/topic_admin.ts",
    from: "isOwn || isImport ? {}",
    to: "isOwn ? {}",
  }),
};
