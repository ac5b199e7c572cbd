/**
 * DeleteTopics: deletes topics by name or id.
 *
 * @module
 */

import {
  api,
  invalidRequest,
  KafkaError,
  mapAll,
  optional,
  outcomeOf,
  uniqueAmong,
} from "./api.ts";
import { findTopicById, hasId, NO_TOPIC_ID } from "./names.ts";

/** Version 5: error messages. 6: topic ids. */
export const DeleteTopics = api({
  key: 20,
  versions: [1, 6],
  flexible: 4,
  request: {
    topics: optional([{
      name: { type: "string", nullable: 6, default: null },
      topicId: "uuid",
    }], { since: 6 }),
    topicNames: { type: ["string"], until: 5, default: [] },
    timeoutMs: "int32",
  },
  response: {
    throttleTimeMs: { type: "int32", default: 0 },
    responses: [{
      name: { type: "string", nullable: 6 },
      topicId: { type: "uuid", since: 6 },
      errorCode: "int16",
      errorMessage: { type: "string", since: 5, nullable: 5, default: null },
    }],
  },
}, async ({ topics, topicNames }, { broker, budgets }) => {
  const byName = topicNames.map((name) => ({ name, topicId: NO_TOPIC_ID }));
  const all = [...topics, ...byName];
  const mustBeUnique = uniqueAmong(
    // An entry with both a name and an id is invalid, and doesn't count as a duplicate.
    all.filter((each) => each.name === null || !hasId(each)),
    ({ name, topicId }) => `topic ${hasId({ topicId }) ? topicId : name}`,
  );
  // Resolve the ids before any deletion, to find the topics that are also listed by name.
  const names = new Set(all.filter((each) => !hasId(each)).map(({ name }) => name));
  const ids = new Set(
    all.filter((each) => hasId(each) && each.name === null).map(({ topicId }) => topicId),
  );
  const known = names.size > 0 && ids.size > 0 ? broker.describeTopics() : [];
  const listedTwice = new Set(
    known.filter(({ name, topicId }) => names.has(name) && ids.has(topicId)).map(({ name }) =>
      name
    ),
  );
  const responses = await mapAll(all, budgets.scheduler, async (requested) => ({
    ...requested,
    ...await outcomeOf(async () => {
      const { name, topicId } = requested;
      const isById = hasId(requested);
      if (isById && name !== null) {
        throw invalidRequest(`specify topic "${name}" by name or id, not both`);
      }
      if (!isById && name === null) throw invalidRequest("specify a topic name or id");
      mustBeUnique(requested);
      const found = isById
        ? await findTopicById(broker, topicId)
        : await broker.describeTopic(name ?? "");
      if (found === null) {
        const code = isById ? "UNKNOWN_TOPIC_ID" : "UNKNOWN_TOPIC_OR_PARTITION";
        throw new KafkaError(code, `topic ${isById ? topicId : name} not found`);
      }
      if (listedTwice.has(found.name)) {
        throw invalidRequest(`specify topic ${found.name} by name or id, not both`);
      }
      // Don't pass the id for a deletion by name. The local id may be stale, and belong to an
      // earlier topic.
      await broker.deleteTopic(found.name, { expected: isById ? [topicId] : undefined });
      return { name: found.name, topicId: found.topicId };
    }),
  }));
  return { responses };
});
