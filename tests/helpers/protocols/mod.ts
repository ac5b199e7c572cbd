/**
 * Fixtures that the session tests of all protocols share.
 *
 * @module
 */

import { Shares } from "../../../server/quotas/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import { MemoryBudget, MemoryPool, SharedReports } from "../../../server/common/mod.ts";
import type { Access } from "../../../server/auth/mod.ts";
import {
  BufferBudget,
  ClientConnection,
  ConnectionGuard,
  type ConnectionLogin,
  type SessionBudgets,
  StartGate,
} from "../../../server/protocols/mod.ts";
import { connectedEnds } from "../world/mod.ts";

/**
 * Returns memory budgets for one session. Those for reads and large responses are empty by default.
 */
export function testBudgets(clock: Clock, budgets: Partial<SessionBudgets> = {}): SessionBudgets {
  return {
    memory: new MemoryBudget(clock),
    fetchSessions: new Shares(1e8),
    reads: new BufferBudget(0),
    responses: new MemoryPool(0, clock),
    largeMessages: new MemoryPool(1e8, clock),
    largeRequests: new MemoryPool(1e8, clock),
    partitionCount: () => 1,
    hasConnectionQuota: () => false,
    listings: new Map(),
    onUnreserved: () => {},
    scheduler: clock.scheduler,
    reports: new SharedReports(clock),
    startGate: new StartGate(clock),
    ...budgets,
  };
}

/** Returns access to a broker, which may be partial, for a client that needs no authentication. */
export function testAccess(broker: Partial<Broker>, fields: Partial<Access> = {}): Access {
  return {
    remote: "test:1",
    user: null,
    mustLogIn: false,
    identity: null,
    certificateRefusal: null,
    reportFailedHandshake: () => {},
    checkCertificate: () => false,
    logInWithCertificate: () => {},
    beginSignOn: () => Promise.reject(new Error("not needed")),
    finishSignOn: () => Promise.reject(new Error("not needed")),
    isLoggedOut: false,
    logInWithToken: () => Promise.resolve(),
    isClusterOpen: true,
    acls: [],
    may: () => true,
    must: () => {},
    keyScope: "",
    broker: () => broker as Broker,
    logIn: () => Promise.resolve(),
    logInWith: () => Promise.resolve(),
    issueToken: () => Promise.resolve("token"),
    resume: () => Promise.resolve(),
    endSession: () => Promise.resolve(),
    startScram: () => {
      throw new Error("not needed");
    },
    ...fields,
  };
}

/** Returns a connection that is never read or written, for code that only reserves memory. */
export function idleConnection(): ClientConnection {
  return new ClientConnection(connectedEnds()[0]);
}

/** Returns a guard for a session without a listener. Any error that it would log fails the test. */
export function testGuard(clock: Clock): ConnectionGuard {
  return new ConnectionGuard({
    clock,
    report: (error) => {
      void Promise.reject(error);
    },
    close: () => {},
  });
}

/** A connection's login without a timeout or a quota. */
export const UNLIMITED_LOGIN: ConnectionLogin = {
  isAwaited: () => false,
  suspend: () => {},
  resume: () => {},
};
