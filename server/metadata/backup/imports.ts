/**
 * Applies `importTopic`, which creates a topic with existing messages (see
 * `broker/topic_imports.ts`). No I/O.
 *
 * @module
 */

import type { CommandOf } from "../command.ts";
import type { Change } from "../outcome.ts";
import type { MetadataState } from "../state.ts";

/** Applies `importTopic`. Returns the rejection reason, or `null` on success. */
export function applyImport(
  state: MetadataState,
  { generation, imported, node, nodeEpoch, queues, sealedMs, ...creation }: CommandOf<
    "importTopic"
  >,
  changes: Change[],
): string | null {
  const { firstSegment, topic: name } = creation;
  const existing = state.topics.get(name);
  if (existing?.partitions[0]?.compaction.generation === generation) return null; // duplicate
  if (existing !== undefined || state.firstSegmentOf(name) > firstSegment) {
    return `topic ${name} was created concurrently`;
  }
  // ⛔ If the node has restarted, the imported logs no longer exist: at startup, it deletes logs
  // that metadata lacks.
  if (state.nodes.get(node)?.nodeEpoch !== nodeEpoch) {
    return `node ${node} restarted during the import`;
  }
  const partitions = imported.length;
  for (const { owner } of queues) {
    const problem = state.queues.problemWith({
      owner,
      topic: name,
      partitions: queues.length * partitions,
    });
    if (problem !== null) return problem;
  }
  const outcome = state.apply({ ...creation, kind: "createTopic" }, changes);
  if (!outcome.ok) return outcome.reason;
  for (const partition of state.topics.get(name)!.partitions) {
    const { segments } = partition;
    const open = segments.pop()!;
    let { baseOffset, cursor, leaderEpoch, segments: logs } = imported[partition.index]!;
    partition.cursor = cursor;
    partition.compaction = { ...partition.compaction, generation };
    for (const log of logs) {
      segments.push({
        ...open,
        ...log,
        length: log.count,
        generation,
        baseOffset,
        sealedMs,
        number: firstSegment + segments.length,
        replicas: state.shared([node]),
      });
      baseOffset += log.count;
    }
    segments.push({ ...open, number: firstSegment + segments.length, baseOffset });
    if (leaderEpoch !== null && leaderEpoch < firstSegment) {
      const restored = { leaderEpoch: firstSegment, offset: baseOffset };
      partition.epochStarts = [{ leaderEpoch, offset: 0 }, restored];
    }
  }
  for (const queue of queues) {
    const id = ++state.queues.lastId;
    state.queues.add({ ...queue, id, topic: name, partitions, fromMs: 0, createdMs: sealedMs });
  }
  if (queues.length > 0) changes.push({ kind: "queues" });
  return null;
}
