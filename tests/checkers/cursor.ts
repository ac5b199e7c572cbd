/**
 * Checks the messages that consumers received from a shared cursor.
 *
 * @module
 */

/**
 * One `GET` and its outcome. `unknown`: it may have consumed a message that the client never
 * received.
 */
export interface Take {
  readonly topic: string;
  readonly reader: string;
  readonly startMs: number;
  /** Time of the response. `Infinity` if the outcome is unknown. */
  endMs: number;
  outcome: "ok" | "empty" | "failed" | "unknown";
  value: string | null;
}

/** A violation of the shared cursor's guarantees. */
export interface CursorProblem {
  kind:
    | "delivered twice"
    | "read before commit"
    | "cursor backwards"
    | "skipped"
    | "premature empty";
  value: string;
  message: string;
}

/**
 * Checks the `GET` requests of one topic. `content` lists the topic's messages in order. The
 * violations are:
 *
 * - delivered twice: two requests returned the same message;
 * - read before commit: a request returned a message that is not in the topic;
 * - cursor backwards: a request returned a lower offset than one that completed before it started;
 * - skipped (only with `isDrained`): no request returned a message, and no request with an unknown
 *   outcome can have consumed it. Messages below `firstOffset` were deleted and may be skipped.
 */
export function checkCursor(
  takes: readonly Take[],
  content: readonly string[],
  options: { isDrained: boolean; firstOffset?: number },
): CursorProblem[] {
  const problems: CursorProblem[] = [];
  const offsets = new Map(content.map((value, offset) => [value, offset]));
  const delivered = new Map<number, Take>();
  for (const take of takes) {
    if (take.outcome !== "ok") continue;
    const value = take.value!;
    const offset = offsets.get(value);
    if (offset === undefined) {
      const message = `was delivered to ${take.reader}, but is not in the topic`;
      problems.push({ kind: "read before commit", value, message });
      continue;
    }
    const other = delivered.get(offset);
    if (other) {
      const message = `at ${offset} was delivered to ${other.reader} and to ${take.reader}`;
      problems.push({ kind: "delivered twice", value, message });
    } else delivered.set(offset, take);
  }
  problems.push(...checkOrder(delivered, content));
  if (options.isDrained) {
    const kept = { content, from: options.firstOffset ?? 0 };
    problems.push(...checkSkips(takes, delivered, kept));
  }
  return problems;
}

/**
 * Checks real-time order: a request that completed before another one started must have the lower
 * offset.
 */
function checkOrder(
  delivered: ReadonlyMap<number, Take>,
  content: readonly string[],
): CursorProblem[] {
  const problems: CursorProblem[] = [];
  const byOffset = [...delivered].sort(([a], [b]) => a - b);
  let latest: [number, Take] | null = null;
  for (const [offset, take] of byOffset) {
    // The request for a lower offset must not have started after this one completed.
    if (latest !== null && latest[1].startMs > take.endMs) {
      problems.push({
        kind: "cursor backwards",
        value: content[latest[0]]!,
        message: `at ${latest[0]} was consumed after ${offset} had been delivered`,
      });
    }
    if (latest === null || take.startMs > latest[1].startMs) latest = [offset, take];
  }
  return problems;
}

/**
 * Checks that each undelivered message matches a request with an unknown outcome that may have
 * consumed it. That request must have started before any later message was delivered.
 */
function checkSkips(
  takes: readonly Take[],
  delivered: ReadonlyMap<number, Take>,
  { content, from }: { content: readonly string[]; from: number },
): CursorProblem[] {
  const unknown = takes.filter((take) => take.outcome === "unknown")
    .sort((a, b) => a.startMs - b.startMs);
  // Scan backwards, because the request for a message must start before the first delivery of any
  // later message.
  let boundMs = Infinity;
  const missing: { offset: number; beforeMs: number }[] = [];
  for (let offset = content.length - 1; offset >= from; offset--) {
    const take = delivered.get(offset);
    if (take) boundMs = Math.min(boundMs, take.endMs);
    else missing.push({ offset, beforeMs: boundMs });
  }
  // Greedy matching: assigning the earliest unused request to each missing message matches as many
  // as possible.
  const problems: CursorProblem[] = [];
  let next = 0;
  for (const { offset, beforeMs } of missing.reverse()) {
    const candidate = unknown[next];
    if (candidate && candidate.startMs <= beforeMs) next++;
    else {
      problems.push({
        kind: "skipped",
        value: content[offset]!,
        message:
          `at ${offset} was never delivered (${unknown.length} requests have an unknown outcome)`,
      });
    }
  }
  return problems;
}
