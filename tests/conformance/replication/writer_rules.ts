/**
 * Rules for a segment's writer: `OpenWriter`, `AppendMessage`, `Consume`, `Commit`,
 * `ProposeRollover`.
 *
 * @module
 */

import type { EventOf } from "./metadata_rules.ts";
import { isForThisState } from "./metadata_rules.ts";
import { isMove, type Model, type NodeModel, type SegmentModel } from "./model.ts";
import { checkCommit, checkMove, checkProposal } from "./properties.ts";
import { need } from "./violation.ts";

/** Returns the event's node and segment. The segment must be in the node's metadata. */
export function mustKnow(
  model: Model,
  event: { node: number; partition: string; segment: number },
  rule: string,
): { node: NodeModel; segment: SegmentModel } {
  const node = model.node(event.node);
  const segment = model.segment(event);
  need(node.isUp, rule, "the node is down");
  need(segment !== undefined, rule, "the segment doesn't exist yet");
  need(
    segment!.openedAt <= node.applied,
    rule,
    () =>
      `the segment was opened at ${segment!.openedAt}, but the applied index is ${node.applied}`,
  );
  return { node, segment: segment! };
}

/** `OpenWriter`. */
export function openWriter(model: Model, event: EventOf<"openWriter">): void {
  const { node, segment } = mustKnow(model, event, "OpenWriter");
  const replica = model.replica(node, segment);
  need(segment.leader === node.id, "OpenWriter", `the leader is node ${segment.leader}`);
  need(!segment.isEndingAt(node.applied), "OpenWriter", "the node has applied BeginSeal");
  need(
    segment.runAt(node.applied) === node.run,
    "WriterNeverResumes",
    () => `only node epoch ${segment.runAt(node.applied)} may write, but this is ${node.run}`,
  );
  need(
    segment.opened === 0 || (segment.isAlone && segment === segment.partition.open),
    "SingleWriterPerSegment",
    "the segment already had a writer",
  );
  need(segment.begunAt === Infinity || segment.opened === 0, "OpenWriter", "it is sealing");
  need(event.length === replica.length, "OpenWriter", `the log has ${replica.length} records`);
  need(segment.isAlone || event.length === 0, "OpenWriter", "a replicated log must start empty");
  segment.opened++;
  segment.writer = { node: node.id, phase: "open", readTo: 0 };
  // A single replica syncs all its records before it resumes, which commits them.
  replica.told = event.length;
  replica.durable = replica.told;
  segment.acks.set(node.id, event.length);
  segment.committed = event.length;
}

function mustWrite(
  model: Model,
  event: { node: number; partition: string; segment: number },
  rule: string,
): SegmentModel {
  const { node, segment } = mustKnow(model, event, rule);
  need(segment.writer?.node === node.id, rule, "the node is not the writer");
  need(!segment.isEndingAt(node.applied), rule, "the node has applied BeginSeal");
  return segment;
}

/** `AppendMessage` and `Consume`. A batch is one step per message. */
export function append(model: Model, event: EventOf<"append">): void {
  const segment = mustWrite(model, event, "AppendMessage");
  const node = model.node(event.node);
  const replica = model.replica(node, segment);
  need(segment.writer!.phase === "open", "AppendMessage", `it is ${segment.writer!.phase}`);
  need(
    segment.openedAt <= node.leaseAt,
    "AppendsUnderLease",
    () =>
      node.leaseAt < 0
        ? "the node holds no lease"
        : `its lease is for metadata up to ${node.leaseAt}, but the segment was opened at ${segment.openedAt}`,
  );
  need(!replica.isFenced, "FenceRejectsAppends", "the writer's own replica is fenced");
  need(
    !replica.isUncertain && !node.hasUnclearedPowerLoss,
    "UncertainRejectsAppends",
    "the replica is uncertain",
  );
  need(
    event.position === replica.length &&
      (segment.isAlone || event.position === segment.records.length),
    "AppendAtLogEnd",
    () => `the log ends at ${replica.length}`,
  );
  if (event.records.some(isMove)) mustBeTake(segment, event);
  if (segment.isAlone) segment.truncate(event.position);
  for (const record of event.records) segment.add(record);
  replica.length = segment.records.length;
  replica.ghost = 0;
}

/**
 * At most one cursor move is in flight. The messages that it passes must be committed and read, or
 * trimmed.
 */
function mustBeTake(segment: SegmentModel, { records, position }: EventOf<"append">): void {
  const cursor = segment.cursorAfter(position);
  const to = -records[0]! - 1;
  // These records only repeat the cursor: a producer state table, the start or end of a transaction
  // with its related records, or queue state with its new delay lists.
  if (to === cursor && records.every((record) => !isMove(record) || record === records[0])) return;
  need(records.length === 1, "Consume", "a cursor move must be appended alone");
  const { unawaited } = segment;
  const settled = segment.cursorAfter(Math.max(segment.committed, unawaited?.length ?? 0));
  need(cursor === settled, "Consume", `a move to ${cursor} is not committed yet`);
  need(to >= (unawaited?.from ?? cursor), "CursorIsMonotonic", `the cursor is at ${cursor}`);
  need(
    to <= segment.base + segment.committedMessageCount,
    "Consume",
    () => `${segment.base + segment.committedMessageCount} messages are committed`,
  );
  const readTo = Math.max(segment.writer!.readTo, segment.partition.firstOffset);
  need(to === cursor || to <= readTo, "NoneSkipped", () => `messages were read up to ${readTo}`);
}

/** `TimeOutGet`. A smaller move may follow, because no client received the messages. */
export function doNotWait(model: Model, event: EventOf<"doNotWait">): void {
  const segment = model.segment(event);
  if (segment?.writer?.node !== event.node) return; // another node has become the leader
  const from = segment.unawaited?.from ?? segment.cursorAfter(segment.committed);
  segment.unawaited = { length: segment.records.length, from };
}

/** `Consume`. The messages must be committed, and must match those that the writer appended. */
export function take(model: Model, event: EventOf<"take">): void {
  const { node, segment } = mustKnow(model, event, "Consume");
  const { partition } = segment;
  let at = partition.segments.findLastIndex(({ base }) => base <= event.offset);
  let offset = event.offset;
  for (const record of event.records) {
    while (
      at >= 0 &&
      offset >= partition.segments[at]!.base + partition.segments[at]!.committedMessageCount
    ) {
      if (++at >= partition.segments.length) at = -1;
    }
    need(at >= 0, "ReadsOnlyCommitted", `message ${offset} is not committed`);
    const holder = partition.segments[at]!;
    need(
      holder.entryAt(offset - holder.base) === record,
      "ReadsAgree",
      () => `message ${offset} was written as ${holder.entryAt(offset - holder.base)}`,
    );
    offset++;
  }
  if (segment.writer?.node === node.id) segment.writer.readTo = offset;
}

/** `Commit`, one step per record. Clients receive their responses afterwards. */
export function commit(model: Model, event: EventOf<"commit">): void {
  const segment = mustWrite(model, event, "Commit");
  const replica = model.replica(model.node(event.node), segment);
  const { length } = event;
  need(segment.writer!.phase !== "counted", "CountIsFinal", "the seal is already proposed");
  need(
    length > segment.committed && length <= replica.length,
    "Commit",
    () => `${segment.committed} of ${replica.length} records are committed`,
  );
  const acks = segment.members.filter((id) => (segment.acks.get(id) ?? 0) >= length);
  need(
    acks.length >= segment.majority,
    "MajorityBeforeAck",
    () => `nodes ${acks} of ${segment.members} have acknowledged it`,
  );
  const from = segment.cursorAfter(segment.committed);
  segment.committed = length;
  checkCommit(model, segment);
  for (const proposal of segment.proposals) {
    if (isForThisState(segment, proposal)) checkProposal(segment, proposal);
  }
  checkMove(segment, { from, to: segment.cursorAfter(length) });
  const { unawaited } = segment;
  const isOver = unawaited !== null && segment.records.slice(unawaited.length, length).some(isMove);
  if (isOver) segment.unawaited = null;
}

/** The segment is closed for a rollover, because it is full or for another reason. */
export function close(model: Model, event: EventOf<"close">): void {
  const { node, segment } = mustKnow(model, event, "AppendMessage");
  if (segment.writer?.node !== node.id) return;
  if (segment.writer.phase === "open") segment.writer.phase = "closed";
}

/** The writer stops and takes no more steps. */
export function abandon(model: Model, event: EventOf<"abandon">): void {
  const { node, segment } = mustKnow(model, event, "AppendMessage");
  if (segment.writer?.node === node.id) segment.writer = null;
}

/**
 * Whether a seal has the correct cursor: the one after `length` records, or a later one if those
 * messages were trimmed.
 */
export function isCarriedOver(
  segment: SegmentModel,
  { length, cursor }: { length: number; cursor: number },
): boolean {
  const after = segment.cursorAfter(length);
  return cursor === after || (cursor > after && cursor <= segment.partition.firstOffset);
}

/** `ProposeRollover`. A lost proposal is retried with the same count. */
export function takeCount(model: Model, event: EventOf<"takeCount">): void {
  const { count, length, cursor } = event;
  const { run } = model.node(event.node);
  // A proposal may be retried after the writer has changed.
  const isAgain = model.segment(event)?.proposals.some((sent) =>
    sent.run === run && sent.count === count && sent.length === length && sent.cursor === cursor
  );
  if (isAgain) return;
  const segment = mustWrite(model, event, "ProposeRollover");
  need(segment.writer!.phase !== "open", "ProposeRollover", "the segment is still open");
  need(
    length === segment.committed,
    "ProposeRollover",
    `${segment.committed} records are committed`,
  );
  need(
    count === segment.entriesBefore(length),
    "ProposeRollover",
    () => `the log has ${segment.entriesBefore(length)} messages`,
  );
  need(
    isCarriedOver(segment, { length, cursor }),
    "CursorIsCarriedOver",
    () => `the cursor is at ${segment.cursorAfter(length)}`,
  );
  segment.writer!.phase = "counted";
  segment.proposals.push({ run, count, length, cursor, mayHaveLost: false });
}
