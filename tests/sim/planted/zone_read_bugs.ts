/**
 * Planted bugs (`planted/bugs.ts`) for follower fetching in the consumer's zone.
 *
 * @module
 */

import type { Edit, PlantedBug } from "./bugs.ts";

const IDLE = "server/controller/fetch/idle_partitions.ts";
const FOLLOWED = "server/controller/routing/followed_segments.ts";
const ROUTER = "server/controller/fetch/fetch_partition.ts";
const ZONE_FETCH = "server/controller/fetch/zone_fetch.ts";

/** Creates a bug that a test detects, by default one in `zone_reads_test.ts`. */
function foundBy(
  { file = "tests/sim/protocols/zone_reads_test.ts", filter, rule }: {
    file?: string;
    filter: string;
    rule: string;
  },
  edit: Edit,
): PlantedBug {
  return { rule, edits: [edit], scenario: null, seedsMax: 1, test: { file, filter } };
}

/** The planted bugs of this file, by name. */
export const PLANTED_ZONE_READ_BUGS: Readonly<Record<string, PlantedBug>> = {
  followerServesTail: foundBy({
    rule: "a follower reads its replica only up to the high watermark",
    filter: "uncommitted tail",
  }, {
    file: ROUTER,
    from: "Math.min(visibleEndOffsetOf(view, spec), baseOffset + (count ?? Infinity));",
    to: "baseOffset + (count ?? Infinity);",
  }),
  followerEndNotConfirmed: foundBy({
    rule: "a follower reports a high watermark only after the leader confirms it",
    filter: "reports neither the end",
  }, {
    file: IDLE,
    from: "if (isFollowed && !this.#zone!.isConfirmed(partition, empty.segment!)) return null;",
    to: "",
  }),
  followerHidesCommitted: {
    rule: "a follower reports no last stable offset that hides a committed message",
    edits: [{
      file: IDLE,
      from: "if (!this.#check.isConfirmed || isFollowed) {",
      to: "if (!this.#check.isConfirmed && !isFollowed) {",
    }],
    scenario: "transactions",
  },
  followerRefusesOffset: foundBy({
    rule: "only the leader reports that an offset is beyond the high watermark",
    filter: "reports neither the end",
  }, {
    file: ROUTER,
    from: "  const followed = routes.followed.of(view.partition);",
    to: `  if (spec.offset > view.highWatermark) throw new OffsetOutOfRangeError("after the end");
  const followed = routes.followed.of(view.partition);`,
  }),
  followerIgnoresTransactions: foundBy({
    rule: "a follower updates its high watermark and last stable offset together",
    filter: "unstable and aborted",
  }, {
    file: FOLLOWED,
    from: "{ ...view, ...reported };",
    to: "{ ...view, highWatermark: reported.highWatermark };",
  }),
  preferredNodeIsNoReplica: foundBy({
    rule: "a consumer is redirected only to a replica of the open segment",
    filter: "is redirected only to",
  }, {
    file: ZONE_FETCH,
    from: "const nearby = replicas.filter(",
    to: "const nearby = [1, 2, 3, 4, 5, 6].filter(",
  }),
  cutOffFollowerKeepsConsumers: foundBy({
    rule: "a follower that can't confirm the high watermark returns an error",
    filter: "redirects its consumers",
  }, {
    file: ZONE_FETCH,
    from: 'if (isNetworkIsolated) return "cutOff";',
    to: "",
  }),
};
