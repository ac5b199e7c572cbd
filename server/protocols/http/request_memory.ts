/**
 * Admits an HTTP request before its route runs (see `admission.ts`).
 *
 * @module
 */

import type { Context } from "hono";
import { overlay, PARTITION_STATE_BYTES } from "../mod.ts";
import { JSON_TYPE, LINES_TYPE, mediaTypeOf } from "./request_body.ts";
import type { AppEnv } from "./routes.ts";

/** A request under this path touches only the partitions of its topic. Any other may touch those of the cluster. */
const TOPIC_PATH = /^\/v1\/topics\/([^/]+)/;
/** The calls of workers hold nothing for each partition. Thousands of them may wait, or be in flight. */
const WORKER_PATH = /^\/v1\/topics\/[^/]+\/queues\/[^/]+\/(take|accept|release|reject|extend)$/;
/** These hold nothing for each partition either. But their bodies and responses may be long. */
const BATCH_PATH = /^\/v1\/topics\/[^/]+\/(batches|producers)$/;

/**
 * Reserves memory for the request, and gives its route a broker that admits long messages.
 *
 * @throws {UnavailableError} if there is no memory in time.
 */
export async function admitMemory(context: Context<AppEnv>): Promise<void> {
  const { env: { session: { admission, client } }, req, var: { access } } = context;
  context.set("access", overlay(access, { broker: () => admission.broker(access.broker()) }));
  if (WORKER_PATH.test(req.path)) return;
  // ⛔ The body first: requests wait for memory in one order. A body in JSON is read already, and lines are a stream.
  const type = mediaTypeOf(req.header("content-type"));
  if (req.raw.body !== null && type !== JSON_TYPE && type !== LINES_TYPE) await req.arrayBuffer();
  const topic = TOPIC_PATH.exec(req.path)?.[1] ?? null;
  const partitions = BATCH_PATH.test(req.path) ? 1 : client.budgets.partitionCount(topic);
  await admission.begin({
    bytes: PARTITION_STATE_BYTES * partitions,
    mayGrow: req.raw.body === null,
  });
}
