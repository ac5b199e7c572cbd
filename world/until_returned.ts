/**
 * Async generators that can be left at any time.
 *
 * @module
 */

/**
 * Makes a generator that can be left while no value comes: `ending` aborts then. Without this, its `return` would wait for the
 * pending `next`.
 */
export function untilReturned<T>(
  make: (ending: AbortController) => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  const ending = new AbortController();
  const values = make(ending);
  const leave = values.return.bind(values);
  values.return = (value) => {
    ending.abort();
    return leave(value);
  };
  return values;
}
