/**
 * Leader-side access to a partition's queue state records. The last snapshot and the changes after
 * it form the complete state. A *delay list* is an index of delayed messages, stored as several
 * records (parts) before a state record. `server/features/queues/` defines the content of all these
 * records.
 *
 * @module
 */

import { assert } from "../../../world/mod.ts";
import {
  hasControlRecords,
  type PartitionInfo,
  segmentOf,
  topicOfPartition,
} from "../../metadata/mod.ts";
import {
  BoundedLog,
  type DelayListRefs,
  encodeQueuesRecords,
  readQueues,
  type SegmentTarget,
} from "../segment/mod.ts";
import { readInherited } from "./inherited.ts";
import type { SegmentContext } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";

/**
 * A one-byte record that replaces queue state whose replicas are all lost. No other record starts
 * with this byte.
 */
export const LOST_QUEUES = 0;

/**
 * Identifies a queue state record. The position alone is ambiguous, because a log rolls back failed
 * appends.
 */
export interface RecordLocation {
  readonly segment: number;
  readonly position: number;
  readonly rollbacks: number;
}

/** Reads and appends the queue state records of one open segment. Called by the queues feature. */
export class QueueRecords {
  readonly #context: SegmentContext;
  readonly #target: SegmentTarget;
  readonly #writer: SegmentWriter;

  constructor(context: SegmentContext, deps: { target: SegmentTarget; writer: SegmentWriter }) {
    this.#context = context;
    this.#target = deps.target;
    this.#writer = deps.writer;
  }

  /**
   * Reads the partition's queue state from the log: the last snapshot and the change records after
   * it. Returns no bytes if there is no state, and the byte {@link LOST_QUEUES} if the segment with
   * the state is lost.
   *
   * @throws {NotLeaderError | SegmentClosedError | UnavailableError}
   */
  async read(): Promise<Uint8Array> {
    const writer = this.#writer;
    for (;;) {
      writer.recordRollback();
      const { queuesAt } = writer.control;
      const record = queuesAt === null
        ? await this.#readInherited()
        : await this.#readOwn(queuesAt);
      // During the read, the record may have been carried over and its segment deleted. The result
      // is then invalid.
      writer.ensureWritable();
      if (writer.control.queuesAt === queuesAt) return record;
    }
  }

  async #readOwn(position: number): Promise<Uint8Array> {
    await this.#writer.allCommitted();
    return await this.#readLocal(position);
  }

  #readLocal(position: number): Promise<Uint8Array> {
    return readQueues(new BoundedLog(this.#writer.log, position + 1), position);
  }

  async #readInherited(): Promise<Uint8Array> {
    const { metadata } = this.#context;
    const record = await this.#readSealed(({ queuesSegment }) => queuesSegment, null);
    if (record !== null) return record;
    const { queuesSegment = null } = metadata.state.partitions.get(this.#target.partition) ?? {};
    return queuesSegment === null ? new Uint8Array(0) : Uint8Array.of(LOST_QUEUES);
  }

  #readSealed(
    segmentIn: (partition: PartitionInfo) => number | null,
    position: number | null,
  ): Promise<Uint8Array | null> {
    const { link } = this.#context;
    return readInherited(this.#context, this.#target, {
      what: position === null ? "queue state" : "delayed-message index",
      segmentIn,
      readLocalLog: (log) => readQueues(log, position),
      readRemote: (node, target, { length }) => link.queues(node, target, { length, position }),
    });
  }

  /**
   * Reads one committed record of a delay list, which is a queue's index of delayed messages.
   * Returns `null` if the record's segment is deleted or compacted. Returns no bytes if the record
   * was lost when its damaged segment was salvaged.
   *
   * @throws {UnavailableError | CorruptionError}
   */
  readPart(
    { position, segment }: { segment: number; position: number },
  ): Promise<Uint8Array | null> {
    if (segment === this.#target.segment) return this.#readLocal(position);
    // In a compacted log, these positions refer to different records.
    return this.#readSealed(
      (info) => hasControlRecords(segmentOf(info, segment)) ? segment : null,
      position,
    );
  }

  /** Whether both the local disk and a majority of nodes have free space. */
  get hasDiskSpace(): boolean {
    return !this.#context.diskSpace.isFull && !this.#writer.isClusterDiskFull;
  }

  /**
   * The position at which {@link append} would write the first part.
   * @throws {SegmentClosedError}
   */
  nextPosition(): number {
    this.#writer.recordRollback();
    return this.#writer.log.endPosition;
  }

  /**
   * The location of the record that {@link append} would write after `parts` parts.
   * @throws {SegmentClosedError}
   */
  nextLocation(parts: number): RecordLocation {
    const position = this.nextPosition() + parts;
    return { segment: this.#target.segment, position, rollbacks: this.#writer.rollbacks };
  }

  /**
   * Whether this is the segment's last queue state record, so that a change record can follow it.
   */
  isLast({ position, segment, rollbacks }: RecordLocation): boolean {
    const writer = this.#writer;
    return segment === this.#target.segment && rollbacks === writer.rollbacks &&
      position === writer.control.queuesAt;
  }

  /**
   * Appends a record synchronously, and resolves when it is committed. Throws like
   * `SegmentWriter.appendAtomically`.
   */
  append(queues: Uint8Array, { isChange = false, listsFrom, parts }: DelayListRefs): Promise<void> {
    assert(
      !isChange || this.#writer.control.queuesAt !== null,
      "QS1: a delta follows a state record in its segment",
    );
    return this.#writer.appendControl((before, position) =>
      encodeQueuesRecords(before, { isChange, listsFrom, parts, queues, position })
    );
  }

  /**
   * Copies the latest queue state to this open segment, so that the sealed segment that contains it
   * can be deleted. Resolves when the copy is committed. Nothing is copied if this segment already
   * has queue state. A topic without queues is skipped, unless `evenIfEmpty` is set.
   */
  async carryOver({ evenIfEmpty = false } = {}): Promise<void> {
    const writer = this.#writer;
    const topic = topicOfPartition(this.#target.partition);
    if (this.#context.metadata.state.queues.of(topic).size === 0 && !evenIfEmpty) return;
    const queues = writer.control.queuesAt === null ? await this.read() : null;
    if (queues === null || writer.control.queuesAt !== null) return await writer.allCommitted();
    const { listsFrom = null } =
      this.#context.metadata.state.partitions.get(this.#target.partition) ?? {};
    await this.append(queues, { parts: [], listsFrom });
  }
}
