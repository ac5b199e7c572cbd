/**
 * Responses to requests about offsets: `OFFSETS` and `CURSOR`. They have one partition's offsets as words, and those of
 * several as JSON: `{"partitions":[…]}`, with an element for each.
 *
 * @module
 */

import type { ResponseWriter } from "../../../client/wire/mod.ts";
import type { Broker } from "../../broker/mod.ts";
import type { LearnedTopicIds } from "./learned_topic_ids.ts";

/** A request about a topic or a partition. */
export interface PlaceRequest {
  broker: Broker;
  /** Name of the topic or partition. */
  topic: string;
  /** See `Request.topicId`. */
  requestedId: string | null;
  /** The topic must have this id; `null`: any. */
  expectedId: string | null;
  learnedIds: LearnedTopicIds;
}

/** Writes the response to a request. Call it without an `await` after the broker's answer. */
export type WriteResponse = (writer: ResponseWriter) => void;

/** Answers `OFFSETS`. */
export async function offsetsResponse(request: PlaceRequest): Promise<WriteResponse> {
  const { broker, expectedId, learnedIds, requestedId, topic } = request;
  const [partition, ...others] = await broker.partitions.allOf(topic);
  // Text clients read committed messages, so for them a partition ends at its stable end.
  const { first, stable, topicId } = await broker.offsets(partition!, expectedId);
  const offsets = { first, next: stable };
  const shownId = learnedIds.learn(topic, requestedId, topicId);
  if (others.length === 0) {
    const words = [offsets.first, offsets.next, ...shownId === null ? [] : [shownId]];
    return (writer) => writer.okText(words.join(" "));
  }
  const partitions = await Promise.all(others.map(async (other) => {
    const { first, stable } = await broker.offsets(other, topicId);
    return { first, next: stable };
  }));
  return jsonOf({ topic_id: topicId, partitions: [offsets, ...partitions] });
}

/** Answers `CURSOR`. `cursor`: its name; "": all of them. */
export async function cursorResponse(
  request: PlaceRequest,
  cursor: string,
): Promise<WriteResponse> {
  const { broker, expectedId, learnedIds, requestedId, topic } = request;
  const names = await broker.partitions.allOf(topic);
  if (cursor === "") {
    const all = await Promise.all(names.map(async (partition) => {
      const cursors = await broker.cursorsOf(partition, expectedId);
      return { cursors: Object.fromEntries(cursors) };
    }));
    return jsonOf(all.length === 1 ? all[0] : { partitions: all });
  }
  const places = await Promise.all(
    names.map((partition) => broker.findCursor(partition, cursor, expectedId)),
  );
  const known = places.find((place) => place !== null);
  const shownId = learnedIds.learn(topic, requestedId, known?.topicId);
  if (places.length > 1) {
    const partitions = places.map((place) =>
      place && { offset: place.offset, saved_offset: place.savedOffset }
    );
    return jsonOf({ partitions });
  }
  if (known === undefined) return (writer) => writer.empty();
  const { offset, savedOffset } = known;
  const words = shownId === null ? [offset] : [offset, savedOffset, shownId];
  return (writer) => writer.okText(words.join(" "));
}

function jsonOf(value: unknown): WriteResponse {
  return (writer) => writer.json(JSON.stringify(value));
}
