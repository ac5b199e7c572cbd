/**
 * Rules for replicas: `ReplicaAppend`, `Sync`, `CopyTail`, `CatchUp`, and truncation at the sealed
 * length.
 *
 * @module
 */

import type { EventOf } from "./metadata_rules.ts";
import type { Model, NodeModel, ReplicaModel, SegmentModel } from "./model.ts";
import { need } from "./violation.ts";
import { mustKnow } from "./writer_rules.ts";

interface Place {
  node: NodeModel;
  segment: SegmentModel;
  replica: ReplicaModel;
}

function placeOf(
  model: Model,
  event: { node: number; partition: string; segment: number },
  rule: string,
): Place {
  const node = model.node(event.node);
  const segment = model.segment(event);
  need(node.isUp, rule, "the node is down");
  need(segment !== undefined, rule, "the segment doesn't exist yet");
  return { node, segment: segment!, replica: model.replica(node, segment!) };
}

function mustBeCertain({ node, replica }: Place): void {
  need(
    !node.hasUnclearedPowerLoss && !replica.isUncertain,
    "UncertainRejectsAppends",
    "the replica is uncertain",
  );
}

/** `ReplicaAppend`, one step for each record. */
export function replicaAppend(model: Model, event: EventOf<"replicaAppend">): void {
  const { node, segment } = mustKnow(model, event, "ReplicaAppend");
  const replica = model.replica(node, segment);
  need(
    segment.members.includes(node.id) && segment.leader !== node.id,
    "ReplicaAppend",
    () => `the replicas are ${segment.members}, and the leader is ${segment.leader}`,
  );
  need(!segment.isSealedAt(node.applied), "ReplicaAppend", "the node has applied the seal");
  need(!replica.isFenced, "FenceRejectsAppends", "the replica is fenced");
  mustBeCertain({ node, segment, replica });
  extend(segment, replica, event);
}

/**
 * A replica appends only at its log end, and only the writer's record for that position, so
 * replicas never diverge.
 */
function extend(
  segment: SegmentModel,
  replica: ReplicaModel,
  event: { position: number; records: readonly number[] },
): void {
  const { position, records } = event;
  // A replica that is being deleted no longer counts. This append starts a new log.
  if (replica.isGoing && position === 0) {
    replica.length = 0;
    replica.isGoing = false;
  }
  need(position === replica.length, "AppendAtLogEnd", `the log ends at ${replica.length}`);
  for (let i = 0; i < records.length; i++) {
    need(
      segment.records[position + i] === records[i],
      "ReplicasAgree",
      () => {
        const actual = records[i];
        const expected = segment.records[position + i];
        return `the writer's record ${position + i} is ${expected}, not ${actual}`;
      },
    );
  }
  replica.length = position + records.length;
  replica.ghost = 0;
}

/**
 * `CatchUp` up to the sealed length, otherwise `CopyTail`. During a repair, the node may not have
 * applied the seal.
 */
export function copy(model: Model, event: EventOf<"copy">): void {
  const place = placeOf(model, event, "CopyTail");
  const { node, segment, replica } = place;
  const end = event.position + event.records.length;
  const isCatchUp = segment.isSealed && end <= segment.seal!.length;
  if (!isCatchUp) {
    need(
      !segment.isSealedAt(node.applied),
      "SealedRejectsCopies",
      () => `the sealed length is ${segment.seal!.length}`,
    );
    need(
      segment.members.includes(node.id),
      "CopyTail",
      () => `the replicas are ${segment.members}`,
    );
    need(replica.isFenced, "CopyTail", "the replica is not fenced");
    need(
      end <= segment.copyTarget,
      "CopyTail",
      () => `recoveries have decided to copy at most ${segment.copyTarget} records`,
    );
  }
  extend(segment, replica, event);
}

/**
 * `Sync` of one segment, and its acknowledgement. Fenced and uncertain replicas acknowledge
 * nothing.
 */
export function acknowledge(model: Model, event: EventOf<"acknowledge">): void {
  const { node, segment } = mustKnow(model, event, "Sync");
  const replica = model.replica(node, segment);
  const { length } = event;
  need(segment.members.includes(node.id), "Sync", () => `the replicas are ${segment.members}`);
  need(!replica.isFenced, "NoAckWhenFenced", "the replica is fenced");
  mustBeCertain({ node, segment, replica });
  need(length <= replica.length, "Sync", `the log ends at ${replica.length}`);
  if (segment.partition.isSynced) replica.durable = Math.max(replica.durable, length);
  replica.told = Math.max(replica.told, length);
  segment.acks.set(node.id, Math.max(segment.acks.get(node.id) ?? 0, length));
}

/**
 * `Readable`, on any replica. A read must return only committed messages, exactly as the writer
 * appended them, so two reads never differ.
 */
export function read(model: Model, event: EventOf<"read">): void {
  const { segment } = placeOf(model, event, "Readable");
  const { known, offset, records } = event;
  need(offset + records.length <= known, "Readable", `only ${known} messages are known committed`);
  need(
    known <= segment.readableEntries,
    "ReadsOnlyCommitted",
    () => `${segment.readableEntries} messages are committed, but the read allows ${known}`,
  );
  for (const [i, record] of records.entries()) {
    need(
      segment.entryAt(offset + i) === record,
      "ReadsAgree",
      () => `message ${offset + i} was written as ${segment.entryAt(offset + i)}`,
    );
  }
}

/** `Sync` of copied records. */
export function sync(model: Model, event: EventOf<"sync">): void {
  const { segment, replica } = placeOf(model, event, "Sync");
  need(event.length <= replica.length, "Sync", `the log ends at ${replica.length}`);
  if (segment.partition.isSynced) replica.durable = Math.max(replica.durable, event.length);
}

/** Not in the specification: a full disk rolls back unacknowledged records. */
export function takeBack(model: Model, event: EventOf<"takeBack">): void {
  const { segment, replica } = placeOf(model, event, "RollBack");
  const { length } = event;
  need(length <= replica.length, "RollBack", `the log ends at ${replica.length}`);
  const kept = Math.max(replica.durable, replica.told);
  // A deleted segment needs no records, but a node that has not applied the deletion continues at
  // this length.
  need(
    segment.goneAt !== Infinity || length >= Math.min(kept, replica.length),
    "AckedIsReplicated",
    () => `${kept} records were acknowledged, but the log is rolled back to ${length}`,
  );
  replica.ghost = Math.max(replica.ghost, replica.length);
  replica.length = length;
}

/** The part of `Learn` that truncates a replica at the sealed length. */
export function cut(model: Model, event: EventOf<"cut" | "cutUnsynced">): void {
  const { node, segment, replica } = placeOf(model, event, "TruncateSealed");
  need(segment.isSealedAt(node.applied), "TruncateSealed", "the node has not applied the seal");
  need(
    event.length === segment.seal!.length,
    "TruncateSealed",
    `the sealed length is ${segment.seal!.length}`,
  );
  if (event.kind === "cutUnsynced") replica.ghost = Math.max(replica.ghost, replica.length);
  replica.length = Math.min(replica.length, event.length);
  replica.durable = Math.min(replica.durable, event.length);
  replica.told = Math.min(replica.told, event.length);
}

/** Completes a `discard` or `delete`, unless a new replica has been created since. */
export function deleted(model: Model, event: EventOf<"deleted">): void {
  const { replica } = placeOf(model, event, "Delete");
  if (!replica.isGoing) return;
  replica.length = 0;
  replica.durable = 0;
  replica.isGoing = false;
}

/**
 * A corrupt replica is deleted and copied again from a complete one. The specification models this
 * as `LoseDisk`.
 */
export function discard(model: Model, event: EventOf<"discard">): void {
  const { node, segment, replica } = placeOf(model, event, "Discard");
  need(segment.isSealedAt(node.applied), "Discard", "the node has not applied the seal");
  const others = [...model.nodes.values()].filter((other) => other !== node);
  const whole = others.filter((other) =>
    (other.replicas.get(segment)?.length ?? 0) >= segment.seal!.length
  );
  need(whole.length > 0, "Discard", "no other node has a complete replica");
  replica.isGoing = true;
  replica.durable = 0;
  replica.told = 0;
}

/** Not in the specification: a node deletes a replica that repair has moved to another node. */
export function remove(model: Model, event: EventOf<"delete">): void {
  const { node, segment, replica } = placeOf(model, event, "Delete");
  if (segment.goneAt > node.applied) {
    need(segment.isSealedAt(node.applied), "Delete", "the node has not applied the seal");
    need(
      !segment.holdersAt(node.applied).includes(node.id),
      "Delete",
      "the node is in the replica set",
    );
  }
  replica.isGoing = true;
  replica.durable = 0;
  replica.told = 0;
}
