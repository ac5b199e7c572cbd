/**
 * Remembers where the appends of each partition go. Metadata and the open segments have that in a dozen objects, and with
 * thousands of partitions none of them is in a cache.
 *
 * @module
 */

import { type PartitionKey, PartitionTable } from "../common/mod.ts";
import { isCompacted, openSegmentOf, partitionName, type SegmentInfo } from "../metadata/mod.ts";
import type { SegmentWriter } from "../replication/mod.ts";
import type { Routes } from "./routing/routes.ts";

/** What one version of metadata says of a partition. */
export interface Lane extends PartitionKey {
  readonly version: object;
  /** Of its open segment. */
  readonly number: number;
  readonly leader: number;
  readonly isCompacted: boolean;
  /** Once this node has opened that segment. ⛔ Only the writer knows whether it still takes appends. */
  writer: SegmentWriter | null;
  /** For `ValueGroups`: the only place in its turn where the partition's group can be. */
  group: number;
  readonly partition: string;
  readonly segment: SegmentInfo;
}

/** The lanes of the partitions that were written since metadata last changed. */
export class Lanes {
  readonly #routes: Routes;
  #lanes: PartitionTable<Lane> = new PartitionTable();
  #version: object | null = null;

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  /** `undefined`: this node doesn't know the partition. */
  get(topic: string, index: number): Lane | undefined {
    const version = this.#routes.metadataVersion;
    if (version !== this.#version) {
      this.#version = version;
      this.#lanes = new PartitionTable();
    }
    return this.#lanes.get(topic, index) ?? this.#add({ topic, index }, version);
  }

  /** The lane, or the one that has replaced it. */
  renewed(lane: Lane): Lane | undefined {
    return lane.version === this.#routes.metadataVersion ? lane : this.get(lane.topic, lane.index);
  }

  /** The writer of the lane's segment, if it is on this node, and an append needn't wait for it. */
  writerOf(lane: Lane): SegmentWriter | null {
    if (lane.writer === null && lane.leader === this.#routes.nodeId) {
      const led = this.#routes.segments.led(lane.partition);
      if (led?.number === lane.number) lane.writer = led.writer;
    }
    const { writer } = lane;
    return writer !== null && writer.hasLease && !writer.mustWaitForStore ? writer : null;
  }

  #add({ index, topic }: PartitionKey, version: object): Lane | undefined {
    const known = this.#routes.partitionNow(partitionName(topic, index));
    if (known === undefined) return undefined;
    const segment = openSegmentOf(known);
    const lane: Lane = {
      topic,
      index,
      version,
      number: segment.number,
      leader: segment.leader,
      isCompacted: isCompacted(known.topic),
      writer: null,
      group: 0,
      partition: known.name,
      segment,
    };
    this.#lanes.set(lane, lane);
    return lane;
  }
}
