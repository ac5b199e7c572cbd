/**
 * The assertion for the code of groups, queues and transactions. Client requests run that code, so
 * a failed assertion there must not stop the node. Otherwise a client could trigger a crash.
 *
 * @module
 */

import { assert, assertLocal, hasSlowAssertions } from "../../../world/mod.ts";

/**
 * Like `assertLocal`, but also fails a seeded simulation, where a retry would otherwise hide the
 * error.
 */
export function assertContained(condition: unknown, message: string): asserts condition {
  if (hasSlowAssertions()) assert(condition, message);
  else assertLocal(condition, message);
}
