/**
 * Page cursors. `0:17,1:5@id` points before offset 17 of partition 0 and offset 5 of partition 1 in
 * the topic with this id. A client passes the cursor back to continue. Partitions that were added
 * in the meantime are then included.
 *
 * A cursor with a single entry, such as `0:17@id`, selects only that partition. If it stands for an
 * entire topic that has one partition so far, it gets an extra leading zero: `00:17@id`.
 *
 * @module
 */

import type { Broker, TopicDescription } from "../../../broker/mod.ts";
import { TopicRecreatedError } from "../../../common/mod.ts";
import { partitionName } from "../../../metadata/mod.ts";
import type { OffsetBounds, ReadOffsets } from "../../../features/search/merged_reader.ts";
import { timeMsOf } from "./message_json.ts";
import { HttpError, invalidRequest } from "./problems.ts";

/**
 * Maximum number of partitions per cursor. Each page reads all of them, and the cursor lists all of
 * them.
 */
const MERGED_PARTITIONS_MAX = 100;

/** A decoded page cursor. */
export interface Selection {
  /** Read offsets by partition. */
  readonly places: ReadOffsets;
  /** Whether all partitions are selected, including those added later. */
  readonly isAllPartitions: boolean;
}

/** Encodes a page cursor. */
export function formatPageCursor({ isAllPartitions, places }: Selection, topicId: string): string {
  const mark = isAllPartitions && places.size === 1 ? "0" : "";
  const list = [...places].map(([partition, offset]) => `${partition}:${offset}`).join();
  return `${mark}${list}@${topicId}`;
}

/** The inverse of {@link formatPageCursor}. @throws {HttpError | TopicRecreatedError} */
export function parsePageCursor(
  text: string,
  topic: TopicDescription,
  among?: readonly number[],
): Selection {
  const [, list, topicId] = /^(\d{1,5}:\d{1,16}(?:,\d{1,5}:\d{1,16})*)@([\da-f-]+)$/.exec(text) ??
    [];
  const places: ReadOffsets = new Map(
    (list ?? "").split(",").map((pair) => pair.split(":").map(Number) as [number, number]),
  );
  const isValid = [...places].every(([partition, offset]) =>
    topic.partitions[partition] !== undefined && Number.isSafeInteger(offset)
  );
  if (list === undefined || !isValid || places.size > MERGED_PARTITIONS_MAX) {
    throw invalidRequest(`invalid cursor ${text} for topic ${topic.name}`);
  }
  if (topicId !== topic.topicId) throw new TopicRecreatedError(topic.name);
  const isAllPartitions = places.size > 1 || text.startsWith("00:");
  if (isAllPartitions) {
    for (const partition of partitionsOf(topic, { among })) {
      // A new partition is read from the start.
      if (!places.has(partition)) places.set(partition, 0);
    }
  }
  return { places, isAllPartitions };
}

/** Returns the partitions to read. @throws {HttpError} */
function partitionsOf(
  topic: TopicDescription,
  { among, partition }: StartQuery,
): readonly number[] {
  const all = topic.partitions.map(({ index }) => index);
  if (partition !== undefined) {
    if (all.includes(partition)) return [partition];
    const lastPartition = all.length - 1;
    const detail =
      `topic ${topic.name} has no partition ${partition}: expected 0 to ${lastPartition}`;
    throw new HttpError(404, "unknownTopic", detail);
  }
  const wanted = among ?? all;
  if (wanted.length <= MERGED_PARTITIONS_MAX) return wanted;
  throw new HttpError(
    400,
    "partitionRequired",
    `${topic.name} has ${all.length} partitions, but a request can read at most ${MERGED_PARTITIONS_MAX}: ` +
      `select one with \`partition\``,
  );
}

/** The query parameters that select a starting point. */
export interface StartQuery {
  readonly after?: string | undefined;
  readonly before?: string | undefined;
  readonly offset?: number | undefined;
  readonly partition?: number | undefined;
  readonly time?: string | undefined;
  /** The partitions to read without `partition`. Default: all. */
  readonly among?: readonly number[] | undefined;
}

/**
 * Returns where a read starts in each partition: at a cursor, an offset or a time, and by default
 * at the last stable offset.
 *
 * `offset=0` asks for the oldest retained message, so it becomes the log start offset. Otherwise
 * the response would report all offsets that retention has ever deleted as missed. In a cursor, 0
 * is an exact position.
 * @throws {HttpError}
 */
export async function startOf(
  broker: Broker,
  topic: TopicDescription,
  { after, among, before, offset, partition, time }: StartQuery,
): Promise<Selection> {
  const cursor = after ?? before;
  if (cursor !== undefined) return parsePageCursor(cursor, topic, among);
  const startOffsetOf = async (name: string) => {
    if (offset === 0) return await broker.logStartOffset(name);
    if (offset !== undefined) return offset;
    const found = time === undefined ? null : await broker.offsetForTime(name, timeMsOf(time));
    return found?.offset ?? (await broker.listOffsets(name, topic.topicId)).lastStableOffset;
  };
  const places = partitionsOf(topic, { among, partition }).map(async (index) =>
    [index, await startOffsetOf(partitionName(topic.name, index))] as const
  );
  return { places: new Map(await Promise.all(places)), isAllPartitions: partition === undefined };
}

/** The query parameters that select a time range. */
export interface RangeQuery {
  readonly since?: string | undefined;
  readonly until?: string | undefined;
}

/**
 * Returns the offsets that may have messages of a time range. Only its start can be looked up,
 * because an old timestamp may follow any number of new ones (time_spans.ts).
 *
 * @throws {HttpError}
 */
export async function boundsOf(
  broker: Broker,
  topic: TopicDescription,
  { endOffset = Infinity, places, since, until }: RangeQuery & {
    endOffset?: number | undefined;
    places: ReadOffsets;
  },
): Promise<Map<number, OffsetBounds>> {
  if (since !== undefined && until !== undefined && timeMsOf(since) >= timeMsOf(until)) {
    throw invalidRequest(`the time range from ${since} to ${until} is empty: choose a later end`);
  }
  const bounds = [...places.keys()].map(async (index) => {
    const name = partitionName(topic.name, index);
    // Get the last stable offset first. Otherwise a message that arrives during the lookup would be
    // skipped.
    const { lastStableOffset: stable, logStartOffset } = await broker.listOffsets(
      name,
      topic.topicId,
    );
    const start = since === undefined
      ? 0
      : (await broker.offsetForTime(name, timeMsOf(since)))?.offset ?? stable;
    const end = Math.min(endOffset, until === undefined ? Infinity : stable);
    // If the time range begins at the oldest retained message, it may also have included messages
    // that are now deleted. Its lower bound is then 0, not the log start offset. Otherwise a cursor
    // in the deleted offsets would be moved up to the bound, and the client not be told what it
    // missed.
    return [index, { start: start <= logStartOffset ? 0 : Math.min(start, stable), end }] as const;
  });
  return new Map(await Promise.all(bounds));
}
