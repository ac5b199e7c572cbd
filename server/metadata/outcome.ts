/**
 * The result of applying a command to the metadata.
 *
 * @module
 */

/** The result of a command. A rejected command leaves the state unchanged. */
export type Outcome = { ok: true } | { ok: false; reason: string };

/** A change made by a command. */
export type Change =
  | { kind: "node"; id: number }
  /**
   * Queues were created, deleted or reconfigured. With `createdIn`, one was added to that topic.
   */
  | { kind: "queues"; createdIn?: string }
  /** A mirror, or the state of one of its topics, changed. */
  | { kind: "mirrors" }
  /** The value of a cluster-wide setting changed. */
  | { kind: "settings" }
  /** The cluster secret was rotated. */
  | { kind: "secret" }
  /** A topic's replication factor or assignments changed. Emitted after the `partition` changes. */
  | { kind: "reassignment" }
  /** A user or its ACLs changed. */
  | { kind: "user"; user: string }
  /**
   * A segment changed or was dropped. `segment` is `null` if any segment may have changed, or if
   * the partition was created or deleted.
   */
  | { kind: "partition"; partition: string; segment: number | null }
  /**
   * The partition or some of its segments were deleted. `null` if several partitions are affected.
   * Emitted after the `partition` changes.
   */
  | { kind: "gone"; partition: string | null };
