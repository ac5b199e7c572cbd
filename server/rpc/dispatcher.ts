/**
 * Authorizes incoming RPCs and routes them to this node's endpoints.
 *
 * @module
 */

import { assert } from "../../world/mod.ts";
import {
  isBug,
  RejectedError,
  rejectionOf,
  type RequestBugs,
  RpcCode,
  RpcRejection,
} from "../common/mod.ts";
import { NO_CLUSTER } from "./handshake.ts";
import type { Caller, RpcHandler } from "./rpc_server.ts";
import { type Endpoint, type Endpoints, OneWayMethod } from "./service.ts";

/** Owns the table of a node's endpoints. `RpcServer` calls {@link handle}. */
export class RpcDispatcher {
  readonly #nodeId: number;
  readonly #bugs: Pick<RequestBugs, "report">;
  readonly #endpoints: Map<number, Endpoint> = new Map();
  #isComplete = false;

  constructor(nodeId: number, bugs: Pick<RequestBugs, "report">) {
    this.#nodeId = nodeId;
    this.#bugs = bugs;
  }

  /**
   * Adds services. Until a call sets `isComplete`, the node is starting, and unknown methods get a
   * retriable error.
   */
  add(services: readonly Endpoints[], { isComplete }: { isComplete: boolean }): void {
    for (const endpoint of services.flatMap((service) => Object.values(service))) {
      const { id, name } = endpoint.method;
      const other = this.#endpoints.get(id)?.method.name;
      assert(other === undefined, `the RPC methods ${name} and ${other} have different ids`);
      this.#endpoints.set(id, endpoint);
    }
    this.#isComplete = isComplete;
  }

  /** Removes services that {@link add} has added. */
  remove(services: readonly Endpoints[]): void {
    for (const { method } of services.flatMap((service) => Object.values(service))) {
      this.#endpoints.delete(method.id);
    }
  }

  /**
   * Handles one request. A bug fails only that RPC, and is logged here because the caller gets no
   * stack trace.
   */
  readonly handle: RpcHandler = (caller, id, body) => {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) throw this.#unknownMethodError(id);
    const { method } = endpoint;
    const isVisitor = caller.purpose === "visit" &&
      !(method.allowsOneShot && caller.clusterId !== NO_CLUSTER);
    if (!caller.isAuthenticated || isVisitor) authorizeNonMember(caller, method);
    try {
      const result = endpoint.dispatch(body, caller);
      return result instanceof Promise
        ? result.catch((error) => this.#reject(error, { caller, method }))
        : result;
    } catch (error) {
      return this.#reject(error, { caller, method });
    }
  };

  #unknownMethodError(id: number): RpcRejection {
    const node = `node ${this.#nodeId}`;
    return this.#isComplete
      ? new RpcRejection(
        RpcCode.unknownMethod,
        `${node} does not support RPC method ${id}: upgrade ${node}`,
      )
      : new RpcRejection(RpcCode.overloaded, `${node} is starting`);
  }

  #reject(
    error: unknown,
    { caller, method }: { caller: Caller; method: Endpoint["method"] },
  ): never {
    const isOneWay = method instanceof OneWayMethod;
    // A one-way message has no response for the error, so `RpcServer` logs it.
    if (isOneWay && !isBug(error)) throw error;
    // Repair and recovery report expected failures as a plain `Error`. Their callers log those, so
    // they aren't bugs.
    const isPlain = !isOneWay && error instanceof Error && error.constructor === Error;
    if (isBug(error) && !isPlain) {
      this.#bugs.report(error, { peer: caller.nodeId, method: method.name });
    }
    throw rejectionOf(error);
  }
}

/**
 * Authorizes a caller that isn't connected as a cluster member. Throws unless the method allows
 * such callers.
 *
 * ⛔ They may only request to join and query node addresses, because they may be unauthenticated or
 * hold only a join token. Otherwise they could forge a member's Raft message and overwrite the log,
 * or get a member locked out by making its data directory look rolled back.
 *
 * ⛔ A caller that already belongs to a cluster must not join, because the response reveals the
 * cluster secret. The caller could be an attacker who relays a member's handshake to this node.
 * That works for a connection made for a single RPC, whose handshake doesn't name its target node.
 */
function authorizeNonMember(
  { clusterId, nodeId }: Caller,
  { allowedNonMembers }: Endpoint["method"],
): void {
  if (allowedNonMembers === "all" || (allowedNonMembers && clusterId === NO_CLUSTER)) return;
  const reason = allowedNonMembers
    ? `node ${nodeId} already belongs to a cluster`
    : `node ${nodeId} is not connected as a member: it may only join or query node addresses`;
  throw rejectionOf(new RejectedError(reason));
}
