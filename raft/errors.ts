/**
 * Errors of a Raft node. A failed command may still be committed after {@link OutcomeUnknownError},
 * but never after any other error.
 *
 * @module
 */

/** This node is not the leader. The command was not appended. */
export class NotRaftLeaderError extends Error {
  override readonly name = "NotRaftLeaderError";
  constructor(
    /** The last known leader, or `null` during an election. */
    readonly leader: number | null,
  ) {
    super(
      leader === null
        ? "This node is not the Raft leader, and there is no known leader. Retry after the election."
        : `This node is not the Raft leader. Send the request to node ${leader}.`,
    );
  }
}

/**
 * Another leader's entry was committed at this command's index. The command will never be applied.
 */
export class ProposalDroppedError extends Error {
  override readonly name = "ProposalDroppedError";
}

/**
 * The call timed out or the node stopped before the outcome was known. The command may still be
 * committed.
 */
export class OutcomeUnknownError extends Error {
  override readonly name = "OutcomeUnknownError";
}

/**
 * A limit was reached (uncommitted bytes, pending reads), or a leadership transfer is in progress.
 * Safe to retry.
 */
export class BusyError extends Error {
  override readonly name = "BusyError";
}

/** The command is too large for a Raft entry. Nothing was appended. */
export class CommandTooLargeError extends Error {
  override readonly name = "CommandTooLargeError";
}

/** The membership change was rejected for the reason in the message. Nothing was appended. */
export class MembershipChangeError extends Error {
  override readonly name = "MembershipChangeError";
}

/** Waiting for a read index, an applied index or a catch-up timed out. It is safe to retry. */
export class RaftTimeoutError extends Error {
  override readonly name = "RaftTimeoutError";
}

/** The node was stopped or has failed. */
export class RaftStoppedError extends Error {
  override readonly name = "RaftStoppedError";
}

/** The Raft log on disk is corrupt or invalid. The message includes recovery advice. */
export class RaftLogCorruptError extends Error {
  override readonly name = "RaftLogCorruptError";
}

/**
 * Entries that this node acknowledged are missing from its log. Either the disk lost synced data,
 * or the data directory was rolled back. The node must never vote or acknowledge again, even after
 * a restart.
 */
export class RaftRollbackError extends Error {
  override readonly name = "RaftRollbackError";
  constructor(details: { leader: number; committed: number; lastIndex: number }) {
    super(
      `the data directory was rolled back: this node acknowledged Raft entries up to ${details.committed} ` +
        `to node ${details.leader}, but its log ends at ${details.lastIndex}. ` +
        `Votes, fences and messages may also have been lost`,
    );
  }
}

/** @internal */
export function busy(reason: string): BusyError {
  return new BusyError(`Raft is busy: ${reason}. Retry later.`);
}

/** Returns the error for a proposal that the core rejected. @internal */
export function rejectedProposal(
  reason: "notLeader" | "transferring" | "busy" | "tooLarge",
  core: { readonly leader: number | null; readonly state: { readonly uncommittedBytes: number } },
): Error {
  if (reason === "notLeader") return new NotRaftLeaderError(core.leader);
  if (reason === "transferring") return busy("leadership is being transferred");
  return busy(`${core.state.uncommittedBytes} bytes of entries are not yet committed`);
}
