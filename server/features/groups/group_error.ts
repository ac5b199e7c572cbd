/**
 * What members of groups are told when a request can't be done.
 *
 * @module
 */

import { NotLeaderError, RejectedError } from "../../common/mod.ts";

/** Why. Kafka's protocol has a code for each (protocols/kafka/apis/error_table.ts). */
export type GroupProblem =
  /** It can't be done at the moment. The client tries again. */
  | "unavailable"
  | "invalidGroup"
  | "invalidSessionTimeout"
  /** The group has another kind of members, or no assignment strategy that all of them know. */
  | "inconsistentProtocol"
  /** The member has got its id now, and must join again with it (KIP-394). */
  | "memberIdRequired"
  | "unknownMember"
  /** Another member with the same instance id has taken its place (KIP-345). */
  | "fencedInstance"
  | "illegalGeneration"
  /** The member must give up its partitions, and join again. */
  | "fencedEpoch"
  /** The partition has another owner now, or the member has a newer epoch. */
  | "staleEpoch"
  /** The member with this instance id hasn't left. */
  | "unreleasedInstance"
  | "unsupportedAssignor"
  | "invalidPattern"
  | "invalidRequest"
  /** The member must join again. */
  | "rebalancing"
  | "full"
  | "tooLarge"
  | "notEmpty"
  | "unknownGroup"
  | "subscribed"
  | "metadataTooLarge";

/** Nothing was done. */
export class GroupError extends RejectedError {
  /** The new id, for `memberIdRequired`. */
  readonly memberId: string;

  constructor(readonly problem: GroupProblem, message: string, { memberId = "" } = {}) {
    super(message);
    this.memberId = memberId;
  }

  override get rejectionDetail(): GroupProblem {
    return this.problem;
  }
}

/** Says that there is no such group. */
export function noGroup(groupId: string): GroupError {
  return new GroupError("unknownGroup", `there is no group ${groupId}`);
}

/** Returns what members are told when the group could not be saved. */
export function unsaved(error: unknown): Error {
  if (error instanceof GroupError || error instanceof NotLeaderError) return error;
  return new GroupError("unavailable", `the group could not be saved: ${(error as Error).message}`);
}

/** Calls `task`, and returns what it throws; `null`: nothing. */
export function errorOf(task: () => void): unknown | null {
  try {
    task();
    return null;
  } catch (error) {
    return error;
  }
}
