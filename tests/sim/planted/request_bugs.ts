/**
 * Planted bugs (`planted/bugs.ts`) for request handling, key lookups, and reads past holes.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const INDEX = "server/features/compaction/key_lookup/key_index.ts";
const TABLES = "server/features/compaction/key_lookup/tables.ts";
const HOLES = "server/controller/fetch/fetch_past_holes.ts";
const BUGS_TEST = "tests/sim/protocols/request_bugs_test.ts";
const TABLES_TEST = "tests/sim/compaction/key_lookups_test.ts";
const LIMITS_TEST = "tests/sim/compaction/key_lookup_limits_test.ts";
const RESTORES_TEST = "tests/sim/bucket/restore_edge_cases_test.ts";

function tested(rule: string, [file, filter]: [string, string], edit: Edit): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_REQUEST_BUGS: Readonly<Record<string, PlantedBug>> = {
  keyWaitThrowsAtAbort: tested("X1: a disconnect cancels only the wait", [
    "tests/sim/protocols/client_disconnects_test.ts",
    "A node stops without",
  ], {
    file: "server/features/compaction/key_lookup/table_watch.ts",
    from: "if (this.#waiters.size === 0) this.#growth?.cancel();",
    to: 'if (this.#waiters.size === 0 && this.#growth) throw new RangeError("planted");',
  }),
  abortListenerUnguarded: tested("X1: an exception after an abort fails only its request", [
    BUGS_TEST,
    "disconnect handler",
  ], {
    file: "server/protocols/http/common/live.ts",
    from: "await untilAborted([ended], growth.done);",
    to: `ended.addEventListener("abort", () => growth.cancel()); await growth.done;`,
  }),
  requestBugNotLogged: tested(
    "X1: a bug in a request is logged",
    [BUGS_TEST, "in an HTTP handler"],
    {
      file: "server/protocols/http/app.ts",
      from: "context.env.session.client.guard.reportIfBug(error);",
      to: "",
    },
  ),
  brokenInvariantCaught: tested("X2: a violated invariant stops the node, even if it is caught", [
    BUGS_TEST,
    "violated invariant",
  ], {
    file: "world/assert.ts",
    from: "for (const listener of LISTENERS) listener(error);",
    to: "",
  }),
  tableEndsAtStableOffset: tested("KL1: a key index reads past the last stable offset", [
    TABLES_TEST,
    "while transactions are open",
  ], {
    file: TABLES,
    from: "index.end < committed.highWatermark &&",
    to: "index.end < end &&",
  }),
  tableKeepsAbortedKeys: tested("KL1: a key index applies a transaction at its commit marker", [
    TABLES_TEST,
    "while transactions are open",
  ], {
    file: INDEX,
    from: "if (keys === undefined || !isCommit) return;",
    to: "if (keys === undefined) return;",
  }),
  tombstoneNotCopied: tested("KL2: a deletion over HTTP reaches each partition with the key", [
    TABLES_TEST,
    "is deleted in each partition",
  ], {
    file: "server/broker/tombstone_copies.ts",
    from: "[...found[at]!, ...own]",
    to: "own",
  }),
  tombstoneCopyHides: tested("KL3: a copied tombstone shadows nothing in other partitions", [
    TABLES_TEST,
    "shadows no later value",
  ], {
    file: TABLES,
    from: "if (isTombstoneCopy(message)) continue;",
    to: "",
  }),
  shadowingTombstoneExpires: tested("KL8: a tombstone stays while another partition has its key", [
    TABLES_TEST,
    "stays deleted",
  ], {
    file: TABLES,
    from: "if (isShadowing) offsets.push(offset);",
    to: "",
  }),
  tablesEvictOthers: tested(
    "KL5: eviction starts with the user whose key indexes use most memory",
    [
      LIMITS_TEST,
      "evict a smaller index",
    ],
    {
      file: "server/features/compaction/key_lookup/table_cache.ts",
      from: "each[1] > largest[1]",
      to: "each[1] < largest[1]",
    },
  ),
  keyWaitersWaitAlone: tested("KL6: the waiters on a key index share one wait", [
    LIMITS_TEST,
    "share one wait",
  ], {
    file: TABLES,
    from: "this.#watches.set(topic, watch);",
    to: "",
  }),
  filterKeepsTurn: tested(
    "KL7: a search in a large message yields to the event loop",
    [LIMITS_TEST, "yield to the event loop"],
    {
      file: "server/features/search/filter_scan.ts",
      from: "if (sizeBytes > UNHELD_BYTES_MAX) return this.#inTurns(steps);",
      to: "",
    },
  ),
  holeStopsReaders: tested("KL4: queues and key lookups continue after a hole", [
    RESTORES_TEST,
    "after a hole",
  ], {
    file: HOLES,
    from: "if (isHole(segment)) return",
    to: "if (isHole(segment) && offset < 0) return",
  }),
  unknownOutcomeDelivered: tested(
    "KL4: a transaction whose outcome was in a hole is not delivered",
    [RESTORES_TEST, "whose outcome was in a hole"],
    {
      file: HOLES,
      from: "reader.blankMessages();",
      to: "",
    },
  ),
};
