/**
 * Reported data loss: the acknowledged messages that a topic may have lost according to its seals.
 *
 * @module
 */

import type { Attempt } from "../../checkers/history.ts";

/** Maximum delay between a segment's first message and its appearance in the nodes' metadata. */
const SLACK_MS = 2000;

/** When a sealed segment was first observed, and whether its seal reports possible data loss. */
export interface ObservedSeal {
  number: number;
  atMs: number;
  mayHaveLost: boolean;
}

/** The reported losses of one topic. */
export class ReportedLosses {
  readonly #spans: readonly { fromMs: number; toMs: number }[];

  constructor(seals: readonly ObservedSeal[]) {
    const ordered = seals.toSorted((a, b) => a.number - b.number);
    // Empty segments may be missing between them.
    const before = new Map(ordered.map((seal, i) => [seal, ordered[i - 1]?.atMs ?? 0]));
    this.#spans = seals.filter((seal) => seal.mayHaveLost).map((seal) => ({
      fromMs: before.get(seal)! - SLACK_MS,
      toMs: seal.atMs,
    }));
  }

  /** Whether any seal reports a possible loss. */
  get hasAny(): boolean {
    return this.#spans.length > 0;
  }

  /** Whether the message may have been in a segment whose seal reports possible data loss. */
  explain(attempt: Attempt): boolean {
    return this.#spans.some(({ fromMs, toMs }) =>
      attempt.startMs <= toMs && attempt.endMs >= fromMs
    );
  }
}

/** Returns an empty set of losses, for a topic that must not lose data. */
export function noLosses(): ReportedLosses {
  return new ReportedLosses([]);
}
