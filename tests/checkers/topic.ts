/**
 * Compares the messages of a topic with the responses that its producers received.
 *
 * @module
 */

import type { Attempt } from "./history.ts";

/** A violation of the topic's guarantees. */
export interface Problem {
  kind: "lost" | "duplicated" | "reordered" | "phantom" | "resurrected";
  value: string;
  message: string;
}

/**
 * Checks one topic. `read` lists all its messages in order, as read after the last write. The
 * violations are:
 *
 * - lost: acknowledged, but missing;
 * - duplicated: found more than once;
 * - phantom: found, but never sent;
 * - resurrected: found, although the producer received a definite failure;
 * - reordered: stored after a message that was sent only after this one was acknowledged; or two
 *   requests of one connection are stored out of order.
 */
export function checkTopic(attempts: readonly Attempt[], read: readonly string[]): Problem[] {
  const byValue = new Map(attempts.map((attempt) => [attempt.value, attempt]));
  const seen = new Set<string>();
  const known: Attempt[] = [];
  const problems: Problem[] = [];
  const add = (kind: Problem["kind"], value: string, message: string) =>
    problems.push({ kind, value, message });
  for (const [index, value] of read.entries()) {
    const attempt = byValue.get(value);
    if (seen.has(value)) {
      add("duplicated", value, `again at ${index}`);
      continue;
    }
    seen.add(value);
    if (attempt === undefined) {
      add("phantom", value, `at ${index}, but never sent`);
      continue;
    }
    if (attempt.outcome === "failed") add("resurrected", value, `at ${index}, but was rejected`);
    known.push(attempt);
  }
  for (const attempt of attempts) {
    if (attempt.outcome === "ok" && !seen.has(attempt.value)) {
      add("lost", attempt.value, `acknowledged to ${attempt.writer}, but missing`);
    }
  }
  return [...problems, ...checkRealTimeOrder(known), ...checkWriterOrder(attempts, known)];
}

/**
 * Checks real-time order: a message that was acknowledged before another one was sent must precede
 * it.
 */
function checkRealTimeOrder(read: readonly Attempt[]): Problem[] {
  const problems: Problem[] = [];
  let latest: Attempt | undefined;
  for (const attempt of read) {
    if (latest !== undefined && latest.startMs > attempt.endMs) {
      problems.push({
        kind: "reordered",
        value: attempt.value,
        message: `was acknowledged before ${latest.value} was sent, but is after it`,
      });
    }
    if (latest === undefined || attempt.startMs > latest.startMs) latest = attempt;
  }
  return problems;
}

/** Checks that the messages of one connection are stored in request order. */
function checkWriterOrder(attempts: readonly Attempt[], read: readonly Attempt[]): Problem[] {
  const numbers = new Map(attempts.map((attempt, number) => [attempt, number]));
  const lastOf = new Map<string, Attempt>();
  const problems: Problem[] = [];
  for (const attempt of read) {
    const last = lastOf.get(attempt.writer);
    if (last !== undefined && numbers.get(last)! > numbers.get(attempt)!) {
      problems.push({
        kind: "reordered",
        value: attempt.value,
        message: `was sent before ${last.value} on the same connection, but is after it`,
      });
    } else {
      lastOf.set(attempt.writer, attempt);
    }
  }
  return problems;
}

/** Maximum number of violations to print. */
const PROBLEMS_SHOWN_MAX = 10;

/** Formats violations for an assertion message. Returns "" if there are none. */
export function describeProblems(problems: readonly Problem[]): string {
  const lines = problems.slice(0, PROBLEMS_SHOWN_MAX)
    .map(({ kind, value, message }) => `${kind}: ${value.slice(0, 60)} ${message}`);
  if (problems.length > lines.length) lines.push(`and ${problems.length - lines.length} more`);
  return lines.join("\n");
}
