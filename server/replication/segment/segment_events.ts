/**
 * Events that report what the code did, in the terms of `spec/Walrus.tla`. `tests/conformance/replication/` checks them
 * against the specification. An event is emitted at the moment at which its step has an effect on this node, and
 * before any other node can know of it.
 *
 * Without a listener they cost nothing: emitters are optional and called as `emit?.({ … })`. Appends emit one event
 * per batch.
 *
 * @module
 */

import type { Durability, Log, RecordBatch } from "../../../storage/mod.ts";
import { type Command, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { parseSegmentLogName, type SegmentTarget } from "./segment_name.ts";

/** Receives the events of one node. */
export interface SegmentEvents {
  /** `event`, and the bytes of its batch, are valid only until this returns. */
  emit(event: SegmentEvent): void;
}

/** Names a segment. */
interface Where {
  partition: string;
  segment: number;
}

/** A segment's log as it was when its node started. */
export interface HeldLog extends Where {
  length: number;
  entries: number;
  isCertain: boolean;
}

/** The answer to a fence, as the recovering node received it. */
export interface ReceivedFenceResponse {
  node: number;
  length: number;
  isCertain: boolean;
}

/** What happens to one segment. Lengths and positions count control records too. */
export type EventOfSegment =
  /** `OpenWriter`: this node epoch begins to write the segment. Its log has this length. */
  | { kind: "openWriter"; length: number }
  /** `AppendEntry`, `Take`: its writer appends. */
  | { kind: "append"; position: number; batch: RecordBatch }
  /** The writer accepts no more appends: the segment is full, or is to be rolled over for another reason. */
  | { kind: "close" }
  /** The writer appends, commits and seals nothing any more. */
  | { kind: "abandon" }
  /** `ReplicaAppend`: another replica appends what the writer streamed. */
  | { kind: "replicaAppend"; position: number; batch: RecordBatch }
  /** `CopyTail`, `CatchUp`: a replica appends records that it copied from another one. */
  | { kind: "copy"; position: number; batch: RecordBatch; from: number }
  /** `Sync`, as the writer learns of it: records before this position are durable here by the partition's mode. */
  | { kind: "acknowledge"; length: number }
  /** `Sync` of copied records. */
  | { kind: "sync"; length: number }
  /** `Commit`: appends before this position are answered. */
  | { kind: "commit"; length: number }
  /** `Take`: the entries that were read for it, from `offset` in the partition on. */
  | { kind: "take"; offset: number; batch: { bytes: Uint8Array } }
  /** `DoNotWait`: a `GET` gets the answer "outcome unknown". Its move stands in the log. */
  | { kind: "doNotWait" }
  /**
   * `Readable`: this node's replica was read, from `offset` in the segment on. `known`: how many entries of the
   * segment are committed, as far as the node that decided on the read knows.
   */
  | { kind: "read"; offset: number; known: number; batch: { bytes: Uint8Array } }
  /** `TakeCount`: the leader is about to propose its seal. */
  | { kind: "takeCount"; count: number; length: number; cursor: number }
  /** `StartRecovery`: this node is about to propose `BeginSeal`. */
  | { kind: "startRecovery" }
  /** `Fence`: the fence is durable. */
  | { kind: "fence" }
  /** `AnswerFence`: what a replica is about to answer. `cursor`: from its last control record. */
  | {
    kind: "handleFence";
    length: number;
    entries: number;
    isCertain: boolean;
    cursor: number | null;
  }
  /** `Decide`: the answers that a recovery continues with. */
  | { kind: "decide"; answers: ReceivedFenceResponse[]; length: number; mayHaveLost: boolean }
  /** `ProposeSeal`: a recovery is about to propose its seal. */
  | { kind: "proposeSeal"; count: number; length: number; cursor: number; mayHaveLost: boolean }
  /** An append failed on this node's disk. Its log has this length again. */
  | { kind: "takeBack"; length: number }
  /** `Learn`: the records after the sealed length were cut. */
  | { kind: "cut"; length: number }
  /** A corrupt replica of a sealed segment is about to be deleted, to be copied again. */
  | { kind: "discard" }
  /** A replica that metadata no longer assigns to this node is about to be deleted. */
  | { kind: "delete" }
  /** The discarded or deleted replica is gone. A new one may have begun meanwhile. */
  | { kind: "deleted" };

/** Any event of a node. */
export type SegmentEvent =
  | EventOfSegment & Where
  /** `Restart`: a process starts, with what is on its disk. `run` is its node epoch. */
  | {
    kind: "restart";
    run: string;
    incarnation: string;
    durability: Durability;
    logs: HeldLog[];
  }
  /**
   * `Restart`: the fences, and the segments in which the node is uncertain. If `isCertain` is false, it is uncertain
   * in all.
   */
  | { kind: "remember"; fenced: Where[]; uncertain: Where[]; isCertain: boolean }
  /** `Restart`: the node knows now in which segments it is uncertain. */
  | { kind: "ready"; uncertain: Where[] }
  /**
   * `RefreshLease`: from here on this node may append to the segments that it leads by its present metadata, or to
   * none.
   */
  | { kind: "refreshLease"; isHeld: boolean }
  /** `CommitCommand`, `Learn`: the command at this index was applied. It had an effect, or was refused. */
  | { kind: "learn"; index: number; command: Command; isDone: boolean }
  /**
   * `Learn`: everything up to this index, by a snapshot. `segments` counts deleted segments too, of partitions 0 only.
   * `runs`: the node epoch of each node.
   */
  | { kind: "restore"; index: number; segments: number; sealing: number; runs: [number, string][] };

/** The event for the start of a node with these logs. */
export function restartEvent(
  logs: readonly Log[],
  start: { run: string; incarnation: string; durability: Durability },
): SegmentEvent {
  const held = logs.flatMap((log) => {
    const target = parseSegmentLogName(log.name);
    const { endPosition: length, endOffset: entries, certain: isCertain } = log;
    return target && !target.generation ? [{ ...target, length, entries, isCertain }] : [];
  });
  return { kind: "restart", ...start, logs: held };
}

/** The event for a snapshot of metadata. */
export function restoreEvent(index: number, state: MetadataState): SegmentEvent {
  const { deleted, nodes, topics } = state;
  let segments = 0, sealing = 0;
  for (const { partitions: [first] } of topics.values()) {
    const open = openSegmentOf(first!);
    segments += open.number;
    if (open.isSealing) sealing++;
  }
  for (const [name, next] of deleted) if (!topics.has(name)) segments += next;
  const runs = [...nodes.values()].map(({ id, nodeEpoch }): [number, string] => [id, nodeEpoch]);
  return { kind: "restore", index, segments, sealing, runs };
}

/** Emits events of one segment. Absent without a listener. */
export type SegmentEmitter = ((event: EventOfSegment) => void) | undefined;

/** The emitter for one segment. The specification of replication doesn't have the logs that compaction writes. */
export function emitterOf(events: SegmentEvents | undefined, where: SegmentTarget): SegmentEmitter {
  if (events === undefined || where.generation) return undefined;
  const { partition, segment } = where;
  return (event) => events.emit({ ...event, partition, segment });
}
