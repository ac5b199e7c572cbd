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

import type { Broker } from "../broker/mod.ts";
import { Authorizer, type Caller } from "./authorizer.ts";
import { BROKER_COSTS, COMMAND, COMPONENT_COSTS, type Cost } from "./call_costs.ts";
import { type AnyRule, BROKER_RULES, COMPONENT_RULES, COMPONENTS } from "./call_rules.ts";

type AnyCall = (...args: unknown[]) => unknown;

/** Returns a broker that enforces the ACLs of `caller`. All connections of a user may share it. */
export function authorizedBroker(broker: Broker, caller: Caller): Broker {
  const check = new Authorizer(broker, caller);
  const components = COMPONENTS.map((name) => {
    const tables = { rules: COMPONENT_RULES[name], costs: COMPONENT_COSTS[name] };
    const calls = guarded(broker[name], tables, check);
    return [name, name === "queues" ? chargedTo(caller.name, calls) : calls];
  });
  // Not checked by the compiler here. The types of the rule tables guarantee that every call is present.
  return {
    ...guarded(broker, { rules: BROKER_RULES, costs: BROKER_COSTS }, check),
    ...Object.fromEntries(components),
    isNotServing: broker.isNotServing,
  };
}

/** Adds the caller as `owner` to each queue call. Partition leaders charge the queue's writes to that user's quota. */
function chargedTo(owner: string, queues: Record<string, AnyCall>): Record<string, AnyCall> {
  const calls = Object.entries(queues).map(([name, call]) => [name, (...args: unknown[]) => {
    const [first] = args;
    if (first instanceof Object && "queue" in first) args[0] = { ...first, owner };
    return call(...args);
  }]);
  return Object.fromEntries(calls);
}

/** Wraps the calls with the caller's quota and ACLs. ACLs are checked after the throttle delay. */
function guarded(
  calls: object,
  { costs, rules }: { costs: object; rules: object },
  check: Authorizer,
): Record<string, AnyCall> {
  return Object.fromEntries(
    Object.entries(rules).map(([name, rule]) => {
      const { [name]: cost = COMMAND } = costs as Record<string, Cost<unknown[]>>;
      const call = (args: unknown[]) => (calls as Record<string, AnyCall>)[name]!(...args);
      return [name, throttled(checked(call, rule, check), cost, check)];
    }),
  );
}

function throttled(call: AnyCall, cost: Cost<unknown[]>, { broker, caller }: Authorizer): AnyCall {
  const { name: user, storageQuotas } = caller;
  if (cost === null || storageQuotas === undefined) return call;
  return (...args) => {
    const callCost = typeof cost === "function" ? cost(args, broker) : cost;
    if (callCost === null) return call(...args);
    return storageQuotas.run(user, callCost, () => call(...args) as Promise<unknown>);
  };
}

function checked(call: (args: unknown[]) => unknown, rule: AnyRule, check: Authorizer): AnyCall {
  if ("by" in rule) return rule.by(check);
  const { needs, passes, shows } = rule;
  const proceed = (args: unknown[]) => {
    const result = call(passes?.(check, args) ?? args) as Promise<unknown>;
    return shows === undefined ? result : result.then((found) => shows(check, found));
  };
  return (...args) => {
    try {
      const pending = needs(check, args);
      return pending instanceof Promise ? pending.then(() => proceed(args)) : proceed(args);
    } catch (error) {
      return Promise.reject(error);
    }
  };
}
