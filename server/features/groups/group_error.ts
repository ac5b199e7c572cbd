/**
 * Errors of group requests.
 *
 * @module
 */

import { NotLeaderError, RejectedError } from "../../common/mod.ts";

/**
 * The reason for a {@link GroupError}. Each maps to a Kafka error code
 * (protocols/kafka/apis/error_table.ts).
 */
export type GroupProblem =
  /** The coordinator is temporarily unavailable. The client retries. */
  | "unavailable"
  | "invalidGroup"
  | "invalidSessionTimeout"
  /**
   * The group has a different protocol type, or no assignment protocol is common to all members.
   */
  | "inconsistentProtocol"
  /** The member was assigned an id, and must rejoin with it (KIP-394). */
  | "memberIdRequired"
  | "unknownMember"
  /** A newer member with the same instance id has replaced this one (KIP-345). */
  | "fencedInstance"
  | "illegalGeneration"
  /** The member must abandon its partitions and rejoin. */
  | "fencedEpoch"
  /** The partition was reassigned, or the member has a newer epoch. */
  | "staleEpoch"
  /** The heartbeat may be from a connection that the member has given up. The client retries. */
  | "possiblyDelayed"
  /** The instance id belongs to a member that hasn't left. */
  | "unreleasedInstance"
  | "unsupportedAssignor"
  | "invalidPattern"
  | "invalidRequest"
  /** A rebalance is in progress. The member must rejoin. */
  | "rebalancing"
  | "full"
  | "tooLarge"
  | "groupNotEmpty"
  | "unknownGroup"
  | "subscribed"
  | "metadataTooLarge";

/** A group request was rejected and had no effect. */
export class GroupError extends RejectedError {
  /** The assigned member id, for `memberIdRequired`. */
  readonly memberId: string;

  constructor(readonly problem: GroupProblem, message: string, { memberId = "" } = {}) {
    super(message);
    this.memberId = memberId;
  }

  override get rejectionDetail(): GroupProblem {
    return this.problem;
  }
}

/** Returns the error for a group that doesn't exist. */
export function groupNotFound(groupId: string): GroupError {
  return new GroupError("unknownGroup", `group ${groupId} not found`);
}

/** Returns the error for a member that isn't in the group. */
export function unknownMember(groupId: string, memberId: string): GroupError {
  return new GroupError("unknownMember", `member ${memberId} is not in group ${groupId}`);
}

/** Returns the error that makes a classic member rejoin. */
export function rebalancing(): GroupError {
  return new GroupError("rebalancing", "the group is rebalancing: rejoin the group");
}

/** Converts a failure to persist a group into the error for its members. */
export function toPersistError(error: unknown): Error {
  if (error instanceof GroupError || error instanceof NotLeaderError) return error;
  return new GroupError("unavailable", `failed to persist the group: ${(error as Error).message}`);
}

/** Calls `task` and returns the error that it throws, or `null` if it succeeds. */
export function errorOf(task: () => void): unknown | null {
  try {
    task();
    return null;
  } catch (error) {
    return error;
  }
}
