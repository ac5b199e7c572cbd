/**
 * Applies the call tables (`server/calls/`) for one caller: first its quota, and then its ACLs.
 *
 * @module
 */

import { type AnyApi, type Broker, mapCalls } from "../broker/mod.ts";
import { type Acls, type AnyRow, COMMAND, FREE } from "../calls/mod.ts";
import { Authorizer, type Caller } from "./authorizer.ts";

type Call = (...args: unknown[]) => unknown;

/** Returns the broker of `caller`. All connections of a user may share it. */
export function authorizedBroker(broker: Broker, caller: Caller): Broker {
  const acls = new Authorizer(broker, caller);
  const { name: user, storageQuotas } = caller;
  return mapCalls(broker, (row, { api, name }): Call => {
    const { cost = COMMAND } = row;
    const call = authorized(row, { acls, api, name });
    if (cost === FREE || storageQuotas === undefined) return call;
    return (...args) => {
      const due = typeof cost === "function" ? cost(args, api) : cost;
      return due === FREE
        ? call(...args)
        : storageQuotas.run(user, due, () => call(...args) as Promise<unknown>);
    };
  });
}

function authorized(
  { needs, run }: AnyRow,
  { acls, api, name }: { acls: Acls; api: AnyApi; name: string },
): Call {
  return run?.bind(undefined, { acls, api }) ?? (async (...args) => {
    needs!(acls, ...args);
    return await api[name]!(...args);
  });
}
