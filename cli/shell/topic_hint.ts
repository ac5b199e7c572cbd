/**
 * Suggests a similar topic name when a topic doesn't exist.
 *
 * @module
 */

import { UnknownTopicError } from "../../client/common/errors.ts";
import type { WalrusClient } from "../../client/mod.ts";
import { FailureError, nearest } from "../common/mod.ts";
import { listOf } from "./lists.ts";

/** Runs `action`, and adds a similar topic name to any unknown-topic error. */
export async function withTopicHint<T>(
  client: Pick<WalrusClient, "http">,
  action: () => Promise<T>,
): Promise<T> {
  try {
    return await action();
  } catch (error) {
    const topic = error instanceof UnknownTopicError
      ? /unknown topic ([\w.-]+)/.exec(error.message)?.[1]
      : undefined;
    if (topic === undefined) throw error;
    const topics = await listOf(client, "topics").catch(() => []);
    // Exclude the topic itself, which may have been created in the meantime.
    const suggestion = nearest(
      topic,
      topics.map(({ name }) => name).filter((name) => name !== topic),
    );
    if (suggestion === undefined) throw error;
    const message = (error as Error).message;
    throw new FailureError(`${message}. Did you mean ${suggestion}?`, { cause: error });
  }
}
