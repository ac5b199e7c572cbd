/**
 * Errors of a Raft node. After most of them the command is certainly not committed. Only after
 * {@link OutcomeUnknownError} may it still be committed.
 *
 * @module
 */

/** This node is not the leader. The command was certainly not appended. */
export class NotRaftLeaderError extends Error {
  override readonly name = "NotRaftLeaderError";
  constructor(
    /** The leader, as far as this node knows. `null` during an election. */
    readonly leader: number | null,
  ) {
    super(
      leader === null
        ? "This node is not the Raft leader, and there is no known leader. Try again after the election."
        : `This node is not the Raft leader. Send the request to node ${leader}.`,
    );
  }
}

/** Another leader's entry was committed at this command's index. The command will never be applied. */
export class ProposalDroppedError extends Error {
  override readonly name = "ProposalDroppedError";
}

/** The wait ended before the result was known. The command may be committed, now or later. */
export class OutcomeUnknownError extends Error {
  override readonly name = "OutcomeUnknownError";
}

/** A limit is reached (uncommitted bytes, waiting reads), or leadership is being transferred. Nothing was appended. */
export class BusyError extends Error {
  override readonly name = "BusyError";
}

/** The command is too long for a Raft entry. Nothing was appended. */
export class CommandTooLargeError extends Error {
  override readonly name = "CommandTooLargeError";
}

/** The membership change is not possible. The message says why. Nothing was appended. */
export class MembershipChangeError extends Error {
  override readonly name = "MembershipChangeError";
}

/** A wait (read index, applied index, catch-up) took too long. It is safe to try again. */
export class RaftTimeoutError extends Error {
  override readonly name = "RaftTimeoutError";
}

/** The node was stopped or has failed. The message says which. */
export class RaftStoppedError extends Error {
  override readonly name = "RaftStoppedError";
}

/** The Raft log on disk is unusable. The message says why and what to do. */
export class RaftLogCorruptError extends Error {
  override readonly name = "RaftLogCorruptError";
}

/**
 * This node has acknowledged entries that are missing in its log. Either its disk lost synced data, or the directory
 * was replaced by an older copy. It must never vote or acknowledge again, not even after a restart.
 */
export class RaftRollbackError extends Error {
  override readonly name = "RaftRollbackError";
  constructor(known: { leader: number; committed: number; lastIndex: number }) {
    super(
      `this node's disk has gone back: it acknowledged entries up to ${known.committed} of the ` +
        `Raft log to node ${known.leader}, but they end at ${known.lastIndex}. ` +
        `Votes, fences and messages may be lost as well`,
    );
  }
}

/** @internal */
export function busy(why: string): BusyError {
  return new BusyError(`Raft is busy: ${why}. Try again later.`);
}

/** The error for a proposal that the core refused. @internal */
export function rejectedProposal(
  reason: "notLeader" | "transferring" | "busy" | "tooLarge",
  core: { readonly leader: number | null; readonly state: { readonly uncommittedBytes: number } },
): Error {
  if (reason === "notLeader") return new NotRaftLeaderError(core.leader);
  if (reason === "transferring") return busy("leadership is being transferred");
  return busy(`${core.state.uncommittedBytes} bytes wait for a majority`);
}
