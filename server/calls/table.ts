/**
 * The type of a call table.
 *
 * @module
 */

import type { CallCost } from "../quotas/mod.ts";
import type { Acls } from "./acls.ts";
import type { FREE } from "./costs.ts";

/** One line of the audit log, or `false` for none. */
export type AuditLine =
  | readonly [action: string, resource: string, details?: string | undefined]
  | false;

/** The public members of a class. */
export type Calls<Class> = Pick<Class, keyof Class>;

/** What a row's `run` gets: the caller's ACLs, and the calls without authorization. */
export interface Via<Api> {
  readonly acls: Acls;
  readonly api: Api;
}

/** The fields of each row. */
interface Row<Api, Args extends unknown[], Result> {
  /**
   * Returns the lines for the audit log. Default: none, as for the routine requests of producers
   * and consumers.
   */
  audit?(this: void, ...args: Args): AuditLine | { readonly lines: readonly AuditLine[] };
  /** Like `audit`, if the line depends on the current state. `api` has the caller's ACLs. */
  auditBy?(this: void, api: Api, ...args: Args): AuditLine | Promise<AuditLine>;
  /** Answers while the node starts or stops. Default: the call throws `error`. */
  whenUnavailable?(this: void, why: { error: Error; reason: string }, ...args: Args): Result;
  /** Whether it still works after the node's storage has failed. Default: false. */
  readonly isLocalRead?: true;
}

/** Authorizes a call and makes it, with other arguments or a filtered result. */
interface Runs<Api, Args extends unknown[], Result> {
  run(this: void, via: Via<Api>, ...args: Args): Result;
}

/** Throws unless the caller may make the call. The call then gets its arguments unchanged. */
interface Needs<Args extends unknown[]> {
  needs(this: void, acls: Acls, ...args: Args): void;
}

interface Charged<Api, Args extends unknown[]> {
  /**
   * The charge against the caller's storage quota. ⛔ The default is `COMMAND`, so that a new call
   * can't bypass the quota. Choose `FREE` if it stores nothing, or only the messages in its
   * request.
   */
  readonly cost?: CallCost | null | ((args: Args, api: Api) => CallCost | null);
}

/** A synchronous call can't be throttled, so it must be free and store nothing. */
type RowOf<Api, Call> = Call extends (...args: infer Args) => infer Result ?
    & Row<Api, Args, Result>
    & ([Result] extends [Promise<unknown>]
      ? Charged<Api, Args> & (Needs<Args> | Runs<Api, Args, Result>)
      : { readonly cost: typeof FREE } & Runs<Api, Args, Result>)
  : never;

/** A row for each of `Own`. The rows may use the calls of `Api`. */
export type CallTable<Own, Api = Own> = { readonly [Name in keyof Own]: RowOf<Api, Own[Name]> };

/** A row of any table, for the code that applies it. */
export type AnyRow =
  & Row<unknown, unknown[], unknown>
  & Charged<unknown, unknown[]>
  & Partial<Needs<unknown[]> & Runs<unknown, unknown[], unknown>>;

/** Returns the methods of `owner` that have a row in the table, bound to it. */
export function callsIn<Table extends object, Owner extends Record<keyof Table, CallableFunction>>(
  table: Table,
  owner: Owner,
): Pick<Owner, keyof Table> {
  const names = Object.keys(table) as (keyof Table)[];
  const bound = names.map((name) => [name, Function.prototype.bind.call(owner[name], owner)]);
  return Object.fromEntries(bound);
}
