/**
 * A broker with the rights of one caller. Each call is checked here, and only here: lists leave out what the caller may
 * not see, and other calls fail with `ForbiddenError`. `call_rules.ts` says what each call needs.
 *
 * Rights are asked for at each call, and again before it returns what it has waited for. So a change applies at once,
 * also to open connections.
 *
 * @module
 */

import type { Broker } from "../broker/mod.ts";
import {
  BROKER_RULES,
  GROUP_RULES,
  IMPORT_RULES,
  PARTITION_RULES,
  QUEUE_RULES,
  type Rule,
  type Rules,
  TABLE_RULES,
  TRANSACTION_QUESTION_RULES,
  TRANSACTION_RULES,
  USER_RULES,
} from "./call_rules.ts";
import { type Caller, RightsCheck } from "./rights_check.ts";

/** Returns the broker with the rights of `caller`. All connections of a user may share it. */
export function authorizedBroker(broker: Broker, caller: Caller): Broker {
  const check = new RightsCheck(broker, caller);
  return {
    ...checked(broker, BROKER_RULES, check),
    isAway: broker.isAway,
    partitions: checked(broker.partitions, PARTITION_RULES, check),
    groups: checked(broker.groups, GROUP_RULES, check),
    transactions: checked(broker.transactions, TRANSACTION_RULES, check),
    transactionCalls: checked(broker.transactionCalls, TRANSACTION_QUESTION_RULES, check),
    tables: checked(broker.tables, TABLE_RULES, check),
    imports: checked(broker.imports, IMPORT_RULES, check),
    queues: checked(broker.queues, QUEUE_RULES, check),
    users: checked(broker.users, USER_RULES, check),
  };
}

type AnyCall = (...args: unknown[]) => unknown;

function checked<Calls extends object>(
  calls: Calls,
  rules: Rules<Calls>,
  check: RightsCheck,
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
        const asked = needs(check, args);
        return asked instanceof Promise ? asked.then(() => call(args)) : call(args);
      } catch (error) {
        return Promise.reject(error);
      }
    }];
  })) as Calls;
}
