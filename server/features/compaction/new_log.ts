/**
 * A log that compaction writes beside the old ones, and its copies on other nodes.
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

/** Other nodes copy what is new after so many bytes, so that they share the pace of the run. */
const COPIED_BYTES = 2 * 1024 * 1024;

/** What a new log needs of its node. */
export interface NewLogParts {
  nodeId: number;
  store: LogStore;
  link: Pick<ReplicaCalls, "complete" | "digest">;
  /** Rejects if this node's disk has too little room for more. */
  mustHaveCapacity: (partition: string) => Promise<void>;
}

/** ⛔ Create it only when metadata has given its generation to this node. */
export class NewLog {
  readonly #parts: NewLogParts;
  readonly #target: SegmentTarget;
  readonly #log: Log;
  readonly #copiesNeeded: number;
  /** The nodes that have followed so far. */
  #others: readonly number[];
  /** Why the last one of them has dropped out. */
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

  /** Payload bytes so far. */
  get bytes(): number {
    return this.#log.payloadBytes;
  }

  /** Offsets so far. */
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

  /** ⛔ Returns the nodes that hold all of it, synced, and equal to this node's. @throws if they are too few. */
  async finish(): Promise<number[]> {
    const { link, nodeId } = this.#parts;
    await this.#copy();
    const own = await link.digest(nodeId, this.#target);
    if (own.length !== this.#log.endPosition) throw new Error("the new log was deleted here");
    await this.#askOthers(async (node) => {
      const copy = await link.digest(node, this.#target);
      if (!isSameDigest(own, copy)) throw new Error("its copy differs");
    });
    return [nodeId, ...this.#others];
  }

  #copy(): Promise<void> {
    const { link, nodeId } = this.#parts;
    const source = { from: nodeId, end: this.#log.endPosition };
    this.#uncopiedBytes = 0;
    return this.#askOthers((node) => link.complete(node, this.#target, source));
  }

  /** A node that fails drops out. A repair gives it the log later. */
  async #askOthers(ask: (node: number) => Promise<void>): Promise<void> {
    const answers = await Promise.all(
      this.#others.map((node) =>
        ask(node).then(() => [node], (error) => {
          this.#failure = `node ${node} has no copy of the new log: ${error.message}`;
          return [];
        })
      ),
    );
    this.#others = answers.flat();
    if (1 + this.#others.length < this.#copiesNeeded) throw new UnavailableError(this.#failure);
  }
}
