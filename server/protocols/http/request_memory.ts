/**
 * Reserves memory for an HTTP request before its route runs (see `memory_gate.ts`).
 *
 * @module
 */

import type { Context } from "hono";
import { PARTITION_STATE_BYTES, REQUEST_CLASSES } from "../mod.ts";
import { hasBody } from "./common/exchange.ts";
import { JSON_TYPE, LINES_TYPE, mediaTypeOf } from "./common/request_body.ts";
import type { AppEnv } from "./common/routes.ts";

/**
 * Requests under this path touch only their topic's partitions. Others may touch every partition in
 * the cluster.
 */
const TOPIC_PATH = /^\/v1\/topics\/([^/]+)/;
/** Worker requests have no per-partition state, and thousands may be waiting or in flight. */
const WORKER_PATH = /^\/v1\/topics\/[^/]+\/queues\/[^/]+\/(acquire|accept|release|reject|renew)$/;
/** Reads of these paths report health or metadata. */
const METADATA_PATH = /^\/(metrics|v1\/(metrics|cluster|nodes?|topics(\/[^/]+)?))$/;
/**
 * Batch requests address few partitions, but their bodies may be large. A poll reserves its own
 * state.
 */
const BATCH_PATH = /^\/v1\/topics\/[^/]+\/(batches|poll|produce|producers)$/;

/**
 * Reserves memory for the request's state.
 *
 * @throws {UnavailableError} if the reservation times out.
 */
export async function admitMemory(context: Context<AppEnv>): Promise<void> {
  const { env: { session: { memoryGate, client } }, req } = context;
  if (WORKER_PATH.test(req.path)) return;
  // Read the body first, to keep the reservation order. A JSON body is already read, and lines are
  // streamed.
  const type = mediaTypeOf(req.header("content-type"));
  if (hasBody(req) && type !== JSON_TYPE && type !== LINES_TYPE) await req.arrayBuffer();
  const topic = TOPIC_PATH.exec(req.path)?.[1] ?? null;
  const partitions = BATCH_PATH.test(req.path) ? 1 : client.budgets.partitionCount(topic);
  await memoryGate.begin({
    bytes: PARTITION_STATE_BYTES * partitions,
    mayGrow: !hasBody(req),
    trafficClass: trafficClassOf(req),
  });
}

function trafficClassOf({ method, path }: { method: string; path: string }): number {
  if (method !== "GET" && !path.endsWith("/poll")) return REQUEST_CLASSES.other;
  return METADATA_PATH.test(path) ? REQUEST_CLASSES.metadata : REQUEST_CLASSES.consumer;
}
