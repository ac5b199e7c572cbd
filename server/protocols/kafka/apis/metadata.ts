/**
 * Metadata: returns the brokers, topics and partition leaders. It auto-creates unknown topics if
 * both the client and the node allow it.
 *
 * @module
 */

import type { Broker, TopicDescription } from "../../../broker/mod.ts";
import { DisconnectError } from "../../mod.ts";
import type { Encodable } from "../codec/mod.ts";
import { authorizedOperations } from "./acls.ts";
import {
  api,
  type Call,
  codeOf,
  ERROR_CODES,
  mapAll,
  mapDistinct,
  OPERATIONS_UNKNOWN,
} from "./api.ts";
import {
  allTopics,
  findTopic,
  findTopicById,
  hasId,
  isInternalTopic,
  isKafkaTopicName,
} from "./names.ts";

/**
 * Maximum number of topics that one request auto-creates. The others are reported as unknown, so
 * clients retry.
 */
export const CREATED_MAX = 1000;

const TOPIC = {
  errorCode: "int16",
  name: { type: "string", nullable: 12 },
  topicId: { type: "uuid", since: 10 },
  isInternal: { type: "bool", since: 1, default: false },
  partitions: [{
    errorCode: "int16",
    partitionIndex: "int32",
    leaderId: "int32",
    leaderEpoch: { type: "int32", since: 7, default: -1 },
    replicaNodes: ["int32"],
    isrNodes: ["int32"],
    offlineReplicas: { type: ["int32"], since: 5, default: [] },
  }],
  topicAuthorizedOperations: { type: "int32", since: 8, default: OPERATIONS_UNKNOWN },
} as const;
type TopicResult = Encodable<typeof TOPIC>;

/** A topic in a request, identified by name or id. */
interface RequestedTopic {
  readonly name: string | null;
  readonly topicId: string;
}

/**
 * Version 1: racks and controller id; an empty topic list selects none, and null selects all. 2:
 * cluster id. 3: throttle time. 4: `allowAutoTopicCreation`. 5: offline replicas. 7: leader epochs.
 * 8: authorized operations. 10: topic ids. 12: lookup by topic id.
 */
export const Metadata = api({
  key: 3,
  versions: [0, 12],
  flexible: 9,
  isQuotaExempt: true,
  isLookup: true,
  request: {
    topics: {
      type: [{ topicId: { type: "uuid", since: 10 }, name: { type: "string", nullable: 10 } }],
      nullable: 1,
    },
    allowAutoTopicCreation: { type: "bool", since: 4, default: true },
    includeClusterAuthorizedOperations: { type: "bool", since: 8, until: 10, default: false },
    includeTopicAuthorizedOperations: { type: "bool", since: 8, default: false },
  },
  response: {
    throttleTimeMs: { type: "int32", since: 3, default: 0 },
    brokers: [{
      nodeId: "int32",
      host: "string",
      port: "int32",
      rack: { type: "string", since: 1, nullable: 1, default: null },
    }],
    clusterId: { type: "string", since: 2, nullable: 2, default: null },
    controllerId: { type: "int32", since: 1, default: -1 },
    topics: [TOPIC],
    clusterAuthorizedOperations: {
      type: "int32",
      since: 8,
      until: 10,
      default: OPERATIONS_UNKNOWN,
    },
  },
}, async ({ topics, allowAutoTopicCreation, ...options }, call) => {
  const { broker, budgets, mustLogIn, version } = call;
  if (mustLogIn) return rejectTopics(topics, call);
  let created = 0;
  const mayCreate = () => allowAutoTopicCreation && created++ < CREATED_MAX;
  const isAll = topics === null || (version === 0 && topics.length === 0);
  const described = isAll
    ? await mapAll(
      allTopics(broker),
      budgets.scheduler,
      (topic) => resultWithLeaders(broker, topic),
    )
    : await mapDistinct(
      topics,
      budgets.scheduler,
      (topic) => hasId(topic) ? topic.topicId : topic.name ?? "",
      (topic) => resultFor(broker, topic, mayCreate),
    );
  // List the brokers after the topics, because a new topic may be on a node that has just become
  // known.
  return {
    ...clusterFields(call),
    topics: options.includeTopicAuthorizedOperations
      ? described.map((topic) => withOperations(topic, call))
      : described,
    clusterAuthorizedOperations: authorizedOperations(call, {
      isRequested: options.includeClusterAuthorizedOperations,
      resource: "cluster",
    }),
  };
});

/**
 * Builds the response for an unauthenticated client, which usually lacks a SASL configuration. It
 * returns an error for each topic, because most clients would log a closed connection only as
 * "disconnected".
 */
function rejectTopics(
  topics: readonly RequestedTopic[] | null,
  { listener, deps: { self } }: Call,
) {
  // Clients would interpret an empty list as a cluster without topics.
  if (topics === null) {
    throw new DisconnectError("unauthenticated request for all topics: configure SASL");
  }
  return {
    // Without a broker in the response, clients would retry and ignore the topic errors.
    brokers: [{ nodeId: self.nodeId, ...self.addresses[listener]! }],
    topics: topics.map(({ name, topicId }) => ({
      name,
      topicId,
      // All clients treat this code as fatal.
      errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
      partitions: [],
    })),
  };
}

/** Adds the topic's authorized operations. */
export function withOperations(topic: TopicResult, call: Call): TopicResult {
  const isRequested = topic.errorCode === ERROR_CODES.NONE;
  const requested = { isRequested, resource: "topic" as const, name: topic.name ?? "" };
  return { ...topic, topicAuthorizedOperations: authorizedOperations(call, requested) };
}

/** Returns the cluster id, the controller and the brokers. */
export function clusterFields({ broker, listener }: Call): {
  clusterId: string;
  controllerId: number;
  brokers: { nodeId: number; host: string; port: number; rack: string | null }[];
} {
  const { clusterId, controller, nodes } = broker.describeCluster(listener);
  return {
    clusterId,
    // Fall back to any node, because all nodes forward admin requests. Without a controller,
    // clients would wait.
    controllerId: controller ?? nodes[0]?.id ?? -1,
    brokers: nodes.map(({ id: nodeId, host, port, zone }) => ({ nodeId, host, port, rack: zone })),
  };
}

/** Returns the metadata or the error code of one topic. */
export async function resultFor(
  broker: Broker,
  requested: RequestedTopic,
  mayCreate: () => boolean,
): Promise<TopicResult> {
  const { topicId } = requested;
  const isById = hasId(requested);
  const name = isById ? null : requested.name ?? "";
  const missing = { name, topicId, partitions: [] };
  if (name !== null && !isKafkaTopicName(name) && !isInternalTopic(name)) {
    return { ...missing, errorCode: ERROR_CODES.INVALID_TOPIC_EXCEPTION };
  }
  try {
    const topic = name === null
      ? await findTopicById(broker, topicId)
      : await findTopic(broker, name) ??
        (mayCreate() ? await findTopic(broker, name, { create: true }) : null);
    if (topic !== null) return await resultWithLeaders(broker, topic);
    const code = isById ? "UNKNOWN_TOPIC_ID" : "UNKNOWN_TOPIC_OR_PARTITION";
    return { ...missing, errorCode: ERROR_CODES[code] };
  } catch (error) {
    return { ...missing, errorCode: codeOf(error, "metadata") };
  }
}

/** Waits briefly for missing leaders, because a client's backoff after an error is much longer. */
async function resultWithLeaders(broker: Broker, topic: TopicDescription): Promise<TopicResult> {
  const hasAllLeaders = isInternalTopic(topic.name) ||
    topic.partitions.every(({ leader }) => leader !== null);
  return topicResult(
    hasAllLeaders ? topic : await broker.awaitLeaders(topic.name).catch(() => null) ?? topic,
  );
}

function topicResult({ name, partitions, topicId }: TopicDescription): TopicResult {
  return {
    errorCode: ERROR_CODES.NONE,
    name,
    topicId,
    isInternal: isInternalTopic(name),
    partitions: partitions.map((
      {
        advertisedLeader: leader,
        index,
        inSyncReplicas,
        leaderEpoch,
        listedReplicas,
        liveReplicas,
      },
    ) => ({
      errorCode: leader === null ? ERROR_CODES.LEADER_NOT_AVAILABLE : ERROR_CODES.NONE,
      partitionIndex: index,
      leaderId: leader ?? -1,
      leaderEpoch,
      replicaNodes: listedReplicas,
      isrNodes: inSyncReplicas,
      offlineReplicas: listedReplicas.filter((node) => !liveReplicas.includes(node)),
    })),
  };
}
