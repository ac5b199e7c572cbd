/**
 * Warnings about open segments, summed over the partitions of a node.
 *
 * @module
 */

import { AggregatedLog, type AggregatedText } from "../segment/mod.ts";

/** What the log says when a node can't do something for segments that it leads. */
export const TEXTS = {
  notSealed: {
    level: "warn",
    one: "seal was not committed, trying again",
    many: "seals were not committed, trying again",
  },
  abandoned: {
    level: "warn",
    one: "this node stops writing a segment that it leads",
    many: "this node stops writing segments that it leads",
  },
  taken: {
    level: "warn",
    one: "this node was not heard for too long: another one takes over a segment that it led",
    many: "this node was not heard for too long: others take over segments that it led",
  },
  notUnpinned: {
    level: "warn",
    one: "could not copy producer or queue state into the open segment; offloading waits for it",
    many: "could not copy producer or queue state into open segments; offloading waits for it",
  },
  notAsked: {
    level: "warn",
    one: "could not ask for a recovery",
    many: "could not ask for recoveries",
  },
} as const satisfies Record<string, AggregatedText>;

/** One per node. */
export class SegmentWarnings extends AggregatedLog<keyof typeof TEXTS> {
  constructor(parts: ConstructorParameters<typeof AggregatedLog>[0]) {
    super(parts, TEXTS);
  }
}
