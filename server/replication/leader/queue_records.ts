/**
 * The records with a partition's queues, for the leader of its open segment. The last snapshot and the changes
 * after it are their whole state. Their content is the business of `server/features/queues/`.
 *
 * @module
 */

import { type PartitionInfo, segmentOf, topicOfPartition } from "../../metadata/mod.ts";
import {
  BoundedLog,
  encodeQueuesRecords,
  type NamedLists,
  readQueues,
  type SegmentTarget,
} from "../segment/mod.ts";
import { readInherited } from "./inherited.ts";
import type { SegmentContext } from "./segment_context.ts";
import type { SegmentWriter } from "./segment_writer.ts";

/** A record with only this byte stands for one whose replicas are all lost. No other one begins with it. */
export const LOST_QUEUES = 0;

/** Identifies a record of the queues. The position alone doesn't: a log takes failed appends back. */
export interface RecordLocation {
  readonly segment: number;
  readonly position: number;
  readonly takenBack: number;
}

/** For one open segment. */
export class QueueRecords {
  readonly #context: SegmentContext;
  readonly #target: SegmentTarget;
  readonly #writer: SegmentWriter;

  constructor(context: SegmentContext, own: { target: SegmentTarget; writer: SegmentWriter }) {
    this.#context = context;
    this.#target = own.target;
    this.#writer = own.writer;
  }

  /**
   * Returns the last snapshot and the changes after it; no bytes if there is none, or {@link LOST_QUEUES}.
   *
   * @throws {NotLeaderError | SegmentClosedError | UnavailableError}
   */
  async read(): Promise<Uint8Array> {
    const writer = this.#writer;
    for (;;) {
      writer.recordRollback();
      const { queuesAt } = writer.control;
      const found = queuesAt === null ? await this.#inherited() : await this.#own(queuesAt);
      // ⛔ Meanwhile the record may have been carried over and its segment deleted. Then nothing was found.
      writer.mustAccept();
      if (writer.control.queuesAt === queuesAt) return found;
    }
  }

  async #own(position: number): Promise<Uint8Array> {
    await this.#writer.allCommitted();
    return await this.#readOwn(position);
  }

  #readOwn(position: number): Promise<Uint8Array> {
    return readQueues(new BoundedLog(this.#writer.log, position + 1), position);
  }

  async #inherited(): Promise<Uint8Array> {
    const { metadata } = this.#context;
    const found = await this.#sealed(({ queuesSegment }) => queuesSegment, null);
    if (found !== null) return found;
    const { queuesSegment = null } = metadata.state.partitions.get(this.#target.partition) ?? {};
    return queuesSegment === null ? new Uint8Array(0) : Uint8Array.of(LOST_QUEUES);
  }

  #sealed(
    segmentIn: (partition: PartitionInfo) => number | null,
    position: number | null,
  ): Promise<Uint8Array | null> {
    const { link } = this.#context;
    return readInherited(this.#context, this.#target, {
      what: position === null ? "queues" : "delayed messages",
      segmentIn,
      here: (log) => readQueues(log, position),
      there: (node, target, { length }) => link.queues(node, target, { length, position }),
    });
  }

  /**
   * Returns a committed part of a list. `null`: its segment was trimmed, or all replicas are lost.
   *
   * @throws {UnavailableError | CorruptionError}
   */
  readPart(
    { position, segment }: { segment: number; position: number },
  ): Promise<Uint8Array | null> {
    if (segment === this.#target.segment) return this.#readOwn(position);
    // A compacted log has other records at these positions.
    return this.#sealed(
      (info) => segmentOf(info, segment)?.generation === 0 ? segment : null,
      position,
    );
  }

  /** Whether neither this node's disk is full, nor that of most nodes. */
  get hasDiskSpace(): boolean {
    return !this.#context.room.isFull && !this.#writer.isClusterDiskFull;
  }

  /** Where {@link append} would put the first part now. @throws {SegmentClosedError} */
  nextPosition(): number {
    this.#writer.recordRollback();
    return this.#writer.log.endPosition;
  }

  /** The place of a record that {@link append} would put after this number of parts now. @throws {SegmentClosedError} */
  nextLocation(parts: number): RecordLocation {
    const position = this.nextPosition() + parts;
    return { segment: this.#target.segment, position, takenBack: this.#writer.takenBack };
  }

  /** Whether this is the segment's last record of the queues, so that changes can follow it. */
  isLast({ position, segment, takenBack }: RecordLocation): boolean {
    const writer = this.#writer;
    return segment === this.#target.segment && takenBack === writer.takenBack &&
      position === writer.control.queuesAt;
  }

  /** Appends a record before it returns. Resolves when that is committed. @throws like `SegmentWriter.appendWhole`. */
  append(queues: Uint8Array, { isChange = false, listsFrom, parts }: NamedLists): Promise<void> {
    return this.#writer.appendControl((before, position) =>
      encodeQueuesRecords(before, { isChange, listsFrom, parts, queues, position })
    );
  }

  /**
   * Writes the last state into this segment, since the one that has it is to be deleted. Resolves when it is committed.
   * `evenIfEmpty`: also if the topic has no queue any more.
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
