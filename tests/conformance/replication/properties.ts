/**
 * The safety properties of `spec/WalrusProperties.tla`. Each is checked after the steps that could
 * violate it.
 *
 * Some properties hold by construction, because the checker rejects any step that would violate
 * them:
 *
 * - `ReplicasAgree`, `SealedReplicasAreEqual` and `SealedReplicasAreImmutable`: a replica appends
 *   only the writer's records at its log end, and is truncated only to the sealed length.
 * - `SingleWriterPerSegment` and `NoWritesPastOpenSegment`: see `OpenWriter`.
 * - `SealedCountsStable`: see `Learn`.
 *
 * @module
 */

import type { Model, Proposal, SegmentModel } from "./model.ts";
import { hold } from "./violation.ts";

/** Checks the properties after a seal has committed. */
export function checkSeal(model: Model, segment: SegmentModel): void {
  const seal = segment.seal!;
  const { name, partition } = segment;
  hold(
    seal.length <= segment.records.length,
    "SequentialWriteOrder",
    () =>
      `${name} is sealed at ${seal.length} records, ${segment.records.length} were ever appended`,
  );
  hold(
    seal.mayHaveLost || segment.committed <= seal.length,
    "NoAckedMessageLost",
    () => `${name} is sealed at ${seal.length} records, ${segment.committed} were acknowledged`,
  );
  hold(
    seal.mayHaveLost || !partition.isSynced ||
      model.holding(segment, seal.length) >= segment.responsesNeeded - segment.lostOn.size,
    "SealedIsReplicated",
    () => {
      const holders = model.holding(segment, seal.length);
      return `${name} is sealed at ${seal.length}, but only ${holders} nodes have it`;
    },
  );
  hold(
    seal.cursor >= 0 && seal.cursor <= segment.base + seal.count,
    "ReadCursorBounds",
    () => `${name} is sealed with the cursor at ${seal.cursor}`,
  );
  const before = seal.mayHaveLost ? 0 : segment.cursorAfter(segment.committed);
  hold(
    partition.hasLost || seal.cursor >= before,
    "CursorIsMonotonic",
    () => `${name} is sealed with the cursor at ${seal.cursor}, a move to ${before} was committed`,
  );
}

/** Checks the properties after a writer has advanced its committed length. */
export function checkCommit(model: Model, segment: SegmentModel): void {
  const { committed, name, seal } = segment;
  hold(
    seal === null || seal.mayHaveLost || committed <= seal.length,
    "NoAckedMessageLost",
    () => `${name} was sealed at ${seal!.length} records, and now ${committed} are acknowledged`,
  );
  // After the partition is deleted, replicas may be removed before the writer applies the deletion.
  const isGone = segment.goneAt !== Infinity;
  hold(
    isGone || !segment.partition.isSynced ||
      model.holding(segment, committed) >= segment.majority - segment.lostOn.size,
    "AckedIsReplicated",
    () => `${committed} records of ${name} are on only ${model.holding(segment, committed)} nodes`,
  );
}

/** Checks a proposed seal that may still commit. */
export function checkProposal(segment: SegmentModel, proposal: Proposal): void {
  hold(
    proposal.mayHaveLost || segment.committed <= proposal.length,
    "ProposedSealCoversAcked",
    () =>
      `${segment.name}: a seal at ${proposal.length} records may still be committed, and ` +
      `${segment.committed} are acknowledged`,
  );
}

/** Checks the properties after a cursor move has committed. */
export function checkMove(segment: SegmentModel, move: { from: number; to: number }): void {
  const { from, to } = move;
  hold(
    to >= (segment.unawaited?.from ?? from) || segment.partition.hasLost,
    "CursorIsMonotonic",
    () => `${segment.name}: the cursor moved from ${from} to ${to}`,
  );
  hold(
    to <= segment.base + segment.committedMessageCount,
    "ReadCursorBounds",
    () => {
      const committedEnd = segment.base + segment.committedMessageCount;
      return `${segment.name}: the cursor is at ${to}, ${committedEnd} are committed`;
    },
  );
}
