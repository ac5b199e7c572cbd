/**
 * The planted bugs (`planted_bugs.ts`) of what makes an append cheap: what is remembered, shared, or used again.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const REPLICAS = "server/replication/follower/replicas.ts";
const BOUNDED = "server/replication/segment/bounded_log.ts";
const FORWARDED = "server/partitions/forwarded_values.ts";
const VALUE_GROUPS = "server/partitions/value_groups.ts";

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
  payloadsMixed: {
    rule: "what a session keeps isn't in a parser that others use before it is copied",
    edits: [{
      file: "server/sessions/text/put_shortcut.ts",
      from: "    if (this.#count === 1) return sink.add(this.#into, this.#start, this.#end);\n" +
        "    this.#puts.parse(this.#into, this.#received);\n",
      to: "",
    }],
    // Few random clusters have this order: of the first few dozen seeds, none does.
    scenario: null,
    seedsMax: 1,
    test: { file: "server/sessions/text/put_shortcut_test.ts", filter: "copied later are whole" },
  },
  lateAppendRead: {
    rule: "a read of a sealed segment ends at the sealed length, also if appends arrive meanwhile",
    edits: [{
      file: BOUNDED,
      from: "Math.min(limits.maxRecords ?? Infinity, this.length - position);",
      to: "limits.maxRecords ?? Infinity;",
    }, { file: BOUNDED, from: " && position + result.count <= this.length;", to: ";" }],
    scenario: "lateAppends",
    seedsMax: 80,
    firstSeed: 14,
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
  appendReusedEarly: tested("an append's object is used again only when the log has resolved it", {
    name: "late word of its log",
    file: "server/replication/leader/segment_writer.ts",
    from: "if (append.deadlineMs >= 0) this",
    to: "this",
  }),
  earlierListAnswered: tested("an answer that is sent ahead is for this process", {
    name: "earlier process",
    of: VALUE_GROUPS,
    file: FORWARDED,
    from: "if (reader.string() !== this.#routes.nodeEpoch) return;",
    to: "reader.string();",
  }),
  replacedSegmentAppended: tested("batches go only to the open segment that metadata names", {
    name: "metadata has replaced",
    of: "server/partitions/connection_order.ts",
    file: "server/partitions/appends.ts",
    from: " && openSegmentOf(known).number === led.number;",
    to: ";",
  }),
  lostListSentAgain: tested("forwarded values are sent again only if nothing was done", {
    name: "certainly done nothing",
    of: VALUE_GROUPS,
    file: FORWARDED,
    from: "wasCertainlyNotDone(error) ?",
    to: "error !== null ?",
  }),
};
