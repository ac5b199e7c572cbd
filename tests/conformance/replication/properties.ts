/**
 * The safety properties of `spec/WalrusProperties.tla`. Each is checked after the steps that could break it.
 *
 * Some can't be broken in this model, because such a step is refused: `ReplicasAgree`, `SealedReplicasAreEqual` and
 * `SealedReplicasAreImmutable` (a replica appends only the writer's records at its own end, and is cut only at the
 * sealed length), `SingleWriterPerSegment` and `NoWritesPastOpenSegment` (`OpenWriter`), `SealedCountsStable`
 * (`Learn`).
 *
 * @module
 */

import type { Model, Proposal, SegmentModel } from "./model.ts";
import { hold } from "./refusal.ts";

/** Call this after a seal was committed. */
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
    "NoAckedEntryLost",
    () => `${name} is sealed at ${seal.length} records, ${segment.committed} were acknowledged`,
  );
  hold(
    seal.mayHaveLost || !partition.isSynced ||
      model.holding(segment, seal.length) >= segment.responsesNeeded - segment.lostOn.size,
    "SealedIsOnEnoughDisks",
    () =>
      `${name} is sealed at ${seal.length}, which ${
        model.holding(segment, seal.length)
      } nodes hold`,
  );
  hold(
    seal.cursor >= 0 && seal.cursor <= segment.base + seal.count,
    "ReadCursorBounds",
    () => `${name} is sealed with the cursor at ${seal.cursor}`,
  );
  const before = seal.mayHaveLost ? 0 : segment.cursorAfter(segment.committed);
  hold(
    partition.hasLost || seal.cursor >= before,
    "CursorNeverMovesBack",
    () => `${name} is sealed with the cursor at ${seal.cursor}, a move to ${before} was committed`,
  );
}

/** Call this after a writer has committed up to a new length. */
export function checkCommit(model: Model, segment: SegmentModel): void {
  const { committed, name, seal } = segment;
  hold(
    seal === null || seal.mayHaveLost || committed <= seal.length,
    "NoAckedEntryLost",
    () => `${name} was sealed at ${seal!.length} records, and now ${committed} are acknowledged`,
  );
  // After the partition is deleted, replicas may be removed before the writer knows it.
  const isGone = segment.goneAt !== Infinity;
  hold(
    isGone || !segment.partition.isSynced ||
      model.holding(segment, committed) >= segment.majority - segment.lostOn.size,
    "AckedIsOnAMajority",
    () => `${committed} records of ${name} are held by ${model.holding(segment, committed)} nodes`,
  );
}

/** Checks a proposed seal that may still be committed. */
export function checkProposal(segment: SegmentModel, proposal: Proposal): void {
  hold(
    proposal.mayHaveLost || segment.committed <= proposal.length,
    "EveryCountHoldsWhatWasAcked",
    () =>
      `${segment.name}: a seal at ${proposal.length} records may still be committed, and ` +
      `${segment.committed} are acknowledged`,
  );
}

/** Call this after a cursor's move was committed. */
export function checkMove(segment: SegmentModel, move: { from: number; to: number }): void {
  const { from, to } = move;
  hold(
    to >= (segment.unawaited?.from ?? from) || segment.partition.hasLost,
    "CursorNeverMovesBack",
    () => `${segment.name}: the cursor went from ${from} to ${to}`,
  );
  hold(
    to <= segment.base + segment.committedMessageCount,
    "ReadCursorBounds",
    () =>
      `${segment.name}: the cursor is at ${to}, ${
        segment.base + segment.committedMessageCount
      } are committed`,
  );
}
