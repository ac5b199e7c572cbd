/**
 * What tests of sessions have in common, whatever the protocol.
 *
 * @module
 */

import type { Clock } from "../../../world/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { MemoryBudget, MemoryPool } from "../../../server/common/mod.ts";
import { SharedReports } from "../../../server/reports/mod.ts";
import type { Access } from "../../../server/auth/mod.ts";
import {
  BufferBudget,
  ClientConnection,
  ConnectionGuard,
  type SessionBudgets,
} from "../../../server/protocols/mod.ts";
import { connectedEnds } from "../world/mod.ts";

/** Budgets of one session's own. Those for reads and large responses are empty unless given. */
export function testBudgets(clock: Clock, budgets: Partial<SessionBudgets> = {}): SessionBudgets {
  return {
    memory: new MemoryBudget(clock),
    reads: new BufferBudget(0),
    responses: new BufferBudget(0),
    longMessages: new MemoryPool(1e8, clock),
    longRequests: new MemoryPool(1e8, clock),
    partitionCount: () => 1,
    onOverBudget: () => {},
    turns: clock.turns,
    reports: new SharedReports(clock),
    ...budgets,
  };
}

/** Access to a broker, or as much of one as the test needs, for a client that needn't log in. */
export function testAccess(broker: Partial<Broker>, fields: Partial<Access> = {}): Access {
  return {
    user: null,
    mustLogIn: false,
    rights: [],
    may: () => true,
    must: () => {},
    keyScope: "",
    broker: () => broker as Broker,
    logIn: () => Promise.resolve(),
    logInWith: () => Promise.resolve(),
    issueToken: () => Promise.resolve("token"),
    resume: () => Promise.resolve(),
    startScram: () => {
      throw new Error("not needed");
    },
    ...fields,
  };
}

/** A connection that is never read or written, for code that only reserves memory. */
export function idleConnection(): ClientConnection {
  return new ClientConnection(connectedEnds()[0]);
}

/** A guard for a session without a listener. What it would log fails the test. */
export function testGuard(clock: Clock): ConnectionGuard {
  return new ConnectionGuard({
    clock,
    report: (error) => void Promise.reject(error),
    close: () => {},
  });
}
