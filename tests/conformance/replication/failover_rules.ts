/**
 * Rules for failover: `StartRecovery`, `Fence`, `HandleFence`, `Decide`, `ProposeSeal`.
 *
 * @module
 */

import type { EventOf } from "./metadata_rules.ts";
import { isForThisState } from "./metadata_rules.ts";
import { isMove, type Model, type SegmentModel } from "./model.ts";
import { checkProposal } from "./properties.ts";
import { need } from "./violation.ts";
import { isCarriedOver, mustKnow } from "./writer_rules.ts";

/** `StartRecovery`. The leader may still be alive. */
export function startRecovery(model: Model, event: EventOf<"startRecovery">): void {
  const { segment } = mustKnow(model, event, "StartRecovery");
  segment.isBeginProposed = true;
}

/** `Fence`. The segment may not be in the node's metadata yet. */
export function fence(model: Model, event: EventOf<"fence">): void {
  const { node, segment } = mustBeAsked(model, event, "Fence");
  model.replica(node, segment).isFenced = true;
}

function mustBeAsked(
  model: Model,
  event: { node: number; partition: string; segment: number },
  rule: string,
): { node: ReturnType<Model["node"]>; segment: SegmentModel } {
  const node = model.node(event.node);
  const segment = model.segment(event);
  need(node.isUp, rule, "the node is down");
  need(segment !== undefined, rule, "the segment doesn't exist yet");
  need(segment!.begunAt !== Infinity, rule, "BeginSeal is not committed");
  need(segment!.members.includes(node.id), rule, () => `the replicas are ${segment!.members}`);
  return { node, segment: segment! };
}

/** `HandleFence`, on the replica. The response may be delayed. */
export function handleFence(model: Model, event: EventOf<"handleFence">): void {
  const { node, segment } = mustBeAsked(model, event, "HandleFence");
  const replica = model.replica(node, segment);
  const { length, isCertain } = event;
  need(replica.isFenced, "FenceIsDurable", "the fence is not durable");
  need(
    length >= replica.durable && length <= replica.length,
    "HandleFence",
    () => `the log has ${replica.length} records, of which ${replica.durable} are durable`,
  );
  need(
    event.entries === segment.entriesBefore(length),
    "HandleFence",
    () => `the log has ${segment.entriesBefore(length)} messages`,
  );
  need(
    event.cursor === lastMove(segment, length),
    "HandleFence",
    () => `the last cursor move is to ${lastMove(segment, length)}`,
  );
  // A node forgets that a replica was uncertain once it has stored the seal (`Fences.shrink`). Its
  // response to a late request decides nothing, because metadata rejects a second seal.
  if (isCertain && !segment.isSealedAt(node.applied)) {
    need(
      !replica.isUncertain && !node.hasUnclearedPowerLoss && !replica.mustBeUncertain,
      "QuorumExcludesUncertain",
      () => "the replica may have lost acknowledged records",
    );
    need(
      length >= (segment.acks.get(node.id) ?? 0) || segment.isSealed,
      "FenceSyncsLog",
      () => `${segment.acks.get(node.id)} records were acknowledged`,
    );
  }
  replica.durable = length;
  const given = segment.given.get(node.id) ?? [];
  given.push({ length, isCertain });
  segment.given.set(node.id, given);
}

function lastMove(segment: SegmentModel, length: number): number | null {
  for (let at = length - 1; at >= 0; at--) {
    const record = segment.records[at]!;
    if (isMove(record)) return -record - 1;
  }
  return null;
}

/**
 * `Decide`. Requires a quorum of responses that replicas actually sent. The longest log determines
 * the length.
 */
export function decide(model: Model, event: EventOf<"decide">): void {
  const { node, segment } = mustKnow(model, event, "Decide");
  need(
    segment.isEndingAt(node.applied),
    "Decide",
    "the node has not applied BeginSeal",
  );
  const { answers, length, mayHaveLost } = event;
  const responders = new Set(answers.map((answer) => answer.node));
  need(responders.size === answers.length, "RecoveryQuorum", "a response is counted twice");
  for (const answer of answers) {
    const given = segment.given.get(answer.node) ?? [];
    need(
      given.some((one) => one.length === answer.length && one.isCertain === answer.isCertain),
      "HandleFence",
      () => `node ${answer.node} never reported length ${answer.length}`,
    );
  }
  // Traces have no clock, so the wait is not checked. Their disks honor fsync, so an unproven
  // replica has lost nothing.
  for (const answer of answers.filter(({ isPresumed }) => isPresumed)) {
    need(
      answer.length >= (segment.acks.get(answer.node) ?? 0) || segment.isSealed ||
        segment.members.every((id) => segment.given.has(id)),
      "QuorumExcludesUncertain",
      () => `node ${answer.node} has lost acknowledged records, but counts as unproven`,
    );
  }
  const certain = answers.filter((answer) => answer.isCertain || answer.isPresumed).length;
  const hasQuorum = certain >= segment.responsesNeeded;
  need(
    hasQuorum || answers.length === segment.members.length,
    "RecoveryQuorum",
    () => `${certain} of ${answers.length} responses are certain, need ${segment.responsesNeeded}`,
  );
  need(
    mayHaveLost === !hasQuorum,
    "LossIsReported",
    () => `${certain} responses are certain, need ${segment.responsesNeeded}`,
  );
  need(
    length === Math.max(...answers.map((answer) => answer.length)),
    "LongestLogWins",
    () => `the reported lengths are ${answers.map((answer) => answer.length)}`,
  );
  const isPresumed = hasQuorum && answers.length < segment.members.length &&
    answers.filter(({ isCertain }) => isCertain).length < segment.responsesNeeded;
  segment.decisions.set(node.id, { length, mayHaveLost, isPresumed });
  segment.copyTarget = Math.max(segment.copyTarget, length);
}

/** `ProposeSeal`. The tail must already be on R − W + 1 disks. */
export function proposeSeal(model: Model, event: EventOf<"proposeSeal">): void {
  const { node, segment } = mustKnow(model, event, "ProposeSeal");
  const { count, length, cursor, mayHaveLost } = event;
  const decision = segment.decisions.get(node.id);
  need(decision !== undefined, "ProposeSeal", "the node has no quorum of responses");
  need(
    length === decision!.length && count === segment.entriesBefore(length),
    "CountFromFencedLogs",
    () => `the longest log has ${decision!.length} records`,
  );
  const { isPresumed } = decision!;
  need(
    mayHaveLost === decision!.mayHaveLost,
    "LossIsReported",
    "it contradicts the responses",
  );
  // A node that has already applied a seal uses that seal's cursor. Its proposal is obsolete
  // anyway.
  need(
    segment.isSealedAt(node.applied) || isCarriedOver(segment, { length, cursor }),
    "CursorIsCarriedOver",
    () => `the cursor is at ${segment.cursorAfter(length)}`,
  );
  // Nodes delete their replicas of a deleted segment. A proposal from a node with older metadata is
  // obsolete.
  const isOver = segment.isSealed || segment.goneAt !== Infinity;
  need(
    isOver || model.holding(segment, length) >= segment.responsesNeeded,
    "TailCopiedToQuorum",
    () => `${model.holding(segment, length)} nodes have the complete log`,
  );
  const proposal = {
    run: null,
    count,
    length,
    cursor,
    mayHaveLost,
    isPresumed: isPresumed && !mayHaveLost,
  };
  segment.proposals.push(proposal);
  if (!isForThisState(segment, proposal)) return;
  checkProposal(segment, proposal);
}
