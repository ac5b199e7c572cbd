/**
 * The planted bugs of compaction: see `planted_bugs.ts`.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const COMPACTOR = "server/compaction/compactor.ts";
const PLAN = "server/compaction/plan.ts";
const RUN = "server/compaction/run.ts";
const REWRITES = "server/metadata/rewrites.ts";

function bug(rule: string, seedsMax: number, ...edits: Edit[]): PlantedBug {
  return { rule, edits, scenario: "compaction", seedsMax };
}

/** By name. */
export const PLANTED_COMPACTION_BUGS: Readonly<Record<string, PlantedBug>> = {
  undecidedReplaces: bug("only decided messages replace others", 15, {
    file: PLAN,
    from: "Math.min(stableEnd, openSegmentOf(partition).baseOffset)",
    to: "openSegmentOf(partition).baseOffset",
  }, {
    file: COMPACTOR,
    from: "      count: end - from,\n",
    to:
      "      count: end - from,\n      isUncommitted: from >= viewOf(routes, partition).transactions.undecidedFrom! &&\n" +
      "        viewOf(routes, partition).transactions.undecidedFrom !== null,\n",
  }, { file: COMPACTOR, from: "import { routeFetch,", to: "import { viewOf, routeFetch," }),
  abortedReplaces: bug("aborted messages replace no others, and go", 5, {
    file: COMPACTOR,
    from: "      count: end - from,\n",
    to: "      count: end - from,\n      isUncommitted: true,\n",
  }),
  newestSegmentFirst: bug("a run goes from the oldest segment to the newest", 10, {
    file: RUN,
    from: "while (left.length > 0) left.splice(0, await this.#cleanFirst(left));",
    to: "while (left.length > 0) await this.#cleanFirst([left.pop()!]);",
  }),
  begunLogDeleted: bug("a node deletes a new log only when metadata has passed it", 30, {
    file: REWRITES,
    from: "return generation < compaction.generation || compaction.rewrite === null;",
    to: "return true;",
  }),
  swapBeforeCopies: bug("a majority holds a new log before the swap", 5, {
    file: "server/compaction/new_log.ts",
    from: "    await this.#copy();\n    const own",
    to: "    if (this.#others.length > 0) return [nodeId, ...this.#others];\n    const own",
  }),
  segmentLeftOut: bug("a run leaves no segment out", 5, {
    file: RUN,
    from: "    while (left.length > 0) left.splice",
    to: "    left.shift();\n    while (left.length > 0) left.splice",
  }),
  tombstoneGoesAtOnce: bug("a tombstone stays for delete.retention.ms", 5, {
    file: PLAN,
    from: "dates.findLast(({ ms }) => isOlder(ms, tombstoneMs))",
    to: "dates.at(-1)",
  }),
  oldMetadataServes: bug("a node with old metadata doesn't serve compacted topics", 30, {
    file: "server/partitions/routes.ts",
    from: "return this.#clock.nowMs() - this.#metadata.refreshedMs > ageMsMax;",
    to: "return ageMsMax < 0;",
  }),
  lastSegmentCleaned: bug("the last segment with offsets isn't compacted", 5, {
    file: PLAN,
    from: " && endOf(s) < stableEnd",
    to: "",
  }),
  highestNumberKept: bug("joined segments keep the lowest number as their leader epoch", 5, {
    file: "server/partitions/leader_epoch.ts",
    from: "    number <= leaderEpoch && (count ?? 0) > 0",
    to:
      "    (known.segments.find((next) => next.number > number)?.number ?? 0) - 1 <= leaderEpoch &&\n" +
      "    (count ?? 0) > 0",
  }),
  batchEndsWithGap: bug("a batch of a compacted log ends with a message", 5, {
    file: "server/messages/thinned_batch.ts",
    from: "end = kept.at(-NOTED)! + 1;",
    to: "end = header.lastOffsetDelta + 1;",
  }),
  joinedSegmentTrimmed: bug("a trim keeps a joined segment that holds one that is to stay", 30, {
    file: "server/metadata/state.ts",
    from: "    if (isJoined) goes--;",
    to: "",
  }),
  producersCompacted: bug("the open segment knows the producers before theirs is replaced", 10, {
    file: RUN,
    from: "    await this.#parts.carryOver();\n",
    to: "",
  }),
};
