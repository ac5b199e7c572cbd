/**
 * Defines RPCs between nodes. A component declares a service and serves it in the same file. The
 * service's methods are also its client stubs.
 *
 * A method's id is a hash of `service.method`, so there is no central list of ids. The dispatcher
 * detects collisions at startup. The names are part of the protocol: an older node treats a renamed
 * method as unknown.
 *
 * @example
 * ```ts
 * import type { Peers } from "./peers.ts";
 * import { defineService, rpc, serve } from "./service.ts";
 *
 * const CLOCK_RPC = defineService("clock", { add: rpc<{ hours: number }, number>() });
 * // `services.ts` adds these to the node's dispatcher.
 * const endpoints = serve(CLOCK_RPC, { add: ({ hours }) => (9 + hours) % 24 });
 * const addAtNode2 = (peers: Peers) => CLOCK_RPC.add.call(peers, 2, { hours: 5 });
 * ```
 *
 * @module
 */

import type { Address } from "../../world/mod.ts";
import { RemoteError, RpcCode } from "../common/call_errors.ts";
import { REQUEST_TIMEOUT_MS } from "../common/config.ts";
import { RejectedError } from "../common/errors.ts";
import { type Codec, json } from "./codecs.ts";
import type { Peers, SendOptions, VisitOptions } from "./peers.ts";
import type { CallOptions, DispatchResult, Reply } from "./rpc_connection.ts";
import type { Caller } from "./rpc_server.ts";

/** The node that sent a request, as identified by its handshake. */
export type RpcCaller = Pick<
  Caller,
  "claim" | "incarnation" | "isAuthenticated" | "nodeEpoch" | "nodeId" | "session" | "version"
>;

/** Options of an RPC method. */
export interface MethodOptions<Request, Response> {
  /** Default: {@link json}. */
  readonly request?: Codec<Request>;
  readonly response?: Codec<Response, Reply>;
  /** Default timeout of a call, in milliseconds. Default: `REQUEST_TIMEOUT_MS`. */
  readonly timeoutMs?: number;
  /** Whether a call may be retried if its response is lost. Default: false. */
  readonly isIdempotent?: boolean;
  /**
   * ⛔ The non-members that may call the method, even unauthenticated. Default: none. See
   * `dispatcher.ts`.
   */
  readonly allowedNonMembers?: "all" | "withoutCluster";
  /**
   * Whether an authenticated node of this cluster may call it over a one-shot connection. Default:
   * false.
   */
  readonly allowsOneShot?: boolean;
}

/** A method of a service, with or without a response. */
export class Method<Request, Response> {
  /** The 24-bit method id. See `frame.ts`. */
  readonly id: number;
  readonly request: Codec<Request>;
  readonly response: Codec<Response, Reply>;
  readonly isIdempotent: boolean;
  readonly allowsOneShot: boolean;
  readonly allowedNonMembers: MethodOptions<Request, Response>["allowedNonMembers"];

  /** @param name `service.method` */
  constructor(readonly name: string, options: MethodOptions<Request, Response>) {
    let hash = 0x811c9dc5; // FNV-1a
    for (const char of name) hash = Math.imul(hash ^ char.charCodeAt(0), 0x01000193);
    this.id = hash >>> 8;
    this.request = options.request ?? json();
    this.response = options.response ?? json();
    this.isIdempotent = options.isIdempotent ?? false;
    this.allowsOneShot = options.allowsOneShot ?? false;
    this.allowedNonMembers = options.allowedNonMembers;
  }
}

/** A method with a response. */
export class RpcMethod<Request, Response> extends Method<Request, Response> {
  readonly #options: CallOptions;

  constructor(name: string, options: MethodOptions<Request, Response>) {
    super(name, options);
    this.#options = { timeoutMs: options.timeoutMs ?? REQUEST_TIMEOUT_MS };
  }

  /**
   * Calls another node. The request is encoded and copied before this returns. Never throws
   * synchronously. Rejects like `Peers.call`, or with a `RejectedError` if the node does not
   * support the method.
   */
  call(
    peers: Pick<Peers, "call">,
    node: number,
    request: Request,
    options: CallOptions = this.#options,
  ): Promise<Response> {
    try {
      return peers.call(node, this.id, this.request.encode(request), options)
        .then(this.response.decode, this.#rethrow);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Calls the node at an address over a one-shot connection. Rejects like `Peers.callAddress`. */
  async callAddress(
    peers: Pick<Peers, "callAddress">,
    address: Address,
    request: Request,
    options: VisitOptions = this.#options,
  ): Promise<Response> {
    return await peers.callAddress(address, this.id, this.request.encode(request), options)
      .then(this.response.decode, this.#rethrow);
  }

  /** Adds the method name to the error from an older node, which has only the id. */
  readonly #rethrow = (error: unknown): never => {
    if (!(error instanceof RemoteError) || error.code !== RpcCode.unknownMethod) throw error;
    throw new RejectedError(`RPC ${this.name} failed: ${error.message}`);
  };
}

/** Options of a method without a response. */
type OneWayOptions<Request> = Pick<MethodOptions<Request, void>, "request"> & SendOptions;

/** A method without a response. Its messages may be lost, and may overtake calls. */
export class OneWayMethod<Request> extends Method<Request, void> {
  readonly #options: SendOptions;

  constructor(name: string, options: OneWayOptions<Request>) {
    super(name, options);
    this.#options = options;
  }

  /** Returns false if the message was dropped: see `Peers.send`. */
  send(peers: Pick<Peers, "send">, node: number, request: Request): boolean {
    return peers.send(node, this.id, this.request.encode(request), this.#options);
  }
}

/** Declares a method with a response, for {@link defineService}. */
export function rpc<Request, Response>(
  options: MethodOptions<Request, Response> = {},
): (name: string) => RpcMethod<Request, Response> {
  return (name) => new RpcMethod(name, options);
}

/** Declares a method without a response, for {@link defineService}. */
export function oneWay<Request>(
  options: OneWayOptions<Request> = {},
): (name: string) => OneWayMethod<Request> {
  return (name) => new OneWayMethod(name, options);
}

type AnyMethod = Method<unknown, unknown>;

/** Returns the methods of a service, by name. */
export function defineService<Declared extends Record<string, (name: string) => AnyMethod>>(
  service: string,
  methods: Declared,
): { readonly [Name in keyof Declared]: ReturnType<Declared[Name]> } {
  const entries = Object.entries(methods).map(([name, make]) => [name, make(`${service}.${name}`)]);
  return Object.fromEntries(entries);
}

/**
 * One handler for each method of a service. Handlers are called in order of arrival, without
 * waiting for earlier ones. Their errors reach the caller with the error code (`common/errors.ts`).
 */
export type Handlers<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends Method<infer Request, infer Response>
    ? (request: Request, caller: RpcCaller) => Response | Promise<Response>
    : never;
};

/** A method that this node serves. */
export interface Endpoint<M = AnyMethod, Handler = unknown> {
  readonly method: M;
  /** The typed handler, for local calls that need no encoding. */
  readonly handler: Handler;
  /** Decodes a request, calls the handler, and encodes its response. */
  readonly dispatch: (body: Uint8Array, caller: RpcCaller) => DispatchResult;
}

/** The endpoints of a service, by name. */
export type Endpoints = Readonly<Record<string, Endpoint>>;

/** An endpoint that can also be called locally, because its handler does not need the caller. */
export type LocalEndpoint<Request, Response> = Endpoint<
  RpcMethod<Request, Response>,
  NoInfer<(request: Request) => Response | Promise<Response>>
>;

/** The endpoints of a service whose methods can all be called locally. */
export type LocalEndpoints<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends RpcMethod<infer Request, infer Response>
    ? LocalEndpoint<Request, Response>
    : never;
};

/** Binds each method of a service to its handler. */
export function serve<Service extends Record<string, AnyMethod>, Bound extends Handlers<Service>>(
  service: Service,
  handlers: Bound,
): { readonly [Name in keyof Service]: Endpoint<Service[Name], Bound[Name]> } {
  const endpoints = Object.entries(service).map(([name, method]) => {
    const handler = handlers[name] as (request: unknown, caller: RpcCaller) => unknown;
    const { request, response } = method;
    const isOneWay = method instanceof OneWayMethod;
    const dispatch: Endpoint["dispatch"] = (body, caller) => {
      const result = handler(request.decode(body), caller);
      if (result instanceof Promise) return result.then(response.encode);
      return isOneWay ? undefined : response.encode(result);
    };
    return [name, { method, handler, dispatch }];
  });
  return Object.fromEntries(endpoints);
}
