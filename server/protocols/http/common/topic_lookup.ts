/**
 * Looks up the topic that a request names.
 *
 * @module
 */

import type { Broker, TopicDescription } from "../../../broker/mod.ts";
import { UnknownTopicError } from "../../../common/mod.ts";

/** @throws {UnknownTopicError} */
export async function requireTopic(broker: Broker, topic: string): Promise<TopicDescription> {
  const description = await broker.describeTopic(topic);
  if (description === null) throw new UnknownTopicError(topic);
  return description;
}
