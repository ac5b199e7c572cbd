/**
 * Passes calls of other nodes to the parts that handle them.
 *
 * @module
 */

import { isBug, refusalOf, RefusedError, type RequestBugs } from "./common/mod.ts";
import {
  type Caller,
  METHOD,
  type MethodHandlers,
  type MethodName,
  methodNameOf,
  NO_CLUSTER,
  RpcCode,
  type RpcHandler,
  RpcRefusal,
} from "./rpc/mod.ts";

/** One handler for each method. */
export type NodeHandlers = MethodHandlers<MethodName>;

/**
 * ⛔ All that a visitor can ask: to join, and where the nodes are. It may have proved nothing (`refusalOfStranger()` in
 * membership/admission.ts says when), or have a token. With a Raft message in a member's name it could overwrite the log, and
 * with a false rollback counter it could lock that member out forever.
 */
const FOR_VISITORS: readonly number[] = [METHOD.join, METHOD.knownAddresses];

/**
 * ⛔ A member has no reason to join, and its visit may come from a stranger, who gets the cluster's secret by joining: a visit
 * doesn't say which node it is for, so whoever is at the address can pass the handshake on (D47).
 *
 * @throws {RpcRefusal} if the caller may not call the method.
 */
export function mustBeAllowed(
  { clusterId, isProved, nodeId, purpose }: Pick<
    Caller,
    "clusterId" | "isProved" | "nodeId" | "purpose"
  >,
  method: number,
): void {
  if (isProved && purpose === "stream") return;
  if (method === METHOD.join && clusterId !== NO_CLUSTER) {
    throw refusalOf(new RefusedError(`node ${nodeId} belongs to a cluster already`));
  }
  if (FOR_VISITORS.includes(method)) return;
  const why = `node ${nodeId} is only visiting: it may ask to join, and where the nodes are`;
  throw refusalOf(new RefusedError(why));
}

/**
 * Returns what handles the calls and one-way messages of other nodes. While a node starts, most `handlers` are missing: it
 * adds them when it has joined its cluster. Errors reach the caller with their code (errors.ts). A bug fails
 * only its call, and is logged here: the caller gets no stack trace.
 */
export function handlerOf(
  nodeId: number,
  { bugs, handlers }: { bugs: RequestBugs; handlers: Partial<NodeHandlers> },
): RpcHandler {
  return (caller, method, body) => {
    mustBeAllowed(caller, method);
    const name = methodNameOf(method);
    if (name === undefined) {
      throw refusalOf(new RefusedError(`method ${method} is unknown here: upgrade this node`));
    }
    const handle = handlers[name];
    if (!handle) throw new RpcRefusal(RpcCode.overloaded, `node ${nodeId} is starting`);
    const refuse = (error: unknown): never => {
      // Repair and recovery give up with a plain `Error`, and their callers log it.
      const isPlain = error instanceof Error && error.constructor === Error;
      if (isBug(error) && !isPlain) bugs.report(error, { peer: caller.nodeId, method: name });
      throw refusalOf(error);
    };
    try {
      return handle(body, caller)?.catch(refuse);
    } catch (error) {
      if (!isBug(error)) throw error;
      bugs.report(error, { peer: caller.nodeId, method: name });
      throw refusalOf(error);
    }
  };
}
