/**
 * Calls methods as JavaScript can, without type checks.
 *
 * @module
 */

import assert from "node:assert/strict";

/**
 * Asserts that each call, a method name and its arguments, fails with a `TypeError` that shows the
 * method's usage.
 */
export async function assertWrongCalls(
  target: object,
  calls: [string, ...unknown[]][],
): Promise<void> {
  for (const [method, ...values] of calls) {
    await assert.rejects(
      async () => await Reflect.get(target, method).apply(target, values),
      RegExp(`^TypeError: .* Usage: .*${method}\\(`),
      Deno.inspect([method, ...values]),
    );
  }
}
