/**
 * Writes a compacted segment alongside the originals, and replicates it to other nodes.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import type { FsyncPolicy, Log, RecordBatch } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import { copiesNeeded, isInternal, type PartitionInfo } from "../../metadata/mod.ts";
import {
  isSameDigest,
  logNameOf,
  openSegmentLog,
  type SegmentTarget,
} from "../../replication/mod.ts";
import type { CompactionNeeds } from "./context.ts";

/**
 * A compacted log is copied to its other replicas each time it has grown by this many bytes. The
 * copying thus proceeds at the compaction's rate limit, instead of in one burst at the end.
 */
const REPLICATION_STEP_BYTES = 2 * 1024 * 1024;
/**
 * Minimum free disk space for compaction, in bytes. The remaining space is reserved for appends.
 */
const FREE_SPACE_BYTES_MIN = 256 * 1024 * 1024;
/**
 * Free disk space, in bytes, that compaction of the offsets topic needs. It is lower than for other
 * topics: its compacted segments are small, and without compaction the topic would fill the disk.
 */
const INTERNAL_FREE_SPACE_BYTES_MIN = 8 * 1024 * 1024;

/**
 * @throws {UnavailableError} if the local disk has too little free space to compact the partition.
 */
export async function mustHaveCapacity(
  { measure, nodeId }: CompactionNeeds,
  partition: string,
): Promise<void> {
  const freeBytes = (await measure())?.freeBytes ?? Infinity;
  const neededBytes = isInternal(partition) ? INTERNAL_FREE_SPACE_BYTES_MIN : FREE_SPACE_BYTES_MIN;
  if (freeBytes >= neededBytes) return;
  throw new UnavailableError(
    `the disk of node ${nodeId} has ${freeBytes} bytes free, and compaction needs ${neededBytes} bytes`,
  );
}

/**
 * Returns the other replicas for a compacted segment.
 * @throws {UnavailableError} if too few are available.
 */
export function otherReplicasFor(context: CompactionNeeds, partition: PartitionInfo): number[] {
  const { liveness, metadata, nodeId, placer } = context;
  const available = liveness.availableNodes();
  const nodes = placer.placeNext(partition, { leader: nodeId }).replicas.filter((id) =>
    available.includes(id)
  );
  const needed = copiesNeeded(metadata.state, partition.topic);
  if (nodes.includes(nodeId) && nodes.length >= needed) {
    return nodes.filter((id) => id !== nodeId);
  }
  const availableIds = available.join(", ");
  throw new UnavailableError(
    `a compacted segment needs ${needed} nodes, including node ${nodeId}; available: ${availableIds}`,
  );
}

/**
 * The log of a compacted or salvaged segment. Create it only after metadata has assigned it its
 * generation.
 */
export class NewLog {
  readonly #context: CompactionNeeds;
  readonly #target: SegmentTarget;
  readonly #log: Log;
  readonly #copiesNeeded: number;
  /** The other replicas that have not failed. */
  #others: readonly number[];
  /** The error of the last replica that failed. */
  #failure = "too few nodes are available";
  #uncopiedBytes = 0;

  /** @throws {UnavailableError} if another rewrite on this node has created the log. */
  constructor(
    context: CompactionNeeds,
    target: SegmentTarget,
    options: { durability: FsyncPolicy | null; others: readonly number[]; copiesNeeded: number },
  ) {
    // ⛔ Fail if the log already exists. A salvage and a compaction on one node can both ask
    // metadata for a new version of the same segment, with equal `beginRewrite` commands. The
    // second counts as a retry of the first, so both get the same version number, and would write
    // to the same log.
    if (context.store.get(logNameOf(target)) !== undefined) {
      throw new UnavailableError(
        `another rewrite of segment ${target.segment} of ${target.partition} is in progress`,
      );
    }
    this.#context = context;
    this.#target = target;
    this.#others = options.others;
    this.#copiesNeeded = options.copiesNeeded;
    this.#log = openSegmentLog(context.store, target, options.durability);
  }

  /** Payload bytes written so far. */
  get bytes(): number {
    return this.#log.payloadBytes;
  }

  /** Number of offsets written so far. */
  get count(): number {
    return this.#log.endOffset;
  }

  async append(records: RecordBatch): Promise<void> {
    if (records.count === 0) return;
    if (this.#uncopiedBytes === 0) await mustHaveCapacity(this.#context, this.#target.partition);
    await this.#log.append(records);
    this.#uncopiedBytes += records.bytes.length;
    if (this.#uncopiedBytes >= REPLICATION_STEP_BYTES) await this.#copy();
  }

  /**
   * ⛔ Returns the nodes whose copy is complete, synced and equal to the local one.
   * @throws if there are too few.
   */
  async finish(): Promise<number[]> {
    const { link, nodeId } = this.#context;
    await this.#copy();
    const own = await link.digest(nodeId, this.#target);
    if (own.length !== this.#log.endPosition) {
      throw new Error("the compacted segment was deleted while it was being written");
    }
    await this.#callOthers(async (node) => {
      const copy = await link.digest(node, this.#target);
      if (!isSameDigest(own, copy)) {
        throw new Error("digest mismatch between the copy and its source");
      }
    });
    const log = this.#log;
    const isDeleted = this.#context.store.get(log.name) !== log;
    assert(
      isDeleted || log.durablePosition === log.endPosition,
      "a rewritten log is synced before it replaces a segment",
    );
    return [nodeId, ...this.#others];
  }

  #copy(): Promise<void> {
    const { link, nodeId } = this.#context;
    const source = { from: nodeId, end: this.#log.endPosition };
    this.#uncopiedBytes = 0;
    return this.#callOthers((node) => link.complete(node, this.#target, source));
  }

  /**
   * Calls each other replica, and drops those that fail. Repair restores the replication factor
   * later.
   */
  async #callOthers(query: (node: number) => Promise<void>): Promise<void> {
    const succeeded = await Promise.all(
      this.#others.map((node) =>
        query(node).then(() => [node], (error) => {
          this.#failure = `failed to copy the compacted segment to node ${node}: ${error.message}`;
          return [];
        })
      ),
    );
    this.#others = succeeded.flat();
    if (1 + this.#others.length < this.#copiesNeeded) throw new UnavailableError(this.#failure);
  }
}
