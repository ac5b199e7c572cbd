/**
 * Reports the segments that have no complete copy (docs/internals/placement.md).
 *
 * @module
 */

import { lossText, placeText, readErrorsText, UNREADABLE_ADVICE } from "./loss_text.ts";
import type { DamagedSegment, ReportedDamage } from "./damage_report.ts";
import { type ClusterProblem, NAMED_MAX } from "../../common/mod.ts";

/** The fields of `NodeStatus` that concern damage. */
interface DamageStatus {
  readonly id: number;
  readonly damage: readonly DamagedSegment[];
  readonly hiddenDamageCount?: number;
  readonly isHiddenDamagePending?: boolean;
}

/** Returns each damaged segment once. Several nodes may have found the same unreadable object. */
export function damageOf(statuses: readonly DamageStatus[]): ReportedDamage[] {
  const all = statuses.toSorted((a, b) => a.id - b.id)
    .flatMap(({ damage, id: node }) => damage.map((each) => ({ ...each, node })));
  return [...Map.groupBy(all, placeText).values()].map((same) =>
    same.find(({ state }) => state === "salvaging") ?? same[0]!
  );
}

/** Counts the damaged segments in topics that the caller can't describe. */
export function hiddenDamageCountOf(statuses: readonly DamageStatus[]): number {
  return statuses.reduce((sum, { hiddenDamageCount = 0 }) => sum + hiddenDamageCount, 0);
}

/** Returns a problem for each of the first damaged segments, and one for all others. */
export function damageProblems(statuses: readonly DamageStatus[]): ClusterProblem[] {
  const all = damageOf(statuses);
  const problems = all.slice(0, NAMED_MAX).map(problemOf);
  const more = all.length - problems.length + hiddenDamageCountOf(statuses);
  if (more === 0) return problems;
  const text = `other segments without a complete copy: ${more}`;
  return [...problems, {
    severity: "error",
    text,
    advice: "An administrator can list them: walrus cli damage list",
    isPending: all.slice(NAMED_MAX).every(isRepairPending) &&
      statuses.every(({ isHiddenDamagePending = true }) => isHiddenDamagePending),
  }];
}

/** Whether the cluster may still repair the segment without an operator. */
export function isRepairPending(
  { dumpCommand, isUnreadable, problem, state }: DamagedSegment,
): boolean {
  return !isUnreadable && dumpCommand === undefined && state !== "lost" && problem === null;
}

function problemOf(damage: ReportedDamage): ClusterProblem {
  const { problem, state } = damage;
  const place = placeText(damage);
  if (damage.isUnreadable) {
    return {
      severity: "error",
      text: `${place} is unreadable: ${problem}`,
      advice: UNREADABLE_ADVICE,
    };
  }
  if (damage.dumpCommand !== undefined) {
    const loss = lossText(damage);
    return {
      severity: "error",
      text:
        `${place} was sealed without the acknowledged ${loss}, which node ${damage.node} has kept`,
      runbook: "runbooks/disks.md#possible-data-loss",
      advice:
        `To read them, stop node ${damage.node} and run: ${damage.dumpCommand}. Then start it, and run: walrus cli damage accept --all`,
    };
  }
  if (state === "lost") {
    const readErrors = readErrorsText(damage);
    return {
      severity: "error",
      text: `${place}: no intact copy is left of ${lossText(damage)}, so ` +
        (damage.topic.startsWith("$")
          ? "groups and transactions may be blocked"
          : "consumers stop there") +
        (readErrors === null ? "" : `. ${readErrors}`),
      advice: "To review the loss and continue without it, run: walrus cli damage accept --all",
    };
  }
  const step = state === "examining"
    ? "searching its replicas and the backup"
    : "writing a new copy";
  return {
    severity: "error",
    text: `${place} is damaged, and node ${damage.node} is ${step}`,
    advice: problem === null
      ? "Wait until that has finished"
      : `The last attempt failed: ${problem}`,
    isPending: isRepairPending(damage),
  };
}
