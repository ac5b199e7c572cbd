/**
 * One step of `spec/Walrus.tla`, with its expected result.
 *
 * @module
 */

/** The name of an action in the specification or in the module that `trace_module.ts` generates. */
export type ActionName =
  | "RefreshLease"
  | "OpenWriter"
  | "AppendMessage"
  | "Consume"
  | "TimeOutGet"
  | "Close"
  | "ReplicaAppend"
  | "RollBack"
  | "Acknowledge"
  | "Sync"
  | "Commit"
  | "ProposeRollover"
  | "CommitBegin"
  | "CommitSeal"
  | "Learn"
  | "StartRecovery"
  | "AbortRecovery"
  | "Fence"
  | "HandleFence"
  | "Decide"
  | "CopyTail"
  | "ProposeSeal"
  | "CatchUp"
  | "Read"
  | "Crash"
  | "Restart";

/** One step. Fields that an action doesn't use are 0 or empty. */
export interface SpecStep {
  action: ActionName;
  /** The node that takes the step. */
  node: number;
  /** The other node involved: the one that responds, receives a copy, or leads the next segment. */
  other: number;
  segment: number;
  /** The expected length, count or cursor, or the number of applied commands. */
  to: number;
  /** The replica set of the next segment. */
  set: readonly number[];
  /** For `Crash`, each segment's log length afterwards, starting at segment 1. For `Read`, the returned messages. */
  list: readonly number[];
}

/** Creates a step, with defaults for the unused fields. */
export function stepOf(action: ActionName, parts: Partial<Omit<SpecStep, "action">>): SpecStep {
  return { action, node: 0, other: 0, segment: 0, to: 0, set: [], list: [], ...parts };
}

/** A trace in the specification's representation. */
export interface SpecTrace {
  nodes: readonly number[];
  firstLeader: number;
  /** The replica set of the first segment. All segments have the same number of replicas. */
  firstReplicas: readonly number[];
  segments: number;
  steps: SpecStep[];
  /** The reason why the translation stopped before the last event, or `null` if it is complete. */
  end: string | null;
}
