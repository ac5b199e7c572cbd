/**
 * Passes the requests of other nodes to the endpoints of this one, if the caller may use them.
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

  /** Adds services. Until `isComplete`, the node is starting, and callers of other methods are told to retry. */
  add(services: readonly Endpoints[], { isComplete }: { isComplete: boolean }): void {
    for (const endpoint of services.flatMap((service) => Object.values(service))) {
      const { id, name } = endpoint.method, other = this.#endpoints.get(id)?.method.name;
      assert(other === undefined, `the RPC methods ${name} and ${other} have different ids`);
      this.#endpoints.set(id, endpoint);
    }
    this.#isComplete = isComplete;
  }

  /** A bug fails only its call, and is logged here: the caller gets no stack trace. */
  readonly handle: RpcHandler = (caller, id, body) => {
    const endpoint = this.#endpoints.get(id);
    if (endpoint === undefined) throw this.#rejectionOfMissing(id);
    const { method } = endpoint;
    if (!caller.isProved || caller.purpose !== "stream") mustAllowNonMember(caller, method);
    try {
      const result = endpoint.dispatch(body, caller);
      return result instanceof Promise
        ? result.catch((error) => this.#refuse(error, { caller, method }))
        : result;
    } catch (error) {
      return this.#refuse(error, { caller, method });
    }
  };

  #rejectionOfMissing(id: number): RpcRejection {
    const node = `node ${this.#nodeId}`;
    return this.#isComplete
      ? new RpcRejection(RpcCode.unknownMethod, `${node} has no method ${id}: upgrade ${node}`)
      : new RpcRejection(RpcCode.overloaded, `${node} is starting`);
  }

  #refuse(
    error: unknown,
    { caller, method }: { caller: Caller; method: Endpoint["method"] },
  ): never {
    const isOneWay = method instanceof OneWayMethod;
    // No caller gets the error of a one-way message, so `RpcServer` logs it.
    if (isOneWay && !isBug(error)) throw error;
    // Repair and recovery give up with a plain `Error`, and their callers log it.
    const isPlain = !isOneWay && error instanceof Error && error.constructor === Error;
    if (isBug(error) && !isPlain) {
      this.#bugs.report(error, { peer: caller.nodeId, method: method.name });
    }
    throw rejectionOf(error);
  }
}

/**
 * ⛔ A visitor may only ask to join, and where the nodes are. It may have proved nothing (`rejectionOfUnknownNode()` in
 * membership/admission.ts says when), or have a token. With a Raft message in a member's name it could overwrite the log, and
 * with a false rollback counter it could lock that member out forever.
 *
 * ⛔ A member has no reason to join, and its visit may come from a stranger, who gets the cluster's secret by joining: a visit
 * doesn't say which node it is for, so whoever is at the address can pass the handshake on (D47).
 */
function mustAllowNonMember(
  { clusterId, nodeId }: Caller,
  { allowedNonMembers }: Endpoint["method"],
): void {
  if (allowedNonMembers === "all" || (allowedNonMembers && clusterId === NO_CLUSTER)) return;
  const why = allowedNonMembers
    ? `node ${nodeId} belongs to a cluster already`
    : `node ${nodeId} is only visiting: it may ask to join, and where the nodes are`;
  throw rejectionOf(new RejectedError(why));
}
