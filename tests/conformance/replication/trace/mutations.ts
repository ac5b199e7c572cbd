/**
 * Injects a rule violation into a trace. TLC must reject the result, which proves that the validation can fail.
 *
 * @module
 */

import { type ActionName, type SpecStep, stepOf } from "./spec_step.ts";

/** The mutations. Each one changes the first applicable step. */
const MUTATIONS: Readonly<Record<string, (steps: readonly SpecStep[]) => SpecStep[]>> = {
  /** The first commit precedes its acknowledgements. */
  commit(steps) {
    const commit = indexOf(steps, "Commit");
    return steps.toSpliced(commit, 1).toSpliced(indexOf(steps, "Acknowledge"), 0, steps[commit]!);
  },
  /** A writer appends without a lease. */
  lease: (steps) => steps.toSpliced(indexOf(steps, "RefreshLease"), 1),
  /** A read returns a message from a different offset. */
  read(steps) {
    const at = indexOf(steps, "Read");
    const { list, ...read } = steps[at]!;
    return steps.with(at, { ...read, list: list.map((entry) => entry + 1) });
  },
  /** A tail is copied before the recovery has chosen its length. */
  copy(steps) {
    const copy = indexOf(steps, "CopyTail");
    return steps.toSpliced(copy, 1).toSpliced(indexOf(steps, "Decide"), 0, steps[copy]!);
  },
  /** A fenced replica acknowledges. */
  fence(steps) {
    const fence = indexOf(steps, "Fence");
    const { node, segment } = steps[fence]!;
    return steps.toSpliced(fence + 1, 0, stepOf("Acknowledge", { node, segment }));
  },
};

/** Mutates a trace. @throws {Error} if `mutation` is unknown or the trace has no applicable step. */
export function mutateTrace(steps: readonly SpecStep[], mutation: string): SpecStep[] {
  const make = MUTATIONS[mutation];
  if (!make) {
    throw new Error(
      `Unknown --mutate ${mutation}: expected one of ${Object.keys(MUTATIONS).join(", ")}.`,
    );
  }
  return make(steps);
}

function indexOf(steps: readonly SpecStep[], action: ActionName): number {
  const at = steps.findIndex((step) => step.action === action);
  if (at < 0) throw new Error(`The trace has no ${action} step to mutate.`);
  return at;
}
