/**
 * Writes a compacted segment alongside the originals, and replicates it to other nodes.
 *
 * @module
 */

import type { Log, LogStore, RecordBatch } from "../../../storage/mod.ts";
import { UnavailableError } from "../../common/mod.ts";
import type { TopicInfo } from "../../metadata/mod.ts";
import {
  isSameDigest,
  openSegmentLog,
  type ReplicaCalls,
  type SegmentTarget,
} from "../../replication/mod.ts";

/** Number of bytes after which new data is replicated, so that replication follows the run's rate limit. */
const COPIED_BYTES = 2 * 1024 * 1024;

/** Dependencies of {@link NewLog}. */
export interface NewLogParts {
  nodeId: number;
  store: LogStore;
  link: Pick<ReplicaCalls, "complete" | "digest">;
  /** Rejects if this node has too little free disk space. */
  mustHaveCapacity: (partition: string) => Promise<void>;
}

/** The log of a compacted segment. ⛔ Create it only after metadata has assigned its generation to this node. */
export class NewLog {
  readonly #parts: NewLogParts;
  readonly #target: SegmentTarget;
  readonly #log: Log;
  readonly #copiesNeeded: number;
  /** The other replicas that have not failed. */
  #others: readonly number[];
  /** The error of the last replica that failed. */
  #failure = "too few nodes are available";
  #uncopiedBytes = 0;

  constructor(
    parts: NewLogParts,
    { copiesNeeded, others, target, topic }: {
      target: SegmentTarget;
      topic: TopicInfo;
      others: readonly number[];
      copiesNeeded: number;
    },
  ) {
    this.#parts = parts;
    this.#target = target;
    this.#others = others;
    this.#copiesNeeded = copiesNeeded;
    this.#log = openSegmentLog(parts.store, target, topic.durability);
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
    if (this.#uncopiedBytes === 0) await this.#parts.mustHaveCapacity(this.#target.partition);
    await this.#log.append(records);
    this.#uncopiedBytes += records.bytes.length;
    if (this.#uncopiedBytes >= COPIED_BYTES) await this.#copy();
  }

  /** ⛔ Returns the nodes whose copy is complete, synced and equal to the local one. @throws if there are too few. */
  async finish(): Promise<number[]> {
    const { link, nodeId } = this.#parts;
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
    return [nodeId, ...this.#others];
  }

  #copy(): Promise<void> {
    const { link, nodeId } = this.#parts;
    const source = { from: nodeId, end: this.#log.endPosition };
    this.#uncopiedBytes = 0;
    return this.#callOthers((node) => link.complete(node, this.#target, source));
  }

  /** Calls each other replica, and drops those that fail. Repair restores the replication factor later. */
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
