/**
 * Creates, alters, lists and deletes topics over HTTP, and looks up their keys.
 *
 * @module
 */

import { apiPath } from "./common/api_path.ts";
import type { TopicOptions } from "./transport/client_options.ts";
import { ForbiddenError, ServerError, UnknownTopicError } from "./common/errors.ts";
import type { HttpRequest } from "./transport/http_transport.ts";
import { bytesOf, invalidTopicError } from "./common/message.ts";
import { isTopicName } from "../wire/mod.ts";
import { messageOfJson, ReceivedMessage } from "./common/received_message.ts";
import type { Bytes } from "./common/message_types.ts";

/** The changes of `alterTopic()`. Everything else stays as it is. */
export interface TopicChanges {
  /** The new number of partitions. It can't decrease. Keys may then map to other partitions. */
  partitions?: number;
  /** Topic settings by their Kafka names. `null` resets a setting to its default. */
  settings?: Readonly<Record<string, string | number | boolean | null>>;
}

/** A topic in `listTopics()`. */
export interface TopicSummary {
  name: string;
  partitionCount: number;
  replicationFactor: number;
  /** Size of the messages without replication, in bytes. */
  bytes: number;
}

/** Sends a request, and retries it while the cluster is unavailable. */
export type Send = <T>(
  request: HttpRequest,
  body?: unknown,
  options?: { headers: Record<string, string> },
) => Promise<T>;

/** See `WalrusClient.createTopic`. */
export async function createTopic(send: Send, name: string, options: TopicOptions): Promise<void> {
  const path = pathOf(name);
  try {
    await send("POST /v1/topics", { name, ...options });
  } catch (error) {
    if (error instanceof ServerError && error.code === "topicExists") return;
    if (!(error instanceof ForbiddenError)) throw error;
    // An operator may have created the topic for a service that may only use it.
    await send(`GET ${path}/offsets?partition=0`).catch(() => Promise.reject(error));
  }
}

/** See `WalrusClient.listTopics`. */
export async function listTopics(send: Send): Promise<TopicSummary[]> {
  const all: TopicSummary[] = [];
  for (let query = "";;) {
    const page: { topics: TopicSummary[]; next: string | null } = await send(
      `GET /v1/topics${query}`,
    );
    for (const { bytes, name, partitionCount, replicationFactor } of page.topics) {
      all.push({ name, partitionCount, replicationFactor, bytes });
    }
    if (page.next === null) return all;
    query = `?after=${page.next}`;
  }
}

/** See `WalrusClient.deleteTopic`. */
export async function deleteTopic(send: Send, name: string): Promise<void> {
  try {
    // ⛔ With the id, a retry can't delete a topic that was created meanwhile.
    const { id } = await send<{ id: string }>(`GET ${pathOf(name)}`);
    await send(`DELETE ${pathOf(name)}`, undefined, { headers: { "if-match": id } });
  } catch (error) {
    const isReplaced = error instanceof ServerError && error.code === "changed";
    if (!isReplaced && !(error instanceof UnknownTopicError)) throw error;
  }
}

/** See `WalrusClient.lookup`. */
export async function lookup(
  send: Send,
  topic: string,
  key: Bytes,
): Promise<ReceivedMessage | null> {
  if (!isTopicName(topic)) throw invalidTopicError(topic);
  const path = apiPath(["topics", topic, "keys", bytesOf(key)]);
  try {
    return new ReceivedMessage(messageOfJson(await send(`GET ${path}`)));
  } catch (error) {
    if (error instanceof ServerError && error.code === "unknownKey") return null;
    throw error;
  }
}

/** Returns a topic's URL path. @throws {InvalidRequestError} if the name is malformed. */
export function pathOf(topic: string): `/${string}` {
  if (!isTopicName(topic)) throw invalidTopicError(topic);
  return apiPath(["topics", topic]);
}
