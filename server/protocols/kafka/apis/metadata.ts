/**
 * Metadata: which nodes and topics there are, and who leads what. A topic that doesn't exist is created, if the client and
 * the node allow it.
 *
 * @module
 */

import type { Broker, TopicDescription } from "../../../broker/mod.ts";
import { DisconnectError } from "../../mod.ts";
import type { Encodable } from "../codec/mod.ts";
import { authorizedOperations } from "./acls.ts";
import {
  api,
  askAll,
  askDistinct,
  type Call,
  codeOf,
  ERROR_CODES,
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

/** Topics that one request creates. Clients ask for the others again, as for any that they miss. */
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

/** A topic that a client names by its name or its id. */
interface RequestedTopic {
  readonly name: string | null;
  readonly topicId: string;
}

/**
 * Version 1: racks, the controller; no topics means none, and null all. 2: the cluster's id. 3: throttle time. 4: topics
 * are created only if the client wants it. 5: offline replicas. 7: leader epochs. 8: what the client may do.
 * 10: topics have ids. 12: they can be asked for by id.
 */
export const metadata = api({
  key: 3,
  versions: [0, 12],
  flexible: 9,
  isNeverDelayed: true,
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
}, async ({ topics, allowAutoTopicCreation, ...wants }, call) => {
  const { broker, budgets, mustLogIn, version } = call;
  if (mustLogIn) return rejectTopics(topics, call);
  let created = 0;
  const mayCreate = () => allowAutoTopicCreation && created++ < CREATED_MAX;
  const isAll = topics === null || (version === 0 && topics.length === 0);
  const described = isAll
    ? await askAll(allTopics(broker), budgets.turns, (topic) => ledResult(broker, topic))
    : await askDistinct(
      topics,
      budgets.turns,
      (topic) => hasId(topic) ? topic.topicId : topic.name ?? "",
      (topic) => resultFor(broker, topic, mayCreate),
    );
  // After the topics: a new one may be on a node that was not known before.
  return {
    ...clusterFields(call),
    topics: wants.includeTopicAuthorizedOperations
      ? described.map((topic) => withOperations(topic, call))
      : described,
    clusterAuthorizedOperations: authorizedOperations(call, {
      isAsked: wants.includeClusterAuthorizedOperations,
      resource: "cluster",
    }),
  };
});

/**
 * What a client gets that must log in. Usually it has no settings for that, and somebody will read its log. Most clients
 * only say "disconnected" after a closed connection. So topics are refused by name.
 */
function rejectTopics(
  topics: readonly RequestedTopic[] | null,
  { listener, parts: { self } }: Call,
) {
  // Clients would take an empty list of all topics for the truth.
  if (topics === null) {
    throw new DisconnectError("it lists the topics, and hasn't logged in: set its SASL user");
  }
  return {
    // Without any node, clients would ask again and not look at the topics.
    brokers: [{ nodeId: self.nodeId, ...self.addresses[listener]! }],
    topics: topics.map(({ name, topicId }) => ({
      name,
      topicId,
      // The one for which all clients stop at once.
      errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
      partitions: [],
    })),
  };
}

/** Adds what the client may do with the topic. */
export function withOperations(topic: TopicResult, call: Call): TopicResult {
  const isAsked = topic.errorCode === ERROR_CODES.NONE;
  const asked = { isAsked, resource: "topic" as const, name: topic.name ?? "" };
  return { ...topic, topicAuthorizedOperations: authorizedOperations(call, asked) };
}

/** The nodes and the controller. */
export function clusterFields({ broker, listener }: Call): {
  clusterId: string;
  controllerId: number;
  brokers: { nodeId: number; host: string; port: number; rack: string | null }[];
} {
  const { clusterId, controller, nodes } = broker.describeCluster(listener);
  return {
    clusterId,
    // Any node passes changes on. Without a controller, clients would wait.
    controllerId: controller ?? nodes[0]?.id ?? -1,
    brokers: nodes.map(({ id: nodeId, host, port, zone }) => ({ nodeId, host, port, rack: zone })),
  };
}

/** Describes one topic, or says why not. */
export async function resultFor(
  broker: Broker,
  asked: RequestedTopic,
  mayCreate: () => boolean,
): Promise<TopicResult> {
  const { topicId } = asked;
  const isById = hasId(asked);
  const name = isById ? null : asked.name ?? "";
  const missing = { name, topicId, partitions: [] };
  if (name !== null && !isKafkaTopicName(name) && !isInternalTopic(name)) {
    return { ...missing, errorCode: ERROR_CODES.INVALID_TOPIC_EXCEPTION };
  }
  try {
    const topic = name === null
      ? await findTopicById(broker, topicId)
      : await findTopic(broker, name) ??
        (mayCreate() ? await findTopic(broker, name, { create: true }) : null);
    if (topic !== null) return await ledResult(broker, topic);
    const code = isById ? "UNKNOWN_TOPIC_ID" : "UNKNOWN_TOPIC_OR_PARTITION";
    return { ...missing, errorCode: ERROR_CODES[code] };
  } catch (error) {
    return { ...missing, errorCode: codeOf(error, "metadata") };
  }
}

/** A leader that is decided in a moment is worth the wait: after an error, clients pause for much longer. */
async function ledResult(broker: Broker, topic: TopicDescription): Promise<TopicResult> {
  const isLedLocally = isInternalTopic(topic.name) ||
    topic.partitions.every(({ leader }) => leader !== null);
  return topicResult(
    isLedLocally ? topic : await broker.awaitLeaders(topic.name).catch(() => null) ?? topic,
  );
}

function topicResult({ name, partitions, topicId }: TopicDescription): TopicResult {
  return {
    errorCode: ERROR_CODES.NONE,
    name,
    topicId,
    isInternal: isInternalTopic(name),
    partitions: partitions.map(({ index, leader, leaderEpoch, listedReplicas, liveReplicas }) => ({
      errorCode: leader === null ? ERROR_CODES.LEADER_NOT_AVAILABLE : ERROR_CODES.NONE,
      partitionIndex: index,
      leaderId: leader ?? -1,
      leaderEpoch,
      replicaNodes: listedReplicas,
      isrNodes: liveReplicas,
      offlineReplicas: listedReplicas.filter((node) => !liveReplicas.includes(node)),
    })),
  };
}
