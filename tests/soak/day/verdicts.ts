/**
 * Decides which findings fail the ordinary day. The verdict depends only on the timeline and on
 * Kafka's outcomes.
 *
 * @module
 */

import { budgetOf } from "./budgets.ts";
import { trendsOf } from "./growth.ts";
import type { Row } from "./record.ts";
import { type Disruption, eventsOf, type Finding, type Timeline } from "./timeline.ts";
import { coverageOf, type Effect, type Outcome, splitByWindow, type Window } from "./windows.ts";

/**
 * A longer time from a send to its delivery is a stall. On Kafka, starting clients have taken 14
 * and 23 s.
 */
const STALL_MS = 20_000;
/** A busy host can cause a stall, so only these longer ones fail the run. */
const STALL_MS_MAX = { inWindow: 120_000, outside: 60_000 };
/**
 * The number of repeats in a window depends on timing, so an effect fails the run only above this
 * multiple of its budget. An effect without a budget always fails it, and so does a loss above its
 * budget.
 */
const BUDGET_FACTOR_MAX = 5;
/**
 * The log lines of idle connections. They notice a disruption at their next use, after the client
 * has recovered.
 */
const IDLE_CONNECTIONS: Readonly<Record<string, { line: RegExp; idleMsMax: number }>> = {
  // The periodic metadata refresh.
  "sarama": { line: /broken pipe$|metadata: EOF$/, idleMsMax: 600_000 },
  // The changelog's producer sends only at a commit, every 30 seconds.
  "java-streams": { line: /StreamThread-1-producer/, idleMsMax: 60_000 },
};

/** What clients log about themselves, with any broker and at any time. */
const OWN_WARNINGS: Readonly<Record<string, RegExp>> = {
  "java-streams":
    /Explicit naming for internal|exception handler is not enabled|Using an OS temp directory/,
  "sarama": /consuming was taking too long/,
  "kafka-python": /It is blocking the event loop/,
  // kcat exits while it logs in on a spare connection. To see it on Kafka, delay one bootstrap
  // address.
  "kcat": /^produce: .* SaslAuthenticateRequest failed: .* handle destroyed/,
};

/** Each removal must cause this warning, which asks the operator to rotate the cluster password. */
const ROTATION_REMINDER = /job=password-rotation .* exposed to a removed node/;

/**
 * Platformatic may commit while it rejoins, and then sends an invalid request. Kafka closes that
 * connection too.
 */
const NULL_MEMBER_ID = /client id \\"platformatic\\": Non-nullable field \\"memberId\\" is null/;

/** The result of a run. It has passed if it has no failures. */
export interface Verdict {
  readonly failures: Finding[];
  readonly withinBudget: Finding[];
  /** Worse than the budget, but not enough to fail the run. */
  readonly overBudget: Finding[];
  /** The log lines that don't fail the run. */
  readonly listed: Finding[];
  /** The fraction of the run that each client spent in windows. */
  readonly coverage: ReadonlyMap<string, number>;
  /** The resources of each node in the steady phase. */
  readonly trends: string[];
}

/** Judges a run. Outside a client's windows, its budget is zero. */
export function judge(timeline: Timeline, kafka: readonly Row[]): Verdict {
  const { outside, windows } = splitByWindow(timeline);
  const coverage = coverageOf(timeline, windows);
  const verdict: Verdict = {
    failures: [],
    withinBudget: [],
    overBudget: [],
    listed: [],
    coverage,
    trends: [],
  };
  const disruptions = eventsOf(timeline, "disruption");
  const share = eventsOf(timeline, "rate")[0]?.share ?? 1;
  for (const window of windows) {
    judgeWindow(window, { budget: budgetOf(window, { kafka, share }), verdict });
  }
  for (const stall of stallsIn(outside)) {
    verdict[stall.delayMs > STALL_MS_MAX.outside ? "failures" : "overBudget"].push(stall);
  }
  for (const finding of outside.findings) {
    verdict[isHarmless(finding, disruptions) ? "listed" : "failures"].push(finding);
  }
  for (const [source, samples] of Map.groupBy(eventsOf(timeline, "sample"), ({ node }) => node)) {
    const trends = trendsOf(samples);
    const { timeMs } = samples[0]!;
    verdict.trends.push(`${source}: ${trends.map(({ text }) => text).join(", ")}`);
    for (const { text } of trends.filter(({ isGrowing }) => isGrowing)) {
      verdict.failures.push({ type: "finding", timeMs, source, kind: "growth", text });
    }
  }
  return verdict;
}

function judgeWindow(
  window: Window,
  { budget, verdict }: { budget: Outcome; verdict: Verdict },
): void {
  const charge = (
    finding: Finding,
    { limit, max, used }: { limit: number; max: number; used: number },
  ) => {
    const text = `${used} at a ${window.cause}, budget ${limit}: ${finding.text}`;
    const tolerated = used > limit ? verdict.overBudget : verdict.withinBudget;
    (used > max ? verdict.failures : tolerated).push({ ...finding, text });
  };
  for (const [kind, findings] of Map.groupBy(window.findings, accountOf)) {
    const limit = budget[kind as Effect] ?? 0;
    const max = kind === "loss" ? limit : BUDGET_FACTOR_MAX * limit;
    if (kind === "client log") findings.forEach((each) => verdict.listed.push(each));
    else charge(findings[0]!, { used: findings.length, limit, max });
  }
  const [longest] = stallsIn(window).sort((a, b) => b.delayMs - a.delayMs);
  const limit = budget.delayMs ?? 0;
  const max = Math.max(limit, STALL_MS_MAX.inWindow);
  if (longest) charge(longest, { used: longest.delayMs, limit, max });
}

/**
 * Returns the kind whose budget a finding uses. kafka-go sends with acks=0. A former leader of
 * Kafka drops such a batch. Walrus forwards it, so it may arrive late instead.
 */
function accountOf({ kind, source }: Finding): Finding["kind"] {
  return source === "kafka-go" && kind === "reorder" ? "loss" : kind;
}

function stallsIn({ deliveries }: Pick<Window, "deliveries">): (Finding & { delayMs: number })[] {
  return deliveries.flatMap(({ client, partition, sentMs, timeMs }) => {
    const delayMs = timeMs - sentMs;
    if (delayMs <= STALL_MS) return [];
    const text = `${partition}: a message took ${delayMs} ms`;
    return { type: "finding", timeMs: sentMs, source: client, kind: "stall", text, delayMs };
  });
}

/** Whether a finding outside all windows is a log line that is expected. */
function isHarmless(
  { kind, source, text, timeMs }: Finding,
  disruptions: readonly Disruption[],
): boolean {
  const earlier = disruptions.filter((each) => each.timeMs <= timeMs);
  if (kind === "node warning") {
    if (NULL_MEMBER_ID.test(text)) return true;
    return ROTATION_REMINDER.test(text) && earlier.some((each) => each.removedAddress);
  }
  if (kind !== "client log") return false;
  if (OWN_WARNINGS[source]?.test(text)) return true;
  const idle = IDLE_CONNECTIONS[source];
  return earlier.some(({ endMs, removedAddress }) =>
    (removedAddress !== undefined && text.includes(removedAddress)) ||
    (idle?.line.test(text) && timeMs <= endMs + idle.idleMsMax)
  );
}
