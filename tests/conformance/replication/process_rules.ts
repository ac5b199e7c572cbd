/**
 * Rules for processes: `Crash`, `LoseDisk`, `Restart`. The disk state after a crash is reported
 * only at the restart.
 *
 * A restart consists of four events: `restart` (the logs on disk), `remember` (the fences), `ready`
 * (the uncertain segments), and the command that registers the node epoch (which determines the
 * segments that the node may lead).
 *
 * @module
 */

import type { EventOf } from "./metadata_rules.ts";
import type { Model, NodeModel, ReplicaModel, SegmentModel } from "./model.ts";
import { need } from "./violation.ts";

/** `Crash`: the process exits. */
export function crash(model: Model, event: EventOf<"crash">): void {
  end(model, model.node(event.node));
}

function end(model: Model, node: NodeModel): void {
  node.isUp = false;
  node.leaseAt = -1;
  for (const { segments } of model.partitions.values()) {
    for (const segment of segments) {
      if (segment.writer?.node === node.id) segment.writer = null;
      segment.decisions.delete(node.id);
    }
  }
}

/**
 * `RefreshLease`. The lease covers the segments that the node leads according to its current
 * metadata.
 */
export function refreshLease(model: Model, event: EventOf<"refreshLease">): void {
  const node = model.node(event.node);
  need(node.isUp, "RefreshLease", "the node is down");
  node.leaseAt = event.isHeld ? node.applied : -1;
}

/** `Restart`. If the data directory has a new incarnation, also `LoseDisk`. */
export function restart(model: Model, event: EventOf<"restart">): void {
  const node = model.node(event.node);
  const isSynced = event.durability === "each";
  need(node.run !== event.run, "Restart", "it reuses the previous node epoch");
  const isWiped = node.incarnation !== "" && node.incarnation !== event.incarnation;
  const kept = new Map(event.logs.map((log) => [`${log.partition}/${log.segment}`, log]));
  if (isWiped) need(kept.size === 0, "LoseDisk", "a new data directory has segments");
  else for (const [segment, replica] of node.replicas) mustKeep({ segment, replica, kept, node });
  for (const log of event.logs) {
    const segment = model.segment(log);
    need(
      log.length === 0 || segment !== undefined,
      "Restart",
      () => `unknown partition ${log.partition}`,
    );
  }
  end(model, node);
  for (const [segment, replica] of node.replicas) {
    const log = kept.get(segment.name);
    keep({ segment, replica, node }, { length: log?.length ?? 0, isWiped });
    if (log?.isCertain === false) replica.isUncertain = true;
  }
  node.isUp = true;
  node.run = event.run;
  node.incarnation = event.incarnation;
  node.applied = 0;
  node.hasUnclearedPowerLoss = true;
  model.isSyncedByDefault = isSynced;
}

interface Kept {
  segment: SegmentModel;
  replica: ReplicaModel;
  node: NodeModel;
}

/**
 * All durable records and any prefix of the others survive a crash. The exception is a corrupt
 * disk, after which the node must report that it is uncertain in that log or in all logs
 * (`remember`).
 */
function mustKeep(
  { segment, replica, kept, node }: Kept & {
    kept: Map<string, { length: number; entries: number; isCertain: boolean }>;
  },
): void {
  const log = kept.get(segment.name);
  const { length, entries } = log ?? { length: 0, entries: 0 };
  if (replica.isGoing && length === 0) return;
  if (log?.isCertain === false && length <= replica.length) return;
  if (log === undefined) return; // the log is lost, so `keep()` requires that the node is uncertain
  // The tail after the sealed length may have been truncated already.
  const least = segment.isSealedAt(node.applied)
    ? Math.min(replica.durable, segment.seal!.length)
    : replica.durable;
  need(
    length >= least && length <= Math.max(replica.length, replica.ghost),
    "Crash",
    () => `${segment.name} had ${replica.length} records (${least} durable), but now has ${length}`,
  );
  need(
    entries === segment.entriesBefore(length),
    "Crash",
    () => `${segment.entriesBefore(length)} of ${length} records of ${segment.name} were messages`,
  );
}

function keep({ segment, replica, node }: Kept, left: { length: number; isWiped: boolean }): void {
  if (left.length < replica.durable) segment.lostOn.add(node.id);
  if (left.isWiped && replica.durable >= (segment.seal?.length ?? Infinity)) {
    segment.lostWholeOn.add(node.id);
  }
  const had = replica.isGoing ? 0 : replica.durable;
  replica.length = left.length;
  replica.durable = Math.min(replica.durable, left.length);
  replica.told = Math.min(replica.told, left.length);
  replica.ghost = 0;
  if (replica.length === 0) replica.isGoing = false;
  if (left.isWiped) {
    replica.isFenced = false;
    replica.isUncertain = false;
  }
  const told = Math.max(segment.acks.get(node.id) ?? 0, had);
  const hasForgotten = left.length < told || left.isWiped;
  if (hasForgotten && !segment.isSealed) replica.mustBeUncertain = true;
  if (segment.isAlone && segment.leader === node.id && !segment.isSealed) {
    segment.truncate(left.length);
    segment.committed = Math.min(segment.committed, left.length);
  }
}

const nameOf = (at: { partition: string; segment: number }): string =>
  `${at.partition}/${at.segment}`;

/**
 * `Restart`. The node must have every fence that it confirmed, or report that it is uncertain in
 * all segments.
 */
export function remember(model: Model, event: EventOf<"remember">): void {
  const node = model.node(event.node);
  need(node.isUp, "Restart", "the node is down");
  const fenced = new Set(event.fenced.map(nameOf));
  const uncertain = new Set(event.uncertain.map(nameOf));
  if (event.isCertain) {
    for (const [segment, replica] of node.replicas) {
      if (isOver(segment)) continue;
      need(
        !replica.isFenced || fenced.has(segment.name),
        "FenceIsDurable",
        () => `the fence of ${segment.name} is lost`,
      );
      mustBeUncertain(segment, replica, uncertain);
    }
  }
  for (const at of event.fenced) {
    const segment = model.segment(at);
    // The fence may have become durable just before the process exited.
    need(
      segment !== undefined && segment.begunAt !== Infinity,
      "Fence",
      () => `BeginSeal is not committed for ${nameOf(at)}`,
    );
  }
  for (const at of event.fenced) model.replica(node, model.segment(at)!).isFenced = true;
  for (const at of event.uncertain) becomeUncertain(model, node, at);
  node.hasUnclearedPowerLoss = !event.isCertain;
}

/** Whether the segment is sealed or deleted, so that recovery quorums no longer matter. */
function isOver(segment: SegmentModel): boolean {
  return segment.isSealed || segment.goneAt !== Infinity;
}

/** A replica that has lost acknowledged records must be uncertain. */
function mustBeUncertain(
  segment: SegmentModel,
  replica: ReplicaModel,
  uncertain: Set<string>,
): void {
  if (!replica.mustBeUncertain) return;
  need(
    replica.isUncertain || uncertain.has(segment.name),
    "UncleanStopIsUncertain",
    () => `it has lost acknowledged records of ${segment.name}, but is certain`,
  );
}

function becomeUncertain(
  model: Model,
  node: NodeModel,
  at: { partition: string; segment: number },
): void {
  const segment = model.segment(at);
  if (segment) model.replica(node, segment).isUncertain = true;
}

/** `Restart`. The node has read from the cluster which segments were open. */
export function ready(model: Model, event: EventOf<"ready">): void {
  const node = model.node(event.node);
  need(node.isUp, "Restart", "the node is down");
  const uncertain = new Set(event.uncertain.map(nameOf));
  for (const [segment, replica] of node.replicas) {
    if (!isOver(segment)) mustBeUncertain(segment, replica, uncertain);
  }
  for (const at of event.uncertain) becomeUncertain(model, node, at);
  node.hasUnclearedPowerLoss = false;
}
