/**
 * Options of a text protocol session, for tests.
 *
 * @module
 */

import { TopicNames } from "../../../wire/mod.ts";
import type { Clock } from "../../../world/mod.ts";
import type { Broker } from "../../../server/broker/mod.ts";
import type { AcceptedClient, SessionBudgets } from "../../../server/protocols/mod.ts";
import { testAccess, testBudgets, testGuard, UNLIMITED_LOGIN } from "../protocols/mod.ts";
import type { ClientSession } from "../../../server/protocols/text/client_session.ts";
import { ReadAhead } from "../../../server/protocols/text/read_ahead.ts";

/** Returns session options with their own memory budgets (`testBudgets`). */
export function sessionOptions(
  clock: Clock,
  { maxFrameBytes = 1000, broker = {}, ...budgets }: Partial<SessionBudgets> & {
    maxFrameBytes?: number;
    broker?: Partial<Broker>;
  } = {},
):
  & ConstructorParameters<typeof ClientSession>[1]
  & Pick<AcceptedClient, "guard" | "listener" | "login" | "openAccess"> {
  const topics = new TopicNames();
  return {
    access: testAccess(broker),
    openAccess: () => testAccess(broker),
    login: UNLIMITED_LOGIN,
    maxFrameBytes,
    number: 0,
    budgets: testBudgets(clock, budgets),
    topics,
    readAhead: new ReadAhead(),
    clock,
    guard: testGuard(clock),
    acceptedMs: clock.nowMs(),
    listener: 0,
  };
}
