/**
 * The numbered methods of `server/partitions`. Declare new methods with `service.ts`.
 *
 * @module
 */

import type { Reply } from "./rpc_connection.ts";
import type { Caller } from "./rpc_server.ts";
import { type Endpoints, Method } from "./service.ts";

/** The ids of the methods. */
export const METHOD = {
  append: 4,
  consume: 5,
  read: 6,
  readOpen: 14,
  partitionEnds: 24,
  endTransactions: 27,
  describeProducers: 28,
  aborts: 29,
} as const;

/** The methods by name. */
export type MethodName = keyof typeof METHOD;

/**
 * Handles a call or one-way message of another node. `body` is valid only until this returns: decode or copy what is
 * needed later before the first `await`.
 */
export type MethodHandler = (
  body: Uint8Array,
  caller: Pick<Caller, "nodeId" | "incarnation" | "nodeEpoch" | "isProved" | "session" | "version">,
) => Promise<Reply> | void;

/** The handlers of one part. */
export type MethodHandlers<Names extends MethodName> = Readonly<Record<Names, MethodHandler>>;

/** Returns the endpoints of these handlers. */
export function numberedEndpoints(handlers: MethodHandlers<MethodName>): Endpoints {
  return Object.fromEntries(
    Object.entries(handlers).map(([name, dispatch]) => {
      const method = { ...new Method(name, {}), id: METHOD[name as MethodName] };
      return [name, { method, handler: dispatch, dispatch }];
    }),
  );
}
