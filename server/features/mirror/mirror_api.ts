/**
 * The calls with which an operator manages mirrors, and their reports. Only a superuser may call
 * them.
 *
 * @module
 */

import type { MirrorSpec } from "../../metadata/mod.ts";

export type { MirrorSpec };

/** What a mirror would copy. */
export interface MirrorPlan {
  readonly clusterId: string;
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: number;
    /** Number of offsets. Compaction and transactions make the number of messages smaller. */
    readonly records: number;
    readonly bytes: number | null;
  }[];
  /** Selected topics that are not copied. */
  readonly skipped: readonly SkippedTopic[];
  /** One sentence for each thing that doesn't move, or behaves differently. */
  readonly differences: readonly string[];
}

/** A selected topic that can't be copied. */
export interface SkippedTopic {
  readonly topic: string;
  readonly reason: string;
}

/** How far a copy is behind the source. */
export interface MirrorLag {
  /** Offsets up to the source's high watermark. `null` if that is unknown for any partition. */
  readonly lagRecords: number | null;
  /** Age of the copy in its slowest partition, in milliseconds. */
  readonly lagMs: number;
}

/** Something that stands still. */
export interface MirrorProblem {
  /**
   * `stopped` and `diverged` need an operator, `failing` is retried, and `waiting` is no fault of
   * the mirror.
   */
  readonly kind: "stopped" | "diverged" | "failing" | "waiting";
  readonly text: string;
  /** All partitions, topics or groups that the text ends with. */
  readonly names: readonly string[];
  /** It names the command that goes on. */
  readonly advice: string;
  /** Set for `waiting` groups that run in the source, but no longer follow it. */
  readonly isDetached?: boolean;
}

/** The progress of one topic. */
export interface MirroredTopicStatus extends MirrorLag {
  readonly name: string;
  readonly partitions: number;
  readonly stoppedPartitions: number;
  /** Number of offsets that this cluster has. */
  readonly records: number;
}

/** The progress of a mirror. */
export interface MirrorStatus extends MirrorSpec, MirrorLag {
  readonly state: "running" | "paused" | "promoted";
  readonly promotedTopics: number;
  /** Recent rates. */
  readonly copiedBytesPerSecond: number;
  readonly copiedRecordsPerSecond: number;
  readonly topics: readonly MirroredTopicStatus[];
  /** The most severe first. */
  readonly problems: readonly MirrorProblem[];
}

/** What to promote. */
export interface PromotionRequest {
  readonly name: string;
  /** `null` promotes all topics, and ends the copying of new ones. */
  readonly topics: readonly string[] | null;
  /** Turns all obstacles into warnings. */
  readonly isForced: boolean;
  /** Turns only the obstacle of possibly hidden groups into a warning. */
  readonly allowsHiddenGroups?: boolean;
}

/** The outcome of a promotion. */
export interface Promotion {
  readonly topics: readonly string[];
  /** Number of groups whose offsets were copied a last time. */
  readonly groups: number;
  readonly warnings: readonly string[];
}

/**
 * Manages mirrors. A call throws `RejectedError` with advice if its arguments or the source are at
 * fault.
 */
export interface Mirrors {
  /** Checks that each node reaches the source, and changes nothing. */
  plan(spec: MirrorSpec): Promise<MirrorPlan>;
  /**
   * Like {@link plan}, and then starts the mirror. If it exists for the same source cluster,
   * replaces its spec. A new copy of a secured source into an open cluster needs `allowsAnonymous`.
   */
  start(spec: MirrorSpec, options?: { allowsAnonymous?: boolean }): Promise<MirrorPlan>;
  list(): Promise<MirrorStatus[]>;
  pause(name: string): Promise<void>;
  /** Ends a pause. */
  resume(name: string): Promise<void>;
  /**
   * Resumes the partitions that have stopped because records can't be copied, and skips those
   * records. It applies to `topics`, or to all topics of the mirror for `null`.
   */
  skip(name: string, topics: readonly string[] | null): Promise<{ partitions: number }>;
  /**
   * Empties the copies of these topics, so that the mirror copies them again. Their groups keep
   * their committed offsets. A topic that the mirror now excludes, or that the source has deleted,
   * is deleted instead.
   */
  recopy(name: string, topics: readonly string[]): Promise<void>;
  /**
   * Makes copies writable. After an error, all of them are promoted or none, and the call can be
   * repeated.
   */
  promote(request: PromotionRequest): Promise<Promotion>;
  /** `keep` makes the mirrored topics writable. `null` is rejected if there are any. */
  remove(name: string, topics: "keep" | "delete" | null): Promise<void>;
}
