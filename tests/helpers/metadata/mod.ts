/**
 * Builders of metadata commands. A test specifies only the fields that matter to it.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { Command, CommandOf, NodeInfo } from "../../../server/metadata/command.ts";
import { MetadataState, segmentOf } from "../../../server/metadata/state.ts";

/** Registers a node. */
export function registration(
  id: number,
  fields: Partial<NodeInfo> = {},
): CommandOf<"registerNode"> {
  const address = { raftHost: "h", raftPort: id, clientHost: "h", clientPort: id };
  const epochs = { incarnation: `d${id}`, nodeEpoch: `r${id}` };
  return { kind: "registerNode", id, ...epochs, ...address, ...fields };
}

/** Creates topic `t` with one partition on these nodes. The first node is the leader. */
export function creation(
  replicas: readonly number[] = [1],
  { leader = replicas[0]!, ...fields }: Partial<CommandOf<"createTopic">> & { leader?: number } =
    {},
): CommandOf<"createTopic"> {
  return {
    kind: "createTopic",
    topic: "t",
    replicationFactor: replicas.length,
    durability: null,
    partitions: [{ leader, replicas }],
    firstSegment: 1,
    settings: {},
    owner: "",
    ...fields,
  };
}

/**
 * Seals a segment of topic `t` at the given length. By default the command comes from its
 * unregistered leader.
 */
export function sealing(
  segment: number,
  count: number,
  fields: Partial<CommandOf<"sealSegment">> = {},
): CommandOf<"sealSegment"> {
  return {
    kind: "sealSegment",
    partition: "t",
    segment,
    expectedNodeEpoch: "",
    count,
    length: count,
    bytes: 10 * count,
    mayHaveLost: false,
    cursor: 0,
    nextLeader: 1,
    nextReplicas: [1],
    sealedMs: 1,
    timestampMsMax: -1,
    hasProducers: false,
    hasQueues: false,
    listsFrom: null,
    extraBytes: 0,
    firstUnstableOffset: null,
    abortedFrom: null,
    ...fields,
  };
}

/** Adds or drops a replica on `node`, like a repair that is based on the current replica set. */
export function repairing(
  state: MetadataState,
  kind: "addReplica" | "dropReplica",
  { node, partition = "t", segment = 1 }: { node: number; partition?: string; segment?: number },
): Command {
  const known = state.partitions.get(partition);
  const expectedChanges = (known && segmentOf(known, segment))?.replicaChanges ?? 0;
  return { kind, partition, segment, node, expectedChanges };
}

/** Returns the metadata after these commands, which must all be accepted. */
export function stateAfter(commands: readonly Command[]): MetadataState {
  const state = new MetadataState();
  for (const command of commands) assert.deepEqual(state.apply(command, []), { ok: true });
  return state;
}
