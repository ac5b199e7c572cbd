/**
 * Finds the periods in which a client is recovering from a stop or a leader move, and counts its
 * outcomes in each.
 *
 * @module
 */

import {
  type Delivery,
  type Disruption,
  eventsOf,
  type Finding,
  type Timeline,
} from "./timeline.ts";

/**
 * A client notices a new coordinator at its next heartbeat or commit. Their default intervals are
 * up to 5 seconds.
 */
const NOTICE_MS = 5000;
/**
 * Maximum time from the end of a disruption to the end of its window. It covers the restart of a
 * driver.
 */
const RECOVERY_MS_MAX = 120_000;
/** A producer may still hold a message that it got this long before a disruption. */
const LINGER_MS = 3000;

/** The kinds of findings that can have a budget. */
export const EFFECTS = [
  "redelivery",
  "duplicate",
  "reorder",
  "failed send",
  "loss",
  "exit",
] as const;
/** One of {@link EFFECTS}. */
export type Effect = typeof EFFECTS[number];
/** The number of each effect, and the longest time from a send to its delivery. */
export type Outcome = Partial<Record<Effect | "delayMs", number>>;

/** The time from a disruption to the recovery of one client. */
export interface Window {
  readonly client: string;
  readonly cause: Disruption["cause"];
  readonly startMs: number;
  readonly endMs: number;
  readonly findings: Finding[];
  readonly deliveries: Delivery[];
}

/** Assigns each finding and each delivery to at most one window. `outside` has the rest. */
export function splitByWindow(
  timeline: Timeline,
): { windows: Window[]; outside: Pick<Window, "findings" | "deliveries"> } {
  const deliveries = eventsOf(timeline, "delivery");
  const disruptions = eventsOf(timeline, "disruption");
  const byClient = new Map<string, Window[]>();
  for (const [client, own] of Map.groupBy(deliveries, ({ client }) => client)) {
    const partitions = [...Map.groupBy(own, ({ partition }) => partition).values()];
    byClient.set(
      client,
      disruptions.map(({ cause, endMs, timeMs }) => ({
        client,
        cause,
        startMs: timeMs,
        endMs: recoveryMs(partitions, endMs),
        findings: [],
        deliveries: [],
      })),
    );
  }
  const outside = { findings: [] as Finding[], deliveries: [] as Delivery[] };
  for (const finding of eventsOf(timeline, "finding")) {
    const { kind, source, timeMs } = finding;
    const period = { fromMs: timeMs, toMs: timeMs + (kind === "loss" ? LINGER_MS : 0) };
    (windowOf(byClient.get(source) ?? [], period) ?? outside).findings.push(finding);
  }
  for (const delivery of deliveries) {
    const { client, sentMs, timeMs } = delivery;
    // A later disruption doesn't excuse a message that was already late.
    const period = { fromMs: sentMs, toMs: Math.min(timeMs, sentMs + LINGER_MS) };
    (windowOf(byClient.get(client)!, period) ?? outside).deliveries.push(delivery);
  }
  return { windows: [...byClient.values()].flat(), outside };
}

/** Counts the effects. Those that didn't occur are omitted. */
export function outcomeOf(
  { deliveries, findings }: Pick<Window, "findings" | "deliveries">,
): Outcome {
  const outcome: Outcome = {
    delayMs: deliveries.reduce((max, { sentMs, timeMs }) => Math.max(max, timeMs - sentMs), 0),
  };
  for (const effect of EFFECTS) {
    const count = findings.filter(({ kind }) => kind === effect).length;
    if (count > 0) outcome[effect] = count;
  }
  return outcome;
}

/** Returns the fraction of the time under load that each client spent in windows. */
export function coverageOf(timeline: Timeline, windows: readonly Window[]): Map<string, number> {
  const deliveries = eventsOf(timeline, "delivery");
  const shares = new Map<string, number>();
  for (const [client, own] of Map.groupBy(windows, ({ client }) => client)) {
    const [firstMs, lastMs] = [deliveries[0]!.timeMs, deliveries.at(-1)!.timeMs];
    let coveredMs = 0;
    let untilMs = firstMs;
    for (const { endMs, startMs } of own) {
      coveredMs += Math.max(0, Math.min(endMs, lastMs) - Math.max(startMs, untilMs));
      untilMs = Math.max(untilMs, endMs);
    }
    shares.set(client, coveredMs / (lastMs - firstMs));
  }
  return shares;
}

/**
 * A client has recovered when each partition has delivered a message that was sent after
 * {@link NOTICE_MS}.
 */
function recoveryMs(partitions: readonly Delivery[][], endMs: number): number {
  const times = partitions.map((deliveries) =>
    deliveries.find(({ sentMs }) => sentMs >= endMs + NOTICE_MS)?.timeMs ?? Infinity
  );
  return Math.min(Math.max(...times), endMs + RECOVERY_MS_MAX);
}

/** If windows overlap, the last stop counts, or else the last move. */
function windowOf(
  windows: readonly Window[],
  { fromMs, toMs }: { fromMs: number; toMs: number },
): Window | undefined {
  const open = windows.filter(({ endMs, startMs }) => startMs <= toMs && fromMs <= endMs);
  return open.findLast(({ cause }) => cause === "stop") ?? open.at(-1);
}
