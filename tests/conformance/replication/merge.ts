/**
 * Merges the traces of several nodes into one order that the checker accepts, or reports that none
 * exists.
 *
 * Each node's events are ordered, but the nodes have no common clock. The next event can therefore
 * be the next enabled event of any node, and the choice does not matter. An action's guards on its
 * own node depend only on that node's order. Its guards on other nodes (a record was streamed, a
 * response was sent, a command was committed, a length was acknowledged) stay true once they hold.
 * An event that is not enabled is retried later. If no node's next event is enabled, a node has
 * violated the specification.
 *
 * @module
 */

import type { TraceEvent } from "../../../server/replication/segment/mod.ts";
import { ConformanceChecker } from "./checker.ts";

/** The result of a merge. */
export interface MergeResult {
  accepted: number;
  /** The accepted events, in order. */
  order: TraceEvent[];
  /** The violation, or `null` if all events were accepted. */
  problem: string | null;
  checker: ConformanceChecker;
}

const RESTART = '{"kind":"restart"';

/**
 * Parses one node's events, one JSON object per line. A killed process may leave an incomplete
 * line, which is skipped. The next process's first event then starts in the middle of that line.
 */
export function parseTrace(text: string): TraceEvent[] {
  const events: TraceEvent[] = [];
  for (const line of text.split("\n")) {
    if (line === "") continue;
    const restart = line.indexOf(RESTART, 1);
    if (line.endsWith("}")) events.push(JSON.parse(restart < 0 ? line : line.slice(restart)));
  }
  return events;
}

/** Merges and checks the traces of all nodes. */
export function mergeTraces(traces: readonly (readonly TraceEvent[])[]): MergeResult {
  const checker = new ConformanceChecker();
  const order: TraceEvent[] = [];
  const next = traces.map(() => 0);
  for (;;) {
    let isStuck = true;
    const refusals: string[] = [];
    for (const [i, trace] of traces.entries()) {
      for (; next[i]! < trace.length; next[i]!++) {
        const event = trace[next[i]!]!;
        const violation = checker.accept(event);
        if (violation !== null) {
          refusals.push(checker.describe(event, violation));
          if (!violation.isFinal) break;
          return { accepted: order.length, order, problem: refusals.at(-1)!, checker };
        }
        order.push(event);
        isStuck = false;
      }
    }
    if (next.every((at, i) => at === traces[i]!.length)) {
      return { accepted: order.length, order, problem: null, checker };
    }
    if (isStuck) return { accepted: order.length, order, problem: refusals.join("\n"), checker };
  }
}
