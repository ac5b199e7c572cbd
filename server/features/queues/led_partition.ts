/**
 * The interface through which a queue uses its partition. `PartitionQueues` implements it.
 *
 * @module
 */

import type { TopicInfo } from "../../metadata/mod.ts";
import type { CurrentTime } from "./queue_types.ts";

/** A partition that this node leads. `Deps` are the node's dependencies that the user needs. */
export interface LedPartition<Deps> {
  readonly name: string;
  readonly index: number;
  readonly deps: Deps;
  /** The topic's current metadata. Use it only while this node is the leader. */
  readonly topic: TopicInfo;
  now(): CurrentTime;
  /** Returns the range of readable offsets. @throws {NotLeaderError | SegmentClosedError} */
  readableRange(options?: { isUncommitted?: boolean }): { first: number; end: number };
  /** Schedules a state record after an in-memory change. The write is retried until it commits. */
  changed(): void;
  /**
   * Like {@link changed}, but resolves when the record is committed.
   *
   * @throws {NotLeaderError} if the change was not persisted and never will be.
   * @throws {OutcomeUnknownError}
   */
  commit(): Promise<void>;
}
