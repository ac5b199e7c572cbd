/**
 * Checks each removal of a sealed replica when it commits (rules V2 to V4), and counts replica
 * moves.
 *
 * @module
 */

import { majorityOf } from "../../../raft/mod.ts";
import {
  type Command,
  type MetadataState,
  type SegmentInfo,
  segmentOf,
} from "../../../server/metadata/mod.ts";
import { logNameOf, targetOf } from "../../../server/replication/segment/mod.ts";
import type { Machine } from "../machine.ts";

/** Dependencies of {@link ReplicaChanges}. */
export interface ReplicaChangesDeps {
  /** Metadata after the last committed command. */
  readonly state: MetadataState;
  readonly machines: readonly Machine[];
  /**
   * Whether repair may declare a node lost. A majority then suffices to drop its replica, even a
   * zone's last one.
   */
  readonly mayLoseNodes: boolean;
  readonly onFailure: (message: string) => void;
}

/**
 * Tracks the replica sets of sealed segments. The scenario `aging` passes it each applied command.
 */
export class ReplicaChanges {
  /** Number of replica removals that followed an addition beyond the replication factor. */
  moves = 0;
  readonly #deps: ReplicaChangesDeps;
  /** Segments whose last change was such an addition. */
  readonly #moving: WeakSet<SegmentInfo> = new WeakSet();
  /**
   * The lowest replication factor that each topic has had. A removal may commit after the factor
   * was raised.
   */
  readonly #factorsMin: Map<string, number> = new Map();

  constructor(deps: ReplicaChangesDeps) {
    this.#deps = deps;
  }

  /** Call it after a command has changed metadata. */
  onCommand(command: Command): void {
    const { state } = this.#deps;
    for (const { name, replicationFactor } of state.topics.values()) {
      const before = this.#factorsMin.get(name) ?? Infinity;
      this.#factorsMin.set(name, Math.min(before, replicationFactor));
    }
    if (command.kind !== "addReplica" && command.kind !== "dropReplica") return;
    const partition = state.partitions.get(command.partition)!;
    const segment = segmentOf(partition, command.segment)!;
    if (command.kind === "addReplica") {
      if (segment.replicas.length > partition.topic.replicationFactor) this.#moving.add(segment);
      return;
    }
    if (this.#moving.delete(segment)) this.moves++;
    const factor = this.#factorsMin.get(partition.topic.name)!;
    for (const problem of this.#checkDrop(command, { factor, segment })) {
      this.#deps.onFailure(
        `node ${command.node} drops ${partition.name}/${segment.number}, and ${problem}`,
      );
    }
  }

  *#checkDrop(
    { node: dropped, partition }: { node: number; partition: string },
    { factor, segment }: { factor: number; segment: SegmentInfo },
  ): Iterable<string> {
    const { machines, mayLoseNodes } = this.#deps;
    const { length, replicas } = segment;
    if (replicas.length < factor) yield `only the nodes ${replicas} keep it`;
    const name = logNameOf(targetOf(partition, segment));
    // The log store of a node that is down can't be inspected.
    const partial = replicas.filter((id) => {
      const store = machines[id - 1]!.node?.inspect().store;
      return store !== undefined && (store.get(name)?.endPosition ?? 0) !== length;
    });
    const needed = mayLoseNodes ? majorityOf(replicas.length) : replicas.length;
    if (replicas.length - partial.length < needed) yield `the nodes ${partial} lack records of it`;
    const zonesOf = (ids: readonly number[]) =>
      new Set(ids.map((id) => machines[id - 1]!.location.zone)).size;
    const possible = Math.min(zonesOf([...replicas, dropped]), replicas.length);
    if (!mayLoseNodes && zonesOf(replicas) < possible) yield "it was the only replica in its zone";
  }
}
