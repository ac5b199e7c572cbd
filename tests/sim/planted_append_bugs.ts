/**
 * Planted bugs (`planted_bugs.ts`) in the append path's optimizations: cached, shared and reused state.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const REPLICAS = "server/replication/follower/replicas.ts";
const PENDING_APPEND = "server/partitions/append/pending_append.ts";
const ORDER = "server/partitions/append/connection_order.ts";
const BOUNDED = "server/replication/segment/bounded_log.ts";

/** Creates a bug that a test in the file `of` detects. Default: the test file of the edited module. */
function tested(
  rule: string,
  { name, of, ...edit }: Edit & { name: string; of?: string },
): PlantedBug {
  const test = { file: (of ?? edit.file).replace(/\.ts$/, "_test.ts"), filter: name };
  return { rule, edits: [edit], scenario: null, test, seedsMax: 1 };
}

/** The planted bugs of this file, by name. */
export const PLANTED_APPEND_BUGS: Readonly<Record<string, PlantedBug>> = {
  lateAppendRead: {
    rule: "a read of a sealed segment ends at the sealed length, even with concurrent appends",
    edits: [{
      file: BOUNDED,
      from: "Math.min(limits.maxRecords ?? Infinity, this.length - position);",
      to: "limits.maxRecords ?? Infinity;",
    }, { file: BOUNDED, from: " && position + result.count <= this.length;", to: ";" }],
    // Fewer than one in ten `lateAppends` seeds detects it.
    scenario: null,
    test: {
      file: "server/replication/segment/bounded_log_test.ts",
      filter: "returns no record that arrives",
    },
  },
  lateControlRead: tested(
    "the last control record of a sealed segment is within its sealed length",
    {
      name: "rejects a control record that arrives",
      file: BOUNDED,
      from: "if (last === null || last.position < this.length) return",
      to: "if (last === null || last.position >= 0) return",
    },
  ),
  followsAfterFence: tested("a follower checks again for a fence or a seal before it responds", {
    name: "a concurrent change has invalidated",
    file: REPLICAS,
    from: 'if (!this.#mayFollow(from, replica)) return "rejected";',
    to: "",
  }),
  secondOutcomeCounts: tested("only the first outcome of an append counts", {
    name: "the first outcome",
    of: ORDER,
    file: PENDING_APPEND,
    from: 'if (this.#state !== "local" && this.#state !== "early") return;',
    to: "",
  }),
  replacedSegmentAppended: tested("batches are appended only to the open segment in metadata", {
    name: "metadata has replaced",
    of: ORDER,
    file: PENDING_APPEND,
    from: " && openSegmentOf(info).number === led.number;",
    to: ";",
  }),
  lostAppendSentAgain: tested("a forwarded append is retried only if it had no effect", {
    name: "known to have had no effect",
    of: "server/partitions/append/forward.ts",
    file: "server/partitions/routing/routes.ts",
    from: "(isRead && isResponseLost(error))",
    to: "isResponseLost(error)",
  }),
};
