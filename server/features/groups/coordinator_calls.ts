/**
 * RPCs to the group and transaction coordinator, which may be the local node.
 *
 * @module
 */

import { errorCodeOf } from "../../common/mod.ts";
import { INTERNAL_OFFSETS_TOPIC } from "./offsets/mod.ts";
import type { SegmentInfo } from "../../metadata/mod.ts";
import type { Routes } from "../../controller/mod.ts";
import {
  jsonWithBigints,
  type LocalEndpoint,
  RemoteError,
  rpc,
  type RpcMethod,
} from "../../rpc/mod.ts";
import { GroupError, type GroupProblem } from "./group_error.ts";

/**
 * The segment of the offsets topic that the callee must lead, followed by the method's arguments.
 */
type Request<Args extends unknown[]> = [segment: number, ...Args];

/** The endpoint of a method declared with {@link coordinatorRpc}. */
export type CoordinatorEndpoint<Args extends unknown[], Response> = LocalEndpoint<
  Request<Args>,
  Response
>;

/** Declares a method of the coordinator. */
export function coordinatorRpc<Args extends unknown[], Response>(
  { isIdempotent }: { isIdempotent: boolean },
): (name: string) => RpcMethod<Request<Args>, Response> {
  return rpc({ isIdempotent, request: jsonWithBigints(), response: jsonWithBigints() });
}

/**
 * Calls the coordinator. After a failover, retries on the new coordinator if that is safe.
 *
 * @throws {UnknownTopicError} if the offsets topic doesn't exist yet.
 */
export async function callCoordinator<Args extends unknown[], Response>(
  routes: Routes,
  { handler, method }: CoordinatorEndpoint<Args, Response>,
  args: NoInfer<Args>,
): Promise<Response> {
  const attempt = async ({ leader, number }: SegmentInfo, timeoutMs: number) => {
    const request: Request<Args> = [number, ...args];
    if (leader === routes.nodeId) return { response: await handler(request) };
    try {
      return { response: await method.call(routes.peers, leader, request, { timeoutMs }) };
    } catch (error) {
      if (errorCodeOf(error) === "notLeader") return null;
      if (!(error instanceof RemoteError) || error.detail.length === 0) throw error;
      throw new GroupError(new TextDecoder().decode(error.detail) as GroupProblem, error.message);
    }
  };
  const options = { isRead: method.isIdempotent };
  return (await routes.callLeader(INTERNAL_OFFSETS_TOPIC, attempt, options)).response;
}
