/**
 * The assertion for groups, queues and transactions. Requests run their code, so it must not stop a
 * node.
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
