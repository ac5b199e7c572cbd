/**
 * The planted bugs (`planted_bugs.ts`) of what makes an append cheap: what is remembered, shared, or used again.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const REPLICAS = "server/replication/follower/replicas.ts";
const PENDING_APPEND = "server/partitions/append/pending_append.ts";
const ORDER = "server/partitions/append/connection_order.ts";
const BOUNDED = "server/replication/segment/bounded_log.ts";

/** A bug that a test of the file `of` finds. Default: one of the edited file. */
function tested(
  rule: string,
  { name, of, ...edit }: Edit & { name: string; of?: string },
): PlantedBug {
  const test = { file: (of ?? edit.file).replace(/\.ts$/, "_test.ts"), filter: name };
  return { rule, edits: [edit], scenario: null, test, seedsMax: 1 };
}

/** By name. */
export const PLANTED_APPEND_BUGS: Readonly<Record<string, PlantedBug>> = {
  lateAppendRead: {
    rule: "a read of a sealed segment ends at the sealed length, also if appends arrive meanwhile",
    edits: [{
      file: BOUNDED,
      from: "Math.min(limits.maxRecords ?? Infinity, this.length - position);",
      to: "limits.maxRecords ?? Infinity;",
    }, { file: BOUNDED, from: " && position + result.count <= this.length;", to: ";" }],
    // Fewer than one seed of `lateAppends` in ten finds it.
    scenario: null,
    test: {
      file: "server/replication/segment/bounded_log_test.ts",
      filter: "returns no record that arrives",
    },
  },
  lateControlRead: tested("the last control record of a sealed segment is before its length", {
    name: "refuses a control record that arrives",
    file: BOUNDED,
    from: "if (last === null || last.position < this.length) return",
    to: "if (last === null || last.position >= 0) return",
  }),
  followsAfterFence: tested("a replica forgets whom it follows at each fence", {
    name: "refuse the writer forever",
    file: REPLICAS,
    from: " && additions === this.#fenceAdditions) {",
    to: ") {",
  }),
  followsAfterCommand: tested("a replica forgets whom it follows at each command", {
    name: "a change has overtaken",
    file: REPLICAS,
    from: "if (version === this.#metadataVersion && ",
    to: "if (",
  }),
  secondOutcomeCounts: tested("only the first outcome of an append counts", {
    name: "the first outcome",
    of: ORDER,
    file: PENDING_APPEND,
    from: 'if (this.#state !== "local" && this.#state !== "early") return;',
    to: "",
  }),
  replacedSegmentAppended: tested("batches go only to the open segment that metadata names", {
    name: "metadata has replaced",
    of: ORDER,
    file: PENDING_APPEND,
    from: " && openSegmentOf(known).number === led.number;",
    to: ";",
  }),
  lostAppendSentAgain: tested("a forwarded append is sent again only if nothing was done", {
    name: "certainly done nothing",
    of: "server/partitions/append/forward.ts",
    file: "server/partitions/routing/routes.ts",
    from: "(isRead && isResponseLost(error))",
    to: "isResponseLost(error)",
  }),
};
