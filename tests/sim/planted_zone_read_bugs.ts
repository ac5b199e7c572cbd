/**
 * The planted bugs (`planted_bugs.ts`) of consumers that read in their own zone.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./planted_bugs.ts";

const FETCH = "server/protocols/kafka/apis/fetch.ts";
const FOLLOWED = "server/partitions/routing/followed_segments.ts";
const FOLLOWED_TEST = "server/partitions/routing/followed_segments_test.ts";
const ROUTER = "server/partitions/read/fetch.ts";
const ZONE_FETCH = "server/partitions/read/zone_fetch.ts";

/** A bug that a test finds, by default one in `zone_reads_test.ts`. */
function foundBy(
  { file = "tests/sim/zone_reads_test.ts", filter, rule }: {
    file?: string;
    filter: string;
    rule: string;
  },
  edit: Edit,
): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** By name. */
export const PLANTED_ZONE_READ_BUGS: Readonly<Record<string, PlantedBug>> = {
  followerServesTail: foundBy({
    rule: "a follower reads its replica only up to the committed end",
    filter: "uncommitted tail",
  }, {
    file: ROUTER,
    from: "Math.min(visibleEndOffsetOf(view, spec), baseOffset + (count ?? Infinity));",
    to: "baseOffset + (count ?? Infinity);",
  }),
  followerEndNotConfirmed: foundBy({
    rule: "a follower reports an end only after the leader's response",
    filter: "reports no end",
  }, {
    file: FETCH,
    from: "if (isFollowed && !this.#zone!.isConfirmed(partition, leaderEpoch)) return false;",
    to: "",
  }),
  followerRefusesOffset: foundBy({
    rule: "only the leader says that an offset is after the end",
    filter: "reports no end",
  }, {
    file: ROUTER,
    from: "  const followed = routes.followed.of(view.partition);",
    to: `  if (spec.offset > view.highWatermark) throw new OffsetOutOfRangeError("after the end");
  const followed = routes.followed.of(view.partition);`,
  }),
  followerIgnoresTransactions: foundBy({
    rule: "a follower takes a committed end together with its transactions",
    filter: "undecided and aborted",
  }, {
    file: FOLLOWED,
    from: "{ ...view, ...told };",
    to: "{ ...view, highWatermark: told.highWatermark };",
  }),
  followedEndOutlivesSeal: foundBy({
    rule: "what a leader has told applies to its segment only",
    file: FOLLOWED_TEST,
    filter: "at its seal",
  }, { file: FOLLOWED, from: "if (known?.number === number)", to: "if (known)" }),
  preferredNodeIsNoReplica: foundBy({
    rule: "a consumer is sent only to a replica of the open segment",
    filter: "is sent only to",
  }, {
    file: ZONE_FETCH,
    from: "const nearby = replicas.filter(",
    to: "const nearby = [1, 2, 3, 4, 5, 6].filter(",
  }),
  cutOffFollowerKeepsConsumers: foundBy({
    rule: "a follower that can't confirm the end returns an error",
    filter: "sends its consumers away",
  }, {
    file: ZONE_FETCH,
    from: 'if (isNetworkIsolated) return "cutOff";',
    to: "",
  }),
};
