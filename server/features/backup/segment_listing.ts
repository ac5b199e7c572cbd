/**
 * Lists segment objects range by range, so that the names of all folded segments are never in
 * memory together.
 *
 * @module
 */

import {
  listObjects,
  type ObjectInfo,
  type ObjectStore,
  PAGE_OBJECTS_MAX,
} from "../../../world/mod.ts";
import { forEachConcurrently } from "../../common/mod.ts";
import { isFolded, type PartitionInfo, type SegmentInfo } from "../../metadata/mod.ts";
import { segmentIdOf, segmentNamesFrom, segmentObjectName, topicPrefixOf } from "./names.ts";
import { SCAN_LIMIT } from "./scan_store.ts";

/** The store and prefix to list. */
export interface ListSource {
  readonly store: Pick<ObjectStore, "list">;
  readonly prefix: string;
}

type Partition = Pick<PartitionInfo, "topicEpoch" | "name" | "segments">;

/**
 * Returns the objects of segments `from` to `last`, by name. The result may include other
 * generations.
 */
export async function listEntries(
  { prefix, store }: ListSource,
  { from, last, partition }: {
    partition: Omit<Partition, "segments">;
    from: number;
    last: SegmentInfo;
  },
): Promise<Map<string, ObjectInfo>> {
  const id = { partition: partition.name, topicEpoch: partition.topicEpoch };
  const { after, partitionPrefix } = segmentNamesFrom(prefix, { ...id, segment: from });
  const end = segmentObjectName(prefix, segmentIdOf(partition, last));
  const listed = new Map<string, ObjectInfo>();
  for await (const object of listObjects(store, partitionPrefix, after)) {
    if (object.name <= end) listed.set(object.name, object);
    // Stop here to avoid another request. The segments of a full manifest fill exactly one page.
    if (object.name >= end) break;
  }
  return listed;
}

/**
 * Lists the bucket objects of these partitions' *unfolded* segments: those that have their own
 * metadata entry, instead of a line in a manifest. It may visit other objects of their topics too.
 * Topics with only unfolded segments share one listing. The other topics need at least one request
 * per partition.
 */
export async function listUnfolded(
  source: ListSource,
  partitions: Iterable<Partition>,
  visit: (object: ObjectInfo) => void,
): Promise<void> {
  const topics = Map.groupBy(partitions, (each) => topicPrefixOf(source.prefix, each));
  const hasRanges = ({ segments }: Partition) => segments.some(isFolded);
  const folded = new Map(topics.entries().filter(([, group]) => group.some(hasRanges)));
  const unfoldedTopics = [...topics.keys()].filter((topic) => !folded.has(topic)).sort();
  for (let after = unfoldedTopics[0]; after !== undefined;) {
    const objects = listObjects(source.store, `${source.prefix}/segments/`, after);
    after = undefined;
    let skipped = 0;
    for await (const object of objects) {
      const topic = object.name.replace(/\d+\/[^/]+$/, "");
      skipped = topics.has(topic) ? 0 : skipped + 1;
      if (skipped === 0 && !folded.has(topic)) visit(object);
      // Skip ahead, because a deleted or excluded topic may also have millions of objects.
      else if (folded.has(topic) || skipped >= PAGE_OBJECTS_MAX) {
        after = unfoldedTopics.find((next) => next > object.name);
        break;
      }
    }
  }
  await forEachConcurrently(folded.values().flatMap((group) => group), async (partition) => {
    for (const run of unfoldedRunsOf(partition)) {
      const span = { partition, from: run[0]!.number, last: run.at(-1)! };
      (await listEntries(source, span)).forEach((object) => visit(object));
    }
  }, SCAN_LIMIT);
}

function unfoldedRunsOf({ segments }: Partition): SegmentInfo[][] {
  const runs: SegmentInfo[][] = [[]];
  for (const segment of segments) {
    if (isFolded(segment)) runs.push([]);
    else if (segment.count !== null) runs.at(-1)!.push(segment);
  }
  return runs.filter(({ length }) => length > 0);
}
