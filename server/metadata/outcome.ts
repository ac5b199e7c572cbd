/**
 * The result of applying a command to the metadata.
 *
 * @module
 */

/** The result of a command. A refused one has changed nothing. */
export type Outcome = { ok: true } | { ok: false; reason: string };

/** What a command has changed. */
export type Change =
  | { kind: "node"; id: number }
  /** Queues were created or deleted, or have other settings. */
  | { kind: "queues" }
  /** The nodes' secret was replaced. */
  | { kind: "secret" }
  /** A topic has another replication factor or other assignments. Changes of kind `partition` come first. */
  | { kind: "reassignment" }
  /** A user, or the rights of that name. */
  | { kind: "user"; user: string }
  /** One segment of the partition changed or was dropped; `null`: any of them, or it was created or deleted. */
  | { kind: "partition"; partition: string; segment: number | null }
  /**
   * Segments of the partition were trimmed, or it was deleted; `null`: many partitions have lost segments. Changes of
   * kind `partition` come first.
   */
  | { kind: "gone"; partition: string | null };
