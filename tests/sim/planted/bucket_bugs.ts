/**
 * Planted bugs (`planted/bugs.ts`) for the backup rules. A directed test of each rule detects its
 * bugs.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const PLANNER = "server/features/backup/planner.ts";
const SURVEY = "server/features/backup/survey.ts";
const SWEEP = "server/features/backup/sweep.ts";
const UPLOADER = "server/features/backup/uploader.ts";
const CLAIMS = "server/features/backup/claims.ts";
const INSPECTION = "server/features/backup/inspection.ts";
const CLOSING = "server/features/backup/restore/closing_segment.ts";
const COORDINATOR = "server/features/backup/restore/coordinator_state.ts";
const PLAN = "server/features/backup/restore/plan.ts";
const PARTITION = "server/features/backup/restore/restored_partition.ts";

/** Creates a bug. `filter` is a substring of the name of the test that detects it. */
function bug(rule: string, filter: string, ...edits: Edit[]): PlantedBug {
  const test = { file: "tests/sim/bucket/rules_test.ts", filter };
  return { rule, edits, scenario: "briefBucket", test, seedsMax: 1 };
}

/** Creates a bug that a test of rule 12 or 13 detects. */
function restorableBug(rule: string, filter: string, ...edits: Edit[]): PlantedBug {
  const test = { file: "tests/sim/bucket/restorable_test.ts", filter };
  return { ...bug(rule, filter, ...edits), test };
}

/** The planted bugs of this file, by name. */
export const PLANTED_BUCKET_BUGS: Readonly<Record<string, PlantedBug>> = {
  bucketVotes: bug("rule 1: the bucket never votes", "Rule 1:", {
    file: "server/node/wiring/replication.ts",
    from: "const failover = new Failover({",
    to: `const { fence } = link;
      link.fence = (node, target) => fence(node, target).catch(async () => {
        const newest = (await bucketCode.listRestorePoints(bucket.objects.store, base.clusterId)).at(-1);
        const { partitions } = await bucketCode.readRestorePoint(bucket.objects, newest.name);
        const { bytes, second } = partitions.find(({ name }) => name === target.partition);
        const end = { length: second.position, entries: second.offset, bytes, extraBytes: 0 };
        return { ...end, isCertain: true, cursor: null, listsFrom: null, transactions: null };
      });
      const failover = new Failover({`,
  }),
  uncommittedUploaded: bug("rule 2: only committed records are uploaded", "Rule 2:", {
    file: "server/features/backup/backup.ts",
    from: "const { bytes, offset, position } = led.writer.committed;",
    to: "const { payloadBytes: bytes, endOffset: offset, endPosition: position } = led.writer.log;",
  }),
  failedUploadSkipped: bug(
    "rule 3: a chunk counts as uploaded only after a successful response",
    "the fault refused",
    {
      file: PLANNER,
      from: "      if (isDone) {",
      to: `this.#covered.set(keyOf(name, segment.number), endIn(partition, segment));
      if (isDone) {`,
    },
  ),
  offloadedWithoutCheck: bug(
    "rule 4: a local copy is deleted only after a fresh check of its object",
    "Rule 4:",
    {
      file: "server/features/backup/tiers.ts",
      from: "    const { sha256 } = segment;",
      to: `if (segment.stored) return await this.#propose({ kind: "offloadSegments", prefix }, due);
      const { sha256 } = segment;`,
    },
  ),
  producersOffloaded: bug("rule 5: appends never need the bucket", "Rule 5:", {
    file: "server/metadata/backup/stored.ts",
    from: "  return segment.number === producersSegment ||",
    to:
      "  if (segment.count !== null) return false;\n  return segment.number === producersSegment ||",
  }),
  timeoutCountsAsDone: bug("rule 6: after a timeout the object is compared", "the fault cut", {
    file: UPLOADER,
    from: "found = mayBeThere ? await this.#findExisting(name, options) : null;",
    to: "found = mayBeThere ? own : null;",
  }),
  otherBytesAccepted: bug("rule 6: after status 412 the object is compared", "Rule 6:", {
    file: UPLOADER,
    from: "if (isSameObject(found, expected)) return expected;",
    to: "if (expected.lengthBytes >= 0) return expected;",
  }),
  sweptByNewestMetadata: bug("rule 7: the sweep uses the oldest retained metadata", "Rule 7", {
    file: SWEEP,
    from: "id !== null && await oldest.isGone(id)",
    to: "id !== null && this.#context.metadata.state.isGone(id)",
  }),
  tailsSweptByNewestMetadata: bug(
    "rule 7: the sweep of tail objects uses the oldest retained metadata",
    "Rule 7",
    {
      file: SWEEP,
      from: "await this.#deleteTails(oldest);",
      to: "await this.#deleteTails(new FoldedLogs(this.#context, this.#context.metadata.state));",
    },
  ),
  unknownObjectsSwept: bug(
    "rule 7: objects that are newer than that metadata are not obsolete",
    "Rule 7",
    {
      file: SWEEP,
      from: "id !== null && await oldest.isGone(id)",
      to: "id !== null && segmentWith(oldest.state, id) === undefined",
    },
  ),
  sameIdAfterRestore: bug("rule 8: a restored cluster has a new id", "Rule 8", {
    file: "server/features/backup/restore/restore.ts",
    from: "if (ids.tag !== old.tag) return ids;",
    to: "identity.clusterId = oldClusterId;\n    return ids;",
  }),
  noNumbersSkipped: bug(
    "rule 8: a restored cluster skips the numbers that clients may have seen",
    "Rule 8",
    {
      file: PLAN,
      from: "export const SKIPPED_SEGMENTS = 1000;",
      to: "export const SKIPPED_SEGMENTS = 1;",
    },
  ),
  compactedCountsAsStored: bug("rule 9: an upload counts only for its own generation", "Rule 9:", {
    file: "server/metadata/compaction/rewrites.ts",
    from:
      "    stored: command.object?.prefix ?? null,\n    sha256: command.object?.sha256 ?? null,",
    to: "",
  }),
  cursorBehindEnd: bug("rule 10: a restored offset never exceeds the high watermark", "Rule 10:", {
    file: COORDINATOR,
    from: "offset: Math.min(offset, end)",
    to: "offset",
  }),
  uploadWithoutClaim: restorableBug(
    "rule 12: a claim precedes each upload",
    "running nodes that starts later",
    {
      file: "server/features/backup/uploads.ts",
      from: "    await this.#claims.claim();",
      to:
        "    if (this.#context.metadata.state.backup.claimCount === 0) await this.#claims.claim();",
    },
  ),
  claimNotListed: restorableBug(
    "rule 12: a claim is checked after it is written",
    "claim the backup concurrently",
    {
      file: CLAIMS,
      from: "claim));\n    await this.requirePrefixOwnership();",
      to: "claim));",
    },
  ),
  claimsAreCounters: restorableBug(
    "rule 12: a claim has a random token",
    "claim the backup concurrently",
    {
      file: CLAIMS,
      from: 'random.uuid().replaceAll("-", "").slice(-16)',
      to: "`${claimCount}`",
    },
  ),
  conflictForgotten: restorableBug(
    "rule 12: a conflict survives a restart",
    "a clone that starts first",
    {
      file: "server/metadata/node_commands.ts",
      from: "  state.nodes.set(node.id, node);",
      to:
        "  state.nodes.set(node.id, node);\n  state.backup = { ...state.backup, conflict: null };",
    },
  ),
  otherClusterGoesOn: restorableBug(
    "rule 12: a conflict stops the backups of both clusters",
    "a clone that starts first",
    {
      file: CLAIMS,
      from: "    if (!this.#isClosed) await this.#put(closedObjectName(prefix));",
      to: "",
    },
  ),
  offloadedInConflict: restorableBug(
    "rule 12: a conflict stops offloading",
    "a conflict offloads nothing",
    {
      file: "server/features/backup/tiers.ts",
      from: "if (metadata.state.backup.conflict !== null) {",
      to: "if (false) {",
    },
  ),
  compactionIgnoresClaims: restorableBug(
    "rule 12: a conflict stops the uploads of compaction",
    "compaction of a clone",
    {
      file: "server/features/backup/new_log_upload.ts",
      from: "  await new Claims(context).requirePrefixOwnership();",
      to: "",
    },
  ),
  batchNotSent: {
    ...bug("rule 7: each step of the sweep flushes its deletions", "", {
      file: SWEEP,
      from: ".finally(() => this.#deletions.flush())",
      to: "",
    }),
    test: { file: "tests/sim/bucket/backup_test.ts", filter: "deletes in batches" },
  },
  oldPrefixStaysOpen: restorableBug(
    "rule 12: moving the backup closes the old prefix",
    "a clone does not sweep",
    {
      file: CLAIMS,
      from: "for (const old of unclosed)",
      to: "for (const old of [])",
    },
  ),
  newestNotChecked: restorableBug(
    "rule 13: each cycle checks the newest restore point",
    "an emptied bucket",
    {
      file: PLANNER,
      from: "    await this.#verifier.checkNewest();",
      to: "",
    },
  ),
  tailsNotVerified: restorableBug(
    "rule 13: verification detects gaps",
    "tail/minutes/ is deleted",
    {
      file: INSPECTION,
      from: "    await this.#findGaps(point, findings);\n    if (findings.gaps.length === 0)",
      to: "    if (findings.gaps.length === 0)",
    },
  ),
  repairTrustsChecksum: restorableBug(
    "rule 13: a repair reads the blocks back",
    "a repair does not trust",
    {
      file: "server/features/backup/object_check.ts",
      from: "if (!readsBlocks && await hasMatchingChecksum(",
      to: "if (await hasMatchingChecksum(",
    },
  ),
  sampleNotRead: restorableBug(
    "rule 13: verification detects modified bytes",
    "segments/ is changed",
    {
      file: INSPECTION,
      from: "    await this.#readSample(sample);",
      to: "",
    },
  ),
  segmentsNotVerified: {
    ...bug("rule 13: verification detects missing segments", "", {
      file: INSPECTION,
      from: "    await this.#findStored(listed, findings);",
      to: "",
    }),
    test: { file: "tests/sim/bucket/corruption_test.ts", filter: "Random bucket corruption" },
  },
  repairNotVerified: restorableBug(
    "rule 13: only a verification clears known corruption",
    "rolled-back bucket",
    {
      file: "server/features/backup/verifier.ts",
      from: "      return await this.#repair(findings)",
      to: "      await this.#record(null, missing);\n      return await this.#repair(findings)",
    },
  ),
  fullBucketNotSwept: restorableBug("rule 13: the sweep needs no write", "A full bucket", {
    file: PLANNER,
    from: "this.#sweeper.maybeFreeSpace();",
    to: "this.#sweeper.maybeSweep();",
  }),
  cursorsAskedLast: bug("M1: the offsets topic is surveyed before the messages", "M1 and M3", {
    file: SURVEY,
    from: `    await this.#runPass(others, "second", LATER_STEP_MS);`,
    to: `await this.#runPass(others, "second", LATER_STEP_MS);
      await this.#refreshMetadata();
      if (cursors === undefined) return;
      await this.#runPass([cursors], "second", LATER_STEP_MS);
      cursors.first = cursors.second;`,
  }),
  queuesBySecondPass: bug("M1: queues are surveyed before the messages", "M1: a queue", {
    file: PLAN,
    from: "const { first, firstSegment, second } = surveyed",
    to: "const { second: first, firstSegment, second } = surveyed",
  }),
  deposedLeaderAsked: bug("M2: metadata is confirmed before each step", "M2:", {
    file: SURVEY,
    from: "return this.#context.metadata.refresh();",
    to: "return Promise.resolve();",
  }, {
    file: PLANNER,
    from: "    await this.#refreshMetadata();\n    const snapshot =",
    to: "    const snapshot =",
  }),
  unknownCommitStays: bug(
    "M3: no commit is restored that the offsets topic lacks",
    "M3: a commit",
    {
      file: PLAN,
      from: "  await truncateUnknownCommits(partitions, { coordinator, records });",
      to: "",
    },
  ),
  decidedCommitAborted: bug(
    "M3: open transactions complete as the offsets topic records",
    "M3: open transactions",
    {
      file: CLOSING,
      from: "isCommit: isCommitted(open.transaction)",
      to: "isCommit: false",
    },
  ),
  transactionStaysOpen: bug(
    "M3: no transaction stays open after a restore",
    "M3: open transactions",
    {
      file: CLOSING,
      from: "of [...table?.openTransactions() ?? []]) {",
      to: "of []) {",
    },
  ),
  restorePointBeforeUploads: bug(
    "M4: all data that a restore point references is uploaded",
    "the fault refused",
    {
      file: PLANNER,
      from: "failed ??= upload;",
      to: "failed = undefined;",
    },
  ),
  roundWithoutEnd: bug("M5: a backup cycle ends within an hour", "M5:", {
    file: PLANNER,
    from: "- startMs > this.#context.cycleMsMax;",
    to: "- startMs > Infinity;",
  }),
  newerFormRestored: bug("M6: segments are restored as they were before step 1", "M6: compaction", {
    file: PLANNER,
    from: "indexBefore: survey.indexBefore,",
    to: "indexBefore: this.#context.machine.index,",
  }),
  neededTailSwept: bug("M6: tail objects are retained while a restore point needs them", "Rule 7", {
    file: SWEEP,
    from: "if (await this.#lengthOf(chunk) < neededLength) return;",
    to: "",
  }),
  timeOfPlanner: bug("M7: timestamps come from the object store", "M7:", {
    file: PLANNER,
    from: "const reportedMs = await this.#bucketMs();",
    to: "const reportedMs = Math.floor(clock.wallMs());",
  }),
  timeOfFailedRestorePoint: bug(
    "M7: timestamps of restore points strictly increase",
    "After a failed restore point",
    {
      file: PLANNER,
      from: "    this.#triedMs = timeMs;\n",
      to: "",
    },
  ),
  segmentsAgeInBucket: bug("M8: segments don't age between backup and restore", "M8:", {
    file: PARTITION,
    from: "sealedMs: later(segment.sealedMs)",
    to: "sealedMs: segment.sealedMs",
  }),
  groupsAgeInBucket: bug("M8: groups don't age between backup and restore", "M8:", {
    file: COORDINATOR,
    from: "{ ...commitMetadata, committedMs: wallMs }",
    to: "commitMetadata",
  }),
  producerIdKept: bug("M9: transactional ids get new producer ids", "Rule 8", {
    file: "server/features/transactions/transactional_id.ts",
    from:
      "    saved.producer = { producerId: now.newProducerId(), epoch: 0 };\n    saved.previous = null;\n    this.#touch(now);",
    to: "    saved.previous = null;\n    this.#touch(now);",
  }),
  gapRefused: bug("M9: a restored producer may leave a sequence gap", "Rule 8", {
    file: CLOSING,
    from: "    table.allowGaps();",
    to: "",
  }),
};
