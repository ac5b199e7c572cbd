/**
 * Type-checked fakes. A test supplies only the members that the code under test uses. If one of
 * them changes its type, the test no longer compiles.
 *
 * Prefer the real object if it is cheap to build.
 *
 * @module
 */

/**
 * `T` with all members optional, including those of nested objects, collections and function
 * results.
 */
export type Fake<T> = T extends string | number | bigint | boolean | symbol | null | undefined ? T
  : T extends Uint8Array | Error ? T
  : T extends (...args: infer Args) => infer Result ? (...args: Args) => Fake<Result>
  : T extends Promise<infer Value> ? Promise<Fake<Value>>
  : T extends ReadonlyMap<infer Key, infer Value> ? ReadonlyMap<Key, Fake<Value>>
  : T extends ReadonlySet<infer Item> ? ReadonlySet<Item>
  : T extends readonly (infer Item)[] ? readonly Fake<Item>[]
  : T extends object ? { readonly [Name in keyof T]?: Fake<T[Name]> }
  : T;

/** Returns `members` itself, typed as `T`. Omitted members are `undefined`. */
export function fake<T extends object>(members: NoInfer<Fake<T>>): T {
  return members as T;
}
