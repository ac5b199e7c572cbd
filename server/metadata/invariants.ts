/**
 * The invariants of metadata, as assertions that compare the state before and after a command.
 *
 * Only simulations run them. In production they would be too slow, because they copy each affected
 * partition. They would also be dangerous: a command that violates one stays in the Raft log, and
 * would stop every node at every start.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import type { Command, CommandOf } from "./command.ts";
import { SEGMENT_NUMBER_MAX } from "./segment_numbers.ts";
import {
  lastNumberOf,
  type MetadataState,
  openSegmentOf,
  type PartitionInfo,
  type SegmentInfo,
  segmentOf,
} from "./state.ts";
import { formatMaxOf } from "./versions.ts";

/** A value before and after a command. */
interface Transition<T> {
  readonly before: T;
  readonly after: T;
}

/** Call it before applying `command`, and call the result afterwards. */
export function prepareAssertions(state: MetadataState, command: Command): () => void {
  const nodes = [...state.nodes.values()];
  const { format } = state;
  const partitions = partitionsOf(state, command).filter((each) => each !== undefined)
    .map((each) => ({ ...each, segments: each.segments.map((segment) => ({ ...segment })) }));
  return () => {
    assert(nodes.length === 0 || state.format >= format, "the metadata version never decreases");
    for (const node of state.nodes.values()) {
      assert(
        formatMaxOf(node) >= state.format,
        "UP2, UP3: every node supports the metadata version",
      );
    }
    for (const { id, incarnation } of nodes) {
      const node = state.nodes.get(id);
      if (node === undefined) {
        assert(state.secret.isDue, "a removal makes a new cluster secret due");
      } else assert(node.incarnation === incarnation, "a node id keeps its data directory");
    }
    for (const before of partitions) {
      const after = state.partitions.get(before.name);
      if (after === undefined) assertDeleted(state, before);
      else assertPartition({ before, after }, command);
    }
  };
}

function partitionsOf(
  { partitions, topics }: MetadataState,
  command: Command,
): readonly (PartitionInfo | undefined)[] {
  if ("partition" in command) return [partitions.get(command.partition)];
  if ("topic" in command) return topics.get(command.topic)?.partitions ?? [];
  if (!("segments" in command)) return [...partitions.values()];
  return [...new Set(command.segments.map(({ partition }) => partitions.get(partition)))];
}

function assertDeleted(state: MetadataState, partition: PartitionInfo): void {
  const { name } = partition.topic;
  assert(
    state.firstSegmentOf(name) > openSegmentOf(partition).number,
    "a re-created topic reuses no segment number",
  );
  assert(state.queues.of(name).size === 0, "Q5: no queue outlives its topic");
}

function assertPartition({ before, after }: Transition<PartitionInfo>, command: Command): void {
  const { segments } = after;
  const start = before.segments[0]!.baseOffset;
  assert(
    openSegmentOf(after).number <= SEGMENT_NUMBER_MAX,
    "a segment number fits in a leader epoch",
  );
  assert(segments[0]!.baseOffset >= start, "trimmed messages never reappear");
  assert(
    segments[0]!.baseOffset === start || command.kind === "trimPartition" ||
      command.kind === "trimFolded",
    "only a trim deletes messages",
  );
  for (const [index, next] of segments.slice(1).entries()) {
    const segment = segments[index]!;
    assert(lastNumberOf(segment) < next.number, "segment numbers increase");
    assert(
      segment.count !== null && segment.baseOffset + segment.count === next.baseOffset,
      "each segment starts at the sealed end of the previous one",
    );
  }
  for (const old of before.segments) {
    const segment = segmentOf(after, old.number);
    if (segment === undefined) assertRemoved(old, { after, command });
    else if (old.manifest === undefined) assertSegment({ before: old, after: segment }, command);
    const hasState = old.number === after.producersSegment || old.number === after.queuesSegment;
    if (!hasState || old.replicas.length === 0) continue;
    assert(segment?.replicas.length, "Rule 5, F4: producer and queue state stays on local disks");
  }
  if (command.kind === "trimPartition") assertTrim({ before, after }, command);
}

function assertTrim(
  { before, after }: Transition<PartitionInfo>,
  command: CommandOf<"trimPartition">,
): void {
  const deleted = before.segments[before.segments.length - after.segments.length - 1];
  if (deleted === undefined) return;
  // A compacted segment may include all numbers up to the next entry.
  const last = deleted.generation > 0 ? after.segments[0]!.number - 1 : lastNumberOf(deleted);
  assert(last < command.firstSegment, "C12: a trim deletes no part of a retained segment");
  if (command.firstOffset === 0) return;
  assert(
    after.producersSegment === before.producersSegment &&
      after.queuesSegment === before.queuesSegment,
    "S3, QS5: a client's trim retains producer and queue state",
  );
}

function assertRemoved(
  segment: SegmentInfo,
  { after, command }: { after: PartitionInfo; command: Command },
): void {
  if (command.kind !== "sealSegment" || segment.manifest !== undefined) return;
  const isOpen = segment.count === null;
  assert(
    !(isOpen ? command : segment).mayHaveLost,
    "a segment with possible data loss is retained",
  );
  assert(
    isOpen || segment.number < (after.listsFrom ?? Infinity),
    "Q13: only a trim removes a live delay list",
  );
}

function assertSegment({ before, after }: Transition<SegmentInfo>, command: Command): void {
  const hasSameReplicas = after.replicas.join() === before.replicas.join();
  if (before.count === null) {
    assert(hasSameReplicas, "the replica set of an open segment never changes");
    assert(
      after.leaderNodeEpoch === before.leaderNodeEpoch || after.replicas.length === 1,
      "a restarted leader never resumes a replicated segment",
    );
    return;
  }
  if (after.generation === before.generation) {
    assert(
      after.count === before.count && after.length === before.length,
      "a sealed length never changes",
    );
    assert(
      before.stored === null || after.sha256 === before.sha256,
      "Rule 6: an uploaded segment keeps its digest",
    );
    if (hasSameReplicas) return;
  } else {
    assert(after.generation > before.generation, "C2: a generation is never reused");
    assert(
      after.stored === (command.kind === "replaceSegments" ? command.object?.prefix ?? null : null),
      "Rule 9: a compacted segment counts as uploaded only with its own object",
    );
  }
  assert(
    after.replicaChanges > before.replicaChanges,
    "C4: a new log or replica set invalidates pending repairs",
  );
  assert(
    after.replicas.length > 0 || (command.kind === "offloadSegments" && after.stored !== null),
    "Rule 4: a segment loses its last replica only when it is offloaded",
  );
}
