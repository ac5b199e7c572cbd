/**
 * Trace events that map the code's steps to the actions of `spec/Walrus.tla`.
 * `tests/conformance/replication/` checks them against the specification. An event is emitted when
 * its step takes effect locally, before another node can observe it. The comment of each event
 * starts with the names of the corresponding actions.
 *
 * A replica is *uncertain* if it may have lost acknowledged records or a fence, and *certain*
 * otherwise.
 *
 * Events cost nothing without a listener, because emitters are optional and called as
 * `emit?.({ … })`. Appends emit one event per batch.
 *
 * @module
 */

import type { FsyncPolicy, Log, RecordBatch } from "../../../storage/mod.ts";
import { type Command, type MetadataState, openSegmentOf } from "../../metadata/mod.ts";
import { parseSegmentLogName, type SegmentTarget } from "./segment_name.ts";

/** Receives the events of one node. */
export interface SegmentEvents {
  /** `event` and the bytes of its batch are valid only during this call. */
  emit(event: SegmentEvent): void;
}

/** Identifies a segment. */
interface SegmentId {
  partition: string;
  segment: number;
}

/** The state of a segment's log at node startup. */
export interface StartupLog extends SegmentId {
  length: number;
  entries: number;
  isCertain: boolean;
}

/** A fence response, as received by the recovering node. */
export interface ReceivedFenceResponse {
  node: number;
  length: number;
  isCertain: boolean;
  /** Set if the replica's end is merely unproven, and the recovery counts it as certain. */
  isPresumed?: true;
}

/** An event of one segment. Lengths and positions include control records. */
export type SegmentEventBody =
  /** `OpenWriter`: this node epoch starts to write the segment, whose log has this length. */
  | { kind: "openWriter"; length: number }
  /** `AppendMessage`, `Consume`: the segment writer appends. */
  | { kind: "append"; position: number; batch: RecordBatch }
  /** The writer stops accepting appends, because the segment is full or due for a rollover. */
  | { kind: "close" }
  /** The writer stops appending, committing and sealing. */
  | { kind: "abandon" }
  /** `ReplicaAppend`: a follower appends records from the leader. */
  | { kind: "replicaAppend"; position: number; batch: RecordBatch }
  /** `CopyTail`, `CatchUp`: a replica appends records that it copied from another one. */
  | { kind: "copy"; position: number; batch: RecordBatch; from: number }
  /**
   * `Sync`, as reported to the leader: the records before this position are durable under the fsync
   * policy.
   */
  | { kind: "acknowledge"; length: number }
  /** `Sync` of copied records. */
  | { kind: "sync"; length: number }
  /** `Commit`: the appends before this position are committed. */
  | { kind: "commit"; length: number }
  /** `Consume`: the messages that were read for a `GET`, starting at partition offset `offset`. */
  | { kind: "take"; offset: number; batch: { bytes: Uint8Array } }
  /** `TimeOutGet`: a `GET` fails with an unknown outcome. Its cursor move remains in the log. */
  | { kind: "doNotWait" }
  /**
   * The spec's `Readable`: messages were read from the local replica, starting at segment offset
   * `offset`. `known` is the number of messages in the segment that the requesting node knew to be
   * committed.
   */
  | { kind: "read"; offset: number; known: number; batch: { bytes: Uint8Array } }
  /** `ProposeRollover`: the leader is about to propose its seal. */
  | { kind: "takeCount"; count: number; length: number; cursor: number }
  /** `StartRecovery`: this node is about to propose `BeginSeal`. */
  | { kind: "startRecovery" }
  /** `Fence`: the fence is durable. */
  | { kind: "fence" }
  /**
   * `HandleFence`: the response that a replica is about to send. `cursor` is from its last control
   * record.
   */
  | {
    kind: "handleFence";
    length: number;
    entries: number;
    isCertain: boolean;
    cursor: number | null;
  }
  /** `Decide`: the responses that a recovery bases its decision on. */
  | { kind: "decide"; answers: ReceivedFenceResponse[]; length: number; mayHaveLost: boolean }
  /** `ProposeSeal`: a recovery is about to propose its seal. */
  | { kind: "proposeSeal"; count: number; length: number; cursor: number; mayHaveLost: boolean }
  /** An append failed on the local disk, and the log was rolled back to this length. */
  | { kind: "takeBack"; length: number }
  /** `Learn`: the records after the sealed length were truncated. */
  | { kind: "cut"; length: number }
  /** Like `cut`, but the sync has failed, so a crash may restore the records. */
  | { kind: "cutUnsynced"; length: number }
  /** A corrupt replica of a sealed segment is about to be deleted and copied again. */
  | { kind: "discard" }
  /** A replica that metadata no longer assigns to this node is about to be deleted. */
  | { kind: "delete" }
  /** A discard or delete has completed. A new replica may have been created in the meantime. */
  | { kind: "deleted" };

/** Any event of a node. */
export type SegmentEvent =
  | SegmentEventBody & SegmentId
  /** `Restart`: a process starts with these logs on disk. `run` is its node epoch. */
  | {
    kind: "restart";
    run: string;
    incarnation: string;
    durability: FsyncPolicy;
    logs: StartupLog[];
  }
  /**
   * `Restart`: the persisted fences and uncertain segments. If `isCertain` is false, all segments
   * are uncertain.
   */
  | { kind: "remember"; fenced: SegmentId[]; uncertain: SegmentId[]; isCertain: boolean }
  /** `Restart`: the node has determined its uncertain segments. */
  | { kind: "ready"; uncertain: SegmentId[] }
  /**
   * `RefreshLease`: whether this node may now append to the segments that it leads according to its
   * metadata.
   */
  | { kind: "refreshLease"; isHeld: boolean }
  /**
   * `CommitCommand`, `Learn`: the command at this index was applied. `isDone` is false if it was
   * rejected.
   */
  | { kind: "learn"; index: number; command: Command; isDone: boolean }
  /**
   * The node installed a metadata snapshot up to Raft index `index` (action `Learn` in
   * spec/Walrus.tla). The other fields summarize the snapshot for the trace checker:
   *
   * - `segments`: the sum, over all topics including deleted ones, of partition 0's highest segment
   *   number.
   * - `sealing`: how many of those partitions are in a failover.
   * - `runs`: each node's id, and the id of its current process (its node epoch).
   */
  | { kind: "restore"; index: number; segments: number; sealing: number; runs: [number, string][] };

/** Returns the event for a node that starts with these logs. */
export function restartEvent(
  logs: readonly Log[],
  start: { run: string; incarnation: string; durability: FsyncPolicy },
): SegmentEvent {
  const startupLogs = logs.flatMap((log) => {
    const target = parseSegmentLogName(log.name);
    const { endPosition: length, endOffset: entries, certain: isCertain } = log;
    return target && !target.generation ? [{ ...target, length, entries, isCertain }] : [];
  });
  return { kind: "restart", ...start, logs: startupLogs };
}

/** Returns the event for an installed metadata snapshot. */
export function restoreEvent(index: number, state: MetadataState): SegmentEvent {
  const { deleted, nodes, topics } = state;
  let segments = 0;
  let sealing = 0;
  for (const { partitions: [first] } of topics.values()) {
    const open = openSegmentOf(first!);
    segments += open.number;
    if (open.isSealing) sealing++;
  }
  for (const [name, next] of deleted) if (!topics.has(name)) segments += next;
  const runs = [...nodes.values()].map(({ id, nodeEpoch }): [number, string] => [id, nodeEpoch]);
  return { kind: "restore", index, segments, sealing, runs };
}

/** Emits the events of one segment. `undefined` if there is no listener. */
export type SegmentEmitter = ((event: SegmentEventBody) => void) | undefined;

/**
 * Returns the emitter for a segment. Compacted logs have none, because the specification doesn't
 * model them.
 */
export function emitterOf(events: SegmentEvents | undefined, where: SegmentTarget): SegmentEmitter {
  if (events === undefined || where.generation) return undefined;
  const { partition, segment } = where;
  return (event) => events.emit({ ...event, partition, segment });
}
