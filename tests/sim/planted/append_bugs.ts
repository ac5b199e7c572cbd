/**
 * Planted bugs (`planted/bugs.ts`) in the append path: the order of a producer's batches, and their
 * validation.
 *
 * @module
 */

import type { PlantedBug } from "./bugs.ts";

/** The planted bugs of this file, by name. */
export const PLANTED_APPEND_BUGS: Readonly<Record<string, PlantedBug>> = {
  unknownProducerStartsAnywhere: {
    rule: "a batch is never stored while an earlier one of its producer is missing",
    edits: [{
      file: "server/replication/segment/producer_table.ts",
      from: 'if (hint?.kind === "isOldest") return;',
      to: "if (sequence > 0) return;",
    }],
    scenario: "repetitions",
    outside: "always",
  },
  resentSuccessorIsOldest: {
    rule: "a resent batch that follows its predecessor is not the producer's oldest",
    edits: [{
      file: "server/controller/append/partition_queue.ts",
      from: "if (isResent && !hasPredecessor &&",
      to: "if (isResent &&",
    }],
    scenario: null,
    test: { file: "tests/sim/replication/first_batches_test.ts", filter: "lost again" },
  },
  keyStoredAfterLookup: {
    rule: "a lookup of an idempotency key that finds nothing is final",
    edits: [{
      file: "server/replication/segment/producer_table.ts",
      from: "own < sent : sent < own",
      to: "own < sent : false",
    }],
    scenario: null,
    test: { file: "tests/sim/replication/append_checks_test.ts", filter: "Racing requests" },
  },
  lookupBeforeGrowth: {
    rule: "a lookup of an idempotency key that finds nothing is final",
    edits: [{
      file: "server/replication/segment/producer_table.ts",
      from: "own < sent : sent < own",
      to: "false : sent < own",
    }],
    scenario: null,
    test: { file: "tests/sim/replication/append_checks_test.ts", filter: "Racing requests" },
  },
  checkedOnlyOnArrival: {
    rule: "a batch is checked against the topic in which it is stored",
    edits: [{
      file: "server/controller/append/pending_append.ts",
      from: "() => this.#maybeCheck()",
      to: "() => undefined",
    }],
    scenario: null,
    test: {
      file: "tests/sim/replication/append_checks_test.ts",
      filter: "doesn't know a re-created topic",
    },
  },
};
