/**
 * Async generators that can be cancelled at any time.
 *
 * @module
 */

/**
 * Creates a generator whose `return` aborts `ending`, so that it can be cancelled while it waits
 * for a value. Otherwise `return` would wait for the pending `next`.
 */
export function untilReturned<T>(
  create: (ending: AbortController) => AsyncGenerator<T, void, undefined>,
  ending: AbortController = new AbortController(),
): AsyncGenerator<T, void, undefined> {
  const values = create(ending);
  const originalReturn = values.return.bind(values);
  values.return = (value) => {
    ending.abort();
    return originalReturn(value);
  };
  // A Node.js stream calls `throw` when it is destroyed with an error.
  values.throw = async (error) => {
    await values.return();
    throw error;
  };
  return values;
}
