/**
 * Judges the timeline in the directory of a run, and writes `report.log` beside it.
 *
 * @module
 */

import { EARLIER } from "./budgets.ts";
import { readRecording } from "./record.ts";
import { clockOf, eventsOf, type Finding, type PhaseStart, readTimeline } from "./timeline.ts";
import { judge } from "./verdicts.ts";

const TEXT_LENGTH_MAX = 400;

/** Returns the failures of a run, and the text of its report. */
export function reportOn(folder: string): { failures: Finding[]; text: string } {
  const timeline = readTimeline(folder);
  const { coverage, failures, listed, overBudget, trends, withinBudget } = judge(timeline, [
    ...readRecording(),
    ...EARLIER,
  ]);
  const phases = eventsOf(timeline, "phase");
  const sections = {
    "Log lines that don't fail the day": byPhase(listed, phases),
    "Within the budgets": withinBudget.map(describe).sort(),
    "Over the budgets, without failing the day": overBudget.map(describe).sort(),
    "Time in windows": [...coverage].map(([client, share]) =>
      `${client}: ${Math.round(100 * share)}%`
    ).sort(),
    "Minimum in each quarter of the steady phase": trends,
    "Failures": byPhase(failures, phases),
  };
  const text = Object.entries(sections)
    .map(([title, lines]) => `== ${title}\n  ${lines.join("\n  ") || "none"}`).join("\n");
  Deno.writeTextFileSync(`${folder}/report.log`, `${text}\n`);
  return { failures, text };
}

/** Formats a finding on one line. */
export function describe({ kind, source, text, timeMs }: Finding): string {
  return `${clockOf(timeMs)} ${source}, ${kind}: ${text.slice(0, TEXT_LENGTH_MAX)}`;
}

function byPhase(findings: readonly Finding[], phases: readonly PhaseStart[]): string[] {
  const sorted = findings.toSorted((a, b) => a.timeMs - b.timeMs);
  const groups = Map.groupBy(
    sorted,
    ({ timeMs }) => phases.findLast((each) => each.timeMs <= timeMs)!,
  );
  return [...groups].flatMap(([{ name }, own]) => [
    name,
    ...Map.groupBy(own, shapeOf).values().map((same) => `  ${same.length}x ${describe(same[0]!)}`),
  ]);
}

/** Removes numbers, ids and topic names, so that similar lines count as one finding. */
function shapeOf({ kind, source, text }: Finding): string {
  const shape = text.replace(/[\w-]*\d[\w-]*|\b(events|single|table)\b/g, "#");
  return `${source} ${kind} ${shape.slice(0, TEXT_LENGTH_MAX)}`;
}
