/**
 * Wraps the broker with the ACLs of one caller. All authorization happens here: lists omit resources that the caller
 * is not authorized to describe, and other calls fail with `ForbiddenError`. `call_rules.ts` has each call's rule.
 *
 * ACLs are checked on each call, and again before a call that waited returns its result. An ACL change therefore takes
 * effect immediately, even on open connections.
 *
 * Calls that may store state are also throttled here by the caller's quota. See `call_costs.ts`.
 *
 * @module
 */

import type { Broker, QueueCalls } from "../broker/mod.ts";
import {
  BROKER_COSTS,
  COMMAND,
  type Cost,
  type Costs,
  GROUP_COSTS,
  IMPORT_COSTS,
  PARTITION_COSTS,
  QUEUE_COSTS,
  TABLE_COSTS,
  TRANSACTION_COSTS,
  TRANSACTION_QUERY_COSTS,
  USER_COSTS,
} from "./call_costs.ts";
import {
  BROKER_RULES,
  GROUP_RULES,
  IMPORT_RULES,
  PARTITION_RULES,
  QUEUE_RULES,
  type Rule,
  type Rules,
  TABLE_RULES,
  TRANSACTION_QUERY_RULES,
  TRANSACTION_RULES,
  USER_RULES,
} from "./call_rules.ts";
import { Authorizer, type Caller } from "./authorizer.ts";

/** Returns a broker that enforces the ACLs of `caller`. All connections of a user may share it. */
export function authorizedBroker(broker: Broker, caller: Caller): Broker {
  const check = new Authorizer(broker, caller);
  const queues = guarded(broker.queues, { rules: QUEUE_RULES, costs: QUEUE_COSTS }, check);
  return {
    ...guarded(broker, { rules: BROKER_RULES, costs: BROKER_COSTS }, check),
    isNotServing: broker.isNotServing,
    partitions: guarded(
      broker.partitions,
      { rules: PARTITION_RULES, costs: PARTITION_COSTS },
      check,
    ),
    groups: guarded(broker.groups, { rules: GROUP_RULES, costs: GROUP_COSTS }, check),
    transactions: guarded(broker.transactions, {
      rules: TRANSACTION_RULES,
      costs: TRANSACTION_COSTS,
    }, check),
    transactionCalls: guarded(broker.transactionCalls, {
      rules: TRANSACTION_QUERY_RULES,
      costs: TRANSACTION_QUERY_COSTS,
    }, check),
    tables: guarded(broker.tables, { rules: TABLE_RULES, costs: TABLE_COSTS }, check),
    imports: guarded(broker.imports, { rules: IMPORT_RULES, costs: IMPORT_COSTS }, check),
    queues: chargedTo(caller.name, queues),
    users: guarded(broker.users, { rules: USER_RULES, costs: USER_COSTS }, check),
  };
}

type AnyCall = (...args: unknown[]) => unknown;

/** Adds the caller as `owner` to each queue call. Partition leaders charge the queue's writes to that user's quota. */
function chargedTo(owner: string, queues: QueueCalls): QueueCalls {
  // Unchecked cast: each call is forwarded with the same argument types.
  const calls = Object.entries(queues as unknown as Record<string, AnyCall>).map(([name, call]) => [
    name,
    (...args: unknown[]) => {
      const [first] = args;
      if (first instanceof Object && "queue" in first) args[0] = { ...first, owner };
      return call(...args);
    },
  ]);
  return Object.fromEntries(calls);
}

/** Wraps the calls with the caller's quota and ACLs. ACLs are checked after the throttle delay. */
function guarded<Calls extends object>(
  calls: Calls,
  { costs, rules }: { costs: Costs<Calls>; rules: Rules<Calls> },
  check: Authorizer,
): Calls {
  const allowed = checked(calls, rules, check);
  const { broker, caller: { name: user, storageQuotas } } = check;
  if (storageQuotas === undefined) return allowed;
  return Object.fromEntries(
    Object.entries(allowed as Record<string, AnyCall>).map(([name, call]) => {
      const { [name]: cost = COMMAND } = costs as Record<string, Cost<unknown[]>>;
      if (cost === null) return [name, call];
      return [name, (...args: unknown[]) => {
        const callCost = typeof cost === "function" ? cost(args, broker) : cost;
        if (callCost === null) return call(...args);
        return storageQuotas.run(user, callCost, () => call(...args) as Promise<unknown>);
      }];
    }),
  ) as Calls;
}

function checked<Calls extends object>(
  calls: Calls,
  rules: Rules<Calls>,
  check: Authorizer,
): Calls {
  const all = Object.entries<Rule<unknown[], unknown, AnyCall>>(rules);
  return Object.fromEntries(all.map(([name, rule]) => {
    if ("by" in rule) return [name, rule.by(check)];
    const { needs, passes, shows } = rule;
    const call = (args: unknown[]) => {
      const passed = passes === undefined ? args : passes(check, args);
      const result = (calls as Record<string, AnyCall>)[name]!(...passed);
      return shows === undefined
        ? result
        : (result as Promise<unknown>).then((found) => shows(check, found));
    };
    return [name, (...args: unknown[]) => {
      try {
        const pending = needs(check, args);
        return pending instanceof Promise ? pending.then(() => call(args)) : call(args);
      } catch (error) {
        return Promise.reject(error);
      }
    }];
  })) as Calls;
}
